/** Chooses the data for a restore of the newest state. A member's data is used if it is newer than the backups. */
import { acceptedBackups, newestFor } from '../../catalog/choice.ts';
import { requireLatestWithData } from '../../catalog/generations/emptied.ts';
import { acceptedAlternativeTo, requireSignedMarks } from '../../catalog/latest-checks.ts';
import type { Catalog } from '../../catalog/types.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import type { PeerObservation } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import { memberText } from '../../util/names.ts';
import { patternOf } from '../build/targets.ts';
import { asksForLatest } from '../choose-backup.ts';
import type { LogApplier } from '../from-member/data-dir-source.ts';
import type { SalvageableDatabase } from '../from-member/shortfall.ts';
import type { RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { checkDisk, refuseOlderThanSalvage } from './check-disk.ts';
import { storedSources } from './collect.ts';
import { findNewestData, type SourceSearch } from './find-newest.ts';
import { isSurvivor, rankSourcesForPods } from './rank.ts';
import type { DataSource, RankedSources } from './types.ts';

const UNACCEPTED = 'nobody has accepted its cluster: to use it, name its ID';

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
  let salvageable: SalvageableDatabase | undefined;
  const checkOnHost = async (disk: DataSource): Promise<DataSource> => {
    const checked = await checkDisk(disk, search.applier, inputs, context);
    salvageable ??= checked.salvageable;
    return checked.source;
  };
  const check = isForPods ? undefined : checkOnHost;
  const rank = (catalog: Catalog | undefined) => rankData(where, { ...inputs, catalog }, { ...search, checkDisk: check }, context);
  const found = await rankAcceptedFirst(inputs.catalog, rank);
  const ranked = found !== undefined && isForPods ? rankSourcesForPods(found) : found;
  const best = ranked?.best;
  const survivor = best !== undefined && isSurvivor(best) ? best : undefined;
  if (inputs.catalog !== undefined) requireLatestWithData(inputs.catalog, survivor);
  if (ranked === undefined) return { kind: 'quorum' };
  refuseOlderThanSalvage(salvageable, best);
  if (best === undefined || survivor === undefined) return { kind: 'here', ranked, source: storedSourceOf(best, inputs.catalog) };
  const { disk } = best;
  if (disk === undefined || isForPods) return { kind: 'elsewhere', ranked, best };
  const member = { path: disk.dataDir, walDir: disk.walDir, ...search.applier, planned: true };
  // The new members reuse the paths of the old members, even if no option specifies them.
  const foundIn = { dataDir: patternOf(disk.dataDir, best.name), walDir: disk.walDir && patternOf(disk.walDir, best.name) };
  return { kind: 'here', ranked, source: { member, revision: undefined }, foundIn };
}

/**
 * The backup of an unaccepted cluster, such as staging under the same name, must not outrank a member of the accepted one.
 * @returns undefined while the cluster has quorum
 */
async function rankAcceptedFirst(
  catalog: Catalog | undefined,
  rank: (catalog: Catalog | undefined) => Promise<RankedSources | undefined>,
): Promise<RankedSources | undefined> {
  if (catalog === undefined || !isNewestUnaccepted(catalog)) return rank(catalog);
  const accepted = await rank({ ...catalog, backups: acceptedBackups(catalog) });
  if (accepted === undefined) return undefined;
  if (!accepted.sources.some((source) => isSurvivor(source) && source.unfit !== true)) return rank(catalog);
  const other = storedSources(catalog, []).map((source) => ({ ...source, doubts: [UNACCEPTED], unfit: true as const }));
  return { ...accepted, sources: [...accepted.sources, ...other] };
}

function isNewestUnaccepted(catalog: Catalog): boolean {
  const newest = newestFor('restore', catalog.backups);
  return newest !== undefined && acceptedAlternativeTo(newest, catalog) !== undefined;
}

/** `latest` explains which newer backups were passed over. But it refuses once an unaccepted cluster has the newest backup. */
function storedSourceOf(best: DataSource | undefined, catalog: Catalog | undefined): RestoreOptions['source'] {
  if (best === undefined || catalog === undefined) return { latest: true };
  const isBackup = best.kind === 'backup';
  if (isBackup && !isNewestUnaccepted(catalog)) return { latest: true };
  const revision = isBackup ? undefined : best.revision;
  requireSignedMarks(catalog, { id: best.name, revision });
  return { reference: best.name, revision: revision === undefined ? undefined : BigInt(revision) };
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

/**
 * The peer URLs are known only after a source has been opened. The client URLs that a peer lists are not queried,
 * because its response is not authenticated, and they would get the credentials.
 * @param clusterIds the IDs that the cluster has had
 */
export function withUncomparedPeers(
  ranked: RankedSources,
  peers: readonly PeerObservation[],
  clusterIds: readonly string[],
): RankedSources {
  const { sources, savedMembers = [] } = ranked;
  const compared = new Set([...sources, ...savedMembers].map(({ name }) => name));
  // A peer that rejects the client certificate reports no cluster ID.
  const possibleMembers = peers.filter(({ clusterId }) => clusterId === undefined || clusterIds.includes(hex(clusterId)));
  const missed = possibleMembers.filter(({ member }) => !compared.has(member));
  if (missed.length === 0) return ranked;
  const reasons = missed.map(
    ({ member, url }) => `${memberText(member)} accepts connections at its peer URL ${url}, but its data was not compared`,
  );
  if (ranked.unknown !== undefined) reasons.unshift(ranked.unknown);
  return { ...ranked, unknown: reasons.join('; ') };
}
