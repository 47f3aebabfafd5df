/** Compares this host with the member after `--join`. Old members that still run say nothing about the recovered cluster. */
import { refused } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { findJoinObstacle, findOlderBinary } from '../../member/join.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { accessAt, type RecoverContext } from '../context.ts';
import type { JoinJournal } from '../journal.ts';
import { serviceOf } from './service.ts';

const READ_TIMEOUT_MS = 3_000;

/**
 * A target that does not respond yet passes. It is checked again before this host is added to it.
 * @throws WardenError `refused`
 */
export async function checkJoinTarget({ member, joining: { endpoint } }: JoinJournal, context: RecoverContext): Promise<void> {
  const { signal } = context;
  const target = await withTimeout(READ_TIMEOUT_MS, signal, (limited) =>
    withMember(accessAt(context, endpoint), endpoint, (client) =>
      Promise.all([client.status(limited), client.memberList({ signal: limited })]),
    ),
  ).catch(() => undefined);
  signal.throwIfAborted();
  if (target === undefined) return;
  const [status, { members }] = target;
  const peerUrls = members.find(({ id }) => id === status.memberId)?.peerUrls ?? [];
  // Of an old member that has yet to be recovered, only the binary stays.
  const isOldMember = hex(status.clusterId) === member.identity?.clusterId;
  const findObstacle = isOldMember ? findOlderBinary : findJoinObstacle;
  const obstacle = await findObstacle(serviceOf(member), [{ status, peerUrls }], signal);
  if (obstacle !== undefined) throw refused(obstacle.message, obstacle.hint);
}
