/** Implements `member list|add|remove|promote`. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { usageError, WardenError } from '../errors.ts';
import { accessOf, accessThrough } from '../etcd/client/access.ts';
import { type ClusterLock, withClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../etcd/coordination/coordination.ts';
import { compareHashes, type HashComparison } from '../etcd/hashkv/hash-comparison.ts';
import { hex } from '../etcd/ids.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { parsePeerUrls } from '../etcd/cluster/peer-urls.ts';
import { probePeers } from '../etcd/cluster/address-probes.ts';
import type { ClusterAccess, ClusterView, ListedMember, Member } from '../etcd/types.ts';
import { labelOf, nameInOtherCase } from '../etcd/cluster/cluster-view.ts';
import { clusterOf } from '../store/stores.ts';
import { addMember, lastingAccessOf, otherEndpointsOf, promoteMember, removeMember, transferLeadershipFrom } from './requests.ts';
import { gatesFor } from './gates.ts';
import { joinSettings, waitUntilCaughtUp, type JoinSettings } from './join.ts';
import { type Addition, type Change, chooseJoinRole, type MemberGate, stopIfRefused } from './rules.ts';
import { healthyOf, votersOf } from '../etcd/cluster/voters.ts';
import { clusterText } from '../util/names.ts';

const PEER_PROBE_TIMEOUT_MS = 2_000;
/** How long a learner may take to get from MAX_LAG to what etcd considers in sync. */
const PROMOTION_TIMEOUT_MS = 60_000;

interface AddRequest {
  readonly cluster: string;
  readonly action: 'add';
  readonly name: string;
  /** A comma-separated list. */
  readonly peerUrls: string;
  readonly voter: boolean;
  /** Wait until the member has started, has caught up, is a voter and has the same data as the other members. */
  readonly wait: boolean;
  /** Undefined means no timeout. */
  readonly timeoutMs: number | undefined;
}

export type MemberRequest =
  | AddRequest
  | { readonly cluster: string; readonly action: 'remove'; readonly member: string }
  | { readonly cluster: string; readonly action: 'promote'; readonly member: string; readonly wait: boolean };

export interface MemberPlan {
  readonly view: ClusterView;
  readonly change: Change;
  readonly gates: readonly MemberGate[];
  /** `join`: an earlier command added the member, so only the wait remains. */
  readonly stage: 'change' | 'join' | 'nothing';
  /** Undefined while a new member is not in the member list. */
  readonly member: Member | undefined;
  readonly start: JoinSettings | undefined;
}

export interface MemberResult {
  readonly action: MemberRequest['action'];
  /** `added`: the command did not wait for the member. */
  readonly outcome: 'done' | 'added' | 'nothing';
  readonly member: Pick<ListedMember, 'id' | 'name' | 'peerUrls' | 'learner'>;
  readonly start: JoinSettings | undefined;
  readonly hashes: HashComparison | undefined;
  readonly view: ClusterView;
}

interface Target {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly context: JobContext;
  readonly probe: () => Promise<ClusterView>;
}

function targetOf(name: string, context: JobContext): Target {
  const cluster = clusterOf(context.config, name);
  return targetThrough(accessOf(cluster), { cluster, context });
}

function targetThrough(access: ClusterAccess, { cluster, context }: Pick<Target, 'cluster' | 'context'>): Target {
  return { cluster, access, context, probe: () => probeCluster(access, { signal: context.signal, reads: true }) };
}

export async function listMembers(cluster: string, context: JobContext): Promise<ClusterView> {
  return targetOf(cluster, context).probe();
}

/**
 * Takes no lock and changes nothing.
 * @throws WardenError `usage`, `member-missing`, or the connection error if no member responds
 */
export async function planMemberChange(request: MemberRequest, context: JobContext): Promise<MemberPlan> {
  const target = targetOf(request.cluster, context);
  if (request.action === 'add') return planAddition(request, target);
  const view = await target.probe();
  const member = findMember(view, request.member);
  const change = { kind: request.action, member };
  const voter = request.action === 'promote' && !member.learner;
  return { view, change, gates: voter ? [] : gatesFor(view, change), stage: voter ? 'nothing' : 'change', member, start: undefined };
}

async function planAddition(
  { name, peerUrls: text, voter }: AddRequest,
  { access, context: { signal }, probe }: Target,
): Promise<MemberPlan & { readonly change: Addition; readonly start: JoinSettings }> {
  // ETCD_INITIAL_CLUSTER uses commas and equals signs as separators.
  if (!/^[^\s,=\p{Cc}]+$/u.test(name))
    throw usageError(`${JSON.stringify(name)} is not a valid member name`, 'use a name without spaces, control characters, commas or =');
  const peerUrls = parsePeerUrls(text, name);
  const view = await probe();
  // A second voter would block the cluster until it has caught up, so a learner is used regardless of known bugs.
  const learner = !voter && (votersOf(view).length === 1 || chooseJoinRole(view.members).as === 'learner');
  const change: Addition = { kind: 'add', name, peerUrls, learner, forced: voter, busy: [] };
  const member = view.members.find(
    (one) => (one.name === name || one.name === '') && one.peerUrls.toSorted().join() === peerUrls.toSorted().join(),
  );
  if (member === undefined) {
    const busy = await probePeers([{ name, peerUrls }], access.tls, { signal, timeoutMs: PEER_PROBE_TIMEOUT_MS });
    const probedChange = { ...change, busy };
    // etcd assigns the ID, and no setting contains it.
    const start = joinSettings(name, 0n, [...view.members, { id: 0n, name, peerUrls, clientUrls: [], learner }]);
    return { view, change: probedChange, gates: gatesFor(view, probedChange), stage: 'change', member, start };
  }
  const start = joinSettings(name, member.id, view.members);
  if (!member.learner) return { view, change, gates: [], stage: member.readMs === undefined ? 'join' : 'nothing', member, start };
  // The command waits until the member is running and has caught up.
  const gates = gatesFor(view, { kind: 'promote', member }).filter(({ rule }) => rule !== 'not-started' && rule !== 'not-caught-up');
  return { view, change, gates, stage: 'join', member, start };
}

/**
 * @param onStart called when the operator has to start etcd
 * @throws WardenError `refused`, `locked`, `interrupted`, `timeout`, `outcome-unknown`, or a rejection by etcd
 */
export async function changeMembers(
  request: MemberRequest,
  context: JobContext,
  onStart: (start: JoinSettings) => void = () => {},
): Promise<MemberResult> {
  const target = targetOf(request.cluster, context);
  if (request.action === 'add') return add(request, target, onStart);
  const { action } = request;
  const { view, stage, member } = await planMemberChange(request, context);
  const isNoop = stage === 'nothing' && member !== undefined;
  const work = action === 'remove' ? remove : promote;
  const changed = isNoop ? { member, view } : await work(request.member, view, target);
  const hashes = request.action === 'promote' && request.wait ? await compareHashes(changed.view, target) : undefined;
  return { action, outcome: isNoop ? 'nothing' : 'done', ...changed, start: undefined, hashes };
}

async function add(request: AddRequest, target: Target, onStart: (start: JoinSettings) => void): Promise<MemberResult> {
  const { action, name, wait, timeoutMs } = request;
  const plan = await planAddition(request, target);
  if (plan.stage === 'nothing' && plan.member !== undefined) {
    const hashes = wait ? await compareHashes(plan.view, target) : undefined;
    return { action, outcome: 'nothing', member: plan.member, start: undefined, hashes, view: plan.view };
  }
  const { member, start } = plan.member === undefined ? await addToList(request, plan.view, target) : { ...plan, member: plan.member };
  if (!wait) return { action, outcome: 'added', member: { ...member, name }, start, hashes: undefined, view: await target.probe() };
  onStart(start);
  let view = await waitUntilCaughtUp({ id: member.id, name }, timeoutMs, target);
  if (view.members.some(({ id, learner }) => id === member.id && learner)) ({ view } = await promote(hex(member.id), view, target));
  const hashes = await compareHashes(view, target);
  return { action, outcome: 'done', member: { ...member, name, learner: false }, start, hashes, view };
}

async function addToList(
  request: AddRequest,
  before: ClusterView,
  target: Target,
): Promise<{ readonly member: ListedMember; readonly start: JoinSettings }> {
  const { cluster, context } = target;
  const { name } = request;
  return withLock(target, before, `adding ${name} to ${clusterText(cluster.name)}`, async (lock) => {
    const plan = await planAddition(request, target);
    if (plan.member !== undefined) return { member: plan.member, start: plan.start };
    stopIfRefused(plan.gates);
    const { peerUrls, learner } = plan.change;
    await lock.confirm(context.signal);
    context.progress({ step: 'add', subject: name, message: `adding ${name} as a ${learner ? 'learner' : 'voter'}` });
    const { member, members } = await addMember(plan.view, { peerUrls, learner }, target);
    context.logger.info({ member: name, id: hex(member.id), learner }, 'added a member');
    context.progress({ step: 'add', subject: name, message: `${name} is in the member list (${hex(member.id)})`, finished: true });
    return { member, start: joinSettings(name, member.id, members) };
  });
}

interface Changed {
  readonly member: Member;
  readonly view: ClusterView;
}

async function promote(given: string, before: ClusterView, target: Target): Promise<Changed> {
  const { cluster, context, probe } = target;
  const done = await withLock(target, before, `promoting ${given} in ${clusterText(cluster.name)}`, async (lock) => {
    const view = await probe();
    const member = findMember(view, given);
    if (!member.learner) return member;
    const label = labelOf(member);
    stopIfRefused(gatesFor(view, { kind: 'promote', member }));
    await lock.confirm(context.signal);
    context.progress({ step: 'promote', subject: label, message: `promoting ${label}` });
    await promoteMember(view, member.id, { ...target, timeoutMs: PROMOTION_TIMEOUT_MS });
    context.logger.info({ member: label, id: hex(member.id) }, 'promoted a learner');
    return member;
  });
  // The member votes as soon as it learns of the promotion.
  const view = await waitUntilCaughtUp({ id: done.id, name: labelOf(done) }, PROMOTION_TIMEOUT_MS, target);
  return { member: view.members.find(({ id }) => id === done.id) ?? done, view };
}

/** The removed etcd exits, so neither the lock nor the last probe may depend on it. */
async function remove(given: string, before: ClusterView, configured: Target): Promise<Changed> {
  const leaving = findMember(before, given);
  const staying = { members: before.members.filter((member) => member !== leaving), clusterId: before.clusterId };
  const target = targetThrough(lastingAccessOf(configured.access, otherEndpointsOf(before, leaving)), configured);
  const { cluster, context, probe } = target;
  return withLock(target, staying, `removing ${given} from ${clusterText(cluster.name)}`, async (lock) => {
    const currentView = await probe();
    const member = findMember(currentView, given);
    const label = labelOf(member);
    stopIfRefused(gatesFor(currentView, { kind: 'remove', member }));
    await lock.confirm(context.signal);
    const view = await transferLeadershipFrom(currentView, member, target);
    context.progress({ step: 'remove', subject: label, message: `removing ${label} (${hex(member.id)})` });
    await removeMember(view, member.id, target);
    context.logger.info({ member: label, id: hex(member.id) }, 'removed a member');
    return { member, view: await probe() };
  });
}

/** Takes the lock through the healthy voters, whether they are configured or discovered. */
async function withLock<T>(
  { cluster, access, context: { logger, signal, progress } }: Target,
  view: Pick<ClusterView, 'members' | 'clusterId'>,
  purpose: string,
  work: (lock: ClusterLock) => Promise<T>,
): Promise<T> {
  const { keyPrefix } = cluster;
  const endpoints = healthyOf(view).flatMap(({ endpoint }) => endpoint ?? []);
  // Without healthy voters, the errors from the configured endpoints explain why there is no quorum.
  const healthy = endpoints.length === 0 ? access : accessThrough(access, endpoints);
  const coordination = cluster.coordinate ? openCoordination(healthy, { keyPrefix, clusterId: view.clusterId, logger }) : undefined;
  try {
    const options = { work: 'memberChange', purpose, keyPrefix, logger, manual: true, progress } as const;
    return await withClusterLock(coordination, options, signal, work);
  } finally {
    await coordination?.close();
  }
}

/**
 * @param given a name, ID, client address or peer URL
 * @throws WardenError `member-missing`; `usage` when several members match
 */
function findMember({ members }: ClusterView, given: string): Member {
  const wanted = given.trim().replace(/\/+$/, '');
  const id = wanted.toLowerCase().replace(/^(0x)?0*(?=.)/, '');
  const bare = (url: string): string => url.replace(/^\w+:\/\//, '').replace(/\/+$/, '');
  const byId = members.filter((member) => hex(member.id) === id);
  const named = members.filter(
    ({ name, clientUrls, peerUrls }) => name === wanted || [...clientUrls, ...peerUrls].some((url) => bare(url) === bare(wanted)),
  );
  const [only, another] = byId.length > 0 ? byId : named;
  if (only !== undefined && another === undefined) return only;
  const all = members.map((member) =>
    member.name === '' ? `${hex(member.id)} (never started, ${member.peerUrls.join(', ')})` : `${member.name} (${hex(member.id)})`,
  );
  const near = nameInOtherCase(members, wanted);
  const hint = `${near === undefined ? '' : `did you mean ${near}? `}the members are ${all.join(', ')}`;
  throw only === undefined
    ? new WardenError('member-missing', `the cluster has no member ${given}`, { hint })
    : new WardenError('usage', `several members match ${given}: use the member ID`, { hint });
}
