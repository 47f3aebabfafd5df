/** The configuration that `init` writes, with the secrets and files that the service receives as credentials. */
import { basename, isAbsolute, resolve } from 'node:path';
import { Document, isSeq, visit } from 'yaml';
import { sasPeriod } from '../config/formats/azure-secrets.ts';
import { FILE_SETS } from '../config/formats/file-sets.ts';
import { azureEndpoint } from '../config/formats/store-address.ts';
import { FORMATS } from '../config/formats/value-formats.ts';
import { refuseAmbiguousPeriods } from '../config/load/build-retention.ts';
import { realFiles, type FileAccess } from '../config/load/file-access.ts';
import { mergeGiven, type Environment, type Flags } from '../config/load/given-values.ts';
import { loadConfig, type LoadedConfig } from '../config/load/load.ts';
import type { Entry } from '../config/load/schema.ts';
import { credentialStorePath, UNIT_CREDENTIALS } from '../config/load/secret.ts';
import { OPTIONS } from '../config/options/table.ts';
import type { AzureStoreConfig, ClusterConfig, Config, GsStoreConfig, S3StoreConfig, StoreConfig } from '../config/types.ts';
import { refused, usageError, type WardenError } from '../errors.ts';
import { findCredentials, isPersonal, readCredentials } from '../store/s3/google/credentials.ts';
import { pickVariables } from '../util/net/proxy.ts';
import { pushAll } from '../util/values.ts';
import { withCluster, YAML_STYLE } from './config-text.ts';
import { PROVIDER_VARIABLES } from './store-variables.ts';

const HEADER =
  ' Written by `etcd-warden init`. `etcd-warden config docs` describes all options.\n After a change: etcd-warden config check && systemctl reload etcd-warden';
/** These options keep their paths: the service runs binaries in place, and finds the API server's keys by their path. */
const NAMED_BY_PATH: ReadonlySet<string> = new Set(['drill.etcd', 'restore.etcdutl', 'kubernetes.encryptionConfig']);
/** The names that docs/guides/install.md uses. Other files are named after their flag. */
const FILE_CREDENTIALS: Readonly<Record<string, string>> = { cacert: 'etcd-ca.crt', cert: 'etcd-client.crt', key: 'etcd-client.key' };

export interface ExistingFile {
  readonly text: string;
  /** The environment in which the service loads it. */
  readonly env: Environment;
  readonly loaded: LoadedConfig;
  /** The clusters before that of the draft. */
  readonly others: readonly ClusterConfig[];
  /** The options of `clusterDefaults`. */
  readonly defaults: readonly string[];
}

export class Draft {
  readonly path: string;
  /** Undefined if the draft is the whole file. */
  readonly existing: ExistingFile | undefined;
  #cluster: string;
  /** The content of secrets, by credential name. */
  readonly secrets = new Map<string, string>();
  /** The paths of certificates and keys, by credential name. They stay where they are, because others renew them. */
  readonly files = new Map<string, string>();
  /** Comment lines for the top of the file. */
  readonly notes: string[] = [];
  readonly #values = new Map<string, { readonly value: unknown; readonly comment?: string | undefined; readonly file?: string }>();

  constructor(path: string, cluster: string, existing?: ExistingFile) {
    this.path = path;
    this.existing = existing;
    this.#cluster = cluster;
  }

  get cluster(): string {
    return this.#cluster;
  }

  renameCluster(name: string): void {
    const oldPrefix = this.option('');
    const entries = [...this.#values].filter(([option]) => option.startsWith(oldPrefix));
    this.#cluster = name;
    for (const [option, entry] of entries) {
      this.#values.delete(option);
      this.#values.set(this.option(option.slice(oldPrefix.length)), entry);
    }
  }

  option(path: string): string {
    return `clusters.${this.cluster}.${path}`;
  }

  has(option: string): boolean {
    return this.#values.has(option);
  }

  /** @param path an option of the cluster, which for a secret includes its file */
  inherits(path: string): boolean {
    return this.existing?.defaults.some((option) => option === path || option === `${path}File`) === true;
  }

  /** Whether the draft or `clusterDefaults` sets this option of the cluster. */
  decides(path: string): boolean {
    return this.has(this.option(path)) || this.inherits(path);
  }

  /** A credential without a prefix would also apply to the other clusters. */
  credential(name: string): string {
    return this.existing === undefined ? name : `${this.cluster}.${name}`;
  }

  set(option: string, value: unknown, comment?: string): void {
    this.#values.set(option, { value, comment });
  }

  setSecret(option: string, name: string, text: string): void {
    this.secrets.set(this.credential(name), text);
    this.set(option, `credential:${this.credential(name)}`);
  }

  setFile(option: string, name: string, file: string): void {
    this.files.set(this.credential(name), file);
    this.#values.set(option, { value: `credential:${this.credential(name)}`, file });
  }

  /** @param direct name files by their paths, which works before the credentials exist */
  render(direct = false): string {
    const own = this.renderOwn(direct);
    return this.existing === undefined ? own : withCluster(this.existing.text, own);
  }

  /** Renders only what the draft adds. The rest of an existing file may have secrets. */
  renderOwn(direct = false): string {
    const document = new Document({});
    if (this.existing === undefined) document.commentBefore = [HEADER, ...this.notes].join('\n ');
    const sections = ['clusters', 'stores'];
    const rank = (option: string): number => [...sections, option.split('.')[0]].indexOf(option.split('.')[0]);
    for (const [option, { value, comment, file }] of [...this.#values].toSorted(([a], [b]) => rank(a) - rank(b))) {
      const node = document.createNode(direct ? (file ?? value) : value);
      if (comment !== undefined) node.comment = ` ${comment}`;
      document.setIn(option.split('.').slice(this.existing === undefined ? 0 : 1), node);
    }
    visit(document, (_key, node) => void (isSeq(node) && (node.flow = true)));
    return document.toString(YAML_STYLE);
  }

  /**
   * Loads the draft as the service will: without the options of this shell. The result has only its cluster and the stores
   * of that cluster.
   * @throws ConfigError
   */
  load(): LoadedConfig {
    const unwritten = new Map([...this.secrets].map(([name, text]) => [credentialStorePath(name), text]));
    unwritten.set(this.path, this.render(true));
    const { existing, cluster } = this;
    // A running service has the credentials of another configuration, or those of the other clusters.
    const isOutdated = (path: string): boolean =>
      path.startsWith(UNIT_CREDENTIALS) && (existing === undefined || basename(path).startsWith(this.credential('')));
    const files: FileAccess = {
      read: (path) => unwritten.get(path) ?? realFiles.read(path),
      stat: (path) => (unwritten.has(path) ? { kind: 'file', mode: 0o600 } : isOutdated(path) ? undefined : realFiles.stat(path)),
    };
    // Root may lack the secrets of the other clusters. The probe checks those.
    const scope = existing === undefined ? {} : ({ uses: ['etcd', 'stores'], clusterScope: 'selected' } as const);
    const loaded = loadConfig({ flags: { config: this.path, cluster }, env: existing?.env ?? {}, files, ...scope });
    return { ...loaded, config: withOnly(cluster, loaded.config) };
  }

  /** `backup.files` is valid only with recipients, which may not exist yet. */
  loadWithoutFiles(): Config {
    const option = this.option('backup.files');
    const given = this.#values.get(option);
    this.set(option, []);
    try {
      return this.load().config;
    } finally {
      if (given === undefined) this.#values.delete(option);
      else this.#values.set(option, given);
    }
  }
}

/** Leaves out the other clusters, and the stores that only they use. */
export function withOnly(name: string, config: Config): Config {
  const cluster = config.clusters[name]!;
  const stores = Object.entries(config.stores).filter(([store]) => cluster.backup.stores.includes(store));
  return { ...config, clusters: { [name]: cluster }, stores: Object.fromEntries(stores) };
}

/**
 * Starts a draft with every option that a flag or an environment variable sets.
 * @param flags must select the cluster name, and a store unless the file exists
 * @throws ConfigError
 */
export function readDraft(
  path: string,
  flags: Flags,
  env: Environment,
  existing?: ExistingFile,
): { readonly draft: Draft; readonly given: LoadedConfig } {
  // A secret may come from a pipe, which can be read only once.
  const read = new Map<string, string>();
  const files: FileAccess = { ...realFiles, read: (file) => read.get(file) ?? read.set(file, realFiles.read(file)).get(file)! };
  const ofStores = existing === undefined ? {} : { ETCD_WARDEN_TO: undefined, ETCD_WARDEN_FROM: undefined };
  // `backup.files` is valid only with recipients, which may not exist yet.
  const given = loadConfig({
    flags: { ...flags, config: undefined, noConfig: true, backupFiles: undefined },
    env: { ...env, ...ofStores, ETCD_WARDEN_BACKUP_FILES: undefined, STATE_DIRECTORY: undefined },
    files,
    createsStores: true,
  });
  refuseAmbiguousPeriods(given.entries);
  const cluster = Object.values(given.config.clusters)[0]!;
  const draft = new Draft(path, cluster.name, existing);
  draft.set(draft.option('endpoints'), cluster.endpoints);
  const secrets = new Map(given.entries.filter(({ option }) => option.format === 'secret').map((entry) => [entry.path, entry]));
  const isOwn = (entry: Entry): boolean => existing === undefined || entry.path.startsWith(draft.option(''));
  for (const entry of given.entries.filter(isGiven).filter(isOwn)) {
    const { option, value } = entry;
    const secret = secrets.get(entry.path) ?? secrets.get(entry.path.replace(/File$/, ''));
    if (secret !== undefined)
      draft.setSecret(
        secret.path,
        secret.option.credential ?? secret.option.flag!,
        secret === entry ? String(value) : files.read(String(value)),
      );
    else if (option.format === 'file' && !NAMED_BY_PATH.has(option.path))
      draft.setFile(entry.path, FILE_CREDENTIALS[option.flag!] ?? option.flag!, String(value));
    else if (option.format === 'url' && URL.parse(String(value))?.password)
      throw usageError(`--${option.flag} contains a password, and every user can read ${path}`, 'for a proxy, set HTTPS_PROXY instead');
    else draft.set(entry.path, FORMATS[option.format].print?.(value) ?? value);
  }
  const backupFiles = mergeGiven(OPTIONS.cluster, { env, flags }).get('backup.files')?.value;
  if (backupFiles !== undefined) {
    const items = [backupFiles]
      .flat()
      .flatMap((each) => String(each).split(/[,\n]/))
      .map((each) => each.trim())
      .filter(Boolean);
    const files = items.map((each) => (Object.hasOwn(FILE_SETS, each) ? each : resolve(each)));
    draft.set(draft.option('backup.files'), files);
  }
  return { draft, given };
}

/** The log options are for this command. The service gets the settings of an AWS profile instead of its name. */
function isGiven({ option: { path }, origin, value }: Entry): boolean {
  const isImplied = ['endpoints', 'backup.stores', 'profile'].includes(path) || path.startsWith('log.');
  return (origin.kind === 'flag' || origin.kind === 'environment') && value !== undefined && value !== '' && !isImplied;
}

// Moves the access to an object store from this shell into the draft. The service has neither the environment variables
// nor the home directory of root.

const AWS_SESSION_VARIABLES = [
  'AWS_WEB_IDENTITY_TOKEN_FILE',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
];
const AWS_SESSION_SETTINGS = ['aws_session_token', 'role_arn', 'credential_process', 'sso_session', 'sso_start_url', 'login_session'];

export interface StoreAccess {
  /** Settings that have no option, for the environment file of the service. */
  readonly environment: Readonly<Record<string, string>>;
  /** Files and directories that these settings name. */
  readonly reads: readonly string[];
  readonly warnings: readonly string[];
}

/** @throws WardenError `refused` if the credentials work only in this shell */
export async function addStoreAccess(draft: Draft, stores: readonly StoreConfig[], env: Environment): Promise<StoreAccess> {
  const variables: string[] = [];
  if (stores.some(({ type }) => type === 's3')) pushAll(variables, PROVIDER_VARIABLES.s3);
  if (stores.some(({ type }) => type === 'gs')) pushAll(variables, PROVIDER_VARIABLES.gs);
  const warnings: string[] = [];
  const tokenFiles: string[] = [];
  for (const store of stores) {
    if (store.type === 's3') await addS3(draft, store, env);
    if (store.type === 'gs') pushAll(tokenFiles, addGoogle(draft, store, env));
    if (store.type === 'azure') pushAll(variables, await addAzure(draft, store, env, warnings));
  }
  return { environment: pickVariables(env, variables), reads: tokenFiles, warnings };
}

async function addS3(draft: Draft, store: S3StoreConfig, env: Environment): Promise<void> {
  const { readSharedSettings, isPathStyle } = await import('../store/s3/shared-settings.ts');
  const option = (name: string): string => `stores.${store.name}.${name}`;
  const shared = await readSharedSettings(store.profile, env);
  for (const name of ['region', 'endpoint'] as const) if (store[name] === undefined && shared[name]) draft.set(option(name), shared[name]);
  if (store.caFile === undefined && shared.caBundle !== undefined)
    draft.setFile(option('caFile'), 's3-cacert', resolve(shared.caBundle.path));
  if (shared.pathStyle !== undefined) draft.set(option('pathStyle'), isPathStyle(store, shared));
  const refuse = (source: string): never => {
    throw unusable(
      source,
      'export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of a long-lived key, or unset them to use the instance role',
    );
  };
  if (store.sessionToken !== undefined) refuse(store.sessionToken.origin);
  if (store.accessKeyId !== undefined) return;
  let [id, secret] = [env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY']];
  // As in the AWS SDK, a named profile takes precedence over the keys in the environment.
  if (shared.profile === undefined && id && secret) {
    if (env['AWS_SESSION_TOKEN']) refuse('AWS_SESSION_TOKEN');
  } else {
    const { profile: name = 'default', section: profile = {} } = shared;
    const setting = AWS_SESSION_SETTINGS.find((each) => profile[each]);
    if (setting !== undefined) refuse(`${setting} in the AWS profile ${name}`);
    [id, secret] = [profile['aws_access_key_id'], profile['aws_secret_access_key']];
  }
  if (id && secret) {
    draft.setSecret(option('accessKeyId'), 's3-access-key-id', id);
    draft.setSecret(option('secretAccessKey'), 's3-secret-access-key', secret);
  } else for (const variable of AWS_SESSION_VARIABLES) if (env[variable]) refuse(variable);
}

/** @returns the files from which federation reads its token */
function addGoogle(draft: Draft, store: GsStoreConfig, env: Environment): readonly string[] {
  const secret = findCredentials(store, env);
  // The service reaches the metadata server as this shell does.
  if (secret === undefined) return [];
  const credentials = readCredentials(secret);
  if (isPersonal(credentials))
    throw unusable(
      secret.origin,
      'name a credential configuration or a service account key with --gs-credentials-file, or remove this login to use the service account of the VM',
    );
  const tokenFile = (credentials.source_credentials ?? credentials).credential_source?.file;
  if (tokenFile !== undefined && !isAbsolute(tokenFile)) throw unusable(secret.origin, 'make the path in `credential_source` absolute');
  draft.setSecret(`stores.${store.name}.credentials`, 'gs-credentials', secret.read());
  return tokenFile === undefined ? [] : [tokenFile];
}

/** @returns the environment variables that the service needs */
async function addAzure(draft: Draft, store: AzureStoreConfig, env: Environment, warnings: string[]): Promise<readonly string[]> {
  const { resolveAccess } = await import('../store/azure/credentials.ts');
  const { endpoint, account, credentials } = resolveAccess(store, env);
  const option = (name: string): string => `stores.${store.name}.${name}`;
  draft.set(option('account'), account);
  if (endpoint !== azureEndpoint(account)) draft.set(option('endpoint'), endpoint);
  const isGiven = (store.accountKey ?? store.sasToken ?? store.connectionString) !== undefined;
  if (credentials.kind === 'key' && !isGiven) draft.setSecret(option('accountKey'), 'azure-account-key', credentials.key);
  if (credentials.kind === 'sas') {
    if (!isGiven) draft.setSecret(option('sasToken'), 'azure-sas-token', credentials.sas);
    const { expiry } = sasPeriod(credentials.sas);
    if (expiry !== undefined) warnings.push(`the SAS token expires at ${expiry.toISOString()}: replace it in /etc/credstore before then`);
  }
  if (credentials.kind === 'managed-identity' && credentials.clientId !== undefined) draft.set(option('clientId'), credentials.clientId);
  if (credentials.kind === 'workload-identity' || (credentials.kind === 'service-principal' && !env['AZURE_CLIENT_SECRET']))
    throw unusable(
      credentials.kind === 'workload-identity' ? 'AZURE_FEDERATED_TOKEN_FILE' : 'AZURE_CLIENT_CERTIFICATE_PATH',
      'export AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_CLIENT_SECRET instead, or unset it to use a managed identity',
    );
  return credentials.kind === 'service-principal' ? PROVIDER_VARIABLES.azure : [];
}

function unusable(source: string, hint: string): WardenError {
  return refused(`the service cannot use the credentials from ${source}: they expire, or work only in this shell`, hint);
}
