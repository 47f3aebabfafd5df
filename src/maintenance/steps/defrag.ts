/**
 * Defragments one member, which pauses it. The call is sent once, on a dedicated connection.
 * The member continues even if the call is canceled, times out or fails (etcd, maintenance.go, Defragment). The step
 * therefore ends only when the member has served a linearizable read, even if the call failed. Only a timer gives up
 * earlier, to report a NOSPACE recovery that a snapshot reader may block.
 */
import { asError, errorDetails, WardenError } from '../../errors.ts';
import { MAX_LAG } from '../../etcd/cluster/voters.ts';
import { includesTimeout, upstreamMessage } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { memberText } from '../../util/names.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { wait } from '../../util/waiting.ts';
import { wasInBackground } from '../planner/defrag-rate.ts';
import type { Action, ClusterState, MemberState } from '../planner/types.ts';
import { lagOf } from '../planner/view.ts';
import type { ActionResult } from '../types.ts';
import { memberOf, type StepClient, type StepContext, type StepOutcome, unexpectedResult, withStepClient } from './step-context.ts';

type Defrag = Extract<Action, { kind: 'defrag' }>;

/** A defragmentation is overdue after this many times its predicted time, whichever process started it. */
export const OVERDUE_FACTOR = 3;
/** A member that copies its database in the background harms nobody, so the call may take this many times longer than a pause. */
const BACKGROUND_FACTOR = 30;
/** The file must shrink by this share of the expected gain. Clients may write in the meantime, and new pages are not filled completely. */
const EXPECTED_SHARE = 0.25;
/** For a smaller gain the file need not shrink: a few writes can use it up. */
const MIN_VERIFIED_GAIN_BYTES = 4 << 20;

/**
 * @param state the cluster state that the plan was based on
 * @throws WardenError `surprise`, `interrupted` (the member may still be blocked), or etcd's own error
 */
export async function defragment(action: Defrag, state: ClusterState, context: StepContext): Promise<StepOutcome> {
  const member = memberOf(state, action.member);
  if (member === undefined || !member.reachable) return { stale: `${memberText(action.member)} no longer responds` };
  return withStepClient(context, member, async (client) => {
    const status = await client.status(context.signal).catch((error: unknown) => {
      context.signal.throwIfAborted();
      const { code, message } = errorDetails(error);
      if (code !== 'timeout' && code !== 'unreachable') throw error;
      return message;
    });
    // Another process may have started to defragment the member since the last probe.
    if (typeof status === 'string') return { stale: `${memberText(member.name)} no longer responds: ${status}`, elsewhere: true };
    const reason = whyStale(action, member, state, status);
    if (reason !== undefined) return { stale: reason };
    return await runDefragmentation(action, member, state, client, context);
  });
}

/** The last check before defragmentation: the member may have become the leader since the plan was made. */
function whyStale(
  { leads }: Defrag,
  { id, name, endpoint }: MemberState,
  { clusterId }: ClusterState,
  status: MemberStatus,
): string | undefined {
  if (hex(status.memberId) !== id || hex(status.clusterId) !== clusterId) return `${endpoint} reaches a different member`;
  if (status.leader === 0n) return `${memberText(name)} reports no leader`;
  if ((status.leader === status.memberId) === leads) return undefined;
  return leads ? `${memberText(name)} is no longer the leader` : `${memberText(name)} has become the leader`;
}

async function runDefragmentation(
  action: Defrag,
  member: MemberState,
  state: ClusterState,
  client: StepClient,
  context: StepContext,
): Promise<ActionResult> {
  const { events, signal } = context;
  const { name } = member;
  const { predictedMs, gainBytes, leads } = action;
  const beforeBytes = member.dbSize;
  crashPoint('before-defrag');
  signal.throwIfAborted();
  events.logger.info({ member: name, predictedMs, bytes: beforeBytes, inUse: member.dbSizeInUse, leads }, LOG_MESSAGES.defragStarted);
  let started = performance.now();
  const end = new AbortController();
  const stop = AbortSignal.any([signal, end.signal]);
  const meter = startPauseMeter(client, stop);
  const rpc = client.defragment({
    signal: stop,
    memberId: BigInt(`0x${member.id}`),
    onSent: () => {
      // Authentication and a check of the member ID come first. They block nothing, so they must not count toward the
      // defragmentation time.
      started = performance.now();
      meter.restart();
      setTimeout(() => crashPoint('mid-defrag'), REQUEST_ARRIVAL_MS).unref();
    },
  });
  const isRecovery = state.alarms.some(({ type }) => type === 'NOSPACE');
  const givesUp = context.withoutDaemon === true && isRecovery && mayHaveUnseenReader(member);
  const call = await watchCall(rpc, { ...action, givesUp }, member, meter, context).finally(() => end.abort());
  const tookMs = Math.round(performance.now() - started);
  const pausedMs = Math.min(tookMs, Math.round(meter.longestMs()));
  crashPoint('after-defrag');
  if (call.outcome === 'hangs')
    throw unexpectedResult(
      `the defragmentation of ${memberText(name)} has not finished after ${formatDurationShort(tookMs)}, and blocks that member`,
      UNSEEN_READER_HINT,
    );
  if (call.outcome === 'failed' && DISK_FULL.test(upstreamMessage(call.error))) await failOnFullDisk(member, call.error, context);
  const after = await waitUntilServing(member, context);
  const afterBytes = (memberOf(after, member.id) ?? member).dbSize;
  const sizes = `its database size was ${formatBytes(beforeBytes)} and is now ${formatBytes(afterBytes)}`;
  if (call.outcome === 'failed') {
    if (call.error instanceof WardenError && call.error.code === 'permission-denied') throw call.error;
    const hint = `the member responds again, and ${sizes}; check its log and the free space in its data directory`;
    throw unexpectedResult(`the defragmentation of ${memberText(name)} failed: ${call.error.message}`, hint, call.error);
  }
  if (call.outcome === 'lost') {
    const hint = `${sizes}; check its log, and any proxy in front of it`;
    throw unexpectedResult(
      `${memberText(name)} serves reads again, but never responded to the defragmentation request in ${formatDurationShort(tookMs)}`,
      hint,
    );
  }
  refuseNewCorrupt(state, after);
  if (gainBytes >= MIN_VERIFIED_GAIN_BYTES && beforeBytes - afterBytes < gainBytes * EXPECTED_SHARE) {
    const message = `the defragmentation of ${memberText(name)} should have freed ${formatBytes(gainBytes)}, but ${sizes}`;
    throw unexpectedResult(message, 'a client may be writing as fast as space is freed; see `etcd-warden status`');
  }
  events.logger.info({ member: name, predictedMs, tookMs, pausedMs, before: beforeBytes, after: afterBytes }, LOG_MESSAGES.defragFinished);
  const { revision, compactRevision } = after;
  await context.note({
    kind: 'defragmented',
    member: member.id,
    defrag: {
      atMs: context.now().getTime(),
      tookMs,
      pausedMs,
      beforeBytes,
      afterBytes,
      inUseBytes: member.dbSizeInUse,
      bytesPerRecord: member.bytesPerRecord,
      revision: String(revision),
      ...(compactRevision === undefined ? {} : { compactRevision: String(compactRevision) }),
    },
  });
  const pauseText = wasInBackground({ tookMs, pausedMs }) ? ` with a pause of ${formatDurationShort(Math.max(1, pausedMs))}` : '';
  return {
    action: 'defrag',
    member: name,
    tookMs,
    pausedMs,
    beforeBytes,
    afterBytes,
    predictedMs,
    ...(call.overdue ? { overdue: true } : {}),
    message: `${memberText(name)} was defragmented in ${formatDurationShort(Math.max(1, tookMs))}${pauseText}, from ${formatBytes(beforeBytes)} to ${formatBytes(afterBytes)}`,
  };
}

const UNSEEN_READER_HINT = 'it waits for every client that reads a snapshot, so stop any hung `etcdctl snapshot save`';

function mayHaveUnseenReader({ gauges }: MemberState): boolean {
  return gauges?.snapshotStreams === undefined;
}

/** Go's texts for ENOSPC and EDQUOT. */
const DISK_FULL = /no space left on device|disk quota exceeded/;

/** The member has given up, so there is nothing to wait for. Before 3.4.35 and 3.5.17, it crashes at its next write. */
async function failOnFullDisk({ id, name }: MemberState, error: Error, context: StepContext): Promise<never> {
  const file = /\/[^\s:]{1,300}\/db\.tmp[.\w]{0,30}/.exec(upstreamMessage(error))?.[0] ?? 'member/snap/db.tmp.*';
  await context.note({ kind: 'ended', atMs: context.now().getTime(), member: id, file });
  throw unexpectedResult(
    `the defragmentation of ${memberText(name)} failed, because its disk is full: ${error.message}`,
    `on the host of ${memberText(name)}, delete ${file} if it exists, make room for a second copy of the database, and check that etcd still runs`,
    error,
  );
}

/** The request has arrived this long after it was sent. Even an empty database takes 3 ms to defragment. */
const REQUEST_ARRIVAL_MS = 2;

type Call =
  | { readonly outcome: 'responded'; readonly overdue: boolean }
  | { readonly outcome: 'failed'; readonly error: Error }
  /** The call is overdue, although the member responds to everything else. */
  | { readonly outcome: 'lost' }
  /** The call is overdue, and the member is still blocked. */
  | { readonly outcome: 'hangs' };

/** `givesUp`: the step does not wait for a member that is blocked for too long. */
type WatchedDefrag = Defrag & { readonly givesUp: boolean };

async function watchCall(
  rpc: Promise<void>,
  action: WatchedDefrag,
  member: MemberState,
  meter: PauseMeter,
  context: StepContext,
): Promise<Call> {
  const { events, timings } = context;
  const { name } = member;
  const started = performance.now();
  const overdueMs = Math.max(timings.overdueMs, OVERDUE_FACTOR * action.predictedMs);
  const predicted = formatDurationShort(Math.max(1, action.predictedMs));
  const hint = mayHaveUnseenReader(member) ? UNSEEN_READER_HINT : undefined;
  const overdueText = `much longer than the predicted ${predicted}${hint === undefined ? '' : `; ${hint}`}`;
  const done = new AbortController();
  const stop = AbortSignal.any([context.signal, done.signal]);
  let overdue = false;
  let isCopying = mayBeCopying(member, member);
  const watch = { isOverdue: () => overdue, onServing: (serving: MemberState) => void (isCopying = mayBeCopying(member, serving)) };
  const response = rpc.then(
    (): Call => ({ outcome: 'responded', overdue }),
    (error: unknown): Call => ({ outcome: 'failed', error: asError(error) }),
  );
  const progress = (message: string): void => events.progress({ step: 'defrag', subject: name, message, ...(overdue ? { overdue } : {}) });
  const report = (): void => {
    const tookMs = performance.now() - started;
    if (!overdue && (meter.longestMs() > overdueMs || tookMs > overdueMs * (isCopying ? BACKGROUND_FACTOR : 1))) {
      overdue = true;
      const fields = { member: name, tookMs: Math.round(tookMs), predictedMs: action.predictedMs, hint };
      events.logger.error(fields, 'defragmentation is taking much longer than predicted; waiting for the member');
    }
    const took = formatDurationShort(Math.max(1, Math.round(tookMs / 1000) * 1000));
    const isServing = wasInBackground({ tookMs, pausedMs: meter.longestMs() });
    const expected = isServing ? `and ${memberText(name)} serves requests` : `about ${predicted} predicted`;
    progress(`defragmenting ${memberText(name)}: ${took} elapsed, ${overdue ? overdueText : expected}`);
  };
  progress(`defragmenting ${memberText(name)}, which blocks its requests for about ${predicted}`);
  const reports = setInterval(report, timings.progressIntervalMs);
  try {
    const call = await Promise.race([response, watchCluster(member, action, watch, context, stop)]);
    context.signal.throwIfAborted();
    return call;
  } catch (error) {
    if (!context.signal.aborted) throw error;
    throw new WardenError(
      'interrupted',
      `stopped during the defragmentation of ${memberText(name)}, which continues: etcd cannot cancel it`,
      {
        hint: `no other step was started; the defragmentation may take ${predicted} or longer, see \`etcd-warden status\``,
        cause: error,
      },
    );
  } finally {
    clearInterval(reports);
    done.abort();
  }
}

/**
 * Whether a member that serves requests may be copying its database in the background. Its metrics show that. Without
 * them, it is possible since etcd 3.8, until the file has shrunk.
 */
function mayBeCopying(before: MemberState, { gauges, version, dbSize }: MemberState): boolean {
  return gauges?.defragInflight === true || (Number(/^v?3\.(\d+)/.exec(version)?.[1]) >= 8 && dbSize >= before.dbSize);
}

/** Resolves only for an overdue call, if the member is dead, responds to everything else, or is not waited for. */
async function watchCluster(
  { id, name }: MemberState,
  { leads, givesUp }: WatchedDefrag,
  { isOverdue, onServing }: { readonly isOverdue: () => boolean; readonly onServing: (member: MemberState) => void },
  context: StepContext,
  stop: AbortSignal,
): Promise<Call> {
  const { events, timings } = context;
  let ledByOther = true;
  let deadSince: number | undefined;
  for (let healthyProbes = 0; healthyProbes < 3;) {
    await wait(timings.progressIntervalMs, stop);
    // If no member responds, the next probe may succeed.
    const state = await context.probe(stop).then(
      (observation) => observation.state,
      () => undefined,
    );
    stop.throwIfAborted();
    const target = state && memberOf(state, id);
    if (target?.readMs !== undefined) onServing(target);
    const leader = state?.members.find((one) => one.reachable && one.leader !== '' && one.id !== id)?.leader;
    const isLedByOther = leader !== undefined && leader !== id;
    // etcd cannot cancel the defragmentation, so this can only be logged.
    if (!leads && ledByOther && !isLedByOther)
      events.logger.error({ member: name, leader }, 'the member being defragmented is the leader, or there is no leader');
    ledByOther = isLedByOther;
    deadSince = seemsDead(target) ? (deadSince ?? performance.now()) : undefined;
    // A proxy can keep the call to a dead member open.
    if (deadSince !== undefined && isOverdue() && performance.now() - deadSince > timings.deadMs) break;
    if (givesUp && isOverdue() && target?.readMs === undefined && deadSince === undefined) return { outcome: 'hangs' };
    healthyProbes = isOverdue() && target?.readMs !== undefined && target.gauges?.defragInflight !== true ? healthyProbes + 1 : 0;
  }
  return { outcome: 'lost' };
}

function refuseNewCorrupt(before: ClusterState, after: ClusterState): void {
  const corrupt = (state: ClusterState): number => state.alarms.filter(({ type }) => type === 'CORRUPT').length;
  if (corrupt(after) <= corrupt(before)) return;
  throw unexpectedResult(
    'etcd raised CORRUPT during the defragmentation of a member',
    'find the corrupt member before you change anything: see https://etcd.io/docs/latest/op-guide/data_corruption/',
  );
}

// Measures how long a member serves no requests during its defragmentation. The duration of the call does not show
// that: with the NonBlockingDefrag feature gate (etcd #22425), a member copies its database in the background and pauses
// only at the end.

/** A pause is overestimated by at most this interval and one round trip. */
const READ_INTERVAL_MS = 25;

interface PauseMeter {
  /** Discards what was measured so far. */
  restart(): void;
  /** The longest time between two responses of the member, including the time since the last one. */
  longestMs(): number;
}

/** Sends one linearizable read after another until the signal aborts. */
function startPauseMeter(client: Pick<StepClient, 'linearizableRead'>, signal: AbortSignal): PauseMeter {
  let respondedAt = performance.now();
  let longest = 0;
  const longestMs = (): number => Math.max(longest, performance.now() - respondedAt);
  const onResponse = (): void => {
    longest = longestMs();
    respondedAt = performance.now();
  };
  void (async (): Promise<void> => {
    while (!signal.aborted) {
      // A failed read is part of the pause.
      await client.linearizableRead(signal).then(onResponse, () => undefined);
      await wait(READ_INTERVAL_MS, signal).catch(() => undefined);
    }
  })();
  return {
    restart() {
      longest = 0;
      respondedAt = performance.now();
    },
    longestMs,
  };
}

// Waits until a member is serving again after its defragmentation.

/**
 * Waits until the member serves a linearizable read and has caught up. An unresponsive member may still be
 * defragmenting, so this wait has no timeout. A member that accepts no connections is dead.
 * @returns the cluster state at that time
 * @throws WardenError `surprise` when the member is dead or does not catch up
 */
async function waitUntilServing(member: MemberState, context: StepContext): Promise<ClusterState> {
  const { timings, signal, events } = context;
  const { id, name } = member;
  let lastUnresponsiveAt = performance.now();
  let lastProgressAt = lastUnresponsiveAt;
  let deadSince: number | undefined;
  for (;;) {
    let failure: Error | undefined;
    // In a single-member cluster, the probe fails during defragmentation.
    const state = await context.probe(signal).then(
      (observation) => observation.state,
      (error: unknown) => void (failure = asError(error)),
    );
    signal.throwIfAborted();
    const now = performance.now();
    const observed = state && memberOf(state, id);
    const responds = observed?.readMs !== undefined && observed.gauges?.defragInflight !== true;
    if (state !== undefined && responds && lagOf(observed, state) <= MAX_LAG) return state;
    if (!responds) lastUnresponsiveAt = now;
    const isDead = observed === undefined ? failure !== undefined && !includesTimeout(failure) : seemsDead(observed);
    deadSince = isDead ? (deadSince ?? now) : undefined;
    if (deadSince !== undefined && now - deadSince > timings.deadMs) {
      await context.note({ kind: 'ended', atMs: context.now().getTime(), member: id });
      throw unexpectedResult(
        `${name} is no longer running: ${observed?.error ?? failure?.message}`,
        'restart the member; the next round will continue',
      );
    }
    if (now - lastUnresponsiveAt > timings.recoverMs) {
      const seconds = Math.round(timings.recoverMs / 1000);
      throw unexpectedResult(
        `${name} responds again, but has not caught up within ${seconds} s`,
        'check its log, and whether its disk is too slow',
      );
    }
    if (now - lastProgressAt > timings.progressIntervalMs) {
      lastProgressAt = now;
      events.progress({ step: 'defrag', subject: name, message: `waiting for ${name} to respond and catch up` });
    }
    await wait(timings.pollMs, signal);
  }
}

/** A blocked member still accepts connections. A dead member, or the proxy in front of it, does not. */
function seemsDead(member: Pick<MemberState, 'reachable' | 'silent' | 'gauges' | 'unknown' | 'partitioned'> | undefined): boolean {
  if (member === undefined || member.reachable || member.silent || member.partitioned === true) return false;
  const isConnectedToPeers = member.unknown?.isRunning === true;
  return !isConnectedToPeers && member.gauges?.defragInflight !== true;
}
