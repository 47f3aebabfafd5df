/** Finds out whose data `--replace` would move aside, and decides whether it may. */
import { refused } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { DataPaths } from '../data-dir/data-dir.ts';
import type { StoredMember } from '../mvcc/members.ts';
import { areDifferentClusters, DEFAULT_CLUSTER_ID } from '../platform/instances/match.ts';
import { readDataVersions } from './membership/on-disk.ts';

export interface ClusterFacts {
  /** In hex. A snapshot file does not record it. */
  readonly clusterId: string | undefined;
  /** Empty if the database cannot be read. */
  readonly members: readonly Pick<StoredMember, 'id' | 'name' | 'clientUrls'>[];
}

/** The cluster that the source of a restore comes from. */
export interface SourceCluster extends ClusterFacts {
  readonly name: string;
  /** The IDs of the clusters that preceded or replaced it. */
  readonly relatedIds: readonly string[];
}

export interface Doubt {
  /** `unproved`: the IDs are equal only because both clusters have default settings. */
  readonly kind: 'foreign' | 'unproved';
  /** Names both clusters. */
  readonly message: string;
}

/** @returns undefined if the data belongs to the source's cluster or a related one, or is too damaged to tell */
export async function findDoubt(paths: DataPaths, source: SourceCluster, signal: AbortSignal): Promise<Doubt | undefined> {
  const found = (await readDataVersions([paths], signal)).find(({ isSetAside }) => !isSetAside);
  if (found === undefined) return undefined;
  const kind = kindOf(found, source);
  if (kind === undefined) return undefined;
  const both = `${describe(found)}, and ${source.name} is from ${describe(source)}`;
  return {
    kind,
    message:
      kind === 'foreign'
        ? `${paths.dataDir} contains the data of a different cluster: it is from ${both}`
        : `${paths.dataDir} is from ${both}. Every etcd with default settings has this ID, so they may be different clusters`,
  };
}

export function kindOf(found: ClusterFacts, source: Omit<SourceCluster, 'name'>): Doubt['kind'] | undefined {
  const shared = found.members.filter(({ id }) => source.members.some((member) => member.id === id));
  const isKnown = found.clusterId !== undefined && [source.clusterId, ...source.relatedIds].includes(found.clusterId);
  if (found.clusterId === DEFAULT_CLUSTER_ID && (shared.length > 0 || isKnown)) {
    // Neither names nor client URLs go into the IDs. A member that a restore built has no client URLs until it starts.
    const differs = ({ id, name, clientUrls }: ClusterFacts['members'][number]): boolean =>
      source.members.some((each) => each.id === id && (each.name !== name || areDisjoint(each.clientUrls, clientUrls)));
    return shared.some(differs) ? 'foreign' : 'unproved';
  }
  return !isKnown && areDifferentClusters(idsOf(found), idsOf(source)) ? 'foreign' : undefined;
}

/**
 * The data of a different cluster is replaced only if the operator has named its directory, or confirms at a prompt.
 * @throws WardenError `refused`
 */
export function refuseForeignData(doubts: readonly Doubt[], consent: { readonly isNamed: boolean; readonly isPrompted: boolean }): void {
  if (consent.isNamed || consent.isPrompted) return;
  const foreign = doubts.find(({ kind }) => kind === 'foreign');
  if (foreign !== undefined) throw refused(foreign.message, 'if you want to replace that cluster, name its directory with --data-dir');
}

function idsOf({ clusterId, members }: ClusterFacts): Parameters<typeof areDifferentClusters>[0] {
  return { clusterIds: clusterId === undefined ? [] : [clusterId], memberIds: members.map(({ id }) => hex(id)) };
}

function areDisjoint(some: readonly string[], others: readonly string[]): boolean {
  return some.length > 0 && others.length > 0 && !some.some((url) => others.includes(url));
}

function describe({ clusterId, members }: ClusterFacts): string {
  const names = members.map(({ id, name, clientUrls: [url] }) => `${name || hex(id)}${url === undefined ? '' : ` at ${url}`}`);
  return `${clusterId === undefined ? 'a cluster' : `cluster ${clusterId}`}${names.length === 0 ? '' : ` (${names.toSorted().join(', ')})`}`;
}
