/** Computes HashKV of the snapshot itself, for comparison with the hashes that members report. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { hashKv } from '../../mvcc/hash-kv.ts';
import { openRecords } from '../../mvcc/records.ts';
import { readHead } from '../../mvcc/head.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { LocalHash, ProofSubject } from './verdict.ts';

const SECOND_SEED = 0x5eed2;

export function subjectOf(
  scanResult: IntegrityScanResult,
  file: RandomAccess,
  scratch: Scratch,
  { members, voters: allVoters }: ClusterView,
  source: string | undefined,
): ProofSubject {
  const { revision, compactRevision } = scanResult.head;
  const voters = members.filter(({ askedAt, learner }) => askedAt !== undefined && !learner).length;
  return { revision, compactRevision, voters, allVoters, source, local: localHashOf(scanResult, file, scratch) };
}

export function localHashOf(scanResult: IntegrityScanResult, file: RandomAccess, scratch: Scratch): LocalHash {
  return {
    hash: memoized((compact, signal) => scanResult.hashKv(compact, signal)),
    recompute: memoized((compact, signal) => hashRecords(file, compact, scratch, signal)),
  };
}

/** Re-reads all records. An interrupted compaction can leave more records than the file's metadata indicates. */
async function hashRecords(file: RandomAccess, compactRevision: bigint, scratch: Scratch, signal: AbortSignal): Promise<number> {
  const db = await openBolt(file, signal);
  const { revision } = await readHead(db, signal);
  return hashKv(await openRecords(db, signal), { revision, compactRevision, scratch, seed: SECOND_SEED, signal });
}

/** Computes the hash only once for all members with the same compact revision. */
function memoized(compute: LocalHash['hash']): LocalHash['hash'] {
  const known = new Map<bigint, Promise<number>>();
  return (compactRevision, signal) => {
    const found = known.get(compactRevision) ?? compute(compactRevision, signal);
    known.set(compactRevision, found);
    return found;
  };
}
