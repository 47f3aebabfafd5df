/** Gets and renews access tokens. This file loads google-auth-library, so import it only for a `gs://` store. */
import { Compute, gcpMetadata, GoogleAuth, type AuthClient } from 'google-auth-library';
import type { GoogleCredentials } from '../../../config/formats/google-credentials.ts';
import type { GsStoreConfig } from '../../../config/types.ts';
import { WardenError } from '../../../errors.ts';
import { orUndefined } from '../../../util/values.ts';
import { findCredentials, readCredentials } from './credentials.ts';
import { noCredentials, tokenFailure, type TokenSource } from './token-failure.ts';
import { withTokenRequests, type TokenRequests } from './token-requests.ts';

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
