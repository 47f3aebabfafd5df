/** Builds the parts of entries that several writers share. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { runsOf } from '../config/formats/cron.ts';
import type { ClusterConfig, Schedule } from '../config/types.ts';
import { newId } from '../format/ids.ts';
import { sanitizeText } from '../format/manifest.ts';
import { targetStoresOf } from '../store/stores.ts';
import type { BackupRun, Run, RunSchedule } from './types.ts';

/** Only a daemon sets these. Times are in RFC 3339. */
export interface RunRequest {
  readonly slot?: string | undefined;
  readonly deadline?: string | undefined;
}

type StartedRun = Omit<BackupRun, 'outcome' | 'stores'>;

/** Returns the fields that every entry has. */
export function newEntry(time: Date): Pick<Run, 'id' | 'time' | 'host'> {
  return { id: newId(time, randomBytes), time: time.toISOString(), host: sanitizeText(hostname()) };
}

/** Returns undefined if the schedule is off. */
export function runScheduleOf({ cron, timeZone }: Schedule): RunSchedule | undefined {
  return cron === undefined ? undefined : { cron: cron.trim().split(/\s+/).join(' '), timeZone };
}

export function startedRunOf(request: RunRequest, { backup }: ClusterConfig, startedAt: Date, endedAt: Date): StartedRun {
  const by = starterOf(request);
  const durationMs = Math.max(0, endedAt.getTime() - startedAt.getTime());
  const run: StartedRun = { kind: 'backup', ...newEntry(startedAt), by, durationMs };
  // A timer does not follow the default schedule.
  const schedule = by === 'command' && backup.isScheduleGiven !== true ? undefined : runScheduleOf(backup.schedule);
  if (schedule === undefined) return run;
  const slotMs =
    request.slot === undefined ? runsOf(schedule.cron, schedule.timeZone).latest(startedAt.getTime()) : Date.parse(request.slot);
  return slotMs === undefined ? run : { ...run, schedule, slot: new Date(slotMs).toISOString() };
}

export function failedRunOf(run: StartedRun, cluster: ClusterConfig, code: string): BackupRun {
  return { ...run, outcome: 'failed', code, stores: targetStoresOf(cluster).map((store) => ({ store, code })) };
}

function starterOf({ slot, deadline }: RunRequest): BackupRun['by'] {
  if (slot !== undefined) return 'schedule';
  return deadline === undefined ? 'command' : 'daemon';
}
