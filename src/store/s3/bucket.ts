import { ListObjectsV2Command, type StorageClass } from '@aws-sdk/client-s3';
import { isGoogleEndpoint } from '../../config/formats/store-address.ts';
import type { BucketConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { normalizePrefix, validKey } from '../keys.ts';
import { createS3Calls, type Attempt, type S3Calls } from './calls.ts';
import { createClients } from './client.ts';
import { createGoogleClients } from './google/client.ts';
import { permissionName } from './google/hints.ts';
import { readSharedSettings } from './shared-settings.ts';
import { TUNING, type Tuning } from '../tuning.ts';

interface ObjectName {
  readonly Bucket: string;
  readonly Key: string;
}
type CustomerKey = { SSECustomerAlgorithm?: 'AES256'; SSECustomerKey?: string };
type NewObject = CustomerKey & { ServerSideEncryption?: 'AES256' | 'aws:kms'; SSEKMSKeyId?: string; StorageClass?: StorageClass };

/** Calls the bucket, and builds the parameters for these calls. */
export interface Bucket extends S3Calls {
  readonly Bucket: string;
  /** Either `''` or the prefix with a trailing slash. */
  readonly prefix: string;
  /**
   * Returns the parameters that identify an object.
   * @throws WardenError `refused` for an invalid key
   */
  object(key: string): ObjectName;
  /**
   * Returns the parameters to create an object.
   * @param isData whether to use the configured storage class. Manifests must be readable at any time, which some
   *   classes do not allow.
   */
  toCreate(key: string, isData: boolean): ObjectName & NewObject;
  /**
   * Returns the parameters for an existing object, or for the parts of a new one. With SSE-C, each call needs the
   * encryption key, because S3 does not store it.
   */
  toUse(key: string): ObjectName & CustomerKey;
  /** Lists one object. Unlike HEAD, this returns an error with an explanation, and needs no permissions outside the prefix. */
  probe(signal: AbortSignal): Promise<void>;
  isListed(key: string, signal: AbortSignal): Promise<boolean>;
  /** Lists permissions of AWS under the names that the provider of the bucket has for them. */
  permissionsText(...permissions: readonly string[]): string;
  /** Sends no request, but the endpoint may be in the settings of the AWS tools. */
  isAtGoogle(): Promise<boolean>;
  close(): void;
}

/**
 * Opens the bucket without connecting to it.
 * @throws WardenError `config-invalid`
 */
export function openBucket(config: BucketConfig, tools: { readonly logger: Logger; readonly tuning?: Partial<Tuning> }): Bucket {
  const { bucket: Bucket, storageClass } = config;
  const normal = normalizePrefix(config.prefix);
  const prefix = normal === '' ? '' : `${normal}/`;
  const clients = config.type === 'gs' ? createGoogleClients(config) : createClients(config);
  const listOne: Attempt<unknown> = (send) => send(new ListObjectsV2Command({ Bucket, Prefix: prefix, MaxKeys: 1 }));
  const { name, requestTimeoutMs, retries, unexpanded } = config;
  const location = `${config.type}://${Bucket}/${normal}`.replace(/\/$/, '');
  const target = { name, requestTimeoutMs, retries, unexpanded, location, logger: tools.logger, tuning: { ...TUNING, ...tools.tuning } };
  const calls = createS3Calls(config, clients, target, listOne);
  const object = (key: string): ObjectName => ({ Bucket, Key: prefix + validKey(key) });
  return {
    ...calls,
    Bucket,
    prefix,
    object,
    toCreate: (key, isData) => ({
      ...object(key),
      ...encryptionOf(config),
      ...(isData && storageClass !== undefined ? { StorageClass: storageClass as StorageClass } : {}),
    }),
    toUse: (key) => ({ ...object(key), ...customerKeyOf(config) }),
    probe: async (signal) => void (await calls.call('LIST', listOne, { signal })),
    async isListed(key, signal) {
      const { Key } = object(key);
      const page = await calls.call('LIST', (send) => send(new ListObjectsV2Command({ Bucket, Prefix: Key, MaxKeys: 1 })), { signal });
      return page.Contents?.[0]?.Key === Key;
    },
    permissionsText(...permissions) {
      const names = permissions.map((permission) => permissionName(clients.last().config, permission));
      return [...new Set(names)].join(', ').replace(/, (?!.*, )/, ' and ');
    },
    async isAtGoogle() {
      if (config.type === 'gs') return true;
      return isGoogleEndpoint(config.endpoint ?? (await readSharedSettings(config.profile)).endpoint);
    },
    close: () => clients.close(),
  };
}

function encryptionOf(config: BucketConfig): NewObject {
  if (config.type === 'gs') return config.kmsKeyName === undefined ? customerKeyOf(config) : { SSEKMSKeyId: config.kmsKeyName };
  if (config.encryption === 'sse-s3') return { ServerSideEncryption: 'AES256' };
  if (config.encryption === 'sse-kms')
    return { ServerSideEncryption: 'aws:kms', ...(config.kmsKeyId === undefined ? {} : { SSEKMSKeyId: config.kmsKeyId }) };
  return customerKeyOf(config);
}

function customerKeyOf(config: BucketConfig): CustomerKey {
  const isUsed = config.type === 'gs' ? config.customerKey !== undefined : config.encryption === 'sse-c';
  if (!isUsed) return {};
  // Node decodes any form of base64, but S3 accepts only the strict one.
  const key = Buffer.from(config.customerKey?.read() ?? '', 'base64');
  if (key.length !== 32) {
    throw new WardenError(
      'config-invalid',
      `stores.${config.name}.customerKey must be 32 bytes encoded as base64, but has ${key.length} bytes`,
      {
        hint: 'create a key with `openssl rand -base64 32`, and keep a copy elsewhere: without the key no backup can be read',
      },
    );
  }
  return { SSECustomerAlgorithm: 'AES256', SSECustomerKey: key.toString('base64') };
}
