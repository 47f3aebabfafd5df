/** Waits until a member is serving again after its defragmentation. */
import { asError } from '../../errors.ts';
import { includesTimeout } from '../../etcd/error-causes.ts';
import { MAX_LAG } from '../../etcd/voters.ts';
import type { ClusterState, MemberState } from '../planner/types.ts';
import { lagOf } from '../planner/view.ts';
import { memberOf, pause, surprise, type StepSetting } from './setting.ts';

/**
 * Waits until the member serves a linearizable read and has caught up. An unresponsive member may still be
 * defragmenting, so this wait has no timeout. A member that refuses connections is dead.
 * @returns the cluster state at that time
 * @throws WardenError `surprise` when the member is dead or does not catch up
 */
export async function untilBack(member: MemberState, setting: StepSetting): Promise<ClusterState> {
  const { pace, signal, events } = setting;
  const { id, name } = member;
  let lastSilent = performance.now();
  let lastTold = lastSilent;
  let deadSince: number | undefined;
  for (;;) {
    let failure: Error | undefined;
    // In a single-member cluster, the probe fails during defragmentation.
    const state = await setting.look(signal).then(
      (sight) => sight.state,
      (error: unknown) => void (failure = asError(error)),
    );
    signal.throwIfAborted();
    const now = performance.now();
    const seen = state && memberOf(state, id);
    const answers = seen?.readMs !== undefined && seen.gauges?.defragInflight !== true;
    if (state !== undefined && answers && lagOf(seen, state) <= MAX_LAG) return state;
    if (!answers) lastSilent = now;
    const isDead = seen === undefined ? failure !== undefined && !includesTimeout(failure) : seemsDead(seen);
    deadSince = isDead ? (deadSince ?? now) : undefined;
    if (deadSince !== undefined && now - deadSince > pace.deadMs) {
      await setting.note({ kind: 'ended', atMs: setting.now().getTime(), member: id });
      throw surprise(
        `${name} is no longer running: ${seen?.error ?? failure?.message}`,
        'restart the member; the next round will continue',
      );
    }
    if (now - lastSilent > pace.recoverMs) {
      const seconds = Math.round(pace.recoverMs / 1000);
      throw surprise(
        `${name} responds again, but has not caught up within ${seconds} s`,
        'check its log, and whether its disk is too slow',
      );
    }
    if (now - lastTold > pace.tellMs) {
      lastTold = now;
      events.progress({ step: 'defrag', subject: name, message: `waiting for ${name} to respond and catch up` });
    }
    await pause(pace.pollMs, signal);
  }
}

/** A blocked member still accepts connections. A dead member, or the proxy in front of it, does not. */
export function seemsDead(member: Pick<MemberState, 'reachable' | 'silent' | 'gauges'> | undefined): boolean {
  return member !== undefined && !member.reachable && !member.silent && member.gauges?.defragInflight !== true;
}
