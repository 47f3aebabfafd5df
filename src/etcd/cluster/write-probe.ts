/**
 * Finds voters that serve reads but complete no write. Listing the alarms takes the path of a write through the raft
 * log, and changes no key. It also works under NOSPACE and CORRUPT.
 */
import { errorDetails } from '../../errors.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { withMember } from '../client/member-client.ts';
import type { ClusterAccess, ClusterView, Member } from '../types.ts';
import { probeCluster, type ProbeOptions } from './probe.ts';

/** The second attempt rules out a pause, such as a defragmentation or an election, that has just ended. */
const WRITE_TIMEOUTS_MS = [5_000, 2_000];
const READ_TIMEOUT_MS = 1_000;

/** Like `probeCluster`, but also probes writes. */
export async function probeHealth(access: ClusterAccess, options: ProbeOptions & { readonly signal: AbortSignal }): Promise<ClusterView> {
  return probeWrites(access, await probeCluster(access, options), options.signal);
}

/**
 * @returns the view, with `writeFailure` set on the affected members
 * @throws only when the signal aborts
 */
export async function probeWrites(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<ClusterView> {
  const members = await Promise.all(
    view.members.map(async (member) => {
      // A member that fails a read has a different problem.
      const writeFailure = await findWriteFailure(access, member, signal).catch(() => undefined);
      return writeFailure === undefined ? member : { ...member, writeFailure };
    }),
  );
  signal.throwIfAborted();
  return { ...view, members };
}

async function findWriteFailure(access: ClusterAccess, member: Member, signal: AbortSignal): Promise<Member['writeFailure']> {
  const { status, learner, error } = member;
  if (status === undefined || status.leader === 0n || learner || error !== undefined) return undefined;
  return withMember(access, status.endpoint, async (client) => {
    const read = (): Promise<number> => withTimeout(READ_TIMEOUT_MS, signal, (inner) => client.linearizableRead(inner));
    if (member.readMs === undefined) await read();
    for (const timeoutMs of WRITE_TIMEOUTS_MS) {
      const hasTimedOut = await withTimeout(timeoutMs, signal, (inner) =>
        client.alarms(inner).then(
          () => false,
          (failure: unknown) => inner.aborted || errorDetails(failure).code === 'timeout',
        ),
      );
      if (!hasTimedOut) return undefined;
      await read();
    }
    const after = await withTimeout(READ_TIMEOUT_MS, signal, (inner) => client.status(inner));
    if (after.raftTerm !== status.raftTerm) return undefined;
    const hasAdvanced = after.raftAppliedIndex >= status.raftAppliedIndex + BigInt(WRITE_TIMEOUTS_MS.length);
    return hasAdvanced && after.revision === status.revision ? 'dropped' : 'stalled';
  });
}
