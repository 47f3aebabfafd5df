/**
 * Creates the SDK client, and recreates it when files or credentials change, or when the bucket is in a different
 * region.
 *
 * The SDK's own retries are disabled: all calls would share one retry quota, and after a long outage the first calls
 * would have none left. calls.ts counts retries per call instead.
 */
import { statSync } from 'node:fs';
import { Agent as HttpsAgent } from 'node:https';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { getProfileName, loadSharedConfigFiles } from '@smithy/core/config';
import type { S3StoreConfig } from '../../config/types.ts';
import { agentOptions, readCaFile, checkProxy } from '../http-agent.ts';
import { serviceOf, type Service } from './service-features.ts';
import { PlainAgent } from './sockets.ts';

/** Credential files are re-read after this time, because they may have been rotated. */
const CREDENTIALS_CACHE_TTL_MS = 30_000;
/** The SDK refreshes credentials this long before they expire. */
const SDK_REFRESH_AHEAD_MS = 5 * 60_000;

export interface Clients {
  /** Returns the client for the next attempt. */
  current(): Promise<{ readonly client: S3Client; readonly service: Service }>;
  /** Makes the next attempt re-read the credentials. */
  renew(): void;
  moveTo(region: string): void;
  close(): void;
}

export function createClients(config: S3StoreConfig): Clients {
  checkProxy(config);
  // Calls may still be using an old client, so all clients stay open until the store is closed.
  const created: S3Client[] = [];
  let region: string | undefined;
  let client: S3Client | undefined;
  let stamp = '';
  let settings: Promise<SharedSettings> | undefined;
  let service: Service | undefined;

  return {
    async current() {
      const shared = await (settings ??= readSharedSettings(config.profile));
      const endpoint = config.endpoint ?? shared.endpoint;
      // Few servers other than AWS have a host name for each bucket.
      const pathStyle = config.pathStyle || (config.endpoint === undefined && endpoint !== undefined);
      const known = (service ??= serviceOf({ ...config, pathStyle }, endpoint));
      const now = [known.pathStyle, ...filesOf(config).map(readFileStamp)].join(' ');
      if (client === undefined || now !== stamp) {
        stamp = now;
        client = new S3Client(
          clientConfig(config, { endpoint, pathStyle: known.pathStyle, region: region ?? config.region ?? shared.region }),
        );
        created.push(client);
        if (config.checksum === 'crc32') sendUnsignedOverTls(client, known);
      }
      return { client, service: known };
    },
    renew() {
      client = undefined;
    },
    moveTo(other) {
      region = other;
      client = undefined;
    },
    close() {
      for (const old of created) old.destroy();
    },
  };
}

interface SharedSettings {
  readonly region: string | undefined;
  readonly endpoint: string | undefined;
}

/** Reads the settings from the environment or the shared AWS files, as the AWS tools do. */
export async function readSharedSettings(profile: string | undefined, env: NodeJS.ProcessEnv = process.env): Promise<SharedSettings> {
  const { configFile, credentialsFile } = await loadSharedConfigFiles({ ignoreCache: true });
  const name = getProfileName(profile === undefined ? {} : { profile });
  const own = { ...credentialsFile[name], ...configFile[name] };
  const services = own['services'] === undefined ? undefined : configFile[`services.${own['services']}`];
  const ignored = [env['AWS_IGNORE_CONFIGURED_ENDPOINT_URLS'], own['ignore_configured_endpoint_urls']].includes('true');
  return {
    region: env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || own['region'],
    endpoint: ignored
      ? undefined
      : env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'] || services?.['s3.endpoint_url'] || own['endpoint_url'],
  };
}

interface EndpointSettings {
  readonly endpoint: string | undefined;
  readonly pathStyle: boolean;
  readonly region: string | undefined;
}

/** `ignoreCache` makes the SDK re-read shared files that have changed. */
function clientConfig(
  config: S3StoreConfig,
  { endpoint, pathStyle, region }: EndpointSettings,
): S3ClientConfig & { readonly ignoreCache: true } {
  const agent = agentOptions(config, endpoint, readCaFile(config));
  const credentials = explicitCredentials(config);
  return {
    ignoreCache: true,
    region: region ?? 'us-east-1',
    maxAttempts: 1,
    forcePathStyle: pathStyle,
    // We compute the checksums ourselves. Older servers store the SDK's checksums as part of the body.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    requestHandler: {
      // No socket timeout: each call has its own deadline.
      connectionTimeout: config.connectTimeoutMs,
      // Given only options, the SDK would create its own agent for some requests, without the proxy and the CA.
      httpAgent: new PlainAgent(agent),
      httpsAgent: new HttpsAgent(agent),
    },
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(config.profile === undefined ? {} : { profile: config.profile }),
    ...(credentials === undefined ? {} : { credentials }),
  };
}

function explicitCredentials({
  accessKeyId,
  secretAccessKey,
  sessionToken,
}: S3StoreConfig): NonNullable<S3ClientConfig['credentials']> | undefined {
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  return async () => ({
    accessKeyId: accessKeyId.read(),
    secretAccessKey: secretAccessKey.read(),
    ...(sessionToken === undefined ? {} : { sessionToken: sessionToken.read() }),
    expiration: new Date(Date.now() + SDK_REFRESH_AHEAD_MS + CREDENTIALS_CACHE_TTL_MS),
  });
}

/** Over TLS, the CRC32 of each part is enough. Signing a SHA-256 takes a third of the upload time. */
function sendUnsignedOverTls(client: S3Client, service: Service): void {
  client.middlewareStack.add(
    (next) => (args) => {
      const { request } = args as { request?: { protocol?: string; method?: string; body?: unknown; headers?: Record<string, string> } };
      if (
        service.unsigned &&
        request?.protocol === 'https:' &&
        request.method === 'PUT' &&
        Buffer.isBuffer(request.body) &&
        request.headers !== undefined
      ) {
        request.headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD';
      }
      return next(args);
    },
    { step: 'build', name: 'sendUnsignedOverTls' },
  );
}

/** Files that may contain new certificates or credentials. */
function filesOf({ caFile, accessKeyId }: S3StoreConfig): string[] {
  const { AWS_SHARED_CREDENTIALS_FILE: credentials, AWS_CONFIG_FILE: settings } = process.env;
  const shared = [credentials ?? join(homedir(), '.aws', 'credentials'), settings ?? join(homedir(), '.aws', 'config')];
  return [...(caFile === undefined ? [] : [caFile]), ...(accessKeyId === undefined ? shared : [])];
}

function readFileStamp(path: string): string {
  const stat = statSync(path, { throwIfNoEntry: false });
  // A file may be missing briefly while it is being replaced.
  return stat === undefined ? 'gone' : `${stat.ino}.${stat.size}.${stat.mtimeMs}`;
}
