/** Chooses the revision at which a recovered cluster starts. Pure. */
import type { Catalog } from '../catalog/types.ts';
import { hasPrefixes } from '../restore/build/database/records.ts';
import { raftLogLossOf } from '../restore/loss/restore.ts';
import { isWholeDisk } from '../restore/loss/stored.ts';
import { bumpAbove, refuseEndOfHistory } from '../restore/prepare/bump.ts';
import { type RestoreOptions, revisionReached } from '../restore/prepare/prepare.ts';
import { maxOf } from '../util/values.ts';
import { othersOf } from './decide/members.ts';
import type { Situation } from './situation.ts';
import type { ChosenSource } from './source.ts';

export interface Revisions {
  /** That of the source, or an estimate if a raft log has yet to be applied. */
  readonly source: bigint;
  /** The highest one that clients are known to have seen. */
  readonly seen: bigint;
  readonly bump: bigint | undefined;
  /** No client can have seen a later revision. */
  readonly isComplete?: boolean;
}

/**
 * The default bump starts from the highest known revision, because an earlier restore may have bumped beyond the source.
 * @throws WardenError `refused` if a default would end the history of a cluster with `compaction: off`
 */
export function chooseRevisions(
  situation: Situation,
  chosen: ChosenSource,
  { keepsHistory }: Pick<RestoreOptions, 'keepsHistory'>,
  catalog: Catalog | undefined,
): Revisions {
  const { prepared } = chosen;
  const { content } = prepared.request;
  const source = revisionReached(prepared);
  const newest = BigInt(catalog?.backups.at(-1)?.manifest.revision ?? 0);
  const seen = maxOf(situation.revision, situation.stored?.revision ?? 0n, newest, source);
  if (typeof content.bump === 'object') return { source, seen, bump: content.bump.by };

  // The API server of Kubernetes compacts the history in any case, and its data is always bumped.
  const isKubernetes = prepared.request.source.kubernetes === true;
  if (!isKubernetes && seen === source && hasEveryWrite(situation, chosen)) return { source, seen, bump: undefined, isComplete: true };

  const by = bumpAbove(maxOf(seen, prepared.highestRevision), source);
  const refusal = keepsHistory === true && !isKubernetes ? refuseEndOfHistory(content, by) : undefined;
  if (refusal !== undefined) throw refusal;
  return { source, seen, bump: content.bump === 'none' ? undefined : by };
}

/** Only the intact data of a cluster's only member cannot be behind what a client has seen. */
function hasEveryWrite({ member, current, stored }: Situation, { prepared, source }: ChosenSource): boolean {
  if (source.kind !== 'disk' || !isWholeDisk(source, member.dataDir)) return false;
  const isIntact = source.reconstruction === undefined && source.onto === undefined && raftLogLossOf(prepared).length === 0;
  const isAlone = prepared.summary?.members.length === 1 && othersOf(stored === undefined ? [current] : [current, stored]).length === 0;
  return isIntact && isAlone && !hasPrefixes(prepared.request.content);
}
