/**
 * Compacts the history, and waits until every member has freed its space.
 *
 * etcd responds when one member has deleted the old revisions, but the others may still be working (apply.go). The same
 * compaction is therefore requested again from each member, which responds when it is done. If a member cannot be
 * queried, its bytes in use must stop falling.
 *
 * Even then the bytes in use are stale. etcd reads them at the start of a transaction (backend.go, begin), and freed
 * pages count only after up to three more commits. While clients write, those follow within a moment. Otherwise the
 * last three revisions are compacted one at a time: each compaction is a commit on every member, and etcd allows it
 * under NOSPACE. But each also scans all keys.
 */
import { asError, errorDetails } from '../../errors.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { maximum } from '../../util/values.ts';
import { AGAIN, poll, wait } from '../../util/waiting.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { formatBytes } from '../../util/units.ts';
import { isOwnCompaction } from '../planner/compactor.ts';
import { holdsPages } from '../planner/quota/cut.ts';
import { pastCutOf } from '../planner/quota/depth.ts';
import type { Action, ClusterState, MemberState } from '../planner/types.ts';
import { memberOf, nameOf, type StepContext, type StepOutcome, unexpectedResult, withStepClient } from './step-context.ts';

/** A cut waits for the slower members as long as the first one took, and at least this long. */
const MIN_GRACE_MS = 2_000;
/** Used to compute the timeout. etcd sleeps 10 ms after every 1000 keys (--compaction-sleep-interval). */
const SLOWEST_BYTES_PER_SECOND = 5e6;
/** etcd commits at least every 100 ms, so falling sizes show within this many probes. */
const QUIET_PROBES = 3;
/** Pages that are waiting for a read to finish change the size by less than this. */
const NOISE_BYTES = 1 << 20;

/** @throws WardenError `surprise` when a member does not finish, or etcd's own error */
export async function compact(
  { revision: text, newest, routine, cut }: Extract<Action, { kind: 'compact' }>,
  state: ClusterState,
  context: StepContext,
): Promise<StepOutcome> {
  const { events } = context;
  const revision = BigInt(text);
  const started = performance.now();
  const timeoutMs = timeoutFor(state, context);
  events.progress({ step: 'compact', message: `compacting the history before revision ${text}` });
  crashPoint('before-compact');
  const before = state.compactRevision ?? 0n;
  const isWritten = await areClientsWriting(state, context);
  if (!isWritten) await approach(revision, state, context, timeoutMs);
  const outcome = await compactOnce(revision, context, timeoutMs);
  crashPoint('after-compact');
  // Clients keep filling the other members, so one slow member must not hold up a cut.
  const graceMs = cut === undefined ? timeoutMs : Math.max(MIN_GRACE_MS, Math.round(performance.now() - started));
  const isConfirmed = await confirmOnEachMember(revision, state, context, graceMs);
  if (isWritten) await awaitCommits(state, context);
  const after =
    cut === undefined
      ? await waitUntilQuiet(context, timeoutMs, isConfirmed ? 1 : QUIET_PROBES)
      : (await context.probe(context.signal)).state;
  // The compacted revision, if a member reports it, is more reliable than the response.
  if (after.compactRevision === undefined ? outcome === 'unclear' : after.compactRevision < revision) {
    throw unexpectedResult(
      `the cluster should be compacted up to revision ${text}, but its compacted revision is ${after.compactRevision ?? 'unknown'}`,
      'check the etcd logs; the next round will retry',
    );
  }
  const tookMs = Math.round(performance.now() - started);
  const space = freedSpaceOf(state, after);
  const removed = state.compactRevision === undefined ? undefined : String(revision - before);
  const message =
    outcome === 'already'
      ? `revision ${text} was already compacted`
      : `compacted up to ${newest === true ? 'the latest revision, ' : 'revision '}${text}: removed ${removedText(removed)}, and ${freedText(space)}`;
  events.logger.info({ revision: text, newest: newest === true, gone: removed, outcome, tookMs, ...space }, LOG_MESSAGES.compacted);
  const isOneOff = routine !== true && !isOwnCompaction(state);
  await context.note({
    kind: 'compacted',
    atMs: context.now().getTime(),
    revision,
    ...(newest && { newest }),
    ...(isOneOff && { oneOff: true }),
    ...(cut && { cut: pastCutOf(cut, revision, state, after) }),
  });
  return { action: 'compact', member: undefined, tookMs, revision: text, message };
}

/** Compacts up to just below the revision, and then one revision at a time, for the commits that this causes. */
async function approach(revision: bigint, state: ClusterState, context: StepContext, timeoutMs: number): Promise<void> {
  const bulk = revision - BigInt(STALE_COMMITS);
  let reached = state.compactRevision ?? 0n;
  if (bulk > reached) {
    reached = bulk;
    await compactOnce(reached, context, timeoutMs);
    await confirmOnEachMember(reached, state, context, timeoutMs);
  }
  while (++reached < revision) await compactOnce(reached, context, timeoutMs);
}

/**
 * `unclear`: the response timed out or was lost, so the compaction may or may not have started.
 * @throws WardenError etcd's own error
 */
async function compactOnce(revision: bigint, context: StepContext, timeoutMs: number): Promise<'compacted' | 'already' | 'unclear'> {
  const { events, maintenanceClient, signal } = context;
  return withProgress(context, 'the compaction is still running', async () => {
    try {
      return await maintenanceClient.compact(revision, { timeoutMs, signal });
    } catch (error) {
      signal.throwIfAborted();
      const { code, message } = errorDetails(error);
      if (code !== 'timeout' && code !== 'unreachable') throw error;
      events.logger.warn({ revision: String(revision), code, error }, `no response to the compaction request: ${message}`);
      return 'unclear';
    }
  });
}

function removedText(revisions: string | undefined): string {
  if (revisions === undefined) return 'the history before it';
  return revisions === '1' ? '1 revision' : `${revisions} revisions`;
}

/** Waits for a compaction that another client started. */
export async function awaitCompaction(
  action: Extract<Action, { kind: 'await-compaction' }>,
  state: ClusterState,
  context: StepContext,
): Promise<StepOutcome> {
  const started = performance.now();
  const names = action.members.map((id) => nameOf(state, id)).join(', ');
  context.events.progress({ step: 'compact', message: `still compacting: ${names}` });
  const timeoutMs = timeoutFor(state, context);
  if (state.compactRevision !== undefined && state.compactRevision > 0n)
    await confirmOnEachMember(state.compactRevision, state, context, timeoutMs);
  await waitUntilQuiet(context, timeoutMs, QUIET_PROBES);
  const tookMs = Math.round(performance.now() - started);
  const message = `waited for the compaction on ${names}`;
  return { action: 'await-compaction', member: undefined, tookMs, message };
}

/** Waits until these snapshots have been read, or until the timeout. */
export async function awaitSnapshot(
  { members, atMostMs }: Extract<Action, { kind: 'await-snapshot' }>,
  state: ClusterState,
  context: StepContext,
): Promise<StepOutcome> {
  const { events, timings, signal } = context;
  const names = members.map((id) => nameOf(state, id)).join(', ');
  let tookMs = 0;
  let lastProgressMs = -Infinity;
  const intervalMs = (): number => Math.min(timings.pollMs, atMostMs - tookMs);
  return poll<StepOutcome>({ timeoutMs: atMostMs, intervalMs, signal }, async ({ elapsedMs }) => {
    tookMs = Math.round(elapsedMs());
    const { state: now } = await context.probe(signal);
    const isOpen = now.members.some(({ id, gauges }) => members.includes(id) && (gauges?.snapshotStreams ?? 0) > 0);
    if (!isOpen || tookMs >= atMostMs) {
      const message = isOpen
        ? `a client is still reading a snapshot from ${names}; continuing with the other members first`
        : `waited for the snapshot readers on ${names} to finish`;
      return { action: 'await-snapshot', member: undefined, tookMs, message };
    }
    if (tookMs - lastProgressMs >= timings.progressIntervalMs) {
      lastProgressMs = tookMs;
      const seconds = Math.ceil((atMostMs - tookMs) / 1000);
      events.progress({ step: 'await-snapshot', message: `waiting up to ${seconds} s for the snapshot readers on ${names} to finish` });
    }
    return AGAIN;
  });
}

/** @returns whether every reachable member has confirmed that it is done */
async function confirmOnEachMember(revision: bigint, state: ClusterState, context: StepContext, timeoutMs: number): Promise<boolean> {
  const { signal, events } = context;
  const reachable = state.members.filter((member) => member.reachable);
  // A member without quorum would not respond before the deadline.
  const members = reachable.filter(({ voter, readMs }) => voter && readMs !== undefined);
  const done = await withProgress(context, 'waiting for every member to finish compacting', () =>
    Promise.all(
      members.map((member) =>
        withStepClient(context, member, (client) => client.compact(revision, { timeoutMs, signal })).then(
          () => true,
          (error: unknown) => {
            signal.throwIfAborted();
            events.logger.warn({ member: member.name, error: asError(error) }, 'cannot confirm that a member has finished compacting');
            return false;
          },
        ),
      ),
    ),
  );
  return done.every(Boolean) && members.length === reachable.length;
}

/** Waits until no reachable member is compacting in this many consecutive probes. */
async function waitUntilQuiet(context: StepContext, timeoutMs: number, probes: number): Promise<ClusterState> {
  let before: ClusterState | undefined;
  let quiet = 0;
  return poll({ timeoutMs, intervalMs: context.timings.pollMs, signal: context.signal }, async ({ isOverdue }) => {
    const { state } = await context.probe(context.signal);
    const busy = state.members.filter((member) => member.reachable && (member.compacting || hasShrunk(before, state, member.id)));
    before = state;
    quiet = busy.length === 0 ? quiet + 1 : 0;
    if (quiet >= probes) return state;
    const names = busy.map(({ name }) => name).join(', ');
    if (busy.length > 0) context.events.progress({ step: 'compact', message: `waiting for ${names} to finish compacting` });
    if (isOverdue()) {
      throw unexpectedResult(
        `${names || 'the members'} had not finished compacting after ${Math.round(timeoutMs / 1000)} s`,
        'an overloaded disk compacts slowly; defragmentation waits until the compaction finishes',
      );
    }
    return AGAIN;
  });
}

function hasShrunk(before: ClusterState | undefined, now: ClusterState, id: string): boolean {
  const [then, member] = [before && memberOf(before, id), memberOf(now, id)];
  return then?.reachable === true && member !== undefined && then.dbSizeInUse - member.dbSizeInUse > NOISE_BYTES;
}

function timeoutFor(state: ClusterState, { timings }: StepContext): number {
  const largest = maximum([0, ...state.members.map(({ dbSizeInUse }) => dbSizeInUse)]);
  return timings.compactMs + Math.round((largest / SLOWEST_BYTES_PER_SECOND) * 1000);
}

async function withProgress<T>(context: StepContext, message: string, work: () => Promise<T>): Promise<T> {
  const timer = setInterval(() => context.events.progress({ step: 'compact', message }), context.timings.progressIntervalMs);
  try {
    return await work();
  } finally {
    clearInterval(timer);
  }
}

// Follows the writes of clients, because etcd updates its bytes in use only when it commits.

/** Freed pages count only after up to this many commits. */
const STALE_COMMITS = 3;
/** etcd commits pending writes every 100 ms (--backend-batch-interval). */
const COMMIT_INTERVAL_MS = 125;
/** Clients are writing if the revision advances in two of these intervals. One write may be our own. */
const WATCHED_INTERVALS = 4;
/** The last write that is seen may not be committed yet. */
const AWAITED_ADVANCES = STALE_COMMITS + 1;

/** Under an alarm only deletes advance the revision, and they may end at any time. */
async function areClientsWriting(state: ClusterState, context: StepContext): Promise<boolean> {
  return state.alarms.length === 0 && seesAdvances(2, WATCHED_INTERVALS, state, context);
}

/** Waits until the writes of clients have caused enough commits. If they have stopped, our own writes take their place. */
export async function awaitCommits(state: ClusterState, context: StepContext): Promise<void> {
  const { maintenanceClient, keyPrefix, signal } = context;
  if (await seesAdvances(AWAITED_ADVANCES, AWAITED_ADVANCES * WATCHED_INTERVALS, state, context)) return;
  for (let commit = 0; commit < STALE_COMMITS; commit++) {
    signal.throwIfAborted();
    // Without this write, the size is only stale for a while.
    await maintenanceClient.provePut(ownKey(keyPrefix, 'probe'), signal).catch(() => undefined);
    await wait(intervalMsOf(context), signal);
  }
}

function intervalMsOf({ timings }: StepContext): number {
  return Math.min(COMMIT_INTERVAL_MS, timings.pollMs);
}

async function seesAdvances(wanted: number, intervals: number, state: ClusterState, context: StepContext): Promise<boolean> {
  const { signal } = context;
  const member = fastestVoterOf(state);
  if (member === undefined) return false;
  const intervalMs = intervalMsOf(context);
  let revision: bigint | undefined;
  let advances = 0;
  return withStepClient(context, member, (client) =>
    poll({ timeoutMs: Infinity, intervalMs, signal }, async ({ attempt }) => {
      const status = await client.status(signal).catch(() => undefined);
      if (status === undefined) return false;
      if (revision !== undefined && status.revision > revision) advances += 1;
      revision = status.revision;
      if (advances >= wanted) return true;
      return attempt > intervals ? false : AGAIN;
    }),
  );
}

function fastestVoterOf({ members }: ClusterState): MemberState | undefined {
  const serving = members.filter(({ readMs }) => readMs !== undefined);
  return serving.toSorted((a, b) => a.readMs! - b.readMs!)[0];
}

// Reports what a compaction has freed. A member that sends a snapshot, as for a backup, frees nothing until that ends.

interface FreedSpace {
  /** The most bytes that a member has freed. */
  readonly freed: number;
  /** The members that will free theirs later. */
  readonly pendingOn?: readonly string[];
}

export function freedSpaceOf(before: ClusterState, after: ClusterState): FreedSpace {
  const members = after.members.filter(({ reachable }) => reachable);
  const gains = members.map((member) => {
    const earlier = memberOf(before, member.id);
    return earlier?.reachable === true ? freeBytesOf(member) - freeBytesOf(earlier) : 0;
  });
  const pendingOn = members.filter(holdsPages).map(({ name }) => name);
  return { freed: maximum([0, ...gains]), ...(pendingOn.length > 0 && { pendingOn }) };
}

export function freedText({ freed, pendingOn }: FreedSpace): string {
  const text = `freed ${formatBytes(freed)} inside the database file`;
  return pendingOn === undefined ? text : `${text}; on ${pendingOn.join(', ')}, the space becomes free when the running snapshot ends`;
}

function freeBytesOf({ dbSize, dbSizeInUse }: MemberState): number {
  return dbSize - dbSizeInUse;
}
