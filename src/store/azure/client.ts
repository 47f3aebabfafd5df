/**
 * Creates the SDK client, and recreates it when a secret or the CA file changes. The SDK's own retries are disabled, because
 * container.ts counts attempts and sets a deadline for each.
 */
import { Agent as HttpAgent } from 'node:http';
import type { Agent as HttpsAgent } from 'node:https';
import type { Readable } from 'node:stream';
import {
  AnonymousCredential,
  ContainerClient,
  newPipeline,
  type Pipeline,
  type RestError,
  type StoragePipelineOptions,
  StorageSharedKeyCredential,
} from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../config/types.ts';
import { agentOptions, checkProxy, readCaFile, type Route, routeOf, TunnelAgent } from '../http-agent.ts';
import { type RawResponse, type Responder, watchResponder } from '../responder.ts';
import { type AzureAccess, type AzureCredentials, resolveAccess } from './credentials.ts';

/** Secret files are re-read after this time, because they may have been rotated. */
const SECRET_CACHE_TTL_MS = 30_000;

export interface Clients {
  /** Returns the client for the next attempt. */
  current(): Promise<ContainerClient>;
  /**
   * Re-reads the secrets.
   * @returns whether the next attempt uses different credentials
   */
  renew(): Promise<boolean>;
  /** Returns the credentials of the last attempt. */
  credentials(): AzureCredentials | undefined;
  route(): Route | undefined;
  close(): void;
}

interface CachedClient {
  readonly client: ContainerClient;
  readonly connection: AzureAccess;
  /** All inputs from which the client was created. */
  readonly source: string;
  readonly readAtMs: number;
}

/** @throws WardenError `config-invalid` */
export function createClients(config: AzureStoreConfig): Clients {
  checkProxy(config);
  // Calls may still be using an old client, so all connections stay open until the store is closed.
  const agents: HttpAgent[] = [];
  const responder = watchResponder();
  let cached: CachedClient | undefined;

  async function refresh(): Promise<CachedClient> {
    const connection = resolveAccess(config);
    const ca = readCaFile(config);
    const source = JSON.stringify([connection, ca]);
    const readAtMs = performance.now();
    if (cached?.source === source) return { ...cached, readAtMs };
    const options = agentOptions(config, connection.endpoint, ca);
    const agent = /^http:/i.test(connection.endpoint) ? new HttpAgent(options) : new TunnelAgent(options);
    agents.push(agent);
    return { client: await createClient(config, connection, agent, responder), connection, source, readAtMs };
  }

  return {
    async current() {
      if (cached === undefined || performance.now() - cached.readAtMs > SECRET_CACHE_TTL_MS) cached = await refresh();
      return cached.client;
    },
    async renew() {
      const before = cached;
      // Recreating the credential of an identity also discards its cached token.
      if (before !== undefined && isIdentity(before.connection.credentials)) cached = undefined;
      cached = await refresh();
      return cached.client !== before?.client;
    },
    credentials: () => cached?.connection.credentials,
    route() {
      const endpoint = URL.parse(cached?.connection.endpoint ?? '');
      return endpoint === null ? undefined : routeOf(config, endpoint, responder.hasResponded());
    },
    close() {
      for (const agent of agents) agent.destroy();
    },
  };
}

function isIdentity({ kind }: AzureCredentials): boolean {
  return kind !== 'key' && kind !== 'sas';
}

async function createClient(
  { container, accessTier }: AzureStoreConfig,
  { endpoint, credentials }: AzureAccess,
  agent: HttpAgent,
  responder: Responder,
): Promise<ContainerClient> {
  const url = `${endpoint}/${container}`;
  // The SDK passes `agent` on, although its types omit it. An agent also disables the SDK's own proxy handling.
  const options = { agent, retryOptions: { maxTries: 1 } } as StoragePipelineOptions;
  const version = versionFor(accessTier);
  const pipeline = (credential: Parameters<typeof pipelineFor>[0]) => checkResponses(pipelineFor(credential, version, options), responder);
  if (credentials.kind === 'key')
    return new ContainerClient(url, pipeline(new StorageSharedKeyCredential(credentials.account, credentials.key)));
  if (credentials.kind === 'sas') return new ContainerClient(`${url}?${credentials.sas}`, pipeline(new AnonymousCredential()));
  const { credentialFor } = await import('./identity.ts');
  return new ContainerClient(url, pipeline(credentialFor(credentials, agent as HttpsAgent)));
}

// Selects the API version of requests. The SDK always sends its newest version, which Azure Stack Hub,
// national clouds and regions that have not been updated yet reject.
// https://learn.microsoft.com/rest/api/storageservices/previous-azure-storage-service-versions

/** Azure Stack Hub has supported this version since update 2301. */
const BASE_API_VERSION = '2020-10-02';
/** The first version with the Cold access tier. */
const COLD_TIER_API_VERSION = '2021-12-02';

type Factory = Pipeline['factories'][number];

export function versionFor(accessTier: string | undefined): string {
  return accessTier?.toLowerCase() === 'cold' ? COLD_TIER_API_VERSION : BASE_API_VERSION;
}

/** Sets the version before the SDK signs a request, because the signature covers it. */
export function pipelineFor(credential: Parameters<typeof newPipeline>[0], version: string, options: StoragePipelineOptions): Pipeline {
  const pipeline = newPipeline(credential, options);
  const factory: Factory = {
    create: (next) => ({
      sendRequest(request) {
        request.headers.set('x-ms-version', version);
        return next.sendRequest(request);
      },
    }),
  };
  pipeline.factories.push(factory);
  return pipeline;
}

// Shows each response to the {@link Responder}, whatever the SDK has made of it.

export function checkResponses(pipeline: Pipeline, responder: Responder): Pipeline {
  pipeline.factories.push({
    create: (next) => ({
      async sendRequest(request) {
        const asked = askedBy(request);
        const response = await next.sendRequest(request).catch((error: unknown) => {
          const { response: rejected } = error as Partial<RestError>;
          if (rejected !== undefined) requireStore(responder, asked, rejected, rejected.headers.toJSON());
          throw error;
        });
        requireStore(responder, asked, response, response.headers.toJson());
        return response;
      },
    }),
  });
  return pipeline;
}

interface SdkResponse {
  readonly status: number;
  readonly bodyAsText?: string | null | undefined;
  readonly readableStreamBody?: NodeJS.ReadableStream | undefined;
}

function requireStore(responder: Responder, asked: RawResponse['asked'], response: SdkResponse, headers: RawResponse['headers']): void {
  const { status, bodyAsText, readableStreamBody } = response;
  try {
    responder.requireStore({ asked, status, headers, body: bodyAsText ?? undefined });
  } catch (error) {
    (readableStreamBody as Readable | undefined)?.destroy();
    throw error;
  }
}

function askedBy({ method, url }: { readonly method: string; readonly url: string }): RawResponse['asked'] {
  const query = new URL(url).searchParams;
  if (query.get('comp') === 'list') return 'listing';
  const isAboutBlob = !query.has('comp') && !query.has('restype');
  return isAboutBlob && (method === 'GET' || method === 'HEAD') ? 'object' : 'other';
}
