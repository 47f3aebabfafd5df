/** Makes members diverge: they keep applying every raft entry, but to different data. */
import type { Cluster } from './cluster.ts';
import { changeNeedle } from './member-replacement.ts';
import type { Member } from './member.ts';

const PREFIX = '/only-some-members-keep-this/';
const DELETED_KEYS = ['a', 'b', 'c'];

export async function putDoomedKeys(cluster: Cluster): Promise<void> {
  for (const key of [...DELETED_KEYS, 'stays']) await cluster.etcdctl(['put', `${PREFIX}${key}`, 'x']);
}

/** Renames the keys of {@link putDoomedKeys} in the databases of `losers`. Their deletions then take no revision there. */
export async function fallBehind(cluster: Cluster, losers: readonly Member[]): Promise<void> {
  for (const member of losers) {
    await cluster.etcdctl(['get', 'x'], { endpoints: [member.direct] });
    await changeNeedle(member, PREFIX);
  }
  for (const key of DELETED_KEYS) await cluster.etcdctl(['del', `${PREFIX}${key}`]);
}
