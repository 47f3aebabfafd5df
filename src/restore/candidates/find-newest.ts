/**
 * Finds all candidates from which lost data could be recovered, and determines the newest.
 *
 * For example, m1 and m2 are lost, and m3 still runs at revision 900. The store has backup B at revision 700, and a change
 * log up to 880. All three are candidates, and m3 is the newest. If a recovery has superseded the cluster of m3, m3 is
 * listed as unfit, whatever its revision.
 */
import { restoreRecordsIn } from '../../catalog/generations/announcements.ts';
import type { Catalog } from '../../catalog/types.ts';
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { asError } from '../../errors.ts';
import { type PortState, probeEndpoints, probePort } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { DEFAULT_CLUSTER_ID, matchInstances } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { USUAL_DATA_DIR } from '../../platform/platform.ts';
import { rankSources } from './rank.ts';
import { inspectDisk, findDiskLocations, mergeSources, storedSources, survivorsIn } from './collect.ts';
import type { DataSource, DiskLocation, RankedSources } from './types.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import type { Succession } from '../../format/succession.ts';

export interface SourceSearch {
  /** Used to probe which members are still running. Not needed if `view` is given. */
  readonly access?: ClusterAccess | undefined;
  /** No option named the endpoints, so they may lead to an unrelated cluster. */
  readonly isAssumed?: boolean;
  /** The result of an earlier probe. */
  readonly view?: ClusterView | undefined;
  readonly catalog: Catalog | undefined;
  /** Reads the change log segments. Called only if they are needed. */
  readonly segments: () => Promise<readonly StoredSegment[]>;
  /** The data directory of the members on this host, which may contain `{member}`. Defaults to those of the cluster's instances. */
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  /** The data directories that other hosts reported. */
  readonly elsewhere?: readonly DataSource[] | undefined;
  /** Takes a closer look at a disk on this host, before the sources are ranked. */
  readonly checkDisk?: ((disk: DataSource) => Promise<DataSource>) | undefined;
  /** The instances of this host, if the caller has just listed them. */
  readonly instances?: readonly EtcdInstance[] | undefined;
}

interface RunningMembers {
  readonly view?: ClusterView;
  /** Why a member may be running although there is no view. */
  readonly unknown?: string;
}

const ENDPOINT_TIMEOUT_MS = 2_500;
const PROBE_TIMEOUT_MS = 10_000;

/** @returns undefined while the cluster has quorum: nothing is lost then, and a restore is a deliberate rollback */
export async function findNewestData(search: SourceSearch, signal: AbortSignal): Promise<RankedSources | undefined> {
  const { catalog, elsewhere = [] } = search;
  const { view, unknown } = await probeRunningMembers(search, signal);
  if (view?.quorum === true) return undefined;

  // Collect the candidates.
  const segments = catalog === undefined ? [] : await search.segments();
  const members = view === undefined ? [] : survivorsIn(view);
  const { locations, running } = await locateDisks(search, view, signal);
  const disks = await inspectDisks(locations, search, signal);
  const stored = catalog === undefined ? [] : storedSources(catalog, segments);
  const sources = [...mergeSources(members, disks), ...elsewhere, ...stored];

  // Rank them, with what the stores know about restores and recoveries.
  const restores = restoreRecordsIn(catalog?.everyRestore ?? catalog?.facts ?? []);
  const records = catalog === undefined ? [] : successionsOf(catalog);
  const restored = new Set([...restores.map(({ clusterId }) => clusterId), ...graphOf(records).clusterIds]);
  const checked = sources.map((source) => withSuccessionChecked(source, records));
  const ranked = rankSources(checked, restored);

  const reason = unknown ?? describeMissedMember(search, view, running);
  return reason === undefined ? ranked : { ...ranked, unknown: reason };
}

/** Reports a member that runs on this host although the endpoints led to none. It may have newer data. */
function describeMissedMember({ access }: SourceSearch, view: ClusterView | undefined, running: string | undefined): string | undefined {
  if (access === undefined || view !== undefined || running === undefined) return undefined;
  return `${running} is running on this host, but not at ${access.endpoints.join(', ')}`;
}

async function inspectDisks(locations: readonly DiskLocation[], search: SourceSearch, signal: AbortSignal): Promise<DataSource[]> {
  const found = await Promise.all(locations.map((location) => inspectDisk(location, signal)));
  const disks: DataSource[] = [];
  for (const disk of found) {
    if (disk === undefined) continue;
    const checked = (await search.checkDisk?.(disk)) ?? disk;
    disks.push(withDefaultIdChecked(checked, search.catalog));
  }
  return disks;
}

/** Marks a member of a superseded cluster as unfit. It may have the latest writes, but not those of the cluster that counts. */
function withSuccessionChecked(source: DataSource, records: readonly Succession[]): DataSource {
  const { kind, clusterId, doubts } = source;
  const isStored = kind === 'backup' || kind === 'changes';
  if (isStored || clusterId === undefined) return source;
  const winner = graphOf(records).supersededBy(clusterId);
  if (winner === undefined) return source;
  return { ...source, doubts: [...doubts, `its cluster ${clusterId} is superseded by cluster ${winner}`], unfit: true };
}

/** Marks the disk of another etcd as unfit. Every etcd with default settings has the same cluster ID, so the member name decides. */
function withDefaultIdChecked(disk: DataSource, catalog: Catalog | undefined): DataSource {
  if (disk.clusterId !== DEFAULT_CLUSTER_ID) return disk;
  const backups = (catalog?.backups ?? []).filter(({ manifest }) => manifest.clusterId === DEFAULT_CLUSTER_ID);
  const names = backups.map(({ manifest }) => manifest.member?.name ?? '').filter((name) => name !== '');
  if (names.length === 0 || names.includes(disk.name)) return disk;
  const doubt = `its cluster ID is that of every etcd with default settings, and no backup is from a member called ${disk.name}`;
  return { ...disk, doubts: [...disk.doubts, doubt], unfit: true, foreign: true };
}

/** Probes which members still run, unless the caller has done so. */
async function probeRunningMembers(search: SourceSearch, signal: AbortSignal): Promise<RunningMembers> {
  const { access, isAssumed, catalog } = search;
  if (search.view !== undefined) return { view: search.view };
  if (access === undefined) return {};
  const unneeded = new AbortController();
  const probe = async (): Promise<ClusterView | Error> => {
    const { probeCluster } = await import('../../etcd/cluster/probe.ts');
    const stop = AbortSignal.any([signal, unneeded.signal]);
    return withTimeout(PROBE_TIMEOUT_MS, stop, (deadline) => probeCluster(access, { signal: deadline })).catch(asError);
  };
  let probing: Promise<ClusterView | Error> | undefined;
  const [responding, ports] = await Promise.all([
    probeEndpoints(access, { signal, timeoutMs: ENDPOINT_TIMEOUT_MS }),
    Promise.all(
      access.endpoints.map(async (endpoint) => {
        const state = await probePort(endpoint, signal);
        // Both probes wait for dead hosts, so they run at the same time. Endpoints that were only assumed are identified first.
        if (state === 'open' && isAssumed !== true) probing ??= probe();
        return state;
      }),
    ),
  ]);
  if (responding.length === 0) {
    unneeded.abort();
    const reasons = access.endpoints.flatMap((endpoint, index) => describeUnresponsive(endpoint, ports[index]!) ?? []);
    return reasons.length === 0 ? {} : { unknown: reasons.join('; ') };
  }
  const clusterIds = catalog === undefined ? [] : clusterIdsOf(catalog);
  const isOtherCluster = clusterIds.length > 0 && !responding.some(({ clusterId }) => clusterIds.includes(hex(clusterId)));
  if (isAssumed === true && isOtherCluster)
    return { unknown: `${access.endpoints.join(', ')} belongs to a different cluster, and --endpoints names no other` };
  const view = await (probing ?? probe());
  signal.throwIfAborted();
  if (view instanceof Error) return { unknown: view.message };
  const { confirmQuorum } = await import('../../etcd/cluster/confirm-quorum.ts');
  return { view: await confirmQuorum(access, view, signal) };
}

/** Says why a member may still run at this endpoint. Only a refused connection shows that none does. */
function describeUnresponsive(endpoint: string, port: PortState): string | undefined {
  if (port === 'refused') return undefined;
  if (port === 'open') return `${endpoint} accepts connections, but did not report its status`;
  return `${endpoint} cannot be reached from this host`;
}

/** Finds the cluster's data directories on this host, and the label of a member that runs here. */
async function locateDisks(
  { dataDir, walDir, catalog, access, instances: listed }: SourceSearch,
  view: ClusterView | undefined,
  signal: AbortSignal,
): Promise<{ readonly locations: readonly DiskLocation[]; readonly running: string | undefined }> {
  const instances = listed ?? (await listInstances(signal));
  const members = view?.members ?? [];
  const wanted = {
    clusterIds: [
      ...(view === undefined || members.length === 0 ? [] : [hex(view.clusterId)]),
      ...(catalog === undefined ? [] : clusterIdsOf(catalog)),
    ],
    members,
    seen: catalog?.backups.flatMap(({ manifest }) => manifest.member ?? []),
    endpoints: access?.endpoints ?? members.flatMap(({ askedAt }) => askedAt ?? []),
  };
  const matches = await matchInstances(instances, wanted, signal);
  const running = matches.find(({ instance, isForeign }) => instance.pid !== undefined && !isForeign)?.instance.label;
  const own = matches.map(({ instance }) => instance);

  if (dataDir !== undefined) {
    // Beside the directories that the operator has named, only those of running members count.
    const inUse = own.filter(({ pid }) => pid !== undefined).flatMap(locationsOf);
    const named = await findDiskLocations(dataDir, walDir);
    const withWalOfMember = (location: DiskLocation): DiskLocation => inUse.find((used) => used.dataDir === location.dataDir) ?? location;
    const withWal = walDir === undefined ? named.map(withWalOfMember) : named;
    const unnamed = inUse.filter((used) => !named.some((location) => location.dataDir === used.dataDir));
    return { locations: members.length === 0 ? withWal : [...withWal, ...unnamed], running };
  }

  // Try the usual directory: a stopped etcd that a script starts leaves no other trace. Its cluster ID then decides.
  const isUsualDirectoryTaken = instances.some(({ effective }) => effective.dataDir === USUAL_DATA_DIR);
  if (own.length === 0 && !isUsualDirectoryTaken) return { locations: [{ dataDir: USUAL_DATA_DIR, walDir }], running };
  return { locations: own.flatMap(locationsOf), running };
}

/** Returns the directories that the instance uses, and those of its next start if its settings have changed since. */
function locationsOf({ effective, next, conflict }: EtcdInstance): DiskLocation[] {
  const willChange = conflict !== undefined && next !== undefined;
  const launches = willChange ? [effective, next] : [effective];
  return launches.flatMap(({ dataDir, walDir }) => (dataDir === undefined ? [] : [{ dataDir, walDir }]));
}
