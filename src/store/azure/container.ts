import type { AzureStoreConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { normalizePrefix, validKey } from '../keys.ts';
import type { Tuning } from '../tuning.ts';
import { createAzureCalls, type AzureCalls } from './calls.ts';
import { createClients } from './client.ts';
import { AZURE_TUNING } from './tuning.ts';

/** Wraps the calls to a container, and maps keys to blob names. */
export interface Container extends AzureCalls {
  /** Either `''` or the prefix with a trailing slash. */
  readonly prefix: string;
  /** The access tier for data only. Manifests must be readable at any time, which the archive tier does not allow. */
  readonly accessTier: string | undefined;
  /** The full name of a blob. @throws WardenError `refused` for an invalid key */
  nameOf(key: string): string;
  close(): void;
}

/**
 * Opens the container without connecting to it.
 * @throws WardenError `config-invalid`
 */
export function openContainer(config: AzureStoreConfig, tools: { readonly logger: Logger; readonly tuning?: Partial<Tuning> }): Container {
  const normal = normalizePrefix(config.prefix);
  const prefix = normal === '' ? '' : `${normal}/`;
  const clients = createClients(config);
  const { name, requestTimeoutMs, retries, unexpanded } = config;
  const location = `azure://${config.container}/${normal}`.replace(/\/$/, '');
  const tuning = { ...AZURE_TUNING, ...tools.tuning };
  const calls = createAzureCalls(clients, { name, requestTimeoutMs, retries, unexpanded, location, logger: tools.logger, tuning });
  return { ...calls, prefix, accessTier: config.accessTier, nameOf: (key) => prefix + validKey(key), close: () => clients.close() };
}
