/**
 * Creates the SDK client, and recreates it when files or credentials change, or when the bucket is in a different
 * region.
 *
 * The SDK's own retries are disabled: all calls would share one retry quota, and after a long outage the first calls
 * would have none left. bucket.ts counts retries per call instead.
 */
import { statSync } from 'node:fs';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { isGoogleEndpoint } from '../../config/formats/store-address.ts';
import type { BucketConfig, S3StoreConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { agentOptions, readCaFile, checkProxy, routeOf, TunnelAgent, withSystemCas, type Route } from '../http-agent.ts';
import { watchResponder } from '../responder.ts';
import { credentialsFailure } from './faults.ts';
import { adaptToGoogle } from './google/dialect.ts';
import { checkResponses, PlainAgent } from './transport.ts';
import { DEFAULT_REGION, serviceOf, type Service } from './service-features.ts';
import { isPathStyle, readSharedSettings, sharedFiles, type SharedSettings } from './shared-settings.ts';

/** Credential files are re-read after this time, because they may have been rotated. */
const CREDENTIALS_CACHE_TTL_MS = 30_000;
/** The SDK refreshes credentials this long before they expire. */
const SDK_REFRESH_AHEAD_MS = 5 * 60_000;

export interface Clients {
  /**
   * Returns the client for the next attempt.
   * @throws CredentialsFailure
   */
  current(): Promise<{ readonly client: S3Client; readonly service: Service }>;
  /** Returns the service and the connection settings of the last attempt, including those of the AWS tools. */
  last(): { readonly service: Service | undefined; readonly config: BucketConfig };
  route(): Route | undefined;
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
  let settings: { readonly stamp: string; readonly read: Promise<SharedSettings> } | undefined;
  let service: Service | undefined;
  let effective = config;
  let signedRegion = config.region;
  const responder = watchResponder();

  return {
    async current() {
      const filesStamp = Object.values(sharedFiles()).map(readFileStamp).join(' ');
      if (settings?.stamp !== filesStamp) settings = { stamp: filesStamp, read: readSharedSettings(config.profile) };
      const shared = await settings.read;
      const endpoint = config.endpoint ?? shared.endpoint;
      const pathStyle = isPathStyle(config, shared);
      if (service === undefined || endpoint !== effective.endpoint || pathStyle !== effective.pathStyle) {
        effective = { ...config, endpoint, pathStyle };
        service = serviceOf(effective, endpoint);
      }
      const known = service;
      const caFile = config.caFile ?? shared.caBundle?.path;
      const now = [known.pathStyle, filesStamp, caFile && readFileStamp(caFile)].join(' ');
      if (client === undefined || now !== stamp) {
        stamp = now;
        signedRegion = region ?? config.region ?? shared.region;
        client = new S3Client(clientConfig({ ...effective, pathStyle: known.pathStyle, region: signedRegion }, shared));
        if (isGoogleEndpoint(endpoint)) adaptToGoogle(client);
        checkResponses(client, responder);
        created.push(client);
        if (config.checksum === 'crc32') sendUnsignedOverTls(client, known);
      }
      const chosen = client;
      // Within a call, an error of STS would look like an error of the bucket. The SDK caches the result.
      await chosen.config.credentials().catch((error: unknown) => {
        throw error instanceof WardenError ? error : credentialsFailure(error, shared);
      });
      return { client: chosen, service: known };
    },
    last: () => ({ service, config: { ...effective, region: signedRegion } }),
    route() {
      const endpoint = URL.parse(effective.endpoint ?? `https://${config.bucket}.s3.${signedRegion ?? DEFAULT_REGION}.amazonaws.com`);
      return endpoint === null ? undefined : routeOf(config, endpoint, responder.hasResponded());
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

/** `ignoreCache` makes the SDK re-read shared files that have changed. `clientConfig` is for its calls to STS and SSO. */
function clientConfig(
  config: S3StoreConfig,
  shared: SharedSettings,
): S3ClientConfig & { readonly ignoreCache: true; readonly clientConfig: Pick<S3ClientConfig, 'requestHandler' | 'maxAttempts'> } {
  const { endpoint, pathStyle, region } = config;
  const ca = readCaFile(config, shared.caBundle);
  const credentials = explicitCredentials(config);
  const handlerFor = (url: string | undefined, trusted: string | undefined) => {
    const agent = agentOptions(config, url, trusted);
    // No socket timeout: each call has its own deadline. Given only options, the SDK would create its own agent for some
    // requests, without the proxy and the CA.
    return { connectionTimeout: config.connectTimeoutMs, httpAgent: new PlainAgent(agent), httpsAgent: new TunnelAgent(agent) };
  };
  // STS is either at Amazon, or part of the same service as the bucket.
  const { AWS_ENDPOINT_URL_STS: ownSts, AWS_ENDPOINT_URL: all } = process.env;
  const identityCa = credentials === undefined && config.caFile !== undefined ? withSystemCas(ca!) : ca;
  const identityHandler =
    credentials === undefined ? { requestHandler: handlerFor(ownSts || all || shared.section?.['endpoint_url'], identityCa) } : {};
  // These select among Amazon's endpoints. The SDK rejects them together with a different endpoint.
  const isAmazon = endpoint === undefined;
  const profile = config.profile ?? (process.env['AWS_PROFILE'] ? undefined : shared.profile);
  return {
    ignoreCache: true,
    region: region ?? DEFAULT_REGION,
    maxAttempts: 1,
    forcePathStyle: pathStyle,
    // We compute the checksums ourselves. Older servers store the SDK's checksums as part of the body.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    requestHandler: handlerFor(endpoint, ca),
    clientConfig: { maxAttempts: 1, ...identityHandler },
    useFipsEndpoint: isAmazon && shared.fips,
    useDualstackEndpoint: isAmazon && shared.dualStack,
    useAccelerateEndpoint: isAmazon && shared.accelerate && !pathStyle && !shared.fips,
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(profile === undefined ? {} : { profile }),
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
      const isUploadOverTls = request?.protocol === 'https:' && request.method === 'PUT' && Buffer.isBuffer(request.body);
      if (service.unsigned && isUploadOverTls && request.headers !== undefined)
        request.headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD';
      return next(args);
    },
    { step: 'build', name: 'sendUnsignedOverTls' },
  );
}

export function readFileStamp(path: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(path);
    return `${ino}.${size}.${mtimeMs}`;
  } catch {
    // A file may be missing briefly while it is being replaced, and a service may not enter the home directory.
    return 'gone';
  }
}
