/** Takes a recovery or a join back on this host. The new data is kept too. */
import { asError, errorDetails } from '../errors.ts';
import { accessOf, accessThrough } from '../etcd/client/access.ts';
import { probePeers } from '../etcd/cluster/address-probes.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { NO_QUORUM_CODES } from '../etcd/error-causes.ts';
import { hex } from '../etcd/ids.ts';
import type { ListedMember } from '../etcd/types.ts';
import { asWithdrawn, type Succession } from '../format/succession.ts';
import { graphOf } from '../format/succession-graph.ts';
import { removeMember, transferLeadershipFrom } from '../member/requests.ts';
import type { StepNote } from '../member/procedure.ts';
import { readAttempts } from '../platform/attempts/read.ts';
import { isSet, settingOf } from '../platform/settings.ts';
import { clusterIdOf } from '../restore/build/identity.ts';
import { refuseUntrustedDataLinks } from '../data-dir/paths.ts';
import { inspectMemberData } from '../restore/from-member/inspect.ts';
import { listRecoveries } from '../backup/succession/in-stores.ts';
import type { RecoverContext } from './context.ts';
import { uninstallControlPlane } from './kubeadm/steps.ts';
import { findSecondQuorum, type NeverJoined, type OldStart } from './decide/gates.ts';
import { isNamedIn } from './decide/lost-flag.ts';
import { majorityOf, ownClusterOf } from './decide/members.ts';
import { takeBackOrder, undoOrder } from './decide/order.ts';
import type { GatheredFacts, OldCluster, OldMember, UndoStepName } from './decide/types.ts';
import { isTakenBack, recordedIn } from './decide/progress.ts';
import { locateUndoneData, putOldDataBack } from './host/old-data.ts';
import { leavePrivateAddress, reloadUnits, serviceOf, stopIfRestarted, tryStart } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type JoinJournal, putFilesBack, type RebuildJournal, type SavedJournal } from './journal.ts';
import { AddressProbe, listedOf, type Recorded } from './old-cluster.ts';
import { listedFrom } from './situation.ts';
import { type RecoveryStep, stepsOf, type StepWork } from './run/runner.ts';
import { hostWorkOf } from './steps.ts';
import { listedStoresOf, withdrawSuccessions } from './succession/in-stores.ts';
import { countWrites, type WrittenKeys } from './writes.ts';
import { memberText } from '../util/names.ts';

const PEER_TIMEOUT_MS = 2_000;

/** What clients have written to the new cluster. */
export interface WrittenSince {
  readonly revisions: bigint;
  /** Undefined if the member does not respond. */
  readonly keys: WrittenKeys | undefined;
}

/** Probes the cluster that this host has built or joined. */
export async function observeSuccessor(
  journal: SavedJournal,
  recorded: Recorded,
  context: RecoverContext,
): Promise<GatheredFacts['successor']> {
  const { member, successor } = journal;
  await refuseUntrustedDataLinks(member);
  const probe = new AddressProbe({ ...member, identity: undefined }, context);
  const joined = journal.mode === 'join' ? [{ peerUrls: [], clientUrls: [journal.joining.endpoint] }] : [];
  const responding = (await probe.probeMembers(joined)).filter(({ clusterId }) => clusterId === successor);
  const disk = await inspectMemberData(member.dataDir, member.walDir, context.signal).catch(() => undefined);
  const onDisk = disk?.log !== undefined && hex(disk.log.clusterId) !== successor ? [] : (disk?.summary.members ?? []).map(listedFrom);
  const lists = [...(await Promise.all(responding.map((each) => probe.fetchMembers(each)))), onDisk];
  const described = await probe.describe(successor, lists.find(({ length }) => length > 0) ?? []);
  // A host that was undone without a quorum is still listed, and its old member listens at the same address.
  const members = await Promise.all(
    described.members.map(async (each): Promise<OldMember> => {
      const found = each.state === 'listens' ? await fetchPeerClusterId(each, member, context.signal) : undefined;
      return found === undefined || found === successor ? each : { ...each, state: 'replaced' };
    }),
  );
  const cluster = { ...described, members };
  const observed = await probe.observe([cluster], journal.mode === 'join' ? (await probe.readThrough(cluster)).reads : [], recorded);
  return { ...observed, hasRemovedMembers: onDisk.length > 0 && disk?.summary.hasRemovedMembers };
}

export async function readWritten(
  journal: Pick<RebuildJournal, 'member' | 'restoreRecord' | 'ownKeyCount' | 'successor'>,
  context: RecoverContext,
): Promise<WrittenSince> {
  const { member, successor } = journal;
  const { signal } = context;
  const own = (await new AddressProbe(member, context).responses()).find(({ clusterId }) => clusterId === successor);
  const keys = await countWrites(journal, context).catch(() => undefined);
  const disk =
    own?.status === undefined ? await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined) : undefined;
  signal.throwIfAborted();
  const start = BigInt(recordedIn(journal, 'restoreRecord').revision);
  return { revisions: (own?.status?.revision ?? disk?.summary.head.revision ?? start) - start, keys };
}

export interface UndoRequest {
  readonly lost: readonly string[];
  /** The new cluster, as far as it is known. */
  readonly cluster: OldCluster | undefined;
  readonly recorded: Recorded;
}

export function undoSteps(journal: SavedJournal, request: UndoRequest): RecoveryStep<SavedJournal>[] {
  return stepsOf(undoOrder(journal.member, journal), undoWorkOf(journal, request), journal.done);
}

/** Returns the steps that put the old member back without starting it. */
export function takeBackSteps(journal: SavedJournal, recorded: Recorded): RecoveryStep<SavedJournal>[] {
  return stepsOf(takeBackOrder(journal.member, journal), undoWorkOf(journal, { lost: [], cluster: undefined, recorded }), journal.done);
}

function undoWorkOf(journal: SavedJournal, request: UndoRequest): Record<UndoStepName, StepWork<SavedJournal>> {
  const { member } = journal;
  const host = hostWorkOf(member);
  const work: Record<UndoStepName, StepWork<SavedJournal>> = {
    'undo-stop-clients': host['stop-clients'],
    'undo-leave': {
      title: `remove ${memberText(member.name)} from the new cluster`,
      run: (_, context) => (journal.mode === 'join' ? leaveSuccessor(journal, request, context) : Promise.resolve([])),
    },
    'undo-stop-etcd': host['stop-etcd'],
    'undo-restore': { title: 'put the old data and settings back, and keep the new data next to them', run: putBack },
    'undo-withdraw': {
      title: 'record the undo in the stores',
      run: (_, context) => withdrawSuccessions(journal, withdrawnOf(journal), context),
    },
    'undo-start-etcd': {
      title: member.hasData ? 'start the old member' : 'leave etcd stopped, because it had no data',
      run: (_, context) => startOld(journal, request, context),
    },
    'undo-start-clients': host['start-clients'],
  };
  if (journal.keepsData !== true) return work;
  return {
    ...work,
    'undo-restore': {
      title: `put etcd's client addresses back, and leave ${member.dataDir} as it is`,
      run: (_, { signal }) => leavePrivateAddress(journal, signal).then(() => []),
    },
    'undo-start-etcd': { title: 'start etcd, if it has data', run: (_, context) => startOnPresentData(journal, request, context) },
  };
}

/** The cluster shrinks with each host, so that it keeps its quorum until the last one. */
async function leaveSuccessor(
  { member, joining, successor }: JoinJournal,
  { cluster, lost }: UndoRequest,
  context: RecoverContext,
): Promise<StepNote[]> {
  const responding = (cluster?.members ?? []).flatMap(({ state, clientUrls }) => (state === 'responds' ? clientUrls : []));
  const isOff = responding.length > 0 && !responding.includes(joining.endpoint);
  // The password goes only to an address that the operator named, or to this host.
  const trusted = { ...accessOf(context.cluster), endpoints: [isOff ? member.localUrl : joining.endpoint], discover: true };
  const access = isOff ? accessThrough(trusted, responding) : trusted;
  const probe = (): ReturnType<typeof probeCluster> => probeCluster(access, { signal: context.signal, reads: true });
  let view = await probe().catch(asError);
  context.signal.throwIfAborted();
  const isGivenUp = successor !== undefined && isNamedIn(lost, successor);
  if (view instanceof Error && !NO_QUORUM_CODES.has(errorDetails(view).code) && !isGivenUp) throw view;
  if (view instanceof Error || hex(view.clusterId) !== successor || !view.quorum)
    return [
      {
        warning: `${memberText(member.name)} was not removed from cluster ${successor}, which has no quorum at ${access.endpoints.join(', ')}`,
      },
    ];
  const own = view.members.find(({ peerUrls }) => peerUrls.some((url) => member.peerUrls.includes(url)));
  if (own === undefined || (!own.learner && view.voters === 1)) return [];
  // etcd refuses a removal that would end its quorum.
  const staying = view.members.filter((each) => each !== own && !each.learner);
  if (!own.learner && staying.filter(({ reachable }) => reachable).length < majorityOf(staying))
    return [{ warning: `${memberText(member.name)} stays a member of cluster ${successor}, which has no quorum without it` }];
  if (view.leader === own.id) {
    await transferLeadershipFrom(view, own, { access, context });
    view = await probe();
  }
  await removeMember(view, own.id, { access, context });
  return [`removed ${memberText(member.name)} from cluster ${successor}`];
}

async function putBack(journal: SavedJournal, context: RecoverContext): Promise<StepNote[]> {
  const { signal } = context;
  await stopIfRestarted(journal.member, context);
  await leavePrivateAddress(journal, signal);
  const kept = await putOldDataBack(journal);
  await putFilesBack(journal, signal);
  await uninstallControlPlane(journal, signal);
  await reloadUnits(journal.member, signal);
  if (kept.length + journal.files.length === 0) return [];
  return ['put the old data and settings back', ...(kept.length === 0 ? [] : [`the new data is in ${kept.join(' and ')}`])];
}

/** Returns the records of the recoveries that were undone on this host, which the stores may not know yet. */
export function withdrawnOf(journal: SavedJournal): Succession[] {
  const isOwnUndone = journal.mode === 'rebuild' && isTakenBack(journal);
  const own = isOwnUndone ? (journal.successions ?? []).map(asWithdrawn) : [];
  const earlier = graphOf(journal.earlier).linksIn('undone');
  return [...earlier.map(({ record }) => record), ...own];
}

async function startOld(journal: SavedJournal, request: UndoRequest, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const service = serviceOf(member);
  if (!member.hasData) {
    await service.release?.(context.signal);
    return [];
  }
  await stopIfRestarted(member, context);
  await refuseSecondQuorum(journal, request, context);
  const failure = await tryStart(member, context);
  return [
    failure === undefined ? `started the old member ${member.name}` : { warning: `the old member ${member.name} is down: ${failure}` },
  ];
}

async function startOnPresentData(journal: SavedJournal, request: UndoRequest, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { current } = await readAttempts(member);
  if (current === undefined) {
    await serviceOf(member).release?.(context.signal);
    return [{ warning: `etcd stays stopped, because ${member.dataDir} has no data` }];
  }
  if (current.clusterId === member.identity?.clusterId) return startOld(journal, request, context);
  const failure = await tryStart(member, context);
  return [failure === undefined ? `started ${member.label}` : { warning: `${member.label} is down: ${failure}` }];
}

/** A host that never joined the undone cluster has nothing to put back. */
export async function startWithoutUndo(run: HostWithoutRun, request: UndoRequest, context: RecoverContext): Promise<string | undefined> {
  await refuseSecondQuorum(run, request, context);
  return tryStart(run.member, context);
}

type HostWithoutRun = NeverJoined & Pick<SavedJournal, 'member' | 'earlier'>;

async function refuseSecondQuorum(journal: SavedJournal | HostWithoutRun, request: UndoRequest, context: RecoverContext): Promise<void> {
  const { member } = journal;
  const { signal } = context;
  const { lost } = request;
  const recorded = await readStoresAgain(request.recorded, context);
  const disk = await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined);
  const endpoint = journal.mode === 'join' ? journal.joining.endpoint : undefined;
  const inJournal = journal.mode === 'rebuild' ? ownClusterOf(journal.rebuild).members : [];
  const listed = disk?.summary.members.map(listedFrom) ?? inJournal.map(listedOf);
  const left = journal.mode === 'join' ? await readLeftMembers(journal, signal) : [];
  const joined = endpoint === undefined ? [] : [{ peerUrls: [], clientUrls: [endpoint] }, ...left];
  const probe = new AddressProbe(member, context);
  const [cluster] = await Promise.all([probe.describe(member.identity?.clusterId, listed), probe.probeMembers(joined)]);
  const there = cluster.members.find(({ state, clientUrls }) => state === 'listens' && clientUrls.includes(endpoint ?? ''));
  const joinedPeer = there && (await fetchPeerClusterId(there, member, signal));
  const firstMember = await probeFirstMember(journal, left, probe, signal);
  // The stores may have missed the recovery that built the old cluster, which relates it to its rivals.
  const origins = graphOf(journal.earlier).ancestryOf(cluster.clusterId).records;
  const successions = [...recorded.successions, ...origins, ...(journal.mode === 'never-joined' ? [] : withdrawnOf(journal))];
  const observed = await probe.observe([cluster], [], { ...recorded, successions });
  // An operator is told to remove that flag at the start.
  const isForced = member.operated === undefined && isSet(await serviceOf(member).readLaunch(signal), 'force-new-cluster');
  const refusal = findSecondQuorum(observed, journal, { lost, joinedPeer, firstMember, isForced });
  if (refusal !== undefined) throw refusal;
}

/** The confirmation can be hours old. A store that no longer responds has not withdrawn anything. */
async function readStoresAgain(before: Recorded, context: RecoverContext): Promise<Recorded> {
  const { claims, successions, isComplete } = await listRecoveries(listedStoresOf(context), context.cluster.name, context);
  return { claims: isComplete ? claims : [...before.claims, ...claims], successions: [...before.successions, ...successions] };
}

/** A recovered cluster starts with one member, and etcd derives the cluster ID from the ID of that member. */
async function probeFirstMember(
  { member, successor }: Pick<SavedJournal, 'member' | 'successor'>,
  left: readonly ListedMember[],
  probe: AddressProbe,
  signal: AbortSignal,
): Promise<OldStart['firstMember']> {
  const built = left.filter((each) => hex(clusterIdOf([each])) === successor);
  const {
    members: [first],
  } = await probe.describe(successor, built);
  const clientUrl = first?.clientUrls[0];
  if (first === undefined || clientUrl === undefined) return undefined;
  return { clientUrl, peer: first.state === 'listens' ? await fetchPeerClusterId(first, member, signal) : undefined };
}

/** Returns the members of the cluster that this host has left. The old data may not list their hosts. */
async function readLeftMembers(journal: SavedJournal, signal: AbortSignal): Promise<ListedMember[]> {
  const undone = await locateUndoneData(journal);
  if (undone === undefined) return [];
  const disk = await inspectMemberData(undone.dataDir, undone.walDir, signal).catch(() => undefined);
  return disk?.summary.members.map(listedFrom) ?? [];
}

/** A member that starts without a quorum serves only its peers, so this uses the peer certificate of this host's member. */
async function fetchPeerClusterId(other: OldMember, member: LocalMember, signal: AbortSignal): Promise<string | undefined> {
  const launch = await serviceOf(member).readLaunch(signal);
  const pathOf = (flag: string): string | undefined => launch.tlsFiles?.[flag] ?? settingOf(launch, flag);
  const tls = { certFile: pathOf('peer-cert-file'), keyFile: pathOf('peer-key-file') };
  const [peer] = await probePeers([listedOf(other)], tls, { signal, timeoutMs: PEER_TIMEOUT_MS });
  return peer?.clusterId === undefined ? undefined : hex(peer.clusterId);
}
