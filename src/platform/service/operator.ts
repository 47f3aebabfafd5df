/** Runs an etcd through its operator: says what to do, and waits until the host shows it. */
import { join } from 'node:path';
import type { JobContext } from '../../context.ts';
import { walDirectoryOf } from '../../data-dir/data-dir.ts';
import { findLockHolder, findProcessUsing } from '../../data-dir/in-use.ts';
import { WardenError } from '../../errors.ts';
import { assignment, quote } from '../../util/quote.ts';
import { formatDurationShort } from '../../util/units.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { isInOtherNetwork } from '../instances/endpoints.ts';
import { readIdentity } from '../instances/list.ts';
import { type EtcdProcess, haveSameDirectories, listProcesses, readEtcdProcesses } from '../instances/processes.ts';
import type { Launch } from '../instances/types.ts';
import { configFileOf, isSet, type Setting, settingOf, variableOf } from '../settings.ts';
import { withLogFiles } from './logs.ts';
import { isApplied, isSameList, type SettingChange } from './settings-text.ts';
import type { EtcdService } from './types.ts';

export interface Operator extends Pick<JobContext, 'progress'> {
  readonly print: (text: string) => void;
  /** How long each action may take. */
  readonly waitMs: number;
  /** Nobody reads the requests. */
  readonly isUnattended?: boolean;
}

export interface OperatedEtcd {
  /** Such as `the etcd process`. */
  readonly label: string;
  /** Its last known settings, from {@link withoutSecrets}. A stopped process shows none. */
  readonly launch: Launch & { readonly dataDir: string };
  /** Then a process of the host with the same addresses is another etcd. */
  readonly hasOwnNetwork?: boolean;
  /** Tells the operator how to apply settings to a container. */
  readonly startAdvice?: string;
}

const POLL_MS = 250;
/** Supervisors restart a process after a second or two. */
const RESTART_WATCH_MS = 3_000;
/** Enough for a process that is exiting, or only reads the data. */
const UNATTENDED_WAIT_MS = 10_000;

export function operatorService(etcd: OperatedEtcd, operator: Operator): EtcdService {
  const isStarted = async (signal: AbortSignal): Promise<boolean> =>
    (await findProcess(etcd, signal)) !== undefined || (await findLockHolder(directoriesOf(etcd))) !== undefined;
  return {
    name: etcd.label,
    commands: { stop: '# stop etcd in your usual way', start: '# start etcd in your usual way', log: undefined },
    takesSettingsAtStart: true,
    findObstacle: () => Promise.resolve(undefined),
    isStarted,
    async readLaunch(signal) {
      const running = await findProcess(etcd, signal);
      return running === undefined ? etcd.launch : withoutSecrets(running.launch);
    },
    planEdits: () => Promise.resolve([]),
    stop: (signal) => waitUntilStopped(etcd, operator, signal),
    async start(signal, changes = []) {
      const hadWal = await hasWal(etcd);
      if (!(await isStarted(signal))) operator.print(startRequestOf(etcd, changes));
      await waitFor('start', etcd, operator, signal, async () => {
        // With the old cluster's settings, etcd can exit between two polls. The WAL that it leaves spoils each later start.
        const hasRun = !hadWal && (await hasWal(etcd));
        if (await isStarted(signal)) return true;
        if (hasRun) throw earlyExitError(etcd);
        return false;
      });
      await checkStarted(etcd, changes, signal);
      operator.progress({ step: 'start-etcd', message: `waiting until ${etcd.label} serves` });
    },
    findExit: async (_, signal) => ((await isStarted(signal)) ? undefined : 'has exited'),
    readLog: async (signal, sinceMs) => (await withLogFiles([], etcd.launch.logFiles ?? [], signal, sinceMs)).lines,
  };
}

async function hasWal({ launch }: OperatedEtcd): Promise<boolean> {
  return (await readIdentity(launch)) !== undefined;
}

function earlyExitError({ launch }: OperatedEtcd): WardenError {
  return new WardenError('surprise', `etcd was started on ${pathsText(launch)}, and has exited again`, {
    hint: 'check its log and its settings. Then run the same command again, which moves its new data aside',
  });
}

function directoriesOf({ launch }: OperatedEtcd): string[] {
  return [join(launch.dataDir, 'member', 'snap'), walDirectoryOf(launch)];
}

/** Also finds this member if it was started on another directory, as from another working directory. */
async function findProcess({ launch, hasOwnNetwork }: OperatedEtcd, signal: AbortSignal): Promise<EtcdProcess | undefined> {
  const processes = await readEtcdProcesses(await listProcesses('/', signal), '/');
  for (const each of processes) if (await haveSameDirectories({ ...each.launch, walDir: launch.walDir }, launch, '/')) return each;
  if (hasOwnNetwork === true) return undefined;
  for (const each of processes) if (hasSameAddresses(each.launch, launch) && !(await isInOtherNetwork(each.pid, '/'))) return each;
  return undefined;
}

function hasSameAddresses(a: Launch, b: Launch): boolean {
  return a.name === b.name && isSameList(a.peerUrls.join(), b.peerUrls.join()) && isSameList(a.clientUrls.join(), b.clientUrls.join());
}

/** Returns once etcd has stayed away for longer than a supervisor would take to restart it. */
async function waitUntilStopped(etcd: OperatedEtcd, operator: Operator, signal: AbortSignal): Promise<void> {
  let goneSinceMs: number | undefined;
  let requests = 0;
  await waitFor('stop', etcd, operator, signal, async () => {
    const running = await findProcess(etcd, signal);
    const user = running === undefined ? await findProcessUsing(directoriesOf(etcd), signal) : `it runs as process ${running.pid}`;
    if (user === undefined) {
      goneSinceMs ??= performance.now();
      return performance.now() - goneSinceMs >= RESTART_WATCH_MS;
    }
    const isBack = goneSinceMs !== undefined;
    goneSinceMs = undefined;
    if (requests === 0) operator.print(`\nYOUR TURN: stop the etcd of ${etcd.launch.dataDir}, and keep it stopped: ${user}.\n`);
    else if (isBack && requests === 1) operator.print('\nYOUR TURN: something has restarted etcd. Stop it through its supervisor.\n');
    if (requests === 0 || isBack) requests++;
    return false;
  });
}

async function waitFor(
  action: 'stop' | 'start',
  { label }: OperatedEtcd,
  { waitMs: givenMs, progress, isUnattended = false }: Operator,
  signal: AbortSignal,
  isDone: () => Promise<boolean>,
): Promise<void> {
  const waitMs = isUnattended ? UNATTENDED_WAIT_MS : givenMs;
  const hint = isUnattended ? 'that takes an operator: use a terminal, or add --timeout to wait without one' : undefined;
  const timeoutMs = waitMs + RESTART_WATCH_MS;
  const state = { stop: 'stays stopped', start: 'is started' }[action];
  return poll({ timeoutMs, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    if (await isDone()) return;
    if (isOverdue())
      throw new WardenError(
        'timeout',
        `${label} was not ${action === 'stop' ? 'stopped' : 'started'} within ${formatDurationShort(waitMs)}`,
        { hint },
      );
    progress({ step: `${action}-etcd`, message: `waiting until ${label} ${state}` });
    return AGAIN;
  });
}

/** @throws WardenError `surprise` if the process has other data or settings than it was to get */
async function checkStarted(etcd: OperatedEtcd, changes: readonly SettingChange[], signal: AbortSignal): Promise<void> {
  // A binary with another name shows no settings. It was found by its lock on the data.
  const { launch } = (await findProcess(etcd, signal)) ?? {};
  if (launch === undefined) return;
  const hint = 'stop that etcd before you continue';
  if (!(await haveSameDirectories(launch, etcd.launch, '/'))) {
    const message = `etcd was started on ${pathsText(launch)}, but its data is in ${pathsText(etcd.launch)}`;
    throw new WardenError('surprise', message, { hint });
  }
  const missing = launch.complete ? missingChangesOf(launch, changes) : [];
  if (missing.length === 0) return;
  throw new WardenError('surprise', `etcd was started with the wrong ${missing.map(({ flag }) => flag).join(', ')}`, { hint });
}

function pathsText({ dataDir = 'an unknown directory', walDir }: Launch): string {
  return walDir === undefined ? dataDir : `${dataDir} and ${walDir}`;
}

/** With this flag, each start would remove all other members. */
const NOT_FORCED: SettingChange = { flag: 'force-new-cluster', value: undefined };

/** Returns the changes that these settings still need before a start. Pure. */
export function missingChangesOf(launch: Launch, changes: readonly SettingChange[]): SettingChange[] {
  const isMissing = (change: SettingChange): boolean =>
    change.value === undefined ? !isApplied(launch, change) : !isSameList(settingOf(launch, change.flag) ?? '', change.value);
  const others = changes.filter(({ flag }) => flag !== NOT_FORCED.flag);
  return [...others.filter(isMissing), ...(isSet(launch, NOT_FORCED.flag) ? [NOT_FORCED] : [])];
}

/** Names every wanted value, because the operator's script may differ from the last known settings. Pure. */
export function startRequestOf({ launch, startAdvice }: OperatedEtcd, changes: readonly SettingChange[]): string {
  const removed = missingChangesOf(launch, changes).filter(({ value }) => value === undefined);
  const lines = changes.flatMap(({ flag, value }) => (value === undefined ? [] : `    ${settingLineOf(launch, flag, value)}`));
  const without = removed.length === 0 ? '' : `, without ${removed.map(({ flag }) => flag).join(' and ')}`;
  const request = `YOUR TURN: start etcd on ${pathsText(launch)} as before${without}`;
  const settings = lines.length === 0 ? [`${request}.`] : [`${request}, but with these settings:`, '', ...lines];
  const isFormUnknown = lines.length > 0 && launch.settings.length === 0;
  const advice = startAdvice ?? (isFormUnknown ? FORM_ADVICE : undefined);
  return ['', ...settings, ...(advice === undefined ? [] : ['', advice]), ''].join('\n');
}

/** etcd ignores flags beside a configuration file, and exits if a setting is also a variable. */
const FORM_ADVICE = 'If it has a configuration file or ETCD_ variables, change these settings there instead.';

/** etcd rejects a setting that is both a flag and a variable, so each keeps its form. */
function settingLineOf({ settings }: Launch, flag: string, value: string): string {
  if (configFileOf(settings) !== undefined) return `${flag}: ${JSON.stringify(value)}`;
  const model = settings.find(({ name }) => name === flag) ?? settings.find(({ name }) => name === 'initial-cluster');
  return model?.source === 'variable' ? assignment(variableOf(flag), value) : quote(`--${flag}=${value}`);
}

const PUBLIC_SETTINGS = [
  /^(?:name|data-dir|wal-dir|config-file|initial-cluster|initial-cluster-state|force-new-cluster|quota-backend-bytes)$/,
  /^(?:listen-(?:peer|client|client-http|metrics)|initial-advertise-peer|advertise-client)-urls$/,
  /^(?:peer-)?(?:(?:client-)?(?:cert|key)-file|trusted-ca-file|client-cert-auth|auto-tls)$/,
];
/** Their values give access to a discovery service. It only matters whether they are set. */
const DISCOVERY_SETTING = /^discovery(?:-srv|-token|-endpoints)?$/;

/** Keeps only the settings that a recovery reads. Any other flag or `ETCD_` variable can be a password. Pure. */
export function withoutSecrets<Known extends Launch>(launch: Known): Known {
  const settings = launch.settings.flatMap((setting): Setting[] => {
    if (DISCOVERY_SETTING.test(setting.name)) return [{ ...setting, value: setting.value && 'set' }];
    return PUBLIC_SETTINGS.some((pattern) => pattern.test(setting.name)) ? [setting] : [];
  });
  // The path through /proc ends with the process.
  const readAt = launch.dataDir === undefined ? undefined : { dataDir: launch.dataDir, walDir: launch.walDir };
  return { ...launch, settings, readAt };
}
