/** Adds entries to the record. Each write is a new object, so hosts never overwrite each other, and nothing is deleted. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { FactOutcome } from '../catalog/facts.ts';
import { loadSignerIfReadable, settingsOf } from '../catalog/signing.ts';
import { runsOf } from '../config/formats/cron.ts';
import type { ClusterConfig, Schedule } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { newId } from '../format/ids.ts';
import { sanitizeText } from '../format/manifest.ts';
import type { Manifest } from '../format/types.ts';
import { targetStoresOf } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { batchKey, encodeBatch, recordPrefix } from './format.ts';
import { pendingRunsOf } from './pending.ts';
import { isValidSchedule } from './slots.ts';
import type { BackupRun, CheckRun, Run, RunSchedule } from './types.ts';

/** The run is over, and an operator or a heartbeat waits for its result. */
const WRITE_TIMEOUT_MS = 5_000;

/**
 * What the run has learned about a store.
 * * `written`: it has just accepted an object.
 * * `failed`: it is not asked again.
 * * `unknown`: it gets the entries only if it has a record, so that a failed run never creates a store.
 */
export type StoreContact = 'written' | 'failed' | 'unknown';

type WriteContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

/** Never rejects. A store that does not take the entries in time gets them with a later run of this host. */
export async function recordRuns(
  stores: readonly Store[],
  cluster: string,
  runs: readonly Run[],
  contactOf: (store: string) => StoreContact,
  context: WriteContext,
): Promise<void> {
  async function recordIn(store: Store): Promise<void> {
    const contact = contactOf(store.name);
    const isStored = contact !== 'failed' && (await tryToWrite(store, cluster, runs, contact, context));
    if (!isStored) await pendingRunsOf(store.name, cluster, context).add(runs);
  }
  await Promise.all(stores.map(recordIn));
}

export type CheckFields = Omit<CheckRun, 'id' | 'time' | 'host'>;

/** Like {@link recordRuns}, for a verification or a drill that has just ended. */
export function recordCheckRun(
  fields: CheckFields,
  stores: readonly Store[],
  cluster: string,
  contactOf: (store: string) => StoreContact,
  context: WriteContext,
): Promise<void> {
  return recordRuns(stores, cluster, [{ ...fields, ...newEntry(context.now()) }], contactOf, context);
}

/** Like {@link recordRuns}, for a copy that has just ended. The source gets it too if its record says that the store lacks the backup. */
export function recordCopy({ id, cluster, stores }: Manifest, from: Store, to: Store, context: WriteContext): Promise<void> {
  const run: Run = { kind: 'copy', store: to.name, backup: id, ...newEntry(context.now()) };
  const told = stores.includes(to.name) ? [to, from] : [to];
  return recordRuns(told, cluster, [run], (store) => (store === to.name ? 'written' : 'unknown'), context);
}

/** A read-only store has not accepted the check, although this host has kept it. */
export function contactAfter(outcomes: readonly FactOutcome[], name: string): StoreContact {
  return outcomes.some(({ store, error, onlyHere }) => store === name && error === undefined && onlyHere !== true) ? 'written' : 'failed';
}

async function tryToWrite(
  store: Store,
  cluster: string,
  runs: readonly Run[],
  contact: StoreContact,
  context: WriteContext,
): Promise<boolean> {
  try {
    return await raceTimeout(WRITE_TIMEOUT_MS, context.signal, async (signal) => {
      if (contact === 'unknown' && !(await hasRecord(store, cluster, signal))) return false;
      await writeBatch(store, cluster, runs, { ...context, signal });
      return true;
    });
  } catch (error) {
    const isSurprise = contact === 'written' && !context.signal.aborted;
    const message = `cannot add this run to the record of runs in store ${store.name}; a later run on this host tries again`;
    const fields = { store: store.name, error: asError(error), notable: true };
    context.logger[isSurprise ? 'warn' : 'debug'](fields, message);
    return false;
  }
}

async function hasRecord(store: Store, cluster: string, signal: AbortSignal): Promise<boolean> {
  for await (const _ of store.list(recordPrefix(cluster), { signal })) return true;
  return false;
}

async function writeBatch(store: Store, cluster: string, runs: readonly Run[], context: WriteContext): Promise<void> {
  const { config, signal, now } = context;
  const pending = pendingRunsOf(store.name, cluster, context);
  const earlier = await pending.read();
  // The run itself has reported a key that cannot be read.
  const signer = loadSignerIfReadable(settingsOf(config, cluster), silentLogger);
  await store.put(batchKey(cluster, newId(now(), randomBytes)), encodeBatch(cluster, [...earlier, ...runs], signer), { signal });
  if (earlier.length > 0) await pending.remove(earlier);
}

/** Only a daemon sets these. Times are in RFC 3339. */
export interface RunRequest {
  readonly slot?: string | undefined;
  readonly deadline?: string | undefined;
}

type StartedRun = Omit<BackupRun, 'outcome' | 'stores'>;

export function newEntry(time: Date): Pick<Run, 'id' | 'time' | 'host'> {
  return { id: newId(time, randomBytes), time: time.toISOString(), host: sanitizeText(hostname()) };
}

export function runScheduleOf({ cron, timeZone }: Schedule): RunSchedule | undefined {
  return cron === undefined ? undefined : { cron: cron.trim().split(/\s+/).join(' '), timeZone };
}

/** Returns the schedule of the timer that has started this run, unless the configuration has one. */
export async function findTimerSchedule(request: RunRequest, { backup }: ClusterConfig, now: Date): Promise<RunSchedule | undefined> {
  if (starterOf(request) !== 'command' || backup.isScheduleGiven === true) return undefined;
  const { readTimerSchedule } = await import('../platform/own-timer.ts');
  const schedule = await readTimerSchedule();
  return schedule !== undefined && isValidSchedule(schedule, now) ? schedule : undefined;
}

export function startedRunOf(
  request: RunRequest,
  { backup }: ClusterConfig,
  startedAt: Date,
  endedAt: Date,
  ofTimer?: RunSchedule,
): StartedRun {
  const by = starterOf(request);
  const durationMs = Math.max(0, endedAt.getTime() - startedAt.getTime());
  const run: StartedRun = { kind: 'backup', ...newEntry(startedAt), by, durationMs };
  // A timer does not follow the default schedule.
  const schedule = by === 'command' && backup.isScheduleGiven !== true ? ofTimer : runScheduleOf(backup.schedule);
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
