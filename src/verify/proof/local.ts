/** Computes HashKV of the snapshot itself, for comparison with the hashes that members report. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Examined } from '../../mvcc/examination/types.ts';
import { hashKv } from '../../mvcc/hash-kv.ts';
import { recordsOf } from '../../mvcc/records.ts';
import { readHead } from '../../mvcc/head.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { LocalHash, Subject } from './verdict.ts';

const SECOND_SEED = 0x5eed2;

export function subjectOf(
  examined: Examined,
  file: RandomAccess,
  scratch: Scratch,
  { members, voters: allVoters }: ClusterView,
  source: string | undefined,
): Subject {
  const { revision, compactRevision } = examined.head;
  const voters = members.filter(({ askedAt, learner }) => askedAt !== undefined && !learner).length;
  return { revision, compactRevision, voters, allVoters, source, local: examinedHash(examined, file, scratch) };
}

export function examinedHash(examined: Examined, file: RandomAccess, scratch: Scratch): LocalHash {
  return {
    hash: remembered((compact, signal) => examined.hashKv(compact, signal)),
    again: remembered((compact, signal) => hashRecords(file, compact, scratch, signal)),
  };
}

/** Re-reads all records. An interrupted compaction can leave more records than the file's metadata indicates. */
async function hashRecords(file: RandomAccess, compactRevision: bigint, scratch: Scratch, signal: AbortSignal): Promise<number> {
  const db = await openBolt(file, signal);
  const { revision } = await readHead(db, signal);
  return hashKv(await recordsOf(db, signal), { revision, compactRevision, scratch, seed: SECOND_SEED, signal });
}

/** Computes the hash only once for all members with the same compact revision. */
function remembered(compute: LocalHash['hash']): LocalHash['hash'] {
  const known = new Map<bigint, Promise<number>>();
  return (compactRevision, signal) => {
    const found = known.get(compactRevision) ?? compute(compactRevision, signal);
    known.set(compactRevision, found);
    return found;
  };
}
