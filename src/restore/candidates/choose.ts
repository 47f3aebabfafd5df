/** Chooses the data for a restore of the newest state. A member's data is used if it is newer than the backups. */
import { readStoredChanges, type StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { JobContext } from '../../context.ts';
import type { LogApplier } from '../from-member/data-dir-source.ts';
import type { RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { patternOf } from '../build/targets.ts';
import { asksForLatest } from '../choose-backup.ts';
import { checkDisk } from './check-disk.ts';
import { findNewestData, type SourceSearch } from './find-newest.ts';
import { isSurvivor, rankSourcesForPods } from './rank.ts';
import type { DataSource, RankedSources } from './types.ts';
import { requireSignedMarks } from '../../catalog/signing/unsigned-marks.ts';
import { requireLatestWithData } from '../../catalog/generations/emptied.ts';

export interface SearchOptions {
  /** No option named the endpoints, so they may lead to an unrelated cluster. */
  readonly isAssumed: boolean;
  /** The data directories that other hosts reported. */
  readonly elsewhere: readonly DataSource[];
}

export type DataChoice =
  /** The cluster works, so nothing is lost. */
  | { readonly kind: 'quorum' }
  /** This host can read the newest data. `foundIn` is set for a disk. */
  | ({ readonly kind: 'here'; readonly ranked: RankedSources } & Pick<RestoreOptions, 'source' | 'foundIn'>)
  /** The newest data is on another host or in a pod. */
  | { readonly kind: 'elsewhere'; readonly ranked: RankedSources; readonly best: DataSource };

/** A member's directory is only read, and etcd may still be running on it. */
export async function chooseNewestData(
  options: Pick<RestoreOptions, 'purpose' | 'dataDir' | 'walDir'>,
  inputs: RestoreInputs,
  search: SearchOptions & { readonly applier: LogApplier },
  context: JobContext,
): Promise<DataChoice> {
  // The restore Jobs of a StatefulSet read backups, not disks.
  const isForPods = options.purpose.kind === 'pod-plan';
  const where = isForPods ? { dataDir: undefined, walDir: undefined } : options;
  // A plan must not stop a cluster for a disk that turns out to be damaged.
  const check = isForPods ? undefined : async (disk: DataSource) => (await checkDisk(disk, search.applier, inputs, context)).source;
  const found = await rankData(where, inputs, { ...search, checkDisk: check }, context);
  const ranked = found !== undefined && isForPods ? rankSourcesForPods(found) : found;
  const best = ranked?.best;
  const survivor = best !== undefined && isSurvivor(best) ? best : undefined;
  if (inputs.catalog !== undefined) requireLatestWithData(inputs.catalog, survivor);
  if (ranked === undefined) return { kind: 'quorum' };
  if (best === undefined || best.kind === 'backup') return { kind: 'here', ranked, source: { latest: true } };
  if (best.kind === 'changes') {
    if (inputs.catalog !== undefined) requireSignedMarks(inputs.catalog, { id: best.name, revision: best.revision });
    return { kind: 'here', ranked, source: { reference: best.name, revision: BigInt(best.revision ?? 0) } };
  }
  const { disk } = best;
  if (disk === undefined || isForPods) return { kind: 'elsewhere', ranked, best };
  const member = { path: disk.dataDir, walDir: disk.walDir, ...search.applier, planned: true };
  // The new members reuse the paths of the old members, even if no option specifies them.
  const foundIn = { dataDir: patternOf(disk.dataDir, best.name), walDir: disk.walDir && patternOf(disk.walDir, best.name) };
  return { kind: 'here', ranked, source: { member, revision: undefined }, foundIn };
}

export function asksForNewest({ source }: Pick<RestoreOptions, 'source'>): boolean {
  if ('file' in source || 'member' in source || source.revision !== undefined) return false;
  return asksForLatest(source);
}

/** @returns undefined while the cluster has quorum */
export async function rankData(
  { dataDir, walDir }: Pick<RestoreOptions, 'dataDir' | 'walDir'>,
  { access, catalog, stores, changeStores = stores, instances }: RestoreInputs,
  { isAssumed, elsewhere, checkDisk: check }: SearchOptions & Pick<SourceSearch, 'checkDisk'>,
  { signal, progress }: JobContext,
): Promise<RankedSources | undefined> {
  progress({ step: 'look', message: 'searching for the newest data' });
  const segments = async (): Promise<readonly StoredSegment[]> =>
    catalog === undefined ? [] : (await readStoredChanges(changeStores, catalog.cluster, signal)).segments;
  return findNewestData({ access, isAssumed, catalog, segments, dataDir, walDir, elsewhere, instances, checkDisk: check }, signal);
}
