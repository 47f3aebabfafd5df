/** Finds the systemd service of this host, and words the advice to start the daemon. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { listOwnTimers } from '../platform/instances/unit-files.ts';
import { exists } from './files.ts';

export const DAEMON_UNIT = 'etcd-warden.service';
export const UNIT_DIRECTORY = '/etc/systemd/system';
export const TIMER_UNIT = 'etcd-warden-once.timer';
export const SERVICE_UNITS: readonly string[] = [DAEMON_UNIT, 'etcd-warden-once.service'];
export const APPLY_DROP_INS = 'systemctl daemon-reload && systemctl try-restart etcd-warden';
const UNIT_PATH = [UNIT_DIRECTORY, '/usr/local/lib/systemd/system', '/usr/lib/systemd/system', '/lib/systemd/system'];
/** This directory exists if systemd is the init system (sd_booted). */
const SYSTEMD_BOOTED = '/run/systemd/system';

const SCHEDULING_UNITS = [
  { kind: 'daemon', name: DAEMON_UNIT, target: 'multi-user.target' },
  { kind: 'timer', name: TIMER_UNIT, target: 'timers.target' },
] as const;

export interface EnabledUnit {
  readonly kind: 'daemon' | 'timer';
  readonly name: string;
}

/** `init` writes each drop-in for the daemon and for the service of the timer. */
export function dropInPathsOf(name: string, services = SERVICE_UNITS): string[] {
  return services.map((service) => join(UNIT_DIRECTORY, `${service}.d`, name));
}

/** The name sorts after init.conf and override.conf, which reset the credentials on systemd 247 and 248. */
export function clusterDropInOf(cluster: string): string {
  return `with-${cluster}.conf`;
}

export async function isUnitInstalled(name: string, root = '/'): Promise<boolean> {
  return (await Promise.all(UNIT_PATH.map((directory) => exists(join(root, directory, name))))).includes(true);
}

/**
 * Returns how to get a daemon running with this configuration file. A daemon from root's shell would end with the shell,
 * and would take the port of the service.
 */
export async function readStartAdvice(file: string | undefined, env: NodeJS.ProcessEnv = process.env, root = '/'): Promise<string> {
  if ((env['KUBERNETES_SERVICE_HOST'] ?? '') !== '') return 'check the status and the logs of the etcd-warden pods';
  if (file !== undefined && (await runsAsService(file, root)))
    return 'start the service with `systemctl daemon-reload && systemctl enable --now etcd-warden`';
  return 'start `etcd-warden run`';
}

/** Returns the units that systemd starts at boot to work with this configuration file, the daemon first. */
export async function listEnabledUnitsFor(file: string | undefined, root = '/'): Promise<EnabledUnit[]> {
  if (file === undefined || !(await exists(join(root, SYSTEMD_BOOTED)))) return [];
  const shipped = (await runsAsService(file, root)) ? await listEnabledUnits(root) : [];
  const own = (await listOwnTimers(root)).filter(({ configFile }) => configFile === file);
  return [...shipped, ...own.map(({ timer }): EnabledUnit => ({ kind: 'timer', name: timer }))];
}

/** Returns the services that start at boot, or whose timer does. */
export async function listEnabledServices(): Promise<string[]> {
  const shipped = (await listEnabledUnits('/')).map(({ name }) => name.replace(/timer$/, 'service'));
  return [...shipped, ...(await listOwnTimers()).map(({ service }) => service)];
}

/** Returns the shipped services, the daemon first, and those of the operator's timers. */
export async function listServices(): Promise<string[]> {
  return [...new Set([...SERVICE_UNITS, ...(await listEnabledServices())])];
}

async function listEnabledUnits(root: string): Promise<EnabledUnit[]> {
  const enabled: EnabledUnit[] = [];
  for (const { target, ...unit } of SCHEDULING_UNITS) {
    if (await exists(join(root, UNIT_DIRECTORY, `${target}.wants`, unit.name))) enabled.push(unit);
  }
  return enabled;
}

export async function runsAsService(file: string, root: string): Promise<boolean> {
  if (!(await exists(join(root, SYSTEMD_BOOTED))) || !(await isUnitInstalled('etcd-warden.service', root))) return false;
  const dropIn = await readFile(join(root, UNIT_DIRECTORY, 'etcd-warden.service.d/init.conf'), 'utf8').catch(() => '');
  const [, configured = DEFAULT_FILE] = /^Environment="?ETCD_WARDEN_CONFIG=(.*?)"?$/m.exec(dropIn) ?? [];
  return file === configured.replaceAll('%%', '%');
}
