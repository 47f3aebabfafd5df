/** Runs etcd as a systemd unit. */
import { mkdir, mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { changeOwner, exists, findWriteObstacle, writeEdit } from '../../data-dir/files.ts';
import { refused, WardenError } from '../../errors.ts';
import { isRoot, refuseUntrustedLinks } from '../../util/links.ts';
import { command } from '../../util/quote.ts';
import type { Directories } from '../instances/types.ts';
import { readUnit } from '../instances/units.ts';
import { serviceCommands } from '../platform-table.ts';
import { configFileOf, type SettingsFile, type UsedSettings, variableOf, withConfigFile } from '../settings.ts';
import { readEtcdVersion, readUnitFacts } from '../start/facts.ts';
import { runHostCommand } from '../start/tools.ts';
import { versionOfImage } from '../start/version.ts';
import { kindOf } from './config-values.ts';
import { logFilesOf, withLogFiles } from './logs.ts';
import { cannotSetError, type FileEdit, isApplied, type SettingChange, withConfigValue, withFlag, withVariable } from './settings-text.ts';
import type { EtcdService } from './types.ts';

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

// Finds the edits that change etcd's settings in a systemd unit. Each setting is changed where it is defined.

/** The name sorts after the drop-ins that it overrides. */
const OWN_DROP_IN = 'zz-etcd-warden.conf';

type Texts = ReadonlyMap<string, string>;

interface Sources {
  readonly unit: string;
  readonly files: readonly SettingsFile[];
  readonly environmentFile: string | undefined;
}

/**
 * @param unit the full name, such as `etcd.service`
 * @param options.environmentFile is preferred for a setting that no file defines
 * @param options.root replaces `/` in tests
 * @throws WardenError `refused` if no edit has the wanted effect
 */
export async function planUnitEdits(
  unit: string,
  changes: readonly SettingChange[],
  signal: AbortSignal,
  { environmentFile, root = '/' }: { readonly environmentFile?: string | undefined; readonly root?: string } = {},
): Promise<FileEdit[]> {
  const { files = [], next } = (await readUnit(unit, root, signal, { isEtcd: true })) ?? {};
  const config = files.find(({ kind }) => kind === 'config');
  const read = async ({ path }: SettingsFile): Promise<[string, string]> => [path, await readFile(join(root, path), 'utf8')];
  const before: Texts = new Map(await Promise.all((config === undefined ? files : [config]).map(read)));
  const tryTexts = async (edited: Texts): Promise<UsedSettings | undefined> => {
    if (config !== undefined) return tryConfig(edited.get(config.path)!);
    const isEnvironment = (path: string): boolean => files.some((file) => file.kind === 'environment' && file.path === path);
    const isSameUnit = [...edited].every(([path, text]) => isEnvironment(path) || before.get(path) === text);
    return isSameUnit ? (await readUnit(unit, root, signal, { isEtcd: true, replaced: edited }))?.next : tryUnit(unit, edited, signal);
  };
  let texts = before;
  // In a configuration file, a number in quotes reads like the wanted value, but etcd rejects it.
  const mayBeMistyped = ({ flag, value }: SettingChange): boolean =>
    config !== undefined && value !== undefined && kindOf(flag) !== undefined;
  for (const change of changes.filter((each) => next === undefined || !isApplied(next, each) || mayBeMistyped(each))) {
    const earlier = changes.slice(0, changes.indexOf(change) + 1);
    let found: Texts | undefined;
    for (const { path, text } of candidatesFor(change, { unit, files, environmentFile }, texts)) {
      const edited = new Map([...texts, [path, text]]);
      const used = await tryTexts(edited);
      if (used !== undefined && earlier.every((each) => isApplied(used, each))) {
        found = edited;
        break;
      }
    }
    if (found === undefined) throw cannotSetError(unit, change);
    texts = found;
  }
  const changed = [...texts].filter(([path, text]) => before.get(path) !== text);
  // Replacing a symlink would detach the file from whatever manages its target.
  return Promise.all(changed.map(async ([path, text]) => ({ path: await realpath(join(root, path)).catch(() => join(root, path)), text })));
}

/** Returns the possible edits, best first. Their paths are relative to the root. */
function candidatesFor(change: SettingChange, { unit, files, environmentFile }: Sources, texts: Texts): FileEdit[] {
  const textOf = (path: string): string => texts.get(editablePathOf(path)) ?? texts.get(path) ?? '';
  const edit = (path: string, how: (text: string, change: SettingChange) => string): FileEdit => ({
    path: editablePathOf(path),
    text: how(textOf(path), change),
  });
  const config = files.find(({ kind }) => kind === 'config');
  if (config !== undefined) return [{ path: config.path, text: withConfigValue(textOf(config.path), change) }];
  const lastFirst = files.toReversed();
  const environments = lastFirst.filter(({ kind }) => kind === 'environment');
  const defining = environments.filter(({ text }) => text.includes(variableOf(change.flag)));
  const preferred = environments.filter(({ path }) => `/${path}` === environmentFile);
  const dropIn = `etc/systemd/system/${unit}.d/${OWN_DROP_IN}`;
  return [
    ...defining.map(({ path }) => edit(path, withVariable)),
    ...lastFirst.map(({ path }) => edit(path, withFlag)).filter(({ path, text }) => text !== textOf(path)),
    ...[...preferred, ...environments.slice(0, 1)].map(({ path }) => edit(path, withVariable)),
    edit(dropIn, (text) => withVariable(text || '[Service]\n', change, 'Environment=')),
  ];
}

/** Package updates replace packaged units, so the change goes into a copy in /etc, which overrides them. */
function editablePathOf(path: string): string {
  const isPackaged = /^(?:usr\/)?lib\/systemd\/system\//.test(path);
  return isPackaged ? join('etc/systemd/system', dirname(path).endsWith('.d') ? basename(dirname(path)) : '', basename(path)) : path;
}

function tryConfig(text: string): Promise<UsedSettings> {
  return withConfigFile([{ name: 'config-file', value: 'edited', source: 'flag' }], () => Promise.resolve(text));
}

/** Reads the unit from a private copy of its files. */
async function tryUnit(unit: string, texts: Texts, signal: AbortSignal): Promise<UsedSettings | undefined> {
  const root = await mkdtemp(join(tmpdir(), 'etcd-warden-unit-'));
  try {
    for (const [path, text] of texts) {
      await mkdir(dirname(join(root, path)), { recursive: true });
      await writeFile(join(root, path), text);
    }
    return (await readUnit(unit, root, signal, { isEtcd: true }))?.next;
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}

// Creates the deleted directories of a member that starts empty. systemd may need them, and the unit's user may be unable to create them.

/** @param unit the full name, such as `etcd.service` */
async function createDirectories(unit: string, { dataDir, walDir }: Directories, signal: AbortSignal): Promise<void> {
  const { account } = (await readUnitFacts(unit, signal)) ?? {};
  for (const path of walDir === undefined ? [dataDir] : [dataDir, dirname(walDir)]) {
    await refuseUntrustedLinks(path);
    const first = await mkdir(path, { recursive: true, mode: 0o700 });
    if (first !== undefined && account !== undefined) await changeOwner(first, account, undefined);
  }
}
