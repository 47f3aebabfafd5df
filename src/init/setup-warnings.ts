/** Checks for root's `doctor` what `init` has written. Those files outlive changes of the host, and upgrades. */
import type { Config } from '../config/types.ts';
import { abortAfter } from '../util/timeouts.ts';
import { orAbort } from '../util/waiting.ts';
import { findExposedHomes } from './exposed-homes.ts';
import { listHostFileMounts, listHostFiles } from './host-files.ts';
import { runsAsService } from './installed-service.ts';
import { findDeadProxyWarnings } from './saved-proxy.ts';
import { findRecordWarnings } from './stale-record.ts';

const HOME_TIMEOUT_MS = 15_000;

/**
 * @returns nothing unless this is the configuration of the service
 * @throws only when the signal aborts
 */
export async function findSetupWarnings(config: Config, signal: AbortSignal): Promise<string[]> {
  if (process.geteuid?.() !== 0 || config.file === undefined || !(await runsAsService(config.file, '/'))) return [];
  // A home directory can be on a hung NFS mount.
  const limited = abortAfter(HOME_TIMEOUT_MS, signal);
  const unchecked = 'the drop-in init.conf was not checked, because the host files could not be read in time';
  const ofHomes = await orAbort(findHomeWarnings(config, limited), limited).catch(() => [unchecked]);
  const warnings = [...(await findRecordWarnings(signal)), ...ofHomes, ...(await findDeadProxyWarnings(signal))];
  signal.throwIfAborted();
  return warnings;
}

async function findHomeWarnings({ clusters }: Config, signal: AbortSignal): Promise<string[]> {
  const paths = await Promise.all(Object.values(clusters).map((cluster) => listHostFiles(cluster, signal)));
  const exposed = await findExposedHomes(await listHostFileMounts(paths.flat()));
  return exposed.map(({ warning }) => warning);
}
