/** Gathers the member lists of the clusters that a restore may replace: from this host's disks, and from running members. */
import { relatedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { type ListedVoter, probeEndpoints, probePeers } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import type { OpenedSource } from '../prepare/open-source.ts';
import type { RestoreInputs, RestoreOptions } from '../prepare/types.ts';
import { PROBE_TIMEOUT_MS } from '../running-members.ts';
import { distinctMembers, isListed } from './decide.ts';
import { findNamedDirectories, readDataVersions } from './on-disk.ts';
import type { OldClusters, RunningCluster, SourceMembership } from './types.ts';

interface Search {
  readonly options: RestoreOptions;
  readonly opened: OpenedSource;
  /** The members that the operator has listed. */
  readonly listed: readonly ListedVoter[] | undefined;
}

export async function findOldClusters(
  { options, opened, listed }: Search,
  inputs: RestoreInputs,
  signal: AbortSignal,
): Promise<OldClusters> {
  const source = sourceMembershipOf(opened, inputs);
  const { kind } = options.purpose;
  // `recover` has its own probes, and the manifest of a StatefulSet lists its members.
  if (kind === 'recovery' || kind === 'pod-plan') return { source, running: [], onDisk: [] };
  const versions = await readDataVersions([...(await findNamedDirectories(options)), ...directoriesOfEtcd(inputs)], signal);
  const onDisk = versions.filter(({ isSetAside }) => !isSetAside);
  // The hosts of one plan must build the same cluster, whatever runs at that moment.
  if (kind === 'restore') return { source, running: [], onDisk };

  // Members that an earlier attempt has left running appear only in the data that it moved aside.
  const planned = listed ?? source.members;
  const localLists = versions.filter(({ members }) => members.some((member) => isListed(member, planned)));
  const known = distinctMembers([...planned, ...localLists.flatMap(({ members }) => members)]);
  const local = localLists.flatMap(({ members }) => members);
  return { source, onDisk, running: await probeClusters({ known, local }, inputs, signal) };
}

function sourceMembershipOf({ source, summary, clusterId }: OpenedSource, { catalog }: RestoreInputs): SourceMembership {
  const ownId = clusterId ?? source.backup?.manifest.clusterId;
  const ids = [ownId, ...relatedClusterIds(catalog)].filter((id) => id !== undefined);
  const backedUp = [...new Set(catalog?.backups.map(({ manifest }) => manifest.clusterId))];
  const ownAt = backedUp.findIndex((id) => id === ownId);
  return {
    members: summary?.members ?? [],
    relatedIds: ids.filter((id) => id !== DEFAULT_CLUSTER_ID),
    earlierIds: ownAt < 0 ? backedUp : backedUp.slice(0, ownAt),
  };
}

function directoriesOfEtcd({ instances = [] }: RestoreInputs): DataPaths[] {
  return instances.filter(({ isUnproved }) => isUnproved !== true).flatMap(({ effective }) => effective.readAt ?? []);
}

/** @param members.local those that the data on this host lists */
async function probeClusters(
  { known, local }: Readonly<Record<'known' | 'local', readonly ListedVoter[]>>,
  { access, isDetected }: RestoreInputs,
  signal: AbortSignal,
): Promise<RunningCluster[]> {
  const limits = { signal, timeoutMs: PROBE_TIMEOUT_MS };
  // Send certificates that were found on this host only to the members of this host's cluster.
  const tlsFor = (member: ListedVoter) => (isDetected !== true || isListed(member, local) ? access?.tls : undefined);
  const [endpoints, peers] = await Promise.all([
    access === undefined ? [] : probeEndpoints(access, limits),
    Promise.all(known.map((member) => probePeers([member], tlsFor(member), limits))),
  ]);
  signal.throwIfAborted();

  const responses = [
    ...endpoints.map((each) => ({ ...each, url: each.peerUrls[0], isAtEndpoint: true })),
    ...peers.flat().map((each) => ({ ...each, isAtEndpoint: false })),
  ].filter(({ members = [] }) => members.length > 0);
  const knownUrls = new Set(known.flatMap(({ peerUrls }) => peerUrls));
  return Array.from(Map.groupBy(responses, ({ clusterId }) => clusterId).values(), (same) => {
    const { clusterId, members = [], isAtEndpoint, url } = same[0]!;
    // A peer's certificate is not verified, and a plan sends the backup and its keys to the members' hosts.
    const skipsVerification = !isAtEndpoint && url?.startsWith('https:') === true;
    const hasOnlyKnownUrls = members.every(({ peerUrls }) => peerUrls.every((each) => knownUrls.has(each)));
    return {
      clusterId: clusterId === undefined ? undefined : hex(clusterId),
      members: skipsVerification ? members.map((member) => ({ ...member, clientUrls: [] })) : members,
      isAtEndpoint,
      responders: new Set(same.map((each) => each.url)).size,
      isTrusted: !skipsVerification || hasOnlyKnownUrls,
    };
  });
}
