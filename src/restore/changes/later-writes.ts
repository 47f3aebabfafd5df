/** Searches a cluster's own data for writes that its change log lacks. The stores cannot tell an idle cluster from a dead recorder. */
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { probeEndpoints } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { readChanges } from '../check/background-changes.ts';
import { writesOf } from '../from-member/entry-writes.ts';
import { inspectMemberData } from '../from-member/inspect.ts';
import { readEntries } from '../from-member/raft-log.ts';
import { readDataVersions } from '../disk-clusters.ts';
import { PROBE_TIMEOUT_MS } from '../running-members.ts';

const SEARCH_TIMEOUT_MS = 15_000;

export interface LaterWritesSearch {
  /** In hex. */
  readonly clusterId: string;
  /** The last stored revision. */
  readonly revision: bigint;
  readonly access: ClusterAccess | undefined;
  /** They are searched besides the directories of this host's etcd. */
  readonly directories: readonly DataPaths[];
  readonly isOwnKey: (key: Buffer) => boolean;
}

/**
 * Later revisions count as writes of clients, unless they can be read and change only the keys of etcd-warden.
 * @returns the member or the directory that has such writes
 */
export async function findLaterWrites(search: LaterWritesSearch, signal: AbortSignal): Promise<string | undefined> {
  const place = (await searchMembers(search, signal)) ?? (await searchDisks(search, signal));
  signal.throwIfAborted();
  return place;
}

async function searchMembers({ clusterId, revision: last, access, isOwnKey }: LaterWritesSearch, signal: AbortSignal) {
  if (access === undefined) return undefined;
  for (const { endpoint, revision = 0n, ...member } of await probeEndpoints(access, { signal, timeoutMs: PROBE_TIMEOUT_MS })) {
    if (hex(member.clusterId) !== clusterId || revision <= last) continue;
    const deadline = abortAfter(SEARCH_TIMEOUT_MS, signal);
    const changes = await readChanges(last + 1n, { endpoint, revision }, { access, isOwnKey }, deadline).catch(() => undefined);
    if (changes === undefined || changes.deleted.length > 0) return `the member at ${endpoint}`;
  }
  return undefined;
}

async function searchDisks(search: LaterWritesSearch, signal: AbortSignal): Promise<string | undefined> {
  const ofEtcd = (await listInstances(signal)).flatMap(({ effective }) => effective.readAt ?? []);
  for (const data of await readDataVersions([...search.directories, ...ofEtcd], signal)) {
    const { clusterId, revision = 0n } = data;
    if (clusterId !== search.clusterId) continue;
    const hasWrites = await hasClientWrites(data, search, abortAfter(SEARCH_TIMEOUT_MS, signal)).catch(() => revision > search.revision);
    if (hasWrites) return data.dataDir;
  }
  return undefined;
}

async function hasClientWrites({ dataDir, walDir }: DataPaths, { revision, isOwnKey }: LaterWritesSearch, signal: AbortSignal) {
  const { database, summary, log } = await inspectMemberData(dataDir, walDir, signal);
  if (summary.head.revision < revision) return false;
  // A compaction leaves no trace of a deleted key.
  if (summary.head.compactRevision > revision) return true;

  // A killed member has its last writes only in the raft log.
  for await (const { bytes } of log === undefined ? [] : readEntries(log, {}, signal)) {
    const { puts, deletions } = writesOf(bytes);
    if ([...puts, ...deletions].some(({ key }) => !isOwnKey(key))) return true;
  }
  return withFile(database, async (file) => {
    const records = await (await openBolt(file, signal)).bucket('key', signal);
    const from = encodeRevision({ main: revision + 1n, sub: 0n, tombstone: false });
    for await (const batch of records?.batches({ from, signal }) ?? []) {
      if (batch.some(({ value }) => !isOwnKey(parseKeyValue(value).key))) return true;
    }
    return false;
  });
}
