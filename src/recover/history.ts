/**
 * Compares the history in this host's database with that of a backup, or of a running member. IDs and revisions cannot
 * show that: members that start on empty directories get the old IDs, and reuse the revision numbers.
 */
import { withFile } from '../archive/file-access.ts';
import { type Bucket, openBolt } from '../boltdb/bolt.ts';
import { newestAcceptedBackup } from '../catalog/choice.ts';
import { compareFingerprints, saltOf } from '../catalog/history/fingerprints.ts';
import type { Catalog } from '../catalog/types.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { ownKey } from '../etcd/kv/own-keys.ts';
import { NUL, type Range, readFirstRecords } from '../etcd/kv/pages.ts';
import type { ClusterAccess, MemberStatus } from '../etcd/types.ts';
import { differenceIn, type HistoryComparison, unknownBecause } from '../format/history-comparison.ts';
import { displayKey } from '../inspect/display/text.ts';
import { type Head, readHead } from '../mvcc/head.ts';
import { keyOf, type KeyValue, parseKeyValue } from '../mvcc/key-value.ts';
import { entriesUpTo } from '../mvcc/raft-index.ts';
import { isRevision, isTombstone } from '../mvcc/revision.ts';
import type { DataDirectory } from '../restore/from-member/inspect.ts';

const SAMPLED_KEYS = 1_000;

type Compare = (records: Bucket, head: Head) => Promise<HistoryComparison>;

export async function compareWithBackup(
  disk: DataDirectory,
  catalog: Catalog | undefined,
  clusterId: string | undefined,
  signal: AbortSignal,
): Promise<HistoryComparison> {
  const backup = catalog && newestAcceptedBackup(catalog);
  if (backup === undefined || backup.manifest.clusterId !== clusterId)
    return unknownBecause('not-compared', 'the newest backup is not of this cluster');
  const { id, manifest } = backup;
  const comparison = await compareWithFingerprints(disk, manifest.history?.records ?? [], { salt: saltOf(manifest), signal });
  return comparison.kind === 'other' ? { kind: 'other', reason: `${comparison.reason} as in backup ${id}` } : comparison;
}

export function compareWithFingerprints(
  disk: DataDirectory,
  fingerprints: readonly string[],
  options: { readonly salt: string; readonly signal: AbortSignal },
): Promise<HistoryComparison> {
  return compareTwice(disk, options.signal, (records, head) => compareFingerprints(fingerprints, records, head, options));
}

/** Searches only for a difference, so the result is never `same`. The reads are serializable, so they work without a quorum. */
export async function compareWithMember(
  disk: DataDirectory,
  status: MemberStatus,
  { access, keyPrefix }: { readonly access: ClusterAccess; readonly keyPrefix: string },
  signal: AbortSignal,
): Promise<HistoryComparison> {
  const { index, term } = disk.applied;
  // In one raft log, terms never fall.
  if (disk.log !== undefined && entriesUpTo(status.raftIndex) >= entriesUpTo(BigInt(index)) && status.raftTerm < BigInt(term))
    return { kind: 'other', reason: `it is in raft term ${status.raftTerm}, but this host has applied an entry of term ${term}` };
  return compareTwice(disk, signal, (records, head) =>
    withMember(access, status.endpoint, async (client): Promise<HistoryComparison> => {
      const read = async (request: Parameters<typeof client.page>[0]): Promise<KeyValue[]> =>
        (await client.page({ ...request, serializable: true }, signal)).records.map(parseKeyValue);
      const identity = Buffer.from(ownKey(keyPrefix, 'identity'));
      const range: Range = (request) => client.page({ ...request, keysOnly: true, serializable: true }, signal);
      const live = (await readFirstRecords(range, { key: NUL, rangeEnd: NUL }, SAMPLED_KEYS)).map(parseKeyValue);
      const own = await readLastRecords(records, live, identity, signal);
      // Compaction keeps the newest record of a key, so a key that has existed since before this host stopped is on its disk.
      const differing = live.find(({ key, createRevision, modRevision }) => {
        const found = own.sampled.get(key.toString('latin1'));
        if (createRevision > head.revision || status.revision < head.revision) return false;
        return found?.createRevision !== createRevision || (modRevision <= head.revision && found.modRevision !== modRevision);
      });
      if (differing !== undefined) return { kind: 'other', reason: `${displayKey(differing.key)} was written at other revisions` };
      for (const record of [own.identity, own.newest]) {
        if (record === undefined || record.modRevision > status.revision) continue;
        // The identity key never changes. The newest record may be compacted by now, which proves nothing.
        const { key, value, modRevision } = record;
        const found = await read({ key, ...(record !== own.identity && { revision: modRevision }) }).catch(() => undefined);
        if (found !== undefined && found[0]?.value.equals(value) !== true)
          return { kind: 'other', reason: `${displayKey(key)} differs at revision ${modRevision}` };
      }
      return unknownBecause('ambiguous', 'the sampled keys show no difference');
    }),
  );
}

interface LastRecords {
  /** By key, in latin1. Undefined for a key that does not exist. */
  readonly sampled: Map<string, Pick<KeyValue, 'createRevision' | 'modRevision'> | undefined>;
  identity: KeyValue | undefined;
  /** The last write of the database. */
  newest: KeyValue | undefined;
}

/** Reads the whole database once. */
async function readLastRecords(records: Bucket, sample: readonly KeyValue[], identity: Buffer, signal: AbortSignal): Promise<LastRecords> {
  const last: LastRecords = {
    sampled: new Map(sample.map(({ key }) => [key.toString('latin1'), undefined])),
    identity: undefined,
    newest: undefined,
  };
  for await (const batch of records.batches({ signal })) {
    for (const { key: revision, value } of batch.filter(({ key }) => isRevision(key))) {
      const key = keyOf(value);
      if (key.equals(identity)) last.identity = isTombstone(revision) ? undefined : parseKeyValue(Buffer.from(value));
      if (!last.sampled.has(key.toString('latin1'))) continue;
      const { createRevision, modRevision } = parseKeyValue(value);
      last.sampled.set(key.toString('latin1'), isTombstone(revision) ? undefined : { createRevision, modRevision });
    }
    const write = batch.findLast(({ key, value }) => isRevision(key) && !isTombstone(key) && keyOf(value).length > 0);
    if (write !== undefined) last.newest = parseKeyValue(Buffer.from(write.value));
  }
  return last;
}

/** @returns undefined if the work fails: a damaged database, or a member that refuses a read, shows no history */
export async function withRecords<T>(
  database: string | undefined,
  signal: AbortSignal,
  work: (records: Bucket, head: Head) => Promise<T>,
): Promise<T | undefined> {
  if (database === undefined) return undefined;
  try {
    return await withFile(database, async (file) => {
      const db = await openBolt(file, signal);
      const records = await db.bucket('key', signal);
      return records && work(records, await readHead(db, signal));
    });
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** A running etcd can reuse the pages that are being read, so a difference counts only if a second read shows it too. */
async function compareTwice({ database }: DataDirectory, signal: AbortSignal, compare: Compare): Promise<HistoryComparison> {
  const compareOnce = async (): Promise<HistoryComparison> =>
    (await withRecords(database, signal, compare)) ?? unknownBecause('unreadable', 'a read has failed');
  const first = await compareOnce();
  if (first.kind !== 'other') return first;
  const isConfirmed = differenceIn(await compareOnce()) === first.reason;
  return isConfirmed ? first : unknownBecause('ambiguous', 'a second read does not show the same difference');
}
