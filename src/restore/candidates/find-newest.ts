/** Finds all candidates from which lost data could be recovered, and determines the newest. */
import { restoreRecordsIn } from '../../catalog/generations/announcements.ts';
import type { Catalog } from '../../catalog/types.ts';
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import { asError } from '../../errors.ts';
import { probeEndpoints } from '../../etcd/cluster/address-probes.ts';
import { probePort } from '../../etcd/cluster/port-state.ts';
import { hex } from '../../etcd/ids.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { DEFAULT_CLUSTER_ID, matchInstances } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { USUAL_DATA_DIR } from '../../platform/platform.ts';
import { rankSources } from './rank.ts';
import { inspectDisk, findDiskLocations, mergeSources, storedSources, survivorsIn } from './collect.ts';
import type { DataSource, DiskLocation, RankedSources } from './types.ts';
import { clusterIdsIn, successionsOf } from '../../catalog/generations/successions.ts';
import { type Succession, supersededBy } from '../../format/succession.ts';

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

const ENDPOINT_TIMEOUT_MS = 2_500;
const PROBE_TIMEOUT_MS = 10_000;

/** @returns undefined while the cluster has quorum: nothing is lost then, and a restore is a deliberate rollback */
export async function findNewestData(search: SourceSearch, signal: AbortSignal): Promise<RankedSources | undefined> {
  const { catalog, elsewhere = [] } = search;
  const { view, unknown } =
    search.view === undefined ? await probeRunningMembers(search, signal) : { view: search.view, unknown: undefined };
  if (view?.quorum === true) return undefined;
  const segments = catalog === undefined ? [] : await search.segments();
  const members = view === undefined ? [] : survivorsIn(view);
  const { locations, running } = await locateDisks(search, view, signal);
  const found = await Promise.all(locations.map((location) => inspectDisk(location, signal)));
  const disks: DataSource[] = [];
  for (const disk of found) if (disk !== undefined) disks.push(withDefaultIdChecked((await search.checkDisk?.(disk)) ?? disk, catalog));
  const sources = [...mergeSources(members, disks), ...elsewhere, ...(catalog === undefined ? [] : storedSources(catalog, segments))];
  const restores = restoreRecordsIn(catalog?.everyRestore ?? catalog?.facts ?? []);
  const records = catalog === undefined ? [] : successionsOf(catalog);
  const restored = new Set([...restores.map(({ clusterId }) => clusterId), ...clusterIdsIn(records)]);
  const ranked = rankSources(
    sources.map((source) => withSuccessionChecked(source, records)),
    restored,
  );
  const isMissed = search.access !== undefined && view === undefined && running !== undefined;
  const reason = unknown ?? (isMissed ? `${running} is running on this host, but not at ${search.access.endpoints.join(', ')}` : undefined);
  return reason === undefined ? ranked : { ...ranked, unknown: reason };
}

/** A member of the old cluster may have the latest writes, but they are not those of the cluster that counts. */
function withSuccessionChecked(source: DataSource, records: readonly Succession[]): DataSource {
  const { kind, clusterId, doubts } = source;
  const winner = clusterId === undefined || kind === 'backup' || kind === 'changes' ? undefined : supersededBy(records, clusterId);
  if (winner === undefined) return source;
  return { ...source, doubts: [...doubts, `its cluster ${clusterId} is superseded by cluster ${winner}`], unfit: true };
}

/** Every etcd with default settings has the same cluster ID, so only the member name shows a different one. */
function withDefaultIdChecked(disk: DataSource, catalog: Catalog | undefined): DataSource {
  const names = (catalog?.backups ?? []).flatMap(
    ({ manifest }) => (manifest.clusterId === DEFAULT_CLUSTER_ID && manifest.member?.name) || [],
  );
  if (disk.clusterId !== DEFAULT_CLUSTER_ID || names.length === 0 || names.includes(disk.name)) return disk;
  const doubt = `its cluster ID is that of every etcd with default settings, and no backup is from a member called ${disk.name}`;
  return { ...disk, doubts: [...disk.doubts, doubt], unfit: true, foreign: true };
}

/** Only a refused connection shows that no member runs at an endpoint. */
async function probeRunningMembers(
  { access, isAssumed, catalog }: SourceSearch,
  signal: AbortSignal,
): Promise<{ readonly view?: ClusterView; readonly unknown?: string }> {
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
    const reasons = access.endpoints.flatMap((endpoint, index) =>
      ports[index] === 'refused'
        ? []
        : `${endpoint} ${ports[index] === 'open' ? 'accepts connections, but did not report its status' : 'cannot be reached from this host'}`,
    );
    return reasons.length === 0 ? {} : { unknown: reasons.join('; ') };
  }
  const clusterIds = catalog === undefined ? [] : clusterIdsOf(catalog);
  if (isAssumed === true && clusterIds.length > 0 && !responding.some(({ clusterId }) => clusterIds.includes(hex(clusterId))))
    return { unknown: `${access.endpoints.join(', ')} belongs to a different cluster, and --endpoints names no other` };
  const view = await (probing ?? probe());
  signal.throwIfAborted();
  if (view instanceof Error) return { unknown: view.message };
  const { confirmQuorum } = await import('../../etcd/cluster/confirm-quorum.ts');
  return { view: await confirmQuorum(access, view, signal) };
}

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
  const own = matches.flatMap(({ instance: { effective, next, conflict, pid } }) =>
    // With an option, only running members add their directories.
    dataDir !== undefined && pid === undefined ? [] : conflict === undefined || next === undefined ? [effective] : [effective, next],
  );
  const known = own.flatMap((launch) => (launch.dataDir === undefined ? [] : [{ dataDir: launch.dataDir, walDir: launch.walDir }]));
  if (dataDir !== undefined) {
    const named = await findDiskLocations(dataDir, walDir);
    const withWal = named.map((each) => (walDir === undefined && known.find((other) => other.dataDir === each.dataDir)) || each);
    const others = members.length === 0 ? [] : known.filter((other) => !named.some((each) => each.dataDir === other.dataDir));
    return { locations: [...withWal, ...others], running };
  }
  // A stopped etcd that a script starts leaves only its directory. Its cluster ID then decides.
  const isUnclaimed = own.length === 0 && !instances.some(({ effective }) => effective.dataDir === USUAL_DATA_DIR);
  return { locations: isUnclaimed ? [{ dataDir: USUAL_DATA_DIR, walDir }] : known, running };
}
