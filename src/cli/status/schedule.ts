/** Reports the next backups for `status`, and a missing reload for `doctor` too. The active daemon follows the configuration that it loaded, which may not be the file of today. */
import { hostname } from 'node:os';
import { checkCron, isTimeZone } from '../../config/formats/cron.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import type { ClusterConfig, Schedule } from '../../config/types.ts';
import { type DaemonSettings, wouldStopBackups } from '../../etcd/coordination/daemon-settings.ts';
import { type Holder, isOnHost } from '../../etcd/coordination/leased-key.ts';
import { readEnabledUnit } from '../../init/installed-service.ts';
import { type NextRuns, nextRuns, nextRunsText } from '../output/next-runs.ts';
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

/** @returns undefined if this command has no schedule that a daemon could follow */
export async function readScheduleView(
  loaded: LoadedConfig,
  cluster: ClusterConfig,
  inEtcd: Pick<ScheduleFacts, 'elected' | 'hasAlarm'>,
  now: Date,
): Promise<ScheduleView | undefined> {
  if (!hasSchedule(loaded, cluster)) return undefined;
  const { file } = loaded.config;
  const isService = (await readEnabledUnit(file))?.kind === 'daemon';
  const onHost = { file, fileDigest: loaded.fileDigest, configured: cluster.backup.schedule, host: hostname(), isService };
  return scheduleViewOf({ ...inEtcd, ...onHost }, now);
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
