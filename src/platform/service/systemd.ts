/** Runs etcd as a systemd unit. */
import { rm } from 'node:fs/promises';
import { refused, WardenError } from '../../errors.ts';
import { exists, findWriteObstacle, writeEdit } from '../../data-dir/files.ts';
import { isRoot } from '../../util/links.ts';
import { command } from '../../util/quote.ts';
import { readUnit } from '../instances/units.ts';
import { serviceCommands } from '../platform-table.ts';
import { configFileOf } from '../settings.ts';
import { createDirectories } from '../start/create-directories.ts';
import { readEtcdVersion } from '../start/facts.ts';
import { versionOfImage } from '../start/version.ts';
import { logFilesOf, withLogFiles } from './log-files.ts';
import { runHostCommand } from './run-command.ts';
import type { EtcdService } from './types.ts';
import { planUnitEdits } from './unit-edits.ts';

const UNIT_DIRECTORY = '/etc/systemd/system';
const LOG_LINES = 400;

/** Returns the drop-in that keeps a unit from starting. Without it, a reboot would start etcd on old or unfinished data. */
export function holdPathOf(name: string): string {
  return `${UNIT_DIRECTORY}/${fullNameOf(name)}.d/etcd-warden-recover.conf`;
}

function fullNameOf(name: string): string {
  return name.endsWith('.service') ? name : `${name}.service`;
}

/** A property that systemd does not report is missing. */
export async function readProperties(name: string, properties: readonly string[], signal: AbortSignal): Promise<Record<string, string>> {
  const shown = await runHostCommand('systemctl', ['show', fullNameOf(name), '--no-pager', `--property=${properties.join(',')}`], signal);
  return Object.fromEntries(Array.from(shown.matchAll(/^(\w+)=(.*)$/gm), ([, key, value]) => [key!, value!]));
}

export async function isUnitStarted(unit: string, signal: AbortSignal): Promise<boolean> {
  // `is-active` exits with code 3 for an inactive unit and 4 for an unknown unit, and always prints the state.
  const state = await runHostCommand('systemctl', ['is-active', unit], signal, [1, 3, 4]);
  return !['inactive', 'failed', 'unknown'].includes(state.trim());
}

/**
 * @param name with or without `.service`
 * @param environmentFile gets the settings that no file defines yet
 */
export function unitService(name: string, environmentFile?: string): EtcdService {
  const unit = fullNameOf(name);
  const holdPath = holdPathOf(unit);
  const dependents = new Set<string>();
  // Only root can change or reload a unit. One without a file does not start at boot.
  const isChangeable = async (signal: AbortSignal): Promise<boolean> =>
    isRoot() && Boolean((await readProperties(unit, ['FragmentPath'], signal))['FragmentPath']);

  async function reload(signal: AbortSignal): Promise<void> {
    if (await isChangeable(signal)) await runHostCommand('systemctl', ['daemon-reload'], signal);
  }

  async function hold(signal: AbortSignal): Promise<void> {
    // Those who need the hold check beforehand that it can be written.
    if (!(await isChangeable(signal)) || (await findWriteObstacle(UNIT_DIRECTORY)) !== undefined) return;
    const comment = '# etcd-warden keeps this unit stopped. Run its interrupted command again: `recover` or `member replace`.';
    await writeEdit({ path: holdPath, text: `${comment}\n[Unit]\nAssertPathExists=!${holdPath.replaceAll('%', '%%')}\n` }, signal);
    await reload(signal);
  }

  async function release(signal: AbortSignal): Promise<void> {
    if (await exists(holdPath)) await rm(holdPath);
    await reload(signal);
  }

  return {
    name: unit,
    commands: { ...serviceCommands('systemd', unit), log: command('journalctl', '-e', '-u', unit) },
    async findObstacle(signal) {
      const { RefuseManualStop } = await readProperties(unit, ['RefuseManualStop'], signal);
      if (RefuseManualStop === 'yes') return `${unit} cannot be stopped manually (RefuseManualStop=yes)`;
      if (isRoot()) return undefined;
      // polkit rules may allow other users to stop units. Without polkit, only root can.
      const pkcheckArgs = ['--action-id', 'org.freedesktop.systemd1.manage-units', '--process', String(process.pid)];
      const allowed = await runHostCommand('pkcheck', pkcheckArgs, signal).catch(() => undefined);
      signal.throwIfAborted();
      return allowed === undefined ? `this user is not permitted to stop ${unit}` : undefined;
    },
    isStarted: (signal) => isUnitStarted(unit, signal),
    async readLaunch(signal) {
      const { next, defect } = (await readUnit(unit, '/', signal, { isEtcd: true })) ?? {};
      if (next === undefined) throw refused(`systemd has no unit ${unit} that starts etcd`, 'systemctl list-units "*etcd*"');
      if (defect?.missingFile !== undefined)
        throw new WardenError('refused', `${defect.missingFile}, an environment file of ${unit}, is missing`);
      if (defect !== undefined) throw refused(`${unit} has no ExecStart command`, command('systemctl', 'cat', unit));
      const file = configFileOf(next.settings);
      if (file !== undefined && !next.complete) throw new WardenError('refused', `cannot read ${file}, the configuration file of ${unit}`);
      return next;
    },
    async readVersion(signal) {
      const definition = await readUnit(unit, '/', signal, { isEtcd: true });
      return definition && (versionOfImage(definition.next.image) ?? readEtcdVersion(definition, signal));
    },
    planEdits: (changes, signal) => planUnitEdits(unit, changes, signal, { environmentFile }),
    createDirectories: (paths, signal) => createDirectories(unit, paths, signal),
    reload,
    hold,
    release,
    findHold: async () => ((await exists(holdPath)) ? `${holdPath} keeps ${unit} stopped` : undefined),
    async stop(signal, { isBrief } = { isBrief: false }) {
      if (!isBrief) await hold(signal);
      for (const each of await listDependents(unit, signal)) dependents.add(each);
      await runHostCommand('systemctl', ['stop', unit], signal);
    },
    async start(signal) {
      await release(signal);
      // systemd would first sit out RestartSec=.
      if (isAwaitingRestart(await readProperties(unit, ['SubState'], signal))) await runHostCommand('systemctl', ['stop', unit], signal);
      // This also resets NRestarts.
      await runHostCommand('systemctl', ['reset-failed', unit], signal, [1, 5]);
      // Do not wait: etcd notifies systemd that it is ready only after it has joined.
      await runHostCommand('systemctl', ['start', '--no-block', unit, ...dependents], signal);
    },
    async findExit(_, signal) {
      const shown = await readProperties(unit, ['SubState', 'NRestarts', 'Job', 'Result', 'ExecMainStatus'], signal);
      // With a short RestartSec=, a poll rarely sees the pause.
      const isLooping = isAwaitingRestart(shown) || Number(shown['NRestarts']) > 1;
      // A unit is inactive while its job waits for other units.
      if (!isLooping && (shown['Job'] || (await isUnitStarted(unit, signal)))) return undefined;
      return `${exitTextOf(shown)}${isLooping ? ', and systemd keeps restarting it' : ''}`;
    },
    async readLog(signal, sinceMs) {
      const [journal, definition] = await Promise.all([readJournal(unit, sinceMs, signal), readUnit(unit, '/', signal, {})]);
      return (await withLogFiles(journal, definition === undefined ? [] : logFilesOf(definition), signal, sinceMs)).lines;
    },
  };
}

/** Returns the last lines. With both `--since` and `--lines`, an older journalctl, such as that of RHEL 8, would return the first. */
export async function readJournal(unit: string, sinceMs: number | undefined, signal: AbortSignal): Promise<string[]> {
  const read = (...range: string[]): Promise<string | undefined> =>
    runHostCommand('journalctl', ['--unit', unit, '--no-pager', '--all', '--output', 'cat', ...range], signal).catch(() => undefined);
  const recent = sinceMs === undefined ? undefined : await read('--since', `@${sinceMs / 1000}`);
  // If that was too much to read, the last lines are all recent.
  const text = recent ?? (await read('--lines', String(LOG_LINES))) ?? '';
  signal.throwIfAborted();
  return text.trimEnd().split('\n').slice(-LOG_LINES);
}

function isAwaitingRestart({ SubState = '' }: Record<string, string>): boolean {
  return SubState.startsWith('auto-restart');
}

/** The results are those of systemd.exec(5), under $SERVICE_RESULT. */
function exitTextOf({ Result, ExecMainStatus = '0' }: Record<string, string>): string {
  if (Result === 'oom-kill') return 'was killed for lack of memory';
  if (Result === 'timeout') return 'was not ready within its TimeoutStartSec=';
  if (Result === 'signal' || Result === 'core-dump') return `was killed by signal ${ExecMainStatus}`;
  return ExecMainStatus === '0' ? 'has exited' : `has exited with status ${ExecMainStatus}`;
}

/** Returns the active services that stop with this unit, such as an API server with `Requires=etcd.service`. */
export async function listDependents(name: string, signal: AbortSignal): Promise<string[]> {
  const { RequiredBy, BoundBy, ConsistsOf } = await readProperties(name, ['RequiredBy', 'BoundBy', 'ConsistsOf'], signal);
  const units = [...new Set([RequiredBy, BoundBy, ConsistsOf].join(' ').split(' '))].filter((unit) => unit.endsWith('.service'));
  const active = await Promise.all(units.map((unit) => isUnitStarted(unit, signal)));
  return units.filter((_, index) => active[index]);
}

/** Returns undefined for root, and for a user that exists only while the unit runs: systemd hands that one its directory. */
export async function readUnitUser(name: string, signal: AbortSignal): Promise<string | undefined> {
  const { User, DynamicUser } = await readProperties(name, ['User', 'DynamicUser'], signal);
  return DynamicUser === 'yes' ? undefined : User || undefined;
}
