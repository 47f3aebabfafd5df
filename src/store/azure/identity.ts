/**
 * Authenticates with Microsoft Entra identities. This file loads the identity library, so import it only when a store
 * has no key and no SAS token.
 */
import { Agent as HttpAgent } from 'node:http';
import type { Agent as HttpsAgent } from 'node:https';
import { EnvironmentCredential, ManagedIdentityCredential, WorkloadIdentityCredential, type TokenCredential } from '@azure/identity';
import { asError } from '../../errors.ts';
import { CredentialsFailure } from '../credentials-failure.ts';
import type { AzureCredentials } from './credentials.ts';
import { diagnose } from './faults.ts';

/**
 * Microsoft's own authority hosts. Instance discovery does not know other hosts, such as those of Azure Stack, and must
 * be disabled for them.
 */
const AUTHORITIES: ReadonlySet<string> = new Set(['login.microsoftonline.com', 'login.microsoftonline.us', 'login.chinacloudapi.cn']);

const HINTS: Partial<Record<AzureCredentials['kind'], string>> = {
  'workload-identity':
    'check AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_FEDERATED_TOKEN_FILE, and that a federated credential of the identity names this issuer and service account',
  'service-principal': 'check AZURE_TENANT_ID, AZURE_CLIENT_ID, and whether AZURE_CLIENT_SECRET or the certificate has expired',
};

/**
 * Failures to get a token are thrown as {@link CredentialsFailure}, because they are not errors of the container.
 * @param agent carries the proxy and the CAs of the store
 */
export function credentialFor(credentials: AzureCredentials, agent: HttpsAgent): TokenCredential {
  const { kind } = credentials;
  let credential: TokenCredential | undefined;
  return {
    async getToken(scopes, options) {
      try {
        return await (credential ??= createCredential(credentials, agent)).getToken(scopes, options);
      } catch (error) {
        const diagnosis = diagnose(error);
        // This host has no managed identity, which is the last resort: faults.ts lists the alternatives.
        if (kind === 'managed-identity' && diagnosis.code === 'CredentialUnavailableError') throw error;
        const hint = HINTS[kind] ?? 'check that the managed identity is assigned to this host, and `clientId` of this store';
        throw new CredentialsFailure(`the ${kind.replace('-', ' ')}`, diagnosis, hint, error);
      }
    },
  };
}

function createCredential(credentials: AzureCredentials, agent: HttpsAgent): TokenCredential {
  if (credentials.kind === 'managed-identity') return managedIdentity(credentials.clientId);
  const host = URL.parse(process.env['AZURE_AUTHORITY_HOST'] ?? '')?.hostname;
  const disableInstanceDiscovery = host !== undefined && !AUTHORITIES.has(host);
  // container.ts counts the retries.
  const options = { agent, disableInstanceDiscovery, retryOptions: { maxRetries: 0 } };
  if (credentials.kind === 'workload-identity')
    return new WorkloadIdentityCredential({
      ...options,
      ...(credentials.clientId === undefined ? {} : { clientId: credentials.clientId }),
    });
  return new EnvironmentCredential(options);
}

/**
 * The managed identity endpoint is on this host or its hypervisor, so the request must not go through a proxy. Only
 * Service Fabric uses TLS.
 */
function managedIdentity(clientId: string | undefined): TokenCredential {
  const isSecure = /^https:/i.test(process.env['IDENTITY_ENDPOINT'] ?? '');
  const options = {
    ...(isSecure ? {} : { agent: new HttpAgent() }),
    ...(clientId === undefined ? {} : { clientId }),
    // Outside Azure, nothing responds. With the probe, the library gives up after a second instead of minutes.
    sendProbeRequest: true,
  };
  return withProbeRetry(new ManagedIdentityCredential(options));
}

/** The library probes only once, for one second, whether this host has a managed identity. A busy host needs longer. */
const PROBE_TIMEOUTS_MS = [1_000, 4_000] as const;

/** Retries with a longer timeout if the identity endpoint did not respond in time. */
export function withProbeRetry(credential: TokenCredential): TokenCredential {
  const requestToken = (
    timeout: number,
    ...[scopes, options]: Parameters<TokenCredential['getToken']>
  ): ReturnType<TokenCredential['getToken']> =>
    credential.getToken(scopes, { ...options, requestOptions: { ...options?.requestOptions, timeout } });
  return {
    async getToken(scopes, options) {
      try {
        return await requestToken(PROBE_TIMEOUTS_MS[0], scopes, options);
      } catch (error) {
        if (options?.abortSignal?.aborted === true || asError(error).name !== 'CredentialUnavailableError') throw error;
        return requestToken(PROBE_TIMEOUTS_MS[1], scopes, options);
      }
    },
  };
}
