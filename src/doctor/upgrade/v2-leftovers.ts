/** Finds v2 data that outlasts `--enable-v2`. No API shows it, so only the files of a member on this host can. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findV2Leftovers, type V2Leftovers } from '../../data-dir/v2-data.ts';
import type { Step } from '../../step.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import type { LocalMembers } from '../local-members.ts';
import type { Finding } from '../types.ts';
import { releaseOf } from './releases.ts';

/** The last minor version with the v2 API, and whose effective member list is not the one in its database. */
export const LAST_WITH_V2 = 5;
const READ_TIMEOUT_MS = 60_000;

/** By the name of each member that still runs a release with v2. */
export type V2Files = ReadonlyMap<string, V2Leftovers | 'unread'>;

export async function readV2Files({ members }: ClusterView, local: LocalMembers, signal: AbortSignal): Promise<V2Files> {
  const found = new Map<string, V2Leftovers | 'unread'>();
  for (const member of members) {
    const minor = releaseOf(member.status?.version ?? '')?.minor ?? 0;
    if (minor > LAST_WITH_V2) continue;
    const paths = local.members.find(({ name }) => name === member.name)?.instance.effective.readAt;
    const reading = paths && withDiskTimeout(paths.dataDir, () => findV2Leftovers(paths, signal), { signal, timeoutMs: READ_TIMEOUT_MS });
    const leftovers = (await reading?.catch(() => undefined)) ?? 'unread';
    signal.throwIfAborted();
    // Health checks add more reads until the member runs 3.5, and the plan checks again then.
    found.set(labelOf(member), leftovers === 'reads' && minor < LAST_WITH_V2 ? 'none' : leftovers);
  }
  return found;
}

export function namesWith(files: V2Files, wanted: V2Leftovers | 'unread'): string[] {
  return [...files].filter(([, state]) => state === wanted).map(([name]) => name);
}

const DELETE_KEYS: Step = {
  title: 'serve the v2 API on one member, copy the v2 keys that you need to the v3 API, and delete all v2 keys, users and roles',
  commands: ['etcd-warden member restart --set enable-v2=true'],
  notes: ['with etcdctl 3.5 or older, `ETCDCTL_API=2 etcdctl ls -r /` lists the keys, and `ETCDCTL_API=2 etcdctl rm -r KEY` deletes them'],
  decision: true,
};

/** etcd 3.6 also exits at a v2 request in the WAL, even a deletion. It reads the WAL only from the last raft snapshot. */
export const FORGET_REQUESTS: Step = {
  title: 'with the v2 API off and no v2 key left, make each member write a raft snapshot, one at a time',
  where: "each member's host",
  commands: ['etcd-warden member restart --set enable-v2= --set snapshot-count=1', 'etcd-warden member restart --set snapshot-count='],
  notes: ['if you had set snapshot-count, give the second command that value'],
  decision: true,
};

export function evaluateV2Files(files: V2Files): Finding[] {
  const [keys, writes, reads] = [namesWith(files, 'keys'), namesWith(files, 'writes'), namesWith(files, 'reads')];
  const parts = [
    ...(keys.length === 0 ? [] : [`the raft snapshot of ${keys.join(', ')} has v2 keys from an earlier --enable-v2`]),
    ...(writes.length === 0 ? [] : [`the WAL of ${writes.join(', ')} has v2 writes from an earlier --enable-v2`]),
    ...(reads.length === 0 ? [] : [`the WAL of ${reads.join(', ')} has v2 reads, such as the health checks of etcd 3.4`]),
  ];
  if (parts.length === 0) return [];
  const finding = { code: 'v2-data-left', measured: parts.join('; ') } as const;
  const mayHaveKeys = keys.length + writes.length > 0;
  if (mayHaveKeys) return [{ ...finding, steps: [DELETE_KEYS, FORGET_REQUESTS] }];
  return [{ ...finding, remedy: 'make each member write a raft snapshot', steps: [FORGET_REQUESTS] }];
}
