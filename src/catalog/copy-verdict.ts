/**
 * Decides what the results of `verify` say about one copy of a backup. Pure.
 *
 * `verify` writes its result only to the store that it has read, with the name that the store had in that run. Names
 * change, and tools such as `aws s3 sync` copy results to other stores. For a store that is now called `nas`:
 *
 *     the store holds, oldest first     the copy is
 *     failed as disk                    damaged: the name of a failure does not matter
 *     failed as disk, ok as disk        intact
 *     failed as disk, ok as nas         intact
 *     failed as nas, ok as disk         damaged: the success may have been copied from another store
 */
import type { StoredCheck } from '../format/types.ts';
import type { LocatedCheck } from './checks.ts';
import type { Copy } from './types.ts';

export interface CopyVerdict extends Pick<Copy, 'check' | 'intactMs'> {
  readonly isDamaged: boolean;
  /** The content of the backup was read successfully, from this copy or from the one that it was copied from. */
  readonly wasContentRead: boolean;
  /** When a check that still counts found the host files damaged, by the store's clock. */
  readonly filesFailedAt: Date | undefined;
}

const LEVELS = ['stored', 'content', 'proved'] as const satisfies readonly NonNullable<StoredCheck['level']>[];

/** @param checks all checks of the backup in all stores, newest first */
export function verdictOf(checks: readonly LocatedCheck[], store: string): CopyVerdict {
  const results = checks.filter((each) => isResultFor(each, store));
  const rechecksOf = (failure: LocatedCheck): LocatedCheck[] =>
    results.slice(0, results.indexOf(failure)).filter((later) => hasReadSameCopy(later, failure, store));
  const isCleared = (failure: LocatedCheck): boolean => rechecksOf(failure).some((later) => isSuccessAt(later, depthOf(failure)));

  const damage = results.find((each) => isFailure(each) && !isCleared(each));
  const filesDamage = results.find((each) => each.check?.files === 'failed' && rechecksOf(each).length === 0);
  const own = results.filter(({ check }) => check?.store === store);
  const shown = damage ?? own.find((each) => isSuccessAt(each, 0)) ?? own[0];
  return {
    isDamaged: damage !== undefined,
    check: shown?.check,
    intactMs: lastSuccessTimes(own),
    wasContentRead: results.some((each) => isSuccessAt(each, LEVELS.indexOf('content'))),
    filesFailedAt: filesDamage?.modified,
  };
}

/** An unreadable result casts doubt on every copy. The signature lists of `sign` are no results. */
function isResultFor({ kind, check, holder }: LocatedCheck, store: string): boolean {
  if (kind !== 'verify') return false;
  return check === undefined || (holder === store && check.objects === undefined);
}

function hasReadSameCopy(later: LocatedCheck, failure: LocatedCheck, store: string): boolean {
  const name = later.check?.store;
  if (failure.check === undefined) return name === store;
  const hasMatchingName = name === store || name === failure.check.store;
  // A sync from this store would have taken the older failure along. So this result was synced to this store.
  const isFromOtherStore = later.holders.some((holder) => !failure.holders.includes(holder));
  return hasMatchingName && !isFromOtherStore;
}

function isFailure({ check }: LocatedCheck): boolean {
  return check === undefined || check.outcome === 'failed';
}

function isSuccessAt(result: LocatedCheck, depth: number): boolean {
  return result.check?.outcome === 'ok' && depthOf(result) >= depth;
}

/** An unreadable result has the lowest level, so that any success clears it. */
function depthOf({ check }: LocatedCheck): number {
  return LEVELS.indexOf(check?.level ?? 'stored');
}

/** Returns, for each level, the time of the last successful check at that level or higher. */
function lastSuccessTimes(results: readonly LocatedCheck[]): Copy['intactMs'] {
  const times: Partial<Record<NonNullable<StoredCheck['level']>, number>> = {};
  for (const [depth, level] of LEVELS.entries()) {
    const last = results.find((each) => isSuccessAt(each, depth));
    if (last !== undefined) times[level] = last.timeMs;
  }
  return times;
}
