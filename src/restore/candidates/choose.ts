/** Chooses the data for a restore of the newest state. A member's data is used if it is newer than the backups. */
import { Damage } from '../../boltdb/errors.ts';
import { acceptedBackups, newestFor } from '../../catalog/choice.ts';
import { requireLatestWithData } from '../../catalog/generations/emptied.ts';
import { acceptedAlternativeTo } from '../../catalog/latest-checks.ts';
import type { Catalog } from '../../catalog/types.ts';
import { requireSignedMarks } from '../../catalog/unsigned-marks.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import { type ErrorCode, messageWithHint, provesDamage, WardenError } from '../../errors.ts';
import type { PeerObservation } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import { mayFollow, UntrustedLinkError } from '../../util/links.ts';
import { memberText } from '../../util/names.ts';
import { patternOf } from '../build/targets.ts';
import { asksForLatest } from '../choose-backup.ts';
import type { LogApplier } from '../from-member/data-dir-source.ts';
import { reconstructionText } from '../from-member/reconstruction.ts';
import { SalvageableDatabase } from '../from-member/shortfall.ts';
import { openMember } from '../prepare/open-member.ts';
import type { RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import type { BackupInputs } from '../prepare/types.ts';
import { factsOf, storedSources } from './collect.ts';
import { findNewestData, type SourceSearch } from './find-newest.ts';
import { describeSource, isSurvivor, rankSourcesForPods } from './rank.ts';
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
  await refuseOlderThanOtherName(best, inputs);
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

/** Whether the first look at a disk found its database unreadable, or without a raft log that continues it. */
export function isUnreadable({ disk, unfit, clusterId }: DataSource): boolean {
  return disk !== undefined && unfit === true && clusterId === undefined;
}

interface CheckedDisk {
  /** The facts of the reconstructed data, or the source with the reason why it is unfit. */
  readonly source: DataSource;
  /** Set if its database can be opened, but is damaged. */
  readonly damage?: ErrorCode | undefined;
  /** Set if its intact pages may have newer data than the source that takes its place. */
  readonly salvageable?: SalvageableDatabase | undefined;
}

export async function checkDisk(source: DataSource, applier: LogApplier, inputs: BackupInputs, context: JobContext): Promise<CheckedDisk> {
  const { kind, place, disk } = source;
  if (disk === undefined || (source.unfit === true && !isUnreadable(source))) return { source };
  try {
    const opened = await openMember({ ...applier, path: disk.dataDir, walDir: disk.walDir, planned: true }, inputs, context);
    await opened.close();
    const { reconstruction, directory } = opened;
    if (reconstruction === undefined) return { source };
    const facts = factsOf(directory);
    const doubt = `its database is damaged, and its data is ${reconstructionText(reconstruction)}`;
    return { source: { kind, place, disk, ...facts, doubts: [doubt, ...facts.doubts], reconstructed: true } };
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    // Without a scratch directory nothing is known about the disk, so older data must not take its place.
    const isScratchRefused = error instanceof UntrustedLinkError && !(await mayFollow(applier.directory));
    if (isScratchRefused) throw error;
    const unfit = { ...source, doubts: [messageWithHint(error)], unfit: true } as const;
    const salvageable = error instanceof SalvageableDatabase ? error : undefined;
    if (provesDamage(error.code)) return { source: unfit, damage: cannotBeOpened(error) ? undefined : error.code, salvageable };
    if (salvageable !== undefined) return { source: unfit, salvageable };
    if (error.code !== 'refused' && error.code !== 'disk-failed') throw error;
    return { source: source.unfit === true ? source : unfit };
  }
}

/** @throws WardenError `refused` if stored data would replace a damaged database that has newer writes */
export function refuseOlderThanSalvage(salvageable: SalvageableDatabase | undefined, source: DataSource | undefined): void {
  if (source === undefined || isSurvivor(source) || source.revision === undefined) return;
  salvageable?.requireCoveredBy({ label: describeSource(source), clusterId: source.clusterId, revision: BigInt(source.revision) });
}

/**
 * @returns notes about the other cluster names
 * @throws WardenError `refused` if the same etcd has a backup with newer data under one of them
 */
export async function refuseOlderThanOtherName(source: DataSource | undefined, { guardLatest }: RestoreInputs): Promise<string[]> {
  if (source?.revision === undefined || guardLatest === undefined) return [];
  const { name, clusterId, revision, index } = source;
  const data = isSurvivor(source) ? { id: undefined, raftIndex: index } : { id: name };
  return guardLatest({ ...data, clusterId, revision: BigInt(revision) });
}

/** Such a file counts as no data, for which `recover` has its own exit code. */
function cannotBeOpened({ code, cause }: WardenError): boolean {
  const isTruncated = cause instanceof Damage && cause.finding.page === undefined;
  return code === 'not-bolt' || isTruncated;
}
