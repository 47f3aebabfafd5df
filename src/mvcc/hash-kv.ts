/**
 * HashKV, the checksum by which members of a cluster, or a file and a cluster, are compared
 * (server/storage/mvcc/hash.go; kvstore.go in 3.4). R is the requested revision, C the compact
 * revision:
 *
 *   CRC32C over `key`, then over raw key and value of each record with main <= R, in order, without
 *   * records with main <= C that are not the last change of a key that exists at R. If no key
 *     exists at R, they count: an unfinished compaction has left them.
 *   * tombstones with main == C. Before 3.4.34 and 3.5.16, the server removes these records instead.
 */
import { WardenError } from '../errors.ts';
import { createRunningSum, type RunningSum } from './crc32c/crc32c.ts';
import { isTombstone, mainOf } from './revision.ts';
import type { RecordSource } from './records.ts';
import { type DigestOptions, findSurvivors, type Survivors } from './state.ts';

export interface HashKvOptions extends DigestOptions {
  /** R: at most the last revision of the source. */
  readonly revision: bigint;
  /**
   * C on the member whose hash must match: from the source's own compact revision to R, or at most
   * 0n when nothing was compacted.
   */
  readonly compactRevision: bigint;
  /** The source's last finished compaction (`finishedCompactRev`). Keys that changed only before it need not be tracked. */
  readonly compactionFinished?: bigint | undefined;
}

/**
 * @returns an unsigned 32-bit number
 * @throws WardenError `revision-compacted` when C is above R, which every server rejects
 */
export async function hashKv(source: RecordSource, options: HashKvOptions): Promise<number> {
  const { revision, compactRevision, compactionFinished = 0n, signal } = options;
  if (compactRevision > revision)
    throw new WardenError('revision-compacted', `revision ${revision} has no hash on a member that compacted at ${compactRevision}`);
  const sum = createRunningSum();
  if (compactRevision <= 0n) {
    await hashRecords(source, sum, revision, 0n, undefined, signal);
    return sum.digest();
  }
  const floor = compactionFinished < compactRevision ? compactionFinished : compactRevision;
  const survivors = await findSurvivors(source, { revision, upTo: compactRevision, floor }, options);
  try {
    const kept = await hashRecords(source, sum, revision, compactRevision, survivors, signal);
    const hash = sum.digest();
    if (kept > 0 || survivors.beyond > 0) return hash;
  } finally {
    await survivors.close();
  }
  await hashRecords(source, sum, revision, compactRevision, undefined, signal);
  return sum.digest();
}

/** @returns how many records up to C survive; 0 without `survivors` */
async function hashRecords(
  source: RecordSource,
  sum: RunningSum,
  revision: bigint,
  compactRevision: bigint,
  survivors: Survivors | undefined,
  signal: AbortSignal | undefined,
): Promise<number> {
  const survives = survivors?.createPredicate();
  let kept = 0;
  sum.update(Buffer.from('key'));
  for await (const batch of source.records({ signal })) {
    for (const record of batch) {
      const { key, value } = record;
      const main = mainOf(key);
      if (main > revision) return kept;
      if (main <= compactRevision) {
        if (survives !== undefined) {
          if (!survives(record, main)) continue;
          kept += 1;
        }
        if (main === compactRevision && isTombstone(key)) continue;
      }
      sum.update(key);
      sum.update(value);
    }
  }
  return kept;
}
