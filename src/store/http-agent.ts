/** Configures connections to object stores: the proxy and the trusted CAs. */
import { readCertificates } from '../config/load/file-access.ts';
import type { AzureStoreConfig, S3StoreConfig } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import { proxyEnvFor } from '../net/proxy.ts';
import { ALLOW_PARTIAL_CHAIN, trustSystemCas } from '../net/ca-certificates.ts';

const MAX_SOCKETS = 8;

/**
 * Older Node versions silently ignore `proxyEnv` and bypass the proxy.
 * @throws WardenError `config-invalid`
 */
export function checkProxy({ name, proxy }: S3StoreConfig | AzureStoreConfig): void {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  const isSupported = major > 24 || (major === 24 && minor >= 5) || (major === 22 && minor >= 21);
  if (proxy !== undefined && !isSupported)
    throw new WardenError('config-invalid', `stores.${name}.proxy requires Node 24.5 or 22.21, but this is ${process.versions.node}`);
}

/**
 * Returns the options of an HTTPS or HTTP agent.
 * @param endpoint undefined for AWS
 * @param ca the result of {@link readCaFile}
 */
export function agentOptions({ proxy }: S3StoreConfig | AzureStoreConfig, endpoint: string | undefined, ca: string | undefined) {
  if (ca === undefined && !/^http:/i.test(endpoint ?? '')) trustSystemCas();
  return {
    keepAlive: true,
    maxSockets: MAX_SOCKETS,
    proxyEnv: proxy === undefined ? proxyEnvFor(endpoint, process.env) : { HTTP_PROXY: proxy, HTTPS_PROXY: proxy },
    ...ALLOW_PARTIAL_CHAIN,
    ...(ca === undefined ? {} : { ca }),
  };
}

/**
 * Reads the content of `caFile`.
 * @throws WardenError `config-invalid`
 */
export function readCaFile({ caFile }: S3StoreConfig | AzureStoreConfig): string | undefined {
  if (caFile === undefined) return undefined;
  try {
    return readCertificates(caFile);
  } catch (error) {
    throw new WardenError('config-invalid', `caFile ${caFile} cannot be read: ${asError(error).message}`, { cause: error });
  }
}
