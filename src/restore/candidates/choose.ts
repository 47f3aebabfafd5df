/** Chooses the data for a restore of the newest state. A member's data is used if it is newer than the backups. */
import { randomBytes } from 'node:crypto';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { JobContext } from '../../context.ts';
import type { DataDirOptions, LogApplier } from '../from-member/data-dir-source.ts';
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
  /** The source stays as it was requested. `ranked` is undefined if nothing was searched, or the cluster has quorum. */
  | { readonly kind: 'requested'; readonly ranked: RankedSources | undefined; readonly options: RestoreOptions }
  /** The change log or a disk on this host is newer than the newest backup. */
  | { readonly kind: 'newer'; readonly ranked: RankedSources; readonly options: RestoreOptions }
  /** The newest data is on another host or in a pod. */
  | { readonly kind: 'elsewhere'; readonly ranked: RankedSources; readonly best: DataSource };

/** Only `latest` leaves the choice open. A member's directory is only read, and etcd may still be running on it. */
export async function chooseData(
  options: RestoreOptions,
  inputs: RestoreInputs,
  search: SearchOptions & { readonly applier: LogApplier },
  context: JobContext,
): Promise<DataChoice> {
  if ('member' in options.source) return { kind: 'requested', ranked: undefined, options: withMember(options, options.source.member) };
  // The restore Jobs of a StatefulSet read backups, not disks.
  const isForPods = options.purpose.kind === 'pod-plan';
  const where = isForPods ? { dataDir: undefined, walDir: undefined } : options;
  // A plan must not stop a cluster for a disk that turns out to be damaged.
  const check = isForPods ? undefined : async (disk: DataSource) => (await checkDisk(disk, search.applier, inputs, context)).source;
  const found = asksForNewest(options) ? await rankData(where, inputs, { ...search, checkDisk: check }, context) : undefined;
  const ranked = found !== undefined && isForPods ? rankSourcesForPods(found) : found;
  const best = ranked?.best;
  const survivor = best !== undefined && isSurvivor(best) ? best : undefined;
  if (asksForNewest(options) && inputs.catalog !== undefined) requireLatestWithData(inputs.catalog, survivor);
  if (ranked === undefined || best === undefined || best.kind === 'backup') return { kind: 'requested', ranked, options };
  if (best.kind === 'changes' && inputs.catalog !== undefined)
    requireSignedMarks(inputs.catalog, { id: best.name, revision: best.revision });
  if (best.kind === 'changes')
    return { kind: 'newer', ranked, options: { ...options, source: { reference: best.name, revision: BigInt(best.revision ?? 0) } } };
  const { disk } = best;
  if (disk === undefined || isForPods) return { kind: 'elsewhere', ranked, best };
  const member = { path: disk.dataDir, walDir: disk.walDir, ...search.applier, planned: true };
  // The new members reuse the paths of the old members, even if no option specifies them.
  const foundIn = { dataDir: patternOf(disk.dataDir, best.name), walDir: disk.walDir && patternOf(disk.walDir, best.name) };
  return { kind: 'newer', ranked, options: withMember({ ...options, foundIn }, member) };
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

/** All hosts in a plan must use the same token, and the file from which it could be derived does not exist yet. */
function withMember(options: RestoreOptions, member: DataDirOptions): RestoreOptions {
  return {
    ...options,
    source: { member, revision: undefined },
    attempt: 1,
    token: options.token ?? `restore-${randomBytes(12).toString('hex')}`,
    isTokenGenerated: options.token === undefined,
  };
}
