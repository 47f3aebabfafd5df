/** Reports the next backups for `status`, and a missing reload or a stopped daemon for `doctor` too. The active daemon follows the configuration that it loaded, which may not be the file of today. */
import { hostname } from 'node:os';
import { checkCron, isTimeZone } from '../../config/formats/cron.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import type { ClusterConfig, Schedule } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { WorkReport } from '../../doctor/holders.ts';
import { type DaemonSettings, type Holder, isOnHost, wouldStopBackups } from '../../etcd/coordination/leased-key.ts';
import type { EnabledUnit } from '../../init/installed-service.ts';
import { readSchedulingUnit } from '../../installed/units.ts';
import { formatAgo } from '../../util/units.ts';
import { type NextRuns, nextRuns, nextRunsText } from '../output/schedule.ts';
import { labelled, type Text } from '../output/text.ts';

type Times = Pick<Schedule, 'cron' | 'timeZone'>;

export interface ScheduleView {
  /** Undefined if the schedule is off. */
  readonly runs: NextRuns | undefined;
  /** `configuration` if no daemon is active, or if its settings are unknown. */
  readonly source: 'daemon' | 'configuration';
  /** How the active daemon differs from the configuration of this command, and what to do. */
  readonly difference: string | undefined;
}

export interface ScheduleFacts {
  readonly file: string | undefined;
  readonly fileDigest: string | undefined;
  readonly configured: Times;
  readonly elected: Holder | undefined;
  /** With an alarm, etcd refuses the write with which a daemon publishes a reload. */
  readonly hasAlarm: boolean;
  readonly host: string;
  /** Whether systemd runs the daemon of this host with this file. */
  readonly isService: boolean;
}

export interface DaemonView {
  readonly enabledUnit: EnabledUnit | undefined;
  /** That unit starts only at the next boot. */
  readonly isStopped: boolean;
  readonly schedule: ScheduleView;
  /** Why nothing may take the next backup. */
  readonly absence: string | undefined;
}

/** `work` is undefined without coordination, or if no member responds. */
interface Election extends Pick<ScheduleFacts, 'hasAlarm'> {
  readonly work: WorkReport | undefined;
}

/** @returns undefined if this command has no schedule that a daemon could follow */
export async function readDaemonView(
  loaded: LoadedConfig,
  cluster: ClusterConfig,
  { work, hasAlarm }: Election,
  { now, signal }: Pick<JobContext, 'now' | 'signal'>,
): Promise<DaemonView | undefined> {
  if (!hasSchedule(loaded, cluster)) return undefined;
  const { file } = loaded.config;
  const { schedule: configured, maxAgeMs } = cluster.backup;
  const unit = await readSchedulingUnit(file, signal);
  const onHost = { file, fileDigest: loaded.fileDigest, configured, host: hostname(), isService: unit.enabledUnit?.kind === 'daemon' };
  const schedule = scheduleViewOf({ elected: work?.elected, hasAlarm, ...onHost }, now());
  return { ...unit, schedule, absence: absenceOf({ work, hasAlarm, ...unit }, maxAgeMs, now().getTime()) };
}

/**
 * A timer or a cron line serves no slot, so a slot that was served within `backup.maxAge` shows a daemon that has
 * stopped. After that time, the backups are too old unless something else takes them.
 */
export function absenceOf(
  { work, hasAlarm, enabledUnit, isStopped }: Election & Pick<DaemonView, 'enabledUnit' | 'isStopped'>,
  maxAgeMs: number,
  nowMs: number,
): string | undefined {
  if (work?.elected !== undefined) return undefined;
  if (enabledUnit !== undefined && isStopped) return `the ${enabledUnit.kind} ${enabledUnit.name} is stopped`;
  // With an alarm, etcd grants no lease, so a daemon works without being elected.
  const isVacant = work !== undefined && work.error === undefined && !hasAlarm;
  if (!isVacant || enabledUnit?.kind === 'timer') return undefined;
  if (enabledUnit !== undefined) return `no daemon is active, although ${enabledUnit.name} is enabled`;
  const agoMs = nowMs - (work.lastServedMs ?? -Infinity);
  return agoMs > maxAgeMs ? undefined : `no daemon is active; one took the last scheduled backup ${formatAgo(agoMs)}`;
}

/** Without a configuration file, no daemon follows the default schedule. */
function hasSchedule({ config, origins }: LoadedConfig, { name }: ClusterConfig): boolean {
  const given = ['schedule', 'timeZone'].some((option) => origins[`clusters.${name}.backup.${option}`]?.kind !== 'default');
  return config.file !== undefined || given;
}

export function scheduleViewOf(facts: ScheduleFacts, now: Date): ScheduleView {
  const { configured, elected, hasAlarm } = facts;
  if (elected?.settings === undefined || hasAlarm || !isComputable(elected.settings, now))
    return { runs: nextRuns(configured, now), source: 'configuration', difference: undefined };
  const { settings } = elected;
  return { runs: nextRuns(settings, now), source: 'daemon', difference: differenceOf(settings, isOnHost(elected, facts.host), facts) };
}

/** A later release may accept schedules that this one does not. */
function isComputable({ cron, timeZone }: Times, now: Date): boolean {
  return isTimeZone(timeZone, now) && (cron === undefined || checkCron(cron, 'UTC', now) === undefined);
}

/** The files of different hosts differ by design, for example in their endpoints. Only their schedules are compared. */
function differenceOf(
  settings: DaemonSettings,
  isHere: boolean,
  { configured, file, fileDigest, isService }: ScheduleFacts,
): string | undefined {
  const [theirs, ours] = [timesText(settings), timesText(configured)];
  const schedules = theirs === ours ? undefined : `its backup schedule is ${theirs}, not ${ours}`;
  const hasThisFile = isHere && file !== undefined && settings.file === file;
  if (hasThisFile && settings.digest !== fileDigest) {
    const reload = isService ? 'Run `systemctl reload etcd-warden`' : 'Reload it with SIGHUP';
    const detail = schedules === undefined ? '' : `: ${schedules}`;
    return `the daemon has not loaded the changes in ${file}${detail}. ${reload}; if it refuses, its log says why. The checks of this report follow the file`;
  }
  if (wouldStopBackups(settings, configured))
    return 'the active daemon takes no scheduled backups: it has --no-backups, or its backup schedule is off. Unless a timer or a CronJob takes them, give it a schedule, or stop it until a standby that has one has taken over';
  if (schedules === undefined) return undefined;
  return `the active daemon has a different configuration than this command: ${schedules}. If you changed its file, reload it`;
}

function timesText({ cron, timeZone }: Times): string {
  return cron === undefined ? 'off' : `"${cron}" in ${timeZone}`;
}

export function scheduleText({ runs, source, difference }: ScheduleView): Text {
  const whose = source === 'daemon' ? 'by the active daemon' : 'by this configuration';
  return [runs && `${nextRunsText(runs)}, ${whose}`, labelled('warning', difference === undefined ? [] : [difference])];
}
