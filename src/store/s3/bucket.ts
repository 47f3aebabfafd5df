/** Calls a bucket through the AWS SDK. */
import {
  type $Command,
  ListObjectsV2Command,
  type S3ClientResolvedConfig,
  type ServiceInputTypes,
  type ServiceOutputTypes,
  type StorageClass,
} from '@aws-sdk/client-s3';
import { isGoogleEndpoint } from '../../config/formats/store-address.ts';
import type { BucketConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { type Calls, type CallSettings, createCalls, type Target } from '../calls.ts';
import type { Diagnosis } from '../faults.ts';
import { normalizePrefix, validKey } from '../keys.ts';
import { TUNING, type Tuning } from '../tuning.ts';
import { type Clients, createClients } from './client.ts';
import { diagnose } from './faults.ts';
import { createGoogleClients } from './google/client.ts';
import { describeGoogleFault, permissionName } from './google/hints.ts';
import { describeFault } from './hints.ts';
import { type Features, type Service, WRONG_STYLE } from './service-features.ts';
import { readSharedSettings } from './shared-settings.ts';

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

export type Send = <Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
  command: $Command<Input, Output, S3ClientResolvedConfig, ServiceInputTypes, ServiceOutputTypes>,
) => Promise<Output>;

export type Attempt<T> = (send: Send, service: Service, signal: AbortSignal) => Promise<T>;

interface S3Settings extends CallSettings {
  /** The features that the request uses. If the service rejects one, the retry omits it. */
  readonly uses?: Features;
  /** Set for HEAD requests. Their errors have only a status, so another call must determine the cause. */
  readonly bodyless?: boolean;
}

interface S3Calls extends Omit<Calls, 'call'> {
  call<T>(what: string, attempt: Attempt<T>, settings: S3Settings): Promise<T>;
}

/**
 * After a rotation, the old access keys are unknown, expired or produce wrong signatures, and their files may already
 * contain the new keys.
 */
const MAX_RENEWALS = 2;

/** @param explain a cheap call whose errors have a body */
function createS3Calls(config: BucketConfig, clients: Clients, target: Target, explain: Attempt<unknown>): S3Calls {
  async function send<T>(attempt: Attempt<T>, signal: AbortSignal): Promise<T> {
    const { client, service } = await clients.current();
    const sendCommand: Send = async (command) => {
      const output = await client.send(command, { abortSignal: signal });
      if (output.$metadata.requestId === undefined) service.mayIgnoreCondition = true;
      return output;
    };
    return attempt(sendCommand, service, signal);
  }

  /** Without a body, expired access keys, a wrong host name and a missing permission look the same. */
  async function refineDiagnosis(diagnosis: Diagnosis, { bodyless, signal }: S3Settings): Promise<Diagnosis> {
    const isAmbiguous = (diagnosis.status === 400 || diagnosis.status === 403) && diagnosis.fault !== 'clock';
    if (bodyless !== true || !isAmbiguous) return diagnosis;
    try {
      await raceTimeout(config.requestTimeoutMs, signal, (inner) => send(explain, inner));
      return diagnosis;
    } catch (error) {
      signal.throwIfAborted();
      const explanation = diagnose(error);
      return explanation.fault === 'transient' ? diagnosis : explanation;
    }
  }

  const calls = createCalls<S3Settings>(target, {
    async diagnose(error, settings) {
      const diagnosis = await refineDiagnosis(diagnose(error), settings);
      if (clients.last().service?.learn(diagnosis, settings.uses ?? {}) === true) return undefined;
      // Only uploads use optional features.
      return { ...diagnosis, isUpload: settings.uses !== undefined };
    },
    corrector() {
      let renewals = 0;
      let hasMoved = false;
      let hasRestyled = false;
      return ({ fault, region, code, message }) => {
        if (fault === 'login' && renewals++ < MAX_RENEWALS) clients.renew();
        else if (fault === 'region' && region !== undefined && !hasMoved) {
          hasMoved = true;
          clients.moveTo(region);
        } else if (WRONG_STYLE.test(code) || WRONG_STYLE.test(message)) {
          // A concurrent call may have changed the addressing style since this request was sent.
          if (hasRestyled) return false;
          hasRestyled = true;
        } else {
          // The SDK would correct the clock skew for the next call, but backups are named after this host's clock.
          if (fault === 'clock') clients.renew();
          return false;
        }
        return true;
      };
    },
    describeFault(diagnosis, response) {
      const used = clients.last().config;
      return used.type === 'gs' ? describeGoogleFault(used, diagnosis, response) : describeFault(used, diagnosis, response);
    },
    route: () => clients.route(),
  });
  return { ...calls, call: (what, attempt, settings) => calls.call(what, (signal) => send(attempt, signal), settings) };
}
