/** Checks for root's `doctor` what `init` has written. Those files outlive changes of the host, and upgrades. */
import type { Config } from '../config/types.ts';
import { runsAsService } from './installed-service.ts';
import { findDeadProxyWarnings } from './saved-proxy.ts';
import { findRecordWarnings } from './stale-record.ts';

/**
 * @returns nothing unless this is the configuration of the service
 * @throws only when the signal aborts
 */
export async function findSetupWarnings(config: Config, signal: AbortSignal): Promise<string[]> {
  if (process.geteuid?.() !== 0 || config.file === undefined || !(await runsAsService(config.file, '/'))) return [];
  const warnings = [...(await findRecordWarnings(signal)), ...(await findDeadProxyWarnings(signal))];
  signal.throwIfAborted();
  return warnings;
}
