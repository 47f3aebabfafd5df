/**
 * Disarms NOSPACE for each member by its ID. ID 0 would disarm all alarms, and could also remove a new CORRUPT alarm. A
 * test write then verifies that etcd accepts writes again.
 */
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { asError, WardenError } from '../../errors.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { formatBytes } from '../../util/units.ts';
import type { Action, ClusterState, MemberState } from '../planner/types.ts';
import { nameOf, unexpectedResult, withStepClient, type StepOutcome, type StepContext } from './step-context.ts';

/** @throws WardenError `surprise` when etcd still rejects writes, or etcd's own error */
export async function disarm(
  { members, orphans }: Extract<Action, { kind: 'disarm' }>,
  state: ClusterState,
  context: StepContext,
): Promise<StepOutcome> {
  const { events, signal } = context;
  const target = leaderOrVoter(state);
  if (target === undefined) return { stale: 'no voter responds' };
  const ids = members.map((id) => BigInt(`0x${id}`));
  if (ids.length === 0 || ids.includes(0n)) throw new Error('a disarm action must name each member');
  const names = members.map((id) => nameOf(state, id)).join(', ');
  const started = performance.now();
  events.progress({ step: 'disarm', message: `disarming NOSPACE for ${names}` });
  crashPoint('before-disarm');
  await withStepClient(context, target, async (client) => {
    for (const id of ids) await client.disarmNoSpace(id, signal);
  });
  crashPoint('mid-disarm');
  if (!orphans) {
    // Even if the test write fails, the next disarm must wait.
    await context.note({ kind: 'disarmed', atMs: context.now().getTime() });
    await verifyWrite(state, context);
  }
  const { state: after } = await context.probe(signal);
  const remaining = after.alarms.filter(({ type, memberId }) => type === 'NOSPACE' && members.includes(memberId));
  if (remaining.length > 0) {
    throw unexpectedResult(
      `etcd raised NOSPACE again for ${remaining.map(({ memberId }) => nameOf(state, memberId)).join(', ')}`,
      `clients fill the quota as fast as space is freed: raise --quota-backend-bytes, or delete keys${configuredQuotaHint(state)}`,
    );
  }
  crashPoint('after-disarm');
  const tookMs = Math.round(performance.now() - started);
  events.logger.info({ members: names, orphans, tookMs }, LOG_MESSAGES.noSpaceDisarmed);
  const message = `disarmed NOSPACE for ${names}${orphans ? '' : '; a test key was written and deleted'}`;
  return { action: 'disarm', member: members.length === 1 ? names : undefined, tookMs, message };
}

async function verifyWrite(state: ClusterState, { maintenanceClient, keyPrefix, signal }: StepContext): Promise<void> {
  try {
    await maintenanceClient.provePut(ownKey(keyPrefix, 'probe'), signal);
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof WardenError && error.code === 'permission-denied') throw error;
    const hint = `see \`etcd-warden status\`: the alarm may be active again, or the cluster may have lost quorum${configuredQuotaHint(state)}`;
    throw unexpectedResult(`NOSPACE is disarmed, but etcd still rejects writes: ${asError(error).message}`, hint, error);
  }
}

/** If the option overstates the quota, a full member seems to have room, and the recovery frees no space. */
function configuredQuotaHint({ members }: ClusterState): string {
  const bytes = members.find(({ reachable, quota }) => reachable && quota.source === 'configured')?.quota.bytes;
  return bytes === undefined ? '' : `. maintenance.quota is ${formatBytes(bytes)}: check that etcd's --quota-backend-bytes is not smaller`;
}

/** Prefers the leader, which learns of alarms first. */
function leaderOrVoter({ members }: ClusterState): MemberState | undefined {
  const voters = members.filter(({ voter, reachable }) => voter && reachable);
  return voters.find(({ id, leader }) => leader === id) ?? voters[0];
}
