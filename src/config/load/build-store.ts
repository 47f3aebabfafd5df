import { isLoopback } from '../formats/endpoint.ts';
import { checkAmazonBucket, checkGoogleBucket } from '../formats/store-address.ts';
import { AZURE_STORE_OPTIONS, GS_STORE_OPTIONS, LOCAL_STORE_OPTIONS, S3_STORE_OPTIONS, STORE_LIFECYCLE_OPTIONS } from '../options/store.ts';
import { warnAboutTimeZone } from './build-cluster.ts';
import { buildStoreRetention, type OwnRetention } from './build-retention.ts';
import type { Section } from './section.ts';
import type { UnexpandedValue } from './unexpanded.ts';

export interface LocalStoreConfig extends ReturnType<typeof buildLocalStore>, OwnRetention {
  /** Why a daemon job must not touch this store. Set only in the configuration of such a job. */
  readonly closed?: string;
}
interface WithUnexpanded {
  /** Values such as `${NAME}`, which may explain why a request fails. */
  readonly unexpanded?: readonly UnexpandedValue[];
}
export interface S3StoreConfig extends ReturnType<typeof buildS3Store>, OwnRetention, WithUnexpanded {}
export interface GsStoreConfig extends ReturnType<typeof buildGsStore>, OwnRetention, WithUnexpanded {}
export interface AzureStoreConfig extends ReturnType<typeof buildAzureStore>, OwnRetention, WithUnexpanded {}
export type BucketConfig = S3StoreConfig | GsStoreConfig;
export type ObjectStoreConfig = BucketConfig | AzureStoreConfig;
export type StoreConfig = LocalStoreConfig | ObjectStoreConfig;

export function buildStore(name: string, type: StoreConfig['type'], section: Section): StoreConfig {
  const store = { local: buildLocalStore, s3: buildS3Store, gs: buildGsStore, azure: buildAzureStore }[type](name, section);
  warnAboutTimeZone('retention.timeZone', section);
  const { expireAfterMs, appendOnly } = section.values(STORE_LIFECYCLE_OPTIONS);
  return { ...store, expireAfterMs, ...(appendOnly && { appendOnly }), ...buildStoreRetention(section) };
}

function buildLocalStore(name: string, section: Section) {
  const { ephemeral, readable, ...store } = section.values(LOCAL_STORE_OPTIONS);
  return { ...store, ...(ephemeral && { ephemeral }), ...(readable && { readable }), type: 'local' as const, name };
}

function buildS3Store(name: string, section: Section) {
  const get = section.get.bind(section);
  const bucket = get<string>('bucket') ?? '';
  const endpoint = get<string | undefined>('endpoint');
  const isSseC = get('encryption') === 'sse-c';
  /** Only a default gives way to `addressing_style` in the AWS profile. */
  const given: { readonly isPathStyleSet?: true } = get('pathStyle') === undefined ? {} : { isPathStyleSet: true };
  section.setDefault('pathStyle', endpoint !== undefined || bucket.includes('.'));
  const store = { ...section.values(S3_STORE_OPTIONS, (path) => path !== 'customerKey' || isSseC), ...given, type: 's3' as const, name };
  const { env } = section.context;
  const onAmazon = endpoint === undefined && ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'].every((variable) => (env[variable] ?? '') === '');
  const problem = onAmazon ? checkAmazonBucket(bucket) : undefined;
  if (problem !== undefined) section.problem('bucket', `${problem}, or the endpoint of a service other than Amazon S3`);
  section.allowOnlyIf(store.encryption === 'sse-kms', 'kmsKeyId', 'encryption: sse-kms as well');
  for (const path of ['customerKey', 'customerKeyFile']) section.allowOnlyIf(isSseC, path, 'encryption: sse-c as well');
  if (isSseC && store.customerKey === undefined) section.problem('encryption', 'customerKeyFile as well for sse-c');
  if ((store.accessKeyId === undefined) !== (store.secretAccessKey === undefined)) {
    const [set, other] = store.accessKeyId === undefined ? ['secretAccessKey', 'accessKeyId'] : ['accessKeyId', 'secretAccessKey'];
    section.problem(get(`${set}File`) === undefined ? set : `${set}File`, `${other} or ${other}File as well`);
  }
  return store;
}

const KMS_KEY_NAME = /^projects\/[^/\s]+\/locations\/[\w-]+\/keyRings\/[\w-]+\/cryptoKeys\/[\w-]+$/;

function buildGsStore(name: string, section: Section) {
  const store = { ...section.values(GS_STORE_OPTIONS), type: 'gs' as const, name };
  const bucket = section.get<string | undefined>('bucket');
  const problem = bucket === undefined ? undefined : checkGoogleBucket(bucket);
  if (problem !== undefined) section.problem('bucket', problem, { value: JSON.stringify(bucket) });
  const url = URL.parse(store.endpoint ?? '');
  if (url?.protocol === 'http:' && !isLoopback(url.origin))
    section.problem('endpoint', 'a URL that starts with https://, because anyone who reads a token can use it');
  if (url !== null && (url.pathname !== '/' || url.hostname.startsWith(`${bucket}.storage.`)))
    section.problem('endpoint', 'the address of the service alone, without a bucket or a path');
  if (store.kmsKeyName !== undefined && !KMS_KEY_NAME.test(store.kmsKeyName))
    section.problem('kmsKeyName', 'projects/PROJECT/locations/LOCATION/keyRings/RING/cryptoKeys/KEY', {
      value: JSON.stringify(store.kmsKeyName),
    });
  section.allowOnlyIf(store.customerKey === undefined, 'kmsKeyName', 'only one of kmsKeyName and customerKey');
  return store;
}

function buildAzureStore(name: string, section: Section) {
  const store = { ...section.values(AZURE_STORE_OPTIONS), type: 'azure' as const, name };
  // `accountKey`, `sasToken` and `connectionString` are mutually exclusive.
  const credentials = (['accountKey', 'sasToken', 'connectionString'] as const).filter((path) => store[path] !== undefined);
  if (credentials.length > 1) section.problem(credentials[1]!, `only one of ${credentials.join(' and ')}`);
  const { env } = section.context;
  const isNamed = [
    store.account,
    store.endpoint,
    store.connectionString,
    env['AZURE_STORAGE_ACCOUNT'],
    env['AZURE_STORAGE_SERVICE_ENDPOINT'],
    env['AZURE_STORAGE_CONNECTION_STRING'],
  ];
  if (isNamed.every((value) => value === undefined || value === ''))
    section.problem('account', 'the name of the storage account', {
      suggestion: section.context.fileless ? 'add --azure-account' : 'set account, endpoint or connectionString',
    });
  return store;
}
