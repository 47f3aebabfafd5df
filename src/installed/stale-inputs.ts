/** Finds what has changed since systemd started the daemon. It passes credentials and environment variables only then, not at a reload. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DAEMON_UNIT } from '../init/installed-service.ts';
import { credentialsDirectoryOf } from '../init/unit-environment.ts';
import { readText } from '../platform/instances/files.ts';
import { showUnits } from '../platform/start/tools.ts';
import { NETWORK_VARIABLES, pickVariables } from '../util/net/proxy.ts';
import { type InstalledUnit, readInstalledUnits } from './units.ts';

export interface StaleInput {
  readonly kind: 'credential' | 'variable';
  readonly name: string;
  /** Includes the remedy, and never the value. */
  readonly message: string;
}

const RESTART = 'run `systemctl daemon-reload && systemctl restart etcd-warden`';

/** @returns nothing unless the daemon's service is running with this configuration file */
export async function findStaleInputs(file: string, signal: AbortSignal): Promise<StaleInput[]> {
  const unit = (await readInstalledUnits(file)).find(({ name }) => name === DAEMON_UNIT);
  if (unit === undefined) return [];
  return [...(await findStaleCredentials(unit)), ...(await findStaleVariables(unit, signal))];
}

async function findStaleCredentials(unit: InstalledUnit): Promise<StaleInput[]> {
  const stale: StaleInput[] = [];
  for (const [name, source] of unit.environment.credentials) {
    const delivered = await readText(join(credentialsDirectoryOf(unit.name), name));
    if (delivered === undefined) continue;
    const current = await readText(source);
    if (current === undefined || current === delivered) continue;
    stale.push({ kind: 'credential', name, message: `the running service has an earlier version of ${source}: ${RESTART}` });
  }
  return stale;
}

async function findStaleVariables(unit: InstalledUnit, signal: AbortSignal): Promise<StaleInput[]> {
  const wanted = Object.entries(pickVariables(unit.environment.inside, NETWORK_VARIABLES));
  if (wanted.length === 0) return [];
  const [loaded] = await showUnits([unit.name], signal);
  if (loaded?.('ActiveState')[0] !== 'active') return [];
  const environ = await readFile(`/proc/${loaded('MainPID')[0]}/environ`, 'utf8').catch(() => undefined);
  if (environ === undefined) return [];
  const running = new Set(environ.split('\0'));
  const stale = wanted.filter(([name, value]) => !running.has(`${name}=${value}`));
  return stale.map(([name]) => ({ kind: 'variable', name, message: `the running service lacks the current ${name}: ${RESTART}` }));
}
