/**
 * Moves the access to an object store from this shell into the draft. The service has neither the environment variables
 * nor the home directory of root.
 */
import { isAbsolute, resolve } from 'node:path';
import { sasPeriod } from '../config/formats/azure-secrets.ts';
import { azureEndpoint } from '../config/formats/store-address.ts';
import type { Environment } from '../config/load/given-values.ts';
import type { AzureStoreConfig, GsStoreConfig, S3StoreConfig, StoreConfig } from '../config/types.ts';
import { refused, type WardenError } from '../errors.ts';
import { findCredentials, isPersonal, readCredentials } from '../store/s3/google/credentials.ts';
import { pushAll } from '../util/values.ts';
import { pickVariables } from '../util/net/proxy.ts';
import type { Draft } from './draft.ts';
import { PROVIDER_VARIABLES } from './store-variables.ts';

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
