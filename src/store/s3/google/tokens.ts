/**
 * Gets and renews access tokens, and explains why there is none. This file loads google-auth-library, so import it only for a
 * `gs://` store.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Agent as HttpAgent } from 'node:http';
import { type AuthClient, Compute, gaxios, gcpMetadata, GoogleAuth } from 'google-auth-library';
import { isLoopback } from '../../../config/formats/endpoint.ts';
import type { GoogleCredentials } from '../../../config/formats/google-credentials.ts';
import { storeAddressOf } from '../../../config/store-locations.ts';
import type { GsStoreConfig } from '../../../config/types.ts';
import { asError, WardenError } from '../../../errors.ts';
import { orUndefined } from '../../../util/values.ts';
import { CredentialsFailure } from '../../credentials-failure.ts';
import { diagnoseProxy, type Diagnosis, diagnosisOf, type ErrorResponse, generalFault } from '../../faults.ts';
import { agentOptions, readCaFile, routeOf, TunnelAgent, withSystemCas } from '../../http-agent.ts';
import { ProxyResponse } from '../../responder.ts';
import { findCredentials, isPersonal, readCredentials } from './credentials.ts';

/** Impersonation needs this scope, and Google's own clients request it. IAM decides what the token may do. */
const SCOPES = ['https://www.googleapis.com/auth/cloud-platform'];
const TOKEN_TIMEOUT_MS = 20_000;
/** Outside Google Cloud, the address of the metadata server usually drops packets. */
const PROBE_TIMEOUT_MS = 3_000;

export interface Tokens {
  /**
   * Returns the headers that authorize a request. The library renews a token five minutes before it expires.
   * @throws CredentialsFailure, WardenError `config-invalid`
   */
  fetchHeaders(): Promise<Record<string, string>>;
  /** Makes the next request get a new token. */
  renew(): void;
}

export function openTokens(config: GsStoreConfig): Tokens {
  const secret = findCredentials(config, process.env);
  if (secret === undefined) settleResidency();
  let cached: { readonly client: AuthClient; readonly stamp: string | undefined } | undefined;
  let hasWorked = false;
  /** The parts of an upload share one request for a token, and its failure. */
  let pending: Promise<Record<string, string>> | undefined;

  async function fetchHeaders(): Promise<Record<string, string>> {
    const source: TokenSource =
      secret === undefined
        ? { kind: 'metadata', isExpected: hasWorked || isOnGoogleCloud() }
        : { kind: 'file', origin: secret.origin, credentials: readCredentials(secret) };
    if (source.kind === 'metadata' && isMetadataDisabled()) throw noCredentials(config);
    const credentials = source.kind === 'file' ? source.credentials : undefined;
    // The file may have been rotated.
    const stamp = JSON.stringify(credentials);
    const requests: TokenRequests = { config, timeoutMs: timeoutOf(config, source) };
    try {
      const client = cached !== undefined && cached.stamp === stamp ? cached.client : createClient(credentials);
      const headers = await withTokenRequests(requests, () => client.getRequestHeaders());
      // The library takes any response with status 200 for a token, even the login page of a proxy.
      if (headers.get('authorization') === 'Bearer undefined') throw new Error('the response contains no access token');
      cached = { client, stamp };
      hasWorked = true;
      return Object.fromEntries(headers);
    } catch (error) {
      if (error instanceof WardenError) throw error;
      // The client may have cached the invalid response.
      cached = undefined;
      throw tokenFailure(error, source, requests);
    }
  }

  return {
    fetchHeaders: () => (pending ??= fetchHeaders().finally(() => (pending = undefined))),
    renew() {
      cached = undefined;
    },
  };
}

/** `GoogleAuth.getClient` is not used: it runs gcloud and asks the metadata server for a project ID that we do not need. */
function createClient(credentials: GoogleCredentials | undefined): AuthClient {
  const client = credentials === undefined ? new Compute({ scopes: SCOPES }) : clientFromJson(credentials);
  const quotaProject = process.env['GOOGLE_CLOUD_QUOTA_PROJECT'];
  if (quotaProject) client.quotaProjectId = quotaProject;
  return client;
}

/** The library warns on the console about files from untrusted sources, but this file is the operator's own. */
function clientFromJson(credentials: GoogleCredentials): AuthClient {
  const { warn } = console;
  Object.assign(console, { warn() {} });
  try {
    return new GoogleAuth({ scopes: SCOPES }).fromJSON(credentials);
  } finally {
    Object.assign(console, { warn });
  }
}

/** The timeout ends before that of the store's request, so that the error names the token server. */
function timeoutOf({ requestTimeoutMs }: GsStoreConfig, source: TokenSource): number {
  const isProbe = source.kind === 'metadata' && !source.isExpected;
  return Math.min(Math.ceil(requestTimeoutMs / 2), isProbe ? PROBE_TIMEOUT_MS : TOKEN_TIMEOUT_MS);
}

/**
 * If the BIOS is not Google's, the library lists the network interfaces, which throws in our systemd units. It would
 * try again at each request to the metadata server, unless it has an answer.
 */
function settleResidency(): void {
  gcpMetadata.setGCPResidency(orUndefined(gcpMetadata.getGCPResidency) ?? false);
}

function isOnGoogleCloud(): boolean {
  const isNamed = Boolean(process.env['GCE_METADATA_HOST'] || process.env['GCE_METADATA_IP']);
  return isNamed || metadataDetection() === 'assume-present' || gcpMetadata.getGCPResidency();
}

function isMetadataDisabled(): boolean {
  const detection = metadataDetection();
  return detection === 'none' || (detection === 'bios-only' && !gcpMetadata.getGCPResidency());
}

function metadataDetection(): string | undefined {
  return process.env['METADATA_SERVER_DETECTION']?.trim().toLowerCase();
}

// Gives all requests of google-auth-library the proxy, the CAs and the timeout of a store. The library's own options
// do not reach the clients that it creates for federation, impersonation and the metadata server. These would also send
// requests for the metadata server to HTTPS_PROXY, and wait without a deadline.

interface TokenRequests {
  readonly config: GsStoreConfig;
  readonly timeoutMs: number;
  /** The last request, and its response. The library's errors keep only some of these facts. */
  last?: { readonly url: URL; readonly isMetadata: boolean; response?: gaxios.GaxiosResponse<unknown> | undefined };
}

/** Federation also reads tokens from the metadata servers of AWS and Azure. */
const METADATA_HOSTS = /^(?:169\.254\.\d+\.\d+|\[fd00:ec2::254\]|metadata\.google\.internal\.?)$/;

const current = new AsyncLocalStorage<TokenRequests>();

function withTokenRequests<T>(requests: TokenRequests, work: () => Promise<T>): Promise<T> {
  return current.run(requests, work);
}

function isMetadataRequest(url: URL): boolean {
  return METADATA_HOSTS.test(url.hostname) || url.pathname.startsWith('/computeMetadata/');
}

function agentFor(config: GsStoreConfig, url: URL): HttpAgent {
  const Agent = url.protocol === 'https:' ? TunnelAgent : HttpAgent;
  if (isMetadataRequest(url)) return new Agent();
  const ca = readCaFile(config);
  // A private endpoint of the bucket may have its own CA, but tokens still come from Google's public hosts.
  const trusted = config.caFile === undefined ? ca : withSystemCas(ca!);
  // Federation may get its token from an agent on this host, which a proxy cannot reach and whose secrets it must not see.
  const direct = isLoopback(url.origin) ? { proxyEnv: {} } : {};
  // One token lasts an hour, so no connection is kept.
  return new Agent({ ...agentOptions(config, url.href, trusted), ...direct, keepAlive: false });
}

const { prototype } = gaxios.Gaxios;
// oxlint-disable-next-line typescript/unbound-method -- it is called with its instance below
const request = prototype.request<never>;

prototype.request = async function (this: gaxios.Gaxios, options = {}) {
  const requests = current.getStore();
  if (requests === undefined) return request.call(this, options);
  const url = new URL(options.url ?? '');
  const last: TokenRequests['last'] = { url, isMetadata: isMetadataRequest(url) };
  requests.last = last;
  try {
    const response = await request.call(this, {
      ...options,
      // Federation with a client certificate brings its own agent.
      agent: this.defaults.agent ?? agentFor(requests.config, url),
      timeout: requests.timeoutMs,
      // A redirect leads to a login page, which must not get the credentials.
      redirect: 'manual',
      // calls.ts counts the retries.
      retryConfig: { shouldRetry: () => false },
    });
    last.response = response;
    return response;
  } catch (error) {
    if (error instanceof gaxios.GaxiosError) last.response = error.response;
    throw error;
  }
};

// Explains why there is no access token. The library's error is never kept as a cause, because it contains the request.

type TokenSource =
  | { readonly kind: 'file'; readonly origin: string; readonly credentials: GoogleCredentials }
  /** `isExpected` is false unless this host is known to have a metadata server. */
  | { readonly kind: 'metadata'; readonly isExpected: boolean };

const NO_CREDENTIALS_HINT =
  'set `credentialsFile` of this store (--gs-credentials-file) or GOOGLE_APPLICATION_CREDENTIALS, run `gcloud auth application-default login`, or run on a VM or in a GKE pod with a service account';
const METADATA_HINT =
  'attach a service account to this VM. In GKE, check the annotation iam.gke.io/gcp-service-account of the ServiceAccount, and that it has roles/iam.workloadIdentityUser on that account';
const MAX_MESSAGE_LENGTH = 300;
/** The library quotes the output of an executable of federation if it is not JSON. That is usually the token itself. */
const QUOTED_OUTPUT = /(?<=invalid response): [^]*/;

function noCredentials(config: GsStoreConfig): WardenError {
  const message = `${storeAddressOf(config)}: no Google credentials were found`;
  return new WardenError('store-denied', message, { hint: NO_CREDENTIALS_HINT });
}

export function tokenFailure(error: unknown, source: TokenSource, { config, last }: TokenRequests): CredentialsFailure {
  const diagnosis = diagnoseProxy(proxyResponseOf(last) ?? asError(error)) ?? diagnose(asError(error), last);
  if (source.kind === 'file') {
    const { credentials, origin } = source;
    const name = credentials.client_email === undefined ? origin : `${origin} for ${credentials.client_email}`;
    const isDirect = last === undefined || last.isMetadata || isLoopback(last.url.origin);
    const route = isDirect ? undefined : routeOf(config, new URL(last.url.origin), false);
    return new CredentialsFailure(name, diagnosis, hintFor(credentials), undefined, route);
  }
  const isGoogle = source.isExpected || last?.response?.headers.get('metadata-flavor') === 'Google';
  if (isGoogle) return new CredentialsFailure('the metadata server', diagnosis, METADATA_HINT, undefined);
  // Waiting does not help: the address is unreachable, or belongs to another cloud.
  const absent = { ...diagnosis, fault: 'permanent', code: 'not found', status: undefined, message: '' } as const;
  return new CredentialsFailure("a file or Google's metadata server", absent, NO_CREDENTIALS_HINT, undefined);
}

function hintFor(credentials: GoogleCredentials): string {
  if (isPersonal(credentials))
    return 'log in again: `gcloud auth application-default login`. A daemon needs a service account, because sessions expire';
  if (credentials.type === 'service_account')
    return 'check that the service account and this key still exist and are enabled, and that the clock of this host is correct';
  if (credentials.type === 'external_account')
    return 'check `credential_source` in the file, the issuer and the conditions of the workload identity pool, and roles/iam.workloadIdentityUser on the service account';
  return 'check the file, and that its source credentials have roles/iam.serviceAccountTokenCreator on the service account';
}

/** Google's token servers respond with JSON. The identity provider of federation may also send its token as plain text. */
function proxyResponseOf(last: TokenRequests['last']): ProxyResponse | undefined {
  if (last?.response === undefined || last.isMetadata) return undefined;
  const { status, data, headers } = last.response;
  const type = headers.get('content-type') ?? '';
  const isPage = type.includes('html') || (status >= 300 && !type.includes('json'));
  if (!isPage) return undefined;
  return new ProxyResponse({ asked: 'other', status, headers: Object.fromEntries(headers), body: typeof data === 'string' ? data : '' });
}

function diagnose(error: NodeJS.ErrnoException, last: TokenRequests['last']): Diagnosis {
  const { status, data, headers } = last?.response ?? {};
  const own = { code: typeof error.code === 'string' ? error.code : error.name, message: error.message.replace(QUOTED_OUTPUT, '') };
  const { code, message } = status === undefined || status < 300 ? own : refusalOf(data);
  const response = { code, status, message: message.trim().split('\n', 1)[0]!.slice(0, MAX_MESSAGE_LENGTH) };
  const fault = code === 'TimeoutError' ? 'transient' : generalFault(response);
  return diagnosisOf(response, fault, (name) => headers?.get(name) ?? undefined, Date.now());
}

/** The OAuth servers and the IAM API have their own JSON formats. The metadata server responds with text. */
function refusalOf(data: unknown): Pick<ErrorResponse, 'code' | 'message'> {
  if (typeof data === 'string') return { code: 'Error', message: data };
  const { error, error_description: description = '' } = (data ?? {}) as {
    readonly error?: string | { readonly status?: string; readonly message?: string };
    readonly error_description?: string;
  };
  if (typeof error === 'string') return { code: error, message: description };
  return { code: error?.status ?? 'Error', message: error?.message ?? '' };
}
