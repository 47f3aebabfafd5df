/** Waits until a member is serving again after its defragmentation. */
import { asError } from '../../errors.ts';
import { includesTimeout } from '../../etcd/error-causes.ts';
import { MAX_LAG } from '../../etcd/cluster/voters.ts';
import { wait } from '../../util/waiting.ts';
import type { ClusterState, MemberState } from '../planner/types.ts';
import { lagOf } from '../planner/view.ts';
import { memberOf, unexpectedResult, type StepContext } from './step-context.ts';

/**
 * Waits until the member serves a linearizable read and has caught up. An unresponsive member may still be
 * defragmenting, so this wait has no timeout. A member that accepts no connections is dead.
 * @returns the cluster state at that time
 * @throws WardenError `surprise` when the member is dead or does not catch up
 */
export async function waitUntilServing(member: MemberState, context: StepContext): Promise<ClusterState> {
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
export function seemsDead(member: Pick<MemberState, 'reachable' | 'silent' | 'gauges' | 'unknown' | 'partitioned'> | undefined): boolean {
  if (member === undefined || member.reachable || member.silent || member.partitioned === true) return false;
  const isConnectedToPeers = member.unknown?.isRunning === true;
  return !isConnectedToPeers && member.gauges?.defragInflight !== true;
}
