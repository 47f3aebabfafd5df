/** Finds the installed systemd services that work with a configuration file. */
import { DAEMON_UNIT, type EnabledUnit, listEnabledServices, listEnabledUnitsFor, listServices } from '../init/installed-service.ts';
import { readUnitEnvironment, type UnitEnvironment } from '../init/unit-environment.ts';
import { configFileOf, readUnitFiles } from '../platform/instances/unit-files.ts';
import { type Properties, showUnits } from '../platform/start/tools.ts';

export interface InstalledUnit {
  readonly name: string;
  /** The unit and its drop-ins, as they are on the disk. systemd may not have loaded them yet. */
  readonly texts: readonly string[];
  readonly argv: readonly string[];
  readonly environment: UnitEnvironment;
  /** The service or its timer starts at boot. */
  readonly isEnabled: boolean;
}

/** Whether root runs this process outside the services, for which systemd sets STATE_DIRECTORY. */
function isRootCommand(): boolean {
  return process.geteuid?.() === 0 && process.env['STATE_DIRECTORY'] === undefined;
}

/** @returns the daemon's unit first; nothing unless this is a command of root, because others cannot read all of their files */
export async function readInstalledUnits(file: string): Promise<InstalledUnit[]> {
  if (!isRootCommand()) return [];
  const enabled = await listEnabledServices();
  const units: InstalledUnit[] = [];
  for (const name of await listServices()) {
    const found = await readUnitFiles(name, '/');
    if (found === undefined) continue;
    const texts = found.files.map(({ text }) => text);
    const environment = await readUnitEnvironment(name, texts);
    units.push({ name, texts, argv: found.service.argv, environment, isEnabled: enabled.includes(name) });
  }
  return units.filter(({ argv, environment }) => configFileOf(argv, environment.outside['ETCD_WARDEN_CONFIG']) === file);
}

/** Returns the files from which the next start of the daemon takes its credentials, by name. */
export async function readCredentialSources(): Promise<ReadonlyMap<string, string>> {
  const unit = isRootCommand() ? await readUnitFiles(DAEMON_UNIT, '/') : undefined;
  if (unit === undefined) return new Map();
  const texts = unit.files.map(({ text }) => text);
  return (await readUnitEnvironment(DAEMON_UNIT, texts)).credentials;
}

/** Returns the services that are enabled or running, or whose timer is. */
export async function listUnitsInUse(file: string, signal: AbortSignal): Promise<InstalledUnit[]> {
  const inUse: InstalledUnit[] = [];
  for (const unit of await readInstalledUnits(file)) {
    const loaded = await showUnits([unit.name, unit.name.replace(/service$/, 'timer')], signal);
    if (unit.isEnabled || loaded.some(isRunning)) inUse.push(unit);
  }
  return inUse;
}

/** Returns the enabled unit that takes the backups. Of several timers, a running one takes precedence. */
export async function readSchedulingUnit(
  file: string | undefined,
  signal: AbortSignal,
): Promise<{ readonly enabledUnit: EnabledUnit | undefined; readonly isStopped: boolean }> {
  const enabled = await listEnabledUnitsFor(file);
  const [first] = enabled;
  if (first === undefined) return { enabledUnit: undefined, isStopped: false };
  const candidates = enabled.filter(({ kind }) => kind === first.kind);
  const names = candidates.map(({ name }) => name);
  const loaded = await showUnits(names, signal);
  // A unit that systemctl does not report may well be running.
  const stopped = new Set(loaded.filter((unit) => !isRunning(unit)).flatMap((unit) => unit('Id')));
  const running = candidates.find(({ name }) => !stopped.has(name));
  return { enabledUnit: running ?? first, isStopped: running === undefined };
}

export function isRunning(unit: Properties): boolean {
  return !['inactive', 'failed'].includes(unit('ActiveState')[0] ?? 'inactive');
}
