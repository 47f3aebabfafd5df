import {
  validateAccountKey,
  validateConnectionString,
  validateCustomerKey,
  validateGoogleCredentials,
  validateSas,
} from '../formats/secret-validators.ts';
import type { Option } from './option.ts';

export const OBJECT_STORE_TYPES = ['s3', 'gs', 'azure'] as const;
export const STORE_TYPES = ['local', ...OBJECT_STORE_TYPES] as const;

type ObjectStoreType = (typeof OBJECT_STORE_TYPES)[number];
export type StoreType = (typeof STORE_TYPES)[number];

const TYPE = { path: 'type', format: 'choice', choices: STORE_TYPES, required: true, doc: 'Type of the store.' } as const satisfies Option;

export const LOCAL_STORE_OPTIONS = [
  TYPE,
  {
    path: 'path',
    format: 'folder',
    required: true,
    doc: 'Directory for the backups. etcd-warden creates it if it is missing.',
    example: '/var/backups/etcd',
  },
  {
    path: 'ephemeral',
    format: 'boolean',
    default: false,
    doc: 'The directory is meant to end with its pod or container, because something else copies the backups out. Otherwise a backup that no other store keeps exits with code 3.',
    flag: 'ephemeral-store',
  },
  {
    path: 'readable',
    format: 'boolean',
    default: false,
    doc: 'Other users on this host are meant to read this directory. Otherwise a share that ignores `chmod` gets no unencrypted data.',
    flag: 'readable-store',
  },
] as const satisfies readonly Option[];

function connectionOptions(type: ObjectStoreType) {
  return [
    {
      path: 'caFile',
      format: 'file',
      computed: 'the system CAs',
      doc: "PEM file with the CA certificates that verify the server's certificate.",
      flag: `${type}-cacert`,
    },
    {
      path: 'proxy',
      format: 'url',
      computed: '`HTTPS_PROXY`, `HTTP_PROXY`, `NO_PROXY`',
      doc: 'URL of an HTTP proxy.',
      flag: `${type}-proxy`,
    },
  ] as const;
}

function limitOptions(type: ObjectStoreType) {
  return [
    {
      path: 'requestTimeout',
      format: 'duration',
      default: '1m',
      min: '10ms',
      max: '1d',
      doc: 'Cancel a request that makes no progress for this long. An upload without a response gets a warning, and one early retry per object. Its other attempts have 32 s more per MiB, and its completion has three times this long.',
      flag: `${type}-request-timeout`,
    },
    {
      path: 'retries',
      format: 'count',
      default: 8,
      max: '1000',
      doc: 'How many times to retry a failed request.',
      flag: `${type}-retries`,
    },
    {
      path: 'maxRate',
      format: 'rate',
      default: '0',
      doc: 'Rate limit for uploads; `0` means unlimited.',
      example: '50MiB/s',
      flag: `${type}-max-rate`,
    },
  ] as const;
}

function connectTimeoutOption(type: ObjectStoreType) {
  return {
    path: 'connectTimeout',
    format: 'duration',
    default: '10s',
    min: '10ms',
    max: '1h',
    doc: 'Timeout for connecting to the server.',
    flag: `${type}-connect-timeout`,
  } as const;
}

const BUCKET_OPTIONS = [
  { path: 'bucket', format: 'bucket', required: true, doc: 'Name of an existing bucket.', example: 'etcd-backups' },
  { path: 'prefix', format: 'prefix', default: '', doc: 'Prefix for all object keys.', example: 'production' },
] as const;

export const S3_STORE_OPTIONS = [
  TYPE,
  ...BUCKET_OPTIONS,
  {
    path: 'region',
    format: 'text',
    computed: '`AWS_REGION`, else the profile, else `us-east-1`',
    doc: 'Region of the bucket.',
    flag: 's3-region',
    argument: 'region',
  },
  {
    path: 'endpoint',
    format: 'url',
    computed: "`AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, else the profile's endpoint, else Amazon S3 in the region",
    doc: 'URL of an S3-compatible service (docs/guides/stores.md).',
    help: 'URL of an S3-compatible service (default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or the AWS profile, else Amazon S3)',
    example: 'https://s3.example.org',
    flag: 's3-endpoint',
  },
  {
    path: 'pathStyle',
    format: 'boolean',
    filled: true,
    meansMoreIfSet: true,
    computed: '`addressing_style` of the AWS profile, or `true` with an `endpoint` or a dot in the bucket name, else `false`',
    doc: 'Use path-style addressing: put the bucket name in the path instead of the host name. If the service rejects one style, etcd-warden tries the other.',
    flag: 's3-path-style',
  },
  ...connectionOptions('s3'),
  {
    path: 'storageClass',
    format: 'text',
    doc: 'Storage class for backup data. Manifests use the default class, because they must be readable at any time.',
    example: 'STANDARD_IA',
    flag: 's3-storage-class',
    argument: 'class',
  },
  {
    path: 'encryption',
    format: 'choice',
    choices: ['none', 'sse-s3', 'sse-kms', 'sse-c'],
    default: 'none',
    doc: "Server-side encryption. Except with `sse-c`, the server's owner can still read the data, so use `encryption.recipients` as well.",
    flag: 's3-encryption',
    argument: 'kind',
  },
  {
    path: 'kmsKeyId',
    format: 'text',
    computed: "the bucket's default key",
    doc: 'KMS key for `sse-kms`.',
    flag: 's3-kms-key-id',
    argument: 'id',
  },
  {
    path: 'customerKey',
    format: 'secret',
    validate: validateCustomerKey,
    doc: 'Customer-provided key for `sse-c`: 32 bytes in base64.',
    flag: 's3-customer-key',
  },
  {
    path: 'checksum',
    format: 'choice',
    choices: ['crc32', 'none'],
    default: 'crc32',
    doc: 'Checksum algorithm for uploads. Use `none` for older servers that reject checksum headers. etcd-warden still checks Content-MD5, size and SHA-256.',
    flag: 's3-checksum',
    argument: 'kind',
  },
  {
    path: 'accessKeyId',
    format: 'secret',
    computed: "the AWS SDK's default credential chain: environment, shared files, web identity, instance role",
    doc: 'Access key ID. Set both this and `secretAccessKey`, or neither.',
    flag: 's3-access-key-id',
  },
  { path: 'secretAccessKey', format: 'secret', doc: 'Secret access key.', flag: 's3-secret-access-key' },
  { path: 'sessionToken', format: 'secret', doc: 'Session token for temporary credentials.', flag: 's3-session-token' },
  {
    path: 'profile',
    format: 'text',
    computed: '`AWS_PROFILE`',
    doc: 'Profile in the shared credentials file.',
    flag: 's3-profile',
    argument: 'name',
  },
  connectTimeoutOption('s3'),
  ...limitOptions('s3'),
] as const satisfies readonly Option[];

export const GS_STORE_OPTIONS = [
  TYPE,
  ...BUCKET_OPTIONS,
  {
    path: 'endpoint',
    format: 'url',
    computed: '`https://storage.googleapis.com`',
    doc: 'URL of a regional or private endpoint.',
    flag: 'gs-endpoint',
  },
  ...connectionOptions('gs'),
  {
    path: 'storageClass',
    format: 'choice',
    choices: ['STANDARD', 'NEARLINE', 'COLDLINE', 'ARCHIVE'],
    computed: "the bucket's default class",
    doc: 'Storage class for backup data. Manifests use the default class.',
    flag: 'gs-storage-class',
    argument: 'class',
  },
  {
    path: 'kmsKeyName',
    format: 'text',
    computed: "the bucket's default key",
    doc: 'Cloud KMS key that encrypts new objects.',
    flag: 'gs-kms-key-name',
    argument: 'name',
  },
  {
    path: 'customerKey',
    format: 'secret',
    validate: validateCustomerKey,
    doc: 'Customer-supplied encryption key: 32 bytes in base64.',
    flag: 'gs-customer-key',
  },
  {
    path: 'credentials',
    format: 'secret',
    validate: validateGoogleCredentials,
    computed: '[Application Default Credentials](stores.md#log-in-to-google-cloud)',
    doc: 'Credential configuration or service account key, as JSON.',
    flag: 'gs-credentials',
  },
  connectTimeoutOption('gs'),
  ...limitOptions('gs'),
] as const satisfies readonly Option[];

export const AZURE_STORE_OPTIONS = [
  TYPE,
  { path: 'container', format: 'container', required: true, doc: 'Name of an existing container.', example: 'etcd-backups' },
  { path: 'prefix', format: 'prefix', default: '', doc: 'Prefix for all blob names.', example: 'production' },
  {
    path: 'account',
    format: 'text',
    computed: 'from `endpoint` or `connectionString`, else `AZURE_STORAGE_ACCOUNT`',
    doc: 'Name of the storage account.',
    flag: 'azure-account',
    argument: 'name',
  },
  {
    path: 'endpoint',
    format: 'url',
    computed: 'from `connectionString`, else `https://ACCOUNT.blob.core.windows.net`',
    doc: "URL of the account's Blob service, for other Azure clouds and private endpoints.",
    example: 'https://myaccount.blob.core.usgovcloudapi.net',
    flag: 'azure-endpoint',
  },
  ...connectionOptions('azure'),
  {
    path: 'accessTier',
    format: 'choice',
    choices: ['Hot', 'Cool', 'Cold', 'Archive'],
    computed: "the account's default tier",
    doc: 'Access tier for backup data. Manifests use the default tier, because they must be readable at any time.',
    flag: 'azure-access-tier',
    argument: 'tier',
  },
  {
    path: 'accountKey',
    format: 'secret',
    validate: validateAccountKey,
    computed:
      'without a key, SAS token or connection string: the Azure CLI environment variables, else an [identity](stores.md#log-in-to-azure)',
    doc: 'Access key of the storage account.',
    flag: 'azure-account-key',
  },
  {
    path: 'sasToken',
    format: 'secret',
    validate: validateSas,
    doc: 'Shared access signature (SAS) for the container.',
    flag: 'azure-sas-token',
  },
  {
    path: 'connectionString',
    format: 'secret',
    validate: validateConnectionString,
    doc: 'Connection string of the storage account, with a key or a SAS token.',
    flag: 'azure-connection-string',
  },
  {
    path: 'clientId',
    format: 'text',
    computed: '`AZURE_CLIENT_ID`',
    doc: 'Client ID of a workload identity or a user-assigned managed identity.',
    flag: 'azure-client-id',
    argument: 'id',
  },
  ...limitOptions('azure'),
] as const satisfies readonly Option[];

// The options that state who else removes objects from a store.

export const STORE_LIFECYCLE_OPTIONS = [
  {
    path: 'expireAfter',
    format: 'duration',
    computed: 'from the lifecycle rules of a bucket, else never',
    doc: 'Age at which a lifecycle rule or another job removes objects from this store. Older backups are not reported as lost, and are not copied again. This option removes nothing.',
    example: '90d',
    flag: 'expire-after',
  },
  {
    path: 'appendOnly',
    format: 'boolean',
    default: false,
    doc: 'Never delete from this store, because this host lacks the permission. Another host or a lifecycle rule must remove old backups.',
    flag: 'append-only',
  },
] as const satisfies readonly Option[];

/** Only object stores have flags. */
export function lifecycleOptionsOf(type: StoreType): readonly Option[] {
  return STORE_LIFECYCLE_OPTIONS.map(({ flag, ...option }) => (type === 'local' ? option : { ...option, flag: `${type}-${flag}` }));
}
