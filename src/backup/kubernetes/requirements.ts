/**
 * Checks during a backup whether a new control plane could read it: tries the API server's encryption keys on the
 * encrypted values, and compares stored certificates and keys with the data. Decrypted values never leave the memory of
 * this process.
 */
import { hostname } from 'node:os';
import { collectGarbage } from '../../archive/free-memory.ts';
import { createScratch } from '../../archive/scratch.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { FILE_SETS } from '../../config/formats/file-sets.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { MAX_COMPARED_FILES, MAX_NEEDED_KEYS } from '../../format/manifest.ts';
import type { ComparedFile, KubernetesNeeds, NeededKey } from '../../format/types.ts';
import { isSignedBy, publicKeysIn, sharesCa } from '../../kubernetes/control-plane-files.ts';
import { decodeStored } from '../../kubernetes/decode.ts';
import { type EncryptionConfiguration, encrypts, parseConfiguration, withCheckValues } from '../../kubernetes/encryption/configuration.ts';
import { KeyTrial } from '../../kubernetes/encryption/key-trial.ts';
import { describeFaults, mergeNeededKeys } from '../../kubernetes/encryption/needed-keys.ts';
import { isObject } from '../../kubernetes/json.ts';
import { visitLiveKeys } from '../../mvcc/integrity-scan/visit-live-keys.ts';
import type { IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { type ApiServerFile, findApiServerFile, readKeysCredential, withKeysAdvice } from '../../platform/encryption-config.ts';
import { sandboxOf } from '../../platform/sandbox.ts';
import { release } from '../../store/release-buffer.ts';
import type { AttemptResult } from '../take/snapshot.ts';
import { FilesReader } from '../files/read.ts';
import type { ControlPlaneFile, ControlPlaneFiles } from './control-plane.ts';
import type { Warn } from '../../format/backup-warnings.ts';
import { decodeText } from '../../util/decode-text.ts';

export interface RequirementsOptions {
  readonly cluster: Pick<ClusterConfig, 'kubernetes' | 'backup'>;
  /** The client URLs of the cluster, which identify its API server. */
  readonly urls: readonly string[];
  /** Undefined without `backup.files`. */
  readonly files: ControlPlaneFiles | undefined;
  readonly scratchDirectory: string;
  readonly context: JobContext;
  readonly warn: Warn;
}

/** The encryption configuration that the API server uses. */
interface UsedFile {
  /** Undefined if this host has no API server of the cluster. */
  readonly onHost: ApiServerFile | undefined;
  /** The path that its settings name. */
  readonly path: string | undefined;
  /** The stored files that are that file. */
  readonly stored: readonly ControlPlaneFile[];
}

interface FoundConfiguration {
  readonly where?: NonNullable<KubernetesNeeds['configuration']>;
  readonly configuration?: EncryptionConfiguration;
  readonly untried?: string;
}

const CONFIGURATION_LIMITS = { bytes: 2 ** 20, entries: 10, ms: 10_000 };
/** This ConfigMap exists in every namespace and holds the CA that Pods trust. */
const ROOT_CA = Buffer.from('/kube-root-ca.crt');
const TOKEN = Buffer.from('kubernetes.io/service-account-token');
/** Only the newest tokens are checked, because the signing key of older ones may be gone. */
const MAX_CHECKED_TOKENS = 5;
/** Decompressed frames live long enough to need a full garbage collection, which takes about 15 ms. */
const GC_THRESHOLD_BYTES = 24 * 2 ** 20;
/** Limits the problems listed in a warning. `show` lists all of them. */
const MAX_LISTED_PROBLEMS = 3;

/** @returns undefined if there is nothing to report */
export async function findRequirements(
  attempt: Pick<AttemptResult, 'scanResult' | 'file'>,
  options: RequirementsOptions,
): Promise<KubernetesNeeds | undefined> {
  const { scanResult } = attempt;
  const { cluster, warn } = options;
  if ('failure' in scanResult || !cluster.kubernetes.checkKeys || !(scanResult.kubernetes || scanResult.encryptedAtRest)) return undefined;
  const used = await findUsedFile(options);
  const needs = await checkRequirements(scanResult, attempt.file, used, options);
  const faults = needs === undefined ? [] : describeFaults(needs);
  const more = faults.length > MAX_LISTED_PROBLEMS ? `; and ${faults.length - MAX_LISTED_PROBLEMS} more` : '';
  if (faults.length > 0)
    warn(
      'encryption-key-missing',
      `a restored API server would be unable to read some data: ${faults.slice(0, MAX_LISTED_PROBLEMS).join('; ')}${more}`,
    );
  for (const { path, what, outcome } of needs?.files ?? [])
    if (outcome === 'other') warn('files-of-other-cluster', `${path} is stored with the backup, but ${DIFFERENCE[what]}`);
  if (needs !== undefined && cluster.kubernetes.checkFiles) warnOfUnstoredConfiguration(needs, used, options);
  if (needs?.untried !== undefined) warn('encryption-keys-untried', `the encryption keys were not tested: ${needs.untried}`);
  return needs;
}

/** A preset stands for all that a new control plane needs, so it falls short without the keys of the encrypted data. */
function warnOfUnstoredConfiguration({ configuration, keys = [] }: KubernetesNeeds, used: UsedFile, options: RequirementsOptions): void {
  if (configuration?.stored === 'yes') return;
  const hasPreset = options.cluster.backup.files.some((each) => Object.hasOwn(FILE_SETS, each));
  const presetLacksKeys = hasPreset && used.path !== undefined && used.stored.length === 0 && keys.some(isKeptInFile);
  const path = presetLacksKeys ? used.path : configuration?.path;
  if (path === undefined) return;
  const howToStore =
    sandboxOf() === 'pod'
      ? `in the Helm chart, set controlPlane.backupFiles=true and controlPlane.encryptionConfig=${path}`
      : 'add it to backup.files';
  options.warn(
    presetLacksKeys ? 'files-incomplete' : 'encryption-config-not-stored',
    `${path}, which the API server needs to read this backup, is not stored with it: ${howToStore}, or set kubernetes.checkFiles: false if you keep it elsewhere`,
  );
}

/** Values that are plain, or encrypted with KMS, need no key from the encryption configuration. */
function isKeptInFile({ provider }: NeededKey): boolean {
  return provider !== 'identity' && !provider.startsWith('kms');
}

function settingName(): string {
  return sandboxOf() === 'pod' ? "the Helm chart's controlPlane.encryptionConfig" : 'kubernetes.encryptionConfig';
}

const DIFFERENCE: Readonly<Record<ComparedFile['what'], string>> = {
  ca: 'the cluster has a different CA',
  'service-account-key': "a different key signed the cluster's service account tokens",
};

async function checkRequirements(
  scanResult: IntegrityScanResult,
  file: AttemptResult['file'],
  used: UsedFile,
  options: RequirementsOptions,
): Promise<KubernetesNeeds | undefined> {
  const { cluster, files, scratchDirectory, context } = options;
  const { signal } = context;
  const { where, configuration, untried } = await findConfiguration(used, options);
  // A problem with a file that the user configured explicitly is always reported.
  const unread = untried === undefined || cluster.kubernetes.encryptionConfig === undefined ? undefined : { untried };
  const hasFiles = files !== undefined && files.caCertificates.length + files.accountKeys.length > 0;
  if (!scanResult.encryptedAtRest && !(configuration !== undefined && encrypts(configuration)) && !hasFiles) return unread;
  context.progress({ step: 'check', message: "testing the API server's encryption keys" });
  const trial = new KeyTrial(configuration);
  const comparison = new FileComparison(files);
  let garbage = 0;
  const free = (bytes: number): void => {
    garbage += bytes;
    if (garbage < GC_THRESHOLD_BYTES) return;
    garbage = 0;
    collectGarbage();
  };
  collectGarbage();
  const read = async (offset: number, length: number): Promise<Buffer> => Buffer.from(await file.read(offset, length, signal));
  const done = (bytes: Buffer): void => {
    // Reading these bytes also allocated decompressed frames.
    free(2 * bytes.length);
    release(bytes);
  };
  const db = await openBolt(file, signal);
  const scratch = createScratch(scratchDirectory, { encrypted: true });
  await visitLiveKeys(scanResult, db, { read, done, scratch, signal }, (key, value) => {
    const plain = trial.take(key, value);
    if (plain !== undefined && plain !== value) free(2 * plain.length);
    comparison.add(key, plain);
  });
  const keys = mergeNeededKeys(
    trial.end().map((key) => withCheckValues(key, configuration)),
    MAX_NEEDED_KEYS,
  );
  const compared = comparison.end();
  const isUntried = configuration === undefined && keys.some(isKeptInFile);
  if (keys.length === 0 && compared.length === 0) return unread;
  return {
    ...(where === undefined || keys.length === 0 ? {} : { configuration: where }),
    ...(isUntried ? { untried: untried ?? withKeysAdvice('the encryption configuration of the API server is not known', undefined) } : {}),
    ...(keys.length === 0 ? {} : { keys }),
    ...(compared.length === 0 ? {} : { files: compared }),
  };
}

async function findConfiguration(used: UsedFile, options: RequirementsOptions): Promise<FoundConfiguration> {
  const { cluster, files, context } = options;
  const path = cluster.kubernetes.encryptionConfig;
  const found = path === undefined ? filesToTest(used, files) : await readConfigured(path, context.signal);
  if (typeof found === 'string') return { untried: found };
  const [first, other] = found;
  if (first === undefined) return {};
  if (used.onHost?.text !== undefined && used.onHost.text !== first.text)
    options.warn(
      'encryption-config-unused',
      `the keys in ${path} were tested, but the API server uses ${used.path}, which differs: correct or remove ${settingName()}`,
    );
  if (other !== undefined && found.some(({ text }) => text !== first.text))
    return {
      untried: `${first.path} and ${other.path} are both encryption configurations: set the one that the API server uses in ${settingName()}`,
    };
  try {
    const configuration = parseConfiguration(first.text);
    // A credential has another path than the file that it was copied from.
    const hasStoredCopy = files?.configurations.some(({ text }) => text === first.text) === true;
    const stored = files?.isStored(first.path) === true || hasStoredCopy ? 'yes' : 'no';
    return { where: { host: hostname(), path: path ?? first.path, stored }, configuration };
  } catch (error) {
    return { untried: `${first.path} is not a valid encryption configuration: ${asError(error).message}` };
  }
}

/**
 * Only the file that the API server names counts. The stored settings name it if this host has no API server of the
 * cluster.
 */
async function findUsedFile({ urls, files, context }: RequirementsOptions): Promise<UsedFile> {
  const onHost = await findApiServerFile(urls, context.signal);
  const paths = onHost === undefined ? await files?.namedPaths() : [onHost.path];
  const named = paths?.filter((path) => path !== undefined) ?? [];
  const candidates = files?.configurations ?? [];
  // A container may have the files of its host under a prefix, such as /host.
  const [root = ''] = files?.paths.flatMap((path) => /^(.+)\/etc\/kubernetes\/manifests\//.exec(path)?.[1] ?? []) ?? [];
  const direct = candidates.filter(({ path }) => named.includes(path));
  const exact = direct.length > 0 ? direct : candidates.filter(({ path }) => named.some((each) => root + each === path));
  if (onHost?.text === undefined) return { onHost, path: named[0], stored: exact };
  // A symlink or a mount can store the same file under another path.
  const same = [...exact, ...candidates].find(({ text }) => text === onHost.text);
  return { onHost, path: named[0], stored: same === undefined ? [] : [same] };
}

/** @returns the files, or the reason why there is none */
function filesToTest({ onHost, path, stored }: UsedFile, files: ControlPlaneFiles | undefined): readonly ControlPlaneFile[] | string {
  if (stored.length > 0) return stored;
  if (path !== undefined && onHost?.text !== undefined) return [{ path, text: onHost.text }];
  if (path !== undefined)
    return withKeysAdvice(
      `${path}, which the API server uses, ${onHost === undefined ? '' : 'cannot be read and '}is not stored with the backup`,
      path,
    );
  if (onHost !== undefined) return 'the API server has no --encryption-provider-config';
  const [unnamed] = files?.configurations ?? [];
  if (unnamed === undefined) return [];
  return `no --encryption-provider-config of an API server names ${unnamed.path}: if it is in use, set ${settingName()}`;
}

/**
 * Reads with a timeout, because a hung file system must not block the backup.
 * @returns the file, or the reason why it cannot be read
 */
async function readConfigured(path: string, signal: AbortSignal): Promise<readonly ControlPlaneFile[] | string> {
  const found: ControlPlaneFile[] = [];
  const reader = new FilesReader(signal, CONFIGURATION_LIMITS, (real, content) => found.push({ path: real, text: decodeText(content) }));
  for await (const _ of reader.read([path]));
  if (found.length === 1) return found;
  const copy = await readKeysCredential(path);
  if (copy !== undefined) return [{ path, text: copy }];
  const reason = reader.problems[0]?.reason ?? 'it is not a regular file';
  return withKeysAdvice(`${path} cannot be read: ${reason}`, path);
}

/** Compares the control plane files with what the cluster has published. */
class FileComparison {
  readonly #files: ControlPlaneFiles | undefined;
  #rootCa: Buffer | undefined;
  readonly #tokens: Buffer[] = [];

  constructor(files: ControlPlaneFiles | undefined) {
    this.#files = files;
  }

  /** @param plain undefined for a value that was not decrypted */
  add(key: Buffer, plain: Buffer | undefined): void {
    if (plain === undefined || this.#files === undefined) return;
    if (this.#files.caCertificates.length > 0 && endsWith(key, ROOT_CA)) this.#rootCa = Buffer.from(plain);
    if (this.#files.accountKeys.length === 0 || !key.includes('/secrets/') || !plain.includes(TOKEN)) return;
    this.#tokens.push(Buffer.from(plain));
    if (this.#tokens.length > MAX_CHECKED_TOKENS) this.#tokens.shift();
  }

  end(): readonly ComparedFile[] {
    const { caCertificates = [], accountKeys = [] } = this.#files ?? {};
    const published = this.#rootCa === undefined ? undefined : dataOf(this.#rootCa)['ca.crt'];
    const tokens = this.#tokens.flatMap((secret) => {
      const token = dataOf(secret)['token'];
      return token === undefined ? [] : Buffer.from(token, 'base64').toString();
    });
    const compared = [
      ...caCertificates.map(({ path, text }) => ({ path, what: 'ca' as const, isSame: sharesCa(text, published ?? '') })),
      ...accountKeys.map(({ path, text }) => {
        const keys = publicKeysIn(text);
        const matches = keys.length === 0 ? [] : tokens.flatMap((token) => isSignedBy(token, keys) ?? []);
        return { path, what: 'service-account-key' as const, isSame: matches.length === 0 ? undefined : matches.includes(true) };
      }),
    ];
    return compared
      .flatMap(({ path, what, isSame }) =>
        isSame === undefined ? [] : [{ path, what, outcome: isSame ? ('same' as const) : ('other' as const) }],
      )
      .slice(0, MAX_COMPARED_FILES);
  }
}

/** Returns the `data` field of a ConfigMap or Secret. */
function dataOf(plain: Buffer): Readonly<Record<string, string | undefined>> {
  const stored = decodeStored(plain);
  const data = stored === undefined || stored.sealed !== undefined ? undefined : stored.data['data'];
  if (!isObject(data)) return {};
  return Object.fromEntries(Object.entries(data).map(([name, value]) => [name, typeof value === 'string' ? value : undefined]));
}

function endsWith(bytes: Buffer, end: Buffer): boolean {
  return bytes.length >= end.length && bytes.subarray(bytes.length - end.length).equals(end);
}
