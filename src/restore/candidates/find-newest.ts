/** Finds all candidates from which lost data could be recovered, and determines the newest. */
import type { Catalog } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import { probeEndpoints } from '../../etcd/cluster/address-probes.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { findRunningDataPaths } from '../../local-data/running-data-dirs.ts';
import { USUAL_DATA_DIR } from '../../platform/data-dirs-in-use.ts';
import { detectPlatform } from '../../platform/platform.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { rankSources } from './rank.ts';
import { inspectDisk, findDiskLocations, mergeSources, storedSources, survivorsIn } from './collect.ts';
import type { DataSource, RankedSources } from './types.ts';

export interface SourceSearch {
  /** Used to probe which members are still running. Not needed if `view` is given. */
  readonly access?: ClusterAccess | undefined;
  /** The result of an earlier probe. */
  readonly view?: ClusterView | undefined;
  readonly catalog: Catalog | undefined;
  /** Reads the change log segments. Called only if they are needed. */
  readonly segments: () => Promise<readonly StoredSegment[]>;
  /** The data directory of the members on this host, which may contain `{member}`. Defaults to the platform's data directory. */
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  /** The data directories that other hosts reported. */
  readonly elsewhere?: readonly DataSource[] | undefined;
}

const ENDPOINT_TIMEOUT_MS = 2_500;
const PROBE_TIMEOUT_MS = 10_000;

/** @returns undefined while the cluster has quorum: nothing is lost then, and a restore is a deliberate rollback */
export async function findNewestData(search: SourceSearch, signal: AbortSignal): Promise<RankedSources | undefined> {
  const { catalog, elsewhere = [] } = search;
  const view = search.view ?? (await probeRunningMembers(search.access, signal));
  if (view?.quorum === true) return undefined;
  const segments = catalog === undefined ? [] : await search.segments();
  const members = view === undefined ? [] : survivorsIn(view);
  const disks = await findLocalDisks(search, signal);
  const here = mergeSources(members, disks);
  const isComplete = members.length === 0 || here.some(({ kind, disk }) => kind === 'member' && disk !== undefined);
  const sources = [
    ...(isComplete ? here : mergeSources(here, await findDisksInUse(members, signal))),
    ...elsewhere,
    ...(catalog === undefined ? [] : storedSources(catalog, segments)),
  ];
  const restores = catalog?.everyRestore ?? catalog?.acceptances ?? [];
  return rankSources(sources, new Set(restores.flatMap(({ restore }) => restore?.clusterId ?? [])));
}

async function probeRunningMembers(access: ClusterAccess | undefined, signal: AbortSignal): Promise<ClusterView | undefined> {
  if (access === undefined || (await probeEndpoints(access, { signal, timeoutMs: ENDPOINT_TIMEOUT_MS })).length === 0) return undefined;
  const { probeCluster } = await import('../../etcd/cluster/probe.ts');
  return withTimeout(PROBE_TIMEOUT_MS, signal, (deadline) => probeCluster(access, { signal: deadline })).catch(() => {
    signal.throwIfAborted();
    return undefined;
  });
}

/** Finds the data directories of members running on this host, where no option specifies the directory. */
async function findDisksInUse(members: readonly DataSource[], signal: AbortSignal): Promise<DataSource[]> {
  const found = await Promise.all(findRunningDataPaths().map((location) => inspectDisk(location, signal)));
  return found.flatMap((disk) => (disk !== undefined && members.some(({ memberId }) => memberId === disk.memberId) ? [disk] : []));
}

async function findLocalDisks({ dataDir, walDir }: SourceSearch, signal: AbortSignal): Promise<DataSource[]> {
  const pattern = dataDir ?? (await detectPlatformDataDir(signal));
  const locations = await findDiskLocations(pattern, walDir);
  const found = await Promise.all(locations.map((location) => inspectDisk(location, signal)));
  return found.filter((each) => each !== undefined);
}

/**
 * An etcd started manually or by a script has no unit that specifies its data directory. Most use the default of the
 * distribution packages.
 */
export async function detectPlatformDataDir(signal: AbortSignal, root?: string): Promise<string> {
  const { platform, dataDir } = await detectPlatform(signal, root);
  const { rancher } = PLATFORM_TABLE[platform];
  return rancher === undefined ? (dataDir ?? USUAL_DATA_DIR) : `${rancher.server}/db/etcd`;
}
