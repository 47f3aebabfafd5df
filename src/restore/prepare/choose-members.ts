/**
 * Chooses the members of the restored cluster. Without options, a plan takes those of the current cluster or of the backup,
 * and a restore takes one member: that of this host, or etcd's default.
 */
import { relatedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { refused, type WardenError } from '../../errors.ts';
import {
  type ListedVoter,
  type MemberAddresses,
  probeEndpoints,
  probePeers,
  resolvesToThisHost,
} from '../../etcd/cluster/address-probes.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { hex } from '../../etcd/ids.ts';
import { DEFAULT_CLUSTER_ID, isGeneric } from '../../platform/instances/match.ts';
import { orUndefined } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import {
  DEFAULT_NAME,
  membersFromBackup,
  previousInitialCluster,
  refuseEmptyInitialCluster,
  requireNamedMembers,
  type ResolvedMembers,
  resolveMembers,
} from '../build/targets.ts';
import { type DataVersion, findNamedDirectories, readDataVersions } from '../disk-clusters.ts';
import {
  currentMembersOf,
  distinctMembers,
  isListed,
  type OldClusters,
  type Replacement,
  replacementOf,
  type RunningCluster,
  type SourceMembership,
} from '../membership.ts';
import { PROBE_TIMEOUT_MS } from '../running-members.ts';
import type { OpenedSource } from './open-source.ts';
import { isPlan } from './purpose.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

export interface ChosenMembers extends ResolvedMembers {
  /** `cluster`: the current members, which differ from those of the backup. `host`: the member of the backup that ran on this host. */
  readonly origin: 'options' | 'cluster' | 'backup' | 'host';
  readonly replacement: Replacement;
  /** The old members whose client URLs are known. The first entry of a member counts. */
  readonly known: readonly MemberAddresses[];
}

export async function chooseMembers(
  options: RestoreOptions,
  opened: OpenedSource,
  inputs: RestoreInputs,
  signal: AbortSignal,
): Promise<ChosenMembers> {
  const { purpose, members } = options;
  if (!isPlan(purpose)) requireNamedMembers(members, opened.summary?.members ?? []);
  const hasAddresses = members.initialCluster !== undefined || members.advertised !== undefined;
  const isExplicit = !isPlan(purpose) || hasAddresses;
  if (isExplicit) refuseEmptyInitialCluster(members, opened.summary?.members ?? []);
  const given = { ...resolveMembers(members), origin: 'options' } as const;
  const old = await findOldClusters({ options, opened, listed: isExplicit ? votersOf(given) : undefined }, inputs, signal);
  const kept = isPlan(purpose) || hasAddresses ? undefined : await findKeptMember(given, old, signal);
  const chosen = kept?.members ?? (isExplicit ? given : (defaultMembersOf(options, old) ?? given));
  const replacement = replacementOf(votersOf(chosen), old, isExplicit);
  // A single member is assumed to be on this host, unless this may be the host of an old member that is not restored.
  const mayBeOmittedHost = isPlan(purpose) && replacement.omitted.length > 0 && members.members.length === 0;
  const names = mayBeOmittedHost || replacement.original.length > 0 ? [] : chosen.names;
  return { ...chosen, names, replacement, known: [...(kept === undefined ? [] : [kept.addresses]), ...knownMembersOf(replacement, old)] };
}

/** On a host of the backup's cluster, etcd's defaults would move a sole voter away from its clients, or serve the data without TLS. */
async function findKeptMember(
  { names: [givenName = DEFAULT_NAME] }: ResolvedMembers,
  { source, onDisk }: OldClusters,
  signal: AbortSignal,
) {
  const voters = source.members.filter(({ isLearner }) => !isLearner);
  const usesTls = ({ peerUrls, clientUrls }: MemberAddresses): boolean =>
    [...peerUrls, ...clientUrls].some((url) => url.startsWith('https:'));
  const candidates = voters.length === 1 ? voters : voters.filter(usesTls);
  const areHere = await Promise.all(candidates.map((member) => isAddressedHere(member, signal)));
  const isOnDisk = (member: MemberAddresses): boolean => onDisk.some(({ own }) => own?.name === member.name && isListed(own, [member]));
  const local = [...candidates.filter(isOnDisk), ...candidates.filter((_, index) => areHere[index])];
  const own = local.find(({ name }) => name === givenName) ?? local[0];
  if (own === undefined) return undefined;

  const addresses = { ...own, name: givenName === DEFAULT_NAME ? own.name : givenName };
  const initialCluster = previousInitialCluster([addresses]);
  // A name that the flags cannot express must not cost the restore.
  const members = initialCluster && orUndefined(() => resolveMembers({ initialCluster, members: [], advertised: undefined }));
  return members ? { addresses, members: { ...members, origin: 'host' } as const } : undefined;
}

/** A member with only loopback URLs can have run on any host. So can one at 0.0.0.0, but its clone would serve the whole network. */
async function isAddressedHere({ peerUrls, clientUrls }: MemberAddresses, signal: AbortSignal): Promise<boolean> {
  const urls = [...peerUrls, ...clientUrls];
  if (areLocal(urls)) return true;
  const routable = urls.filter((url) => !isGeneric(url) && !areLocal([url]));
  const limits = { signal, timeoutMs: PROBE_TIMEOUT_MS };
  const areOwn = await Promise.all(routable.map((url) => resolvesToThisHost(url, limits).catch(() => false)));
  return areOwn.includes(true);
}

/**
 * A runbook without --initial-cluster would turn each host of a cluster into a cluster of its own.
 * @param replaced the data that the restore moves aside. If its database is unreadable, the members of the backup count
 */
export function refuseSplit(
  { options, opened }: { readonly options: RestoreOptions; readonly opened: OpenedSource },
  replaced: DataVersion | undefined,
  rerun = command,
): WardenError | undefined {
  if (replaced === undefined || isPlan(options.purpose) || !options.replace || options.members.initialCluster !== undefined)
    return undefined;
  const members = replaced.members.length > 0 ? replaced.members : (opened.summary?.members ?? []);
  const voters = members.filter(({ isLearner }) => !isLearner);
  if (voters.length < 2) return undefined;

  const own = voters.find(({ id }) => id === replaced.memberId) ?? { ...voters[0]!, name: 'NAME', peerUrls: ['PEER-URL'] };
  const restoring = (listed: readonly MemberAddresses[]): string =>
    rerun('--member', own.name, '--initial-cluster', previousInitialCluster(listed) ?? 'NAME=PEER-URL,...');
  // Only this host has the data of a member.
  const all =
    'member' in options.source
      ? `follow \`${rerun('--plan')}\``
      : `run \`${restoring(voters)}\`, and the same on each other host with its own --member`;
  return refused(
    `${replaced.dataDir} is from a cluster of ${voters.length} members: without --initial-cluster, each restored host would become a separate cluster`,
    `to restore all members, ${all}. For this member alone, keep the others stopped, and run \`${restoring([own])}\``,
  );
}

function defaultMembersOf({ members }: RestoreOptions, old: OldClusters): Omit<ChosenMembers, 'replacement' | 'known'> | undefined {
  const fromBackup = membersFromBackup(members, old.source.members);
  const current = previousInitialCluster(currentMembersOf(old) ?? []);
  if (current !== undefined && current !== fromBackup?.initialCluster)
    return { ...resolveMembers({ ...members, initialCluster: current }), origin: 'cluster' };
  return fromBackup && { ...resolveMembers(fromBackup), origin: 'backup' };
}

/** Loopback URLs come after those of the backup: they may be the private port of a recovery. Any etcd may have the default name. */
function knownMembersOf({ members }: Replacement, { source, onDisk }: OldClusters): MemberAddresses[] {
  const stored = onDisk.flatMap((list) => list.members).filter(({ peerUrls }) => !areLocal(peerUrls));
  const current = [...members.filter(({ name }) => name !== DEFAULT_NAME), ...stored].filter(({ clientUrls }) => clientUrls.length > 0);
  return [...current.filter(({ clientUrls }) => !areLocal(clientUrls)), ...source.members, ...current];
}

function votersOf({ initialCluster }: ResolvedMembers): ListedVoter[] {
  return Array.from(initialCluster, ([name, peerUrls]) => ({ name, peerUrls }));
}

// Gathers the member lists of the clusters that a restore may replace: from this host's disks, and from running members.

interface Search {
  readonly options: RestoreOptions;
  readonly opened: OpenedSource;
  /** The members that the operator has listed. */
  readonly listed: readonly ListedVoter[] | undefined;
}

async function findOldClusters({ options, opened, listed }: Search, inputs: RestoreInputs, signal: AbortSignal): Promise<OldClusters> {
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
