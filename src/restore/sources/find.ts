/** Finds all candidates from which lost data could be recovered, and determines the newest. */
import type { Catalog } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/stored.ts';
import { askEndpoints } from '../../etcd/peers.ts';
import { within } from '../../etcd/time-limit.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { runningDataPlaces } from '../../local-data/running.ts';
import { USUAL_DATA_DIR } from '../../platform/places-in-use.ts';
import { detectPlatform } from '../../platform/platform.ts';
import { TABLE } from '../../platform/table.ts';
import { judgeSources } from './judge.ts';
import { diskSource, disksAt, mergeSources, storedSources, survivorsIn } from './look.ts';
import type { DataSource, JudgedSources } from './types.ts';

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

const PATIENCE_MS = 2_500;
const LOOK_MS = 10_000;

/** @returns undefined while the cluster has quorum: nothing is lost then, and a restore is a deliberate rollback */
export async function newestData(search: SourceSearch, signal: AbortSignal): Promise<JudgedSources | undefined> {
  const { catalog, elsewhere = [] } = search;
  const view = search.view ?? (await runningMembers(search.access, signal));
  if (view?.quorum === true) return undefined;
  const segments = catalog === undefined ? [] : await search.segments();
  const members = view === undefined ? [] : survivorsIn(view);
  const disks = await disksHere(search, signal);
  const here = mergeSources(members, disks);
  const isComplete = members.length === 0 || here.some(({ kind, disk }) => kind === 'member' && disk !== undefined);
  const sources = [
    ...(isComplete ? here : mergeSources(here, await disksInUse(members, signal))),
    ...elsewhere,
    ...(catalog === undefined ? [] : storedSources(catalog, segments)),
  ];
  const restores = catalog?.everyRestore ?? catalog?.acceptances ?? [];
  return judgeSources(sources, new Set(restores.flatMap(({ restore }) => restore?.clusterId ?? [])));
}

async function runningMembers(access: ClusterAccess | undefined, signal: AbortSignal): Promise<ClusterView | undefined> {
  if (access === undefined || (await askEndpoints(access, { signal, patienceMs: PATIENCE_MS })).length === 0) return undefined;
  const { lookAtCluster } = await import('../../etcd/look.ts');
  return within(LOOK_MS, signal, (inTime) => lookAtCluster(access, { signal: inTime })).catch(() => {
    signal.throwIfAborted();
    return undefined;
  });
}

/** Finds the data directories of members running on this host, where no option specifies the directory. */
async function disksInUse(members: readonly DataSource[], signal: AbortSignal): Promise<DataSource[]> {
  const found = await Promise.all(runningDataPlaces().map((place) => diskSource(place, signal)));
  return found.flatMap((disk) => (disk !== undefined && members.some(({ memberId }) => memberId === disk.memberId) ? [disk] : []));
}

async function disksHere({ dataDir, walDir }: SourceSearch, signal: AbortSignal): Promise<DataSource[]> {
  const pattern = dataDir ?? (await platformDataDir(signal));
  const places = await disksAt(pattern, walDir);
  const found = await Promise.all(places.map((place) => diskSource(place, signal)));
  return found.filter((each) => each !== undefined);
}

/**
 * An etcd started manually or by a script has no unit that specifies its data directory. Most use the default of the
 * distribution packages.
 */
export async function platformDataDir(signal: AbortSignal, root?: string): Promise<string> {
  const { platform, dataDir } = await detectPlatform(signal, root);
  const { rancher } = TABLE[platform];
  return rancher === undefined ? (dataDir ?? USUAL_DATA_DIR) : `${rancher.server}/db/etcd`;
}
