/** Finds out where the history of a disk, a member or a cluster ends. What cannot be read is a result, not an error. */
import { realpath } from 'node:fs/promises';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { asDataDir } from '../../data-dir/moved-away.ts';
import { asError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { History } from './account/types.ts';
import type { DataCopy } from './compare.ts';

const STATUS_TIMEOUT_MS = 3_000;

/** @param reason completes "because ..." */
export function unreadableCopy(kind: History['kind'], name: string, reason: string): DataCopy {
  return { history: { kind, name, revision: undefined }, records: { kind: 'unreadable', reason } };
}

/** Stands for a data directory without data. */
export function emptyCopy(dataDir: string): DataCopy {
  return endingAt(unreadableCopy('disk', dataDir, 'it has no data'), '0');
}

export function withHistory(copy: DataCopy, changes: Partial<DataCopy['history']>): DataCopy {
  return { ...copy, history: { ...copy.history, ...changes } };
}

export function endingAt(copy: DataCopy, revision: string | undefined): DataCopy {
  return withHistory(copy, { revision, unapplied: undefined, raftIndex: undefined });
}

/** @throws only when the signal aborts */
export async function readDiskCopy({ dataDir, walDir }: DataPaths, signal: AbortSignal): Promise<DataCopy> {
  try {
    return await asDataDir(dataDir, async (path) => {
      // `status` compares no disk, and would load these modules in vain.
      const { inspectMemberData, lastPoint } = await import('../from-member/inspect.ts');
      const disk = await inspectMemberData(path, walDir, signal);
      if (disk.database === undefined) return unreadableCopy('disk', dataDir, 'it has no database');
      const end = {
        revision: String(disk.summary.head.revision),
        unapplied: disk.log?.entries.length,
        raftIndex: String(lastPoint(disk).index),
        flaw: disk.warnings.length === 0 ? undefined : 'a part of its raft log cannot be read',
      };
      return { history: { kind: 'disk', name: dataDir, ...end }, records: { kind: 'database', path: await realpath(disk.database) } };
    });
  } catch (error) {
    signal.throwIfAborted();
    return unreadableCopy('disk', dataDir, `it cannot be read: ${asError(error).message}`);
  }
}

export function memberCopyOf(name: string, access: ClusterAccess, status: MemberStatus): DataCopy {
  const { endpoint, revision, raftIndex, leader } = status;
  return {
    history: { kind: 'member', name, revision: String(revision), raftIndex: String(raftIndex), isWritable: leader !== 0n },
    records: { kind: 'member', access, endpoint },
  };
}

/** @throws only when the signal aborts */
export async function readMemberCopy(name: string, access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<DataCopy> {
  try {
    const status = await withTimeout(STATUS_TIMEOUT_MS, signal, (limited) =>
      withMember(access, endpoint, (client) => client.status(limited)),
    );
    return memberCopyOf(name, access, status);
  } catch (error) {
    signal.throwIfAborted();
    return unreadableCopy('member', name, `it does not report its status: ${asError(error).message}`);
  }
}

/**
 * Call this after the other histories were read. Otherwise a later write would look like one that the cluster lacks.
 * @throws only when the signal aborts
 */
export async function readClusterCopy(
  { clusterId, members, leader, quorum }: Pick<ClusterView, 'clusterId' | 'members' | 'leader' | 'quorum'>,
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<DataCopy> {
  const name = hex(clusterId);
  const voters = members.flatMap(({ status, learner }) => (status === undefined || learner ? [] : [status]));
  const chosen = voters.find(({ memberId }) => memberId === leader) ?? voters[0];
  if (chosen === undefined) return unreadableCopy('cluster', name, 'no voter responds');
  // The read makes the member apply all that is committed. It fails under CORRUPT, when nothing is written either.
  const catchUp = (limited: AbortSignal): Promise<unknown> =>
    withMember(access, chosen.endpoint, (client) => client.linearizableRead(limited));
  if (quorum) await withTimeout(STATUS_TIMEOUT_MS, signal, catchUp).catch(() => undefined);
  return withHistory(await readMemberCopy(name, access, chosen.endpoint, signal), { kind: 'cluster' });
}
