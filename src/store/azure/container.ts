/** Calls a container through the Azure SDK. */
import type { ContainerClient } from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { type Calls, type CallSettings, createCalls, type Target } from '../calls.ts';
import { normalizePrefix, validKey } from '../keys.ts';
import { type Tuning, TUNING } from '../tuning.ts';
import { type Clients, createClients } from './client.ts';
import { describeFault, diagnose } from './faults.ts';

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

/** @param abortSignal aborts at the deadline of the attempt */
export type Attempt<T> = (container: ContainerClient, abortSignal: AbortSignal) => Promise<T>;

interface AzureCalls extends Omit<Calls, 'call'> {
  call<T>(what: string, attempt: Attempt<T>, settings: CallSettings): Promise<T>;
}

export function createAzureCalls(clients: Clients, target: Target): AzureCalls {
  const calls = createCalls(target, {
    diagnose: (error) => diagnose(error),
    corrector() {
      let isRenewed = false;
      // After a rotation, the old secret or CA fails, and its file may already contain the new one.
      return async ({ fault }) => (fault === 'login' || fault === 'tls') && !isRenewed && (isRenewed = await clients.renew());
    },
    describeFault: (diagnosis, response) => describeFault(diagnosis, response, clients.credentials()),
    route: () => clients.route(),
  });
  return {
    ...calls,
    call: (what, attempt, settings) => calls.call(what, async (signal) => attempt(await clients.current(), signal), settings),
  };
}

/** Azure allows 50 000 blocks, but the estimated length may be a little too low. */
export const AZURE_TUNING: Tuning = { ...TUNING, maxParts: 45_000 };
