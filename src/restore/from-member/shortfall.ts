/** Finds the writes that a damaged database has, and that a result from another base lacks. */
import type { Bolt } from '../../boltdb/bolt.ts';
import { refused, WardenError } from '../../errors.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { readMetaBucket } from '../../mvcc/head.ts';
import { mainOf } from '../../mvcc/revision.ts';
import { openSurvivingRecords } from '../../mvcc/surviving-records.ts';
import { maxOf } from '../../util/values.ts';
import { findLostLogEnd } from './raft-log.ts';
import { findDifference, type Replayed, withDatabase } from './replay.ts';
import { ACCEPT_MISSING_WRITES, type LossPolicy, sameCommandWith } from './loss-policy.ts';

/** Returns the newest revision that is left in the trees, or 0. The pages of later ones may be lost. */
export async function readReachedRevision(trees: readonly Bolt[], signal: AbortSignal): Promise<bigint> {
  let reached = 0n;
  for (const tree of trees) {
    try {
      const surviving = await openSurvivingRecords(tree, { compactRevision: 0n }, signal);
      for await (const batch of surviving.records({ from: reached, signal })) reached = maxOf(reached, mainOf(batch.at(-1)!.key));
    } catch (error) {
      // What cannot be read cannot be salvaged either.
      signal.throwIfAborted();
      if (!(error instanceof WardenError)) throw error;
    }
  }
  return reached;
}

/**
 * @param damaged the trees of the database, and the result of {@link readReachedRevision}
 * @returns the evidence that the member had later writes than the result has
 * @throws WardenError `history-broken` if an exact result contradicts what is left of the database
 */
export async function findShortfall(
  { file, log }: Replayed,
  { trees, reached }: { readonly trees: readonly Bolt[]; readonly reached: bigint },
  isExact: boolean,
  signal: AbortSignal,
): Promise<string | undefined> {
  const revision = await withDatabase(file, signal, async (_, { head }) => head.revision);
  let appliedInDatabase = 0;
  for (const tree of trees) {
    const meta = await readMetaBucket(tree, signal).catch(() => undefined);
    appliedInDatabase = Math.max(appliedInDatabase, Number(meta?.consistentIndex ?? 0n));
    if (isExact) await requireSameRecords(file, revision, tree, signal);
  }
  const damage =
    log.flaw?.kind === 'damaged' ? `the raft log is damaged and only usable up to entry ${log.last.index}: ${log.flaw.message}` : undefined;
  const gap = `the raft log only leads to revision ${revision}, but the database had reached revision ${reached}`;
  if (reached > revision) return damage === undefined ? gap : `${gap} (${damage})`;
  if (damage !== undefined) return damage;
  const committed = Math.max(log.commit, log.snapshot.index, appliedInDatabase);
  if (committed > log.last.index) return `the raft log ends at entry ${log.last.index}, but entry ${committed} was committed`;
  return appliedInDatabase === 0 ? findLostLogEnd(log, signal) : undefined;
}

async function requireSameRecords(file: string, revision: bigint, tree: Bolt, signal: AbortSignal): Promise<void> {
  const surviving = await openSurvivingRecords(tree, { compactRevision: 0n }, signal).catch(() => undefined);
  const different = surviving && (await findDifference(file, surviving, signal));
  if (different !== undefined && different <= revision)
    throw historyBroken(`the result differs from the damaged database at revision ${different}`);
}

/** Intact data that could take the place of a damaged database. */
export interface Fallback {
  readonly label: string;
  readonly revision: bigint;
}

export interface SalvageChance {
  readonly options: LossPolicy & { readonly path: string };
  readonly clusterId: string;
  /** The newest revision in the intact pages. */
  readonly reached: bigint;
  /** A backup with the readable part of the raft log. */
  readonly fallback: Fallback | undefined;
}

/** No base leads to all of the member's data, and `--salvage` was not given. */
export class SalvageableDatabase extends WardenError {
  readonly #chance: SalvageChance;

  constructor({ code, message, hint, cause }: WardenError, chance: SalvageChance) {
    super(code, message, { hint, cause });
    this.#chance = chance;
  }

  /** @throws WardenError `refused` if stored data that was chosen in place of this database lacks some of its revisions */
  requireCoveredBy(stored: Fallback & { readonly clusterId: string | undefined }): void {
    const { options, clusterId, reached, fallback } = this.#chance;
    const isOlder = stored.clusterId === clusterId && stored.revision < reached;
    if (!isOlder || options.acceptsMissingWrites === true) return;
    const best = fallback !== undefined && fallback.revision >= stored.revision ? fallback : stored;
    throw choiceOfLoss(this.#chance, best);
  }
}

/** Both ways lose data, and only the operator knows which data matters. */
export function choiceOfLoss({ options, reached }: SalvageChance, { label, revision }: Fallback): WardenError {
  return refused(
    `the database in ${options.path} is damaged, and had reached revision ${reached}, but ${label} ends at revision ${revision}`,
    `to keep its intact pages and list what is lost, run ${sameCommandWith(options, '--salvage')}. To give up all writes after revision ${revision} instead, run ${sameCommandWith(options, ACCEPT_MISSING_WRITES)}. Nothing was changed`,
  );
}
