/** What each step does to a modelled host. At each `yield`, other hosts act, and this one can crash. */
import { WardenError } from '../../../src/errors.ts';
import { type Claim, CLAIM_SCHEMA } from '../../../src/format/claim.ts';
import { mergeSuccessions, type Succession } from '../../../src/format/succession.ts';
import { graphOf } from '../../../src/format/succession-graph.ts';
import { evaluateOthers, findSecondQuorum } from '../../../src/recover/decide/gates.ts';
import { listsOnly, targetOf, unrelatedRefusal, waitedInVainHint, withoutParallel } from '../../../src/recover/decide/join.ts';
import { allMembersOf, othersOf } from '../../../src/recover/decide/members.ts';
import type { Command, JoinStepName, RebuildStepName, Target, UndoStepName } from '../../../src/recover/decide/types.ts';
import { claimedBy, hasChangedHost, withRestoredOrigins } from '../../../src/recover/decide/progress.ts';
import { hostOf } from '../../../src/util/net/host.ts';
import { describe, NOTHING_RECORDED, observe, readStore, type Recorded, responds, withdrawnOn } from './facts.ts';
import { addLateMembers, addReportedMembers, unseenMembersOf } from './late-members.ts';
import { isOverruled, onDisks, showAccount } from './screens.ts';
import {
  clientUrlOf,
  type Data,
  generationOf,
  type Host,
  isPublic,
  type ModelJournal,
  type ModelRebuild,
  peerUrlOf,
  reaches,
  type Successor,
  type World,
} from './world.ts';

export type StepName = RebuildStepName | JoinStepName | UndoStepName;
type Work = Generator<void, void>;

export interface Run {
  readonly world: World;
  readonly host: Host;
  readonly mode: Command['mode'];
  readonly lost: readonly string[];
  /** The store could be listed when the command started. */
  readonly hasStore: boolean;
  readonly recorded: Recorded;
  readonly mayJoinParallel?: boolean;
  /** Receives what the command tells the operator. */
  readonly print: (advice: string) => void;
}

/** After this many polls, a command that waits for another host times out. */
const MAX_POLLS = 60;
const OPERATOR_MOVES = 10;

function timeout(hint = ''): WardenError {
  return new WardenError('timeout', 'the other host did not act', {
    hint: `${hint}. Run the same command again, or \`etcd-warden recover --undo\``,
  });
}

export function* runStep(name: StepName, journal: ModelJournal, run: Run): Work {
  const { world, host } = run;
  const isStored = run.hasStore && host.reachesStore;
  if (name === 'stop-etcd' || name === 'undo-stop-etcd') {
    Object.assign(host, { isHeld: true, isPrivate: false, hasServed: false });
    const successor = journal.mode === 'rebuild' && name === 'undo-stop-etcd' ? world.successors.get(journal.successor ?? '') : undefined;
    if (successor !== undefined) successor.isEnded = successor.isUndone = true;
  } else if (name === 'undo-restore') {
    if (host.data !== journal.old) replaceData(host, journal.old);
  } else if (name === 'undo-start-etcd') startOld(journal, run);
  else if (name === 'undo-withdraw') {
    journal.owesStores = !isStored;
    if (isStored) world.store.records.push(...withdrawnOn(host));
  } else if (journal.mode === 'join') yield* runJoinStep(name, journal, run);
  else yield* runRebuildStep(name, journal, run);
}

export function replaceData(host: Host, data: Data | undefined): void {
  host.aside = [...host.aside.filter((each) => each !== data), ...(host.data === undefined ? [] : [host.data])];
  host.data = data;
}

export function start(host: Host): void {
  Object.assign(host, { isHeld: false, isStopped: false, isPrivate: false });
}

function* runRebuildStep(name: StepName, journal: ModelRebuild, run: Run): Work {
  const { world, host } = run;
  const isStored = run.hasStore && host.reachesStore;
  if (['check', 'start-etcd', 'record'].includes(name) && host.data?.clusterId !== journal.successor)
    throw new WardenError('verification-failed', 'etcd serves other data', { hint: 'run `etcd-warden recover --undo`' });
  if (name === 'stop-others') yield* waitForOthers(journal, journal.rebuild.running, run);
  else if (name === 'restore') {
    const clusterId = (journal.successor ??= `${(world.random.below(15) + 1).toString(16)}a${world.next()}`);
    yield;
    const members = [{ name: host.name, learner: false, isFirst: true as const }];
    if (host.data?.clusterId !== clusterId) replaceData(host, { ...journal.source, clusterId, index: 1, members, records: [] });
  } else if (name === 'check' && journal.rebuild.verifiesInPlace === true) {
    if (!isPublic(host)) yield* startWithoutRival(journal, run);
    yield;
    record(journal, run);
    // A repair may have added members since the start.
    const group = world.quorumOf(host);
    if (group !== undefined) world.commit(group, { records: host.data!.records });
    stopBesideRival(journal, run);
  } else if (name === 'check') {
    host.isPrivate = true;
    yield;
    record(journal, run);
    yield;
    host.isPrivate = false;
  } else if (name === 'start-etcd' || name === 'record') {
    if (!isPublic(host)) yield* startWithoutRival(journal, run);
    // An operator has started the new member, which supersedes the old clusters all the same.
    if (!world.successors.has(journal.successor!)) endSuperseded(journal, world);
    if (name === 'record' || journal.rebuild.verifiesInPlace !== true) record(journal, run);
  } else if (name === 'publish' && isStored) world.store.records.push(...journal.earlier, ...journal.successions);
  else if (name === 'backup' && isStored) {
    world.store.backups.push({ ...host.data! });
    world.store.accepted.add(generationOf(host.data!));
  }
}

function addSuccessions(journal: ModelRebuild, { world, host }: Run): void {
  const { clusters, lost } = journal.rebuild;
  const ids = new Set(clusters.map(({ clusterId }) => clusterId));
  const merged = Array.from(ids, (clusterId) => ({ clusterId, members: allMembersOf(clusters, clusterId) }));
  const missing = merged.filter(({ clusterId }) => clusterId && journal.successions.every(({ predecessor }) => predecessor !== clusterId));
  const added = missing.map(({ clusterId, members }): Succession => ({
    schema: 1,
    id: String(world.next()).padStart(8, '0'),
    cluster: 'main',
    predecessor: clusterId!,
    successor: journal.successor!,
    time: 'then',
    host: host.name,
    source: sourceOf(journal, world),
    revision: '1',
    members: members.map((member) => ({ ...member, voter: !member.learner })),
    lost,
    voters: members.filter(({ learner }) => !learner).length,
  }));
  journal.successions = [...journal.successions, ...added];
}

function record(journal: ModelRebuild, run: Run): void {
  const { host } = run;
  addSuccessions(journal, run);
  const records = mergeSuccessions([...(journal.source?.records ?? []), ...journal.earlier, ...journal.successions]);
  host.data!.records = graphOf(records).familyOf(journal.successor!).records;
  journal.earlier = withRestoredOrigins(journal, journal.earlier, host.data!.records);
}

function sourceOf({ source }: ModelRebuild, world: World): Succession['source'] {
  // Manual work may have emptied the directory since.
  const revision = String((source?.writes.length ?? 0) + 1);
  return world.store.backups.includes(source) ? { kind: 'backup', revision, backup: world.idOf(source) } : { kind: 'disk', revision };
}

function gateOf(journal: ModelRebuild, awaited: readonly string[], stored: Recorded, { world, host }: Run) {
  const recorded = { ...stored, successions: [...journal.earlier, ...stored.successions] };
  return evaluateOthers(observe(world, host, journal.rebuild.clusters, recorded), journal, awaited);
}

function* waitForOthers(journal: ModelRebuild, running: readonly string[], run: Run): Work {
  let awaited = running.filter((name) => !journal.rebuild.lost.includes(name));
  const printed = new Set<string>();
  for (let polls = 0; polls < MAX_POLLS; polls++) {
    const gate = gateOf(journal, awaited, NOTHING_RECORDED, run);
    if (gate.action === 'go') return;
    if (gate.action !== 'wait') {
      if (!hasChangedHost(journal)) run.host.journal = undefined;
      throw gate.action === 'refuse' ? gate : gate.refusal;
    }
    awaited = gate.members.map(({ name }) => name);
    journal.rebuild.running = [...new Set([...journal.rebuild.running, ...awaited])];
    for (const name of awaited) {
      if (!printed.has(name)) run.print(`run \`etcd-warden recover --join ${run.host.name}\` on ${name}`);
      printed.add(name);
    }
    awaited.push(...addReportedMembers(journal, run));
    yield;
  }
  throw new WardenError('timeout', 'they did not stop', { hint: `add --lost ${awaited.join(',')}, or run the same command again` });
}

/** The model closes the claim's port and starts etcd in one move. On real hosts, holding the claim covers that gap. */
function* startWithoutRival(journal: ModelRebuild, run: Run): Work {
  const { world, host } = run;
  const publish = (withdrawn: Partial<Claim>): Claim => {
    const predecessors = claimedBy(journal, journal.earlier);
    const serial = (journal.claimSerial = (journal.claimSerial ?? 0) + 1);
    const claim = {
      schema: CLAIM_SCHEMA,
      successor: journal.successor!,
      predecessors,
      serial,
      time: 'then',
      clientUrl: clientUrlOf(host.name),
    };
    if (run.hasStore && host.reachesStore) world.store.claims.push({ ...claim, ...withdrawn });
    return claim;
  };
  for (;;) {
    const late = addLateMembers(journal, run);
    if (late.length > 0) yield* waitForOthers(journal, late, run);
    const unseen = unseenMembersOf(journal, run);
    host.claim = publish({});
    let reachedStore = run.hasStore && host.reachesStore;
    yield;
    let stored = run.hasStore ? readStore(world, host) : NOTHING_RECORDED;
    reachedStore &&= host.reachesStore;
    yield;
    let gate = gateOf(journal, [], stored, run);
    for (let polls = 0; gate.action === 'await-withdrawal' && polls < MAX_POLLS; polls++) {
      yield;
      if (run.hasStore && host.reachesStore) stored = readStore(world, host);
      gate = gateOf(journal, [], stored, run);
    }
    if (gate.action === 'go') {
      if (hasLostClusterReturned(journal, run)) world.endGuarantee('false declaration');
      endSuperseded(journal, world);
      checkRivals({ journal, reachedStore, stored }, run);
      if (isUnawareOfUndo(journal, reachedStore, run)) world.unawareOfUndo.add(journal.successor!);
      world.successors.set(journal.successor!, { host, reachedStore, isEnded: false });
      world.unseenBy.set(journal.successor!, unseen);
      journal.mayHaveServed = true;
      yield;
      host.claim = undefined;
      return journal.rebuild.verifiesInPlace === true ? yield* startThroughOperator(journal, run) : start(host);
    }
    if (journal.mayHaveServed !== true) publish({ withdrawn: true });
    host.claim = undefined;
    if (gate.action !== 'wait') throw gate.action === 'refuse' ? gate : gate.refusal;
    const names = gate.members.map(({ name }) => name);
    yield* waitForOthers(journal, names, run);
  }
}

/** While the operator takes their time, only the store shows this recovery. */
function* startThroughOperator(journal: ModelRebuild, run: Run): Work {
  const { world, host } = run;
  addSuccessions(journal, run);
  if (run.hasStore && host.reachesStore) world.store.records.push(...journal.earlier, ...journal.successions);
  for (let moves = world.random.below(OPERATOR_MOVES); moves > 0; moves--) yield;
  start(host);
  stopBesideRival(journal, run);
}

function stopBesideRival(journal: ModelRebuild, run: Run): void {
  const gate = gateOf(journal, [], NOTHING_RECORDED, run);
  if (gate.action !== 'refuse' || gate.rule !== 'rival') return;
  run.host.isHeld = true;
  throw gate;
}

/** An undo on a host that is cut off can start a cluster again after it was declared lost. No store shows whether it runs. */
function hasLostClusterReturned(rebuild: ModelRebuild, { world, host }: Run): boolean {
  const declared = world.declaredBy.get(rebuild) ?? [];
  const cutOff = world.hosts.filter((each) => !each.isDead && !each.onlyJoins && !reaches(host, each));
  const returned = cutOff.filter(({ isHeld, journal }) => !isHeld && journal?.done.includes('undo-restore') === true);
  return returned.some(({ data }) => data !== undefined && declared.includes(data.clusterId));
}

function endSuperseded({ rebuild }: ModelRebuild, { successors }: World): void {
  for (const [id, other] of successors) other.isEnded ||= rebuild.clusters.some(({ clusterId }) => clusterId === id);
}

/** A recovery that is about to start its successor. */
interface Starting {
  readonly journal: ModelRebuild;
  readonly reachedStore: boolean;
  /** What it has read from the store. */
  readonly stored: Recorded;
}

/** Judges a start by what the model knows, without the product's rules for rivals. */
function checkRivals(starting: Starting, run: Run): void {
  for (const [id, other] of run.world.successors) {
    const isRival = id !== starting.journal.successor && !other.isEnded;
    if (isRival) checkRival(id, other, starting, run);
  }
}

function checkRival(id: string, rival: Successor, starting: Starting, { world, host }: Run): void {
  const { journal, reachedStore } = starting;
  // Until its check, a cluster that is verified in place has no record of its recovery.
  const hasRecord = ({ data }: Host): boolean => !world.verifiesInPlace || data!.records.some(({ successor }) => successor === id);
  const showsRival = (other: Host): boolean =>
    (servesCluster(host, other, id) && hasRecord(other)) || (reaches(host, other) && other.claim?.successor === id);
  const isSeen = askedHostsOf(journal, world).some(showsRival);
  const isStored = reachedStore && rival.reachedStore;
  if (!isSeen && hasClaimedLate(id, starting, world)) return;
  if (!isSeen && isStored && followsOtherSuccessor(id, rival, starting, world)) return;

  // After a manual restore, a successor may be that of a cluster with another ID.
  const isRelated = !world.isManual || supersededIdsOf(journal).some((each) => hasClaimed(id, each, world));
  if ((isSeen || isStored) && isRelated) world.fail(`${host.name} starts a successor, although it can see ${id}`);
  world.note(`nothing connects ${host.name} with ${id}`);
  world.endGuarantee('unconnected hosts');
}

/** A rival can claim after this host has read the store only if its operator has declared this cluster lost. */
function hasClaimedLate(id: string, { journal, stored }: Starting, world: World): boolean {
  const wasRead = stored.claims.some((claim) => claim.successor === id);
  return hasClaimed(id, journal.successor, world) && !wasRead && world.limits.has('false declaration');
}

function hasClaimed(successor: string, predecessor: string | undefined, { store }: World): boolean {
  return store.claims.some((claim) => claim.successor === successor && claim.predecessors.some((each) => each === predecessor));
}

/**
 * An undo takes back only its own recovery. If the records have another successor, of which that recovery did not know, a
 * host may recover that one. The story must still have at most one writable cluster.
 */
function followsOtherSuccessor(id: string, { undoneRecovery: undone }: Successor, { journal, stored }: Starting, world: World): boolean {
  if (undone === undefined) return false;
  // An undo may start a member without a quorum, even if another host has recovered the undone cluster meanwhile.
  const isWritable = world.quorums().some(([first]) => first!.data!.clusterId === id);
  const origins = isWritable || undone.successor === undefined ? [id] : [id, undone.successor];
  const records = mergeSuccessions([...journal.earlier, ...stored.successions]);
  const heirs = origins.flatMap((origin) => graphOf(records).supersededBy(origin) ?? []);
  const knownToUndo = [undone.successor, ...undone.superseded];
  return heirs.some((heir) => supersededIdsOf(journal).includes(heir) && !knownToUndo.includes(heir));
}

/** Whether an undo has brought the first cluster back, and nothing that this recovery has read shows it. */
function isUnawareOfUndo(journal: ModelRebuild, reachedStore: boolean, { world, host }: Run): boolean {
  const superseded = supersededIdsOf(journal);
  const servesFirstCluster = (other: Host): boolean => servesCluster(host, other, 'c0');
  if (superseded.includes('c0') || askedHostsOf(journal, world).some(servesFirstCluster)) return false;

  const undone = superseded.filter((id) => world.undone.has(id));
  const isUndoStored = reachedStore && world.store.records.some((each) => each.withdrawn === true && undone.includes(each.successor));
  if (undone.length > 0 && !isUndoStored) return true;
  const hasJoinerGoneBack = superseded.some((id) => world.undoneByJoiner.has(id));
  return hasJoinerGoneBack && !world.hosts.some(servesFirstCluster);
}

function supersededIdsOf({ rebuild }: ModelRebuild): (string | undefined)[] {
  return rebuild.clusters.map(({ clusterId }) => clusterId);
}

function askedHostsOf({ rebuild }: ModelRebuild, world: World): Host[] {
  return othersOf(rebuild.clusters).map(({ name }) => world.host(name));
}

function servesCluster(viewer: Host, host: Host, clusterId: string): boolean {
  return responds(viewer, host) && host.data!.clusterId === clusterId;
}

export function readTarget({ world, host }: Run, endpoint: string, old: Data | undefined, known: readonly Succession[]): Target {
  const there = world.host(hostOf(endpoint));
  if (!responds(host, there)) return { kind: 'unreachable', reason: 'no response' };
  return targetOf(there.data!, { name: host.name, peerUrls: [peerUrlOf(host.name)], clusterId: old?.clusterId }, known);
}

function* runJoinStep(name: StepName, journal: Exclude<ModelJournal, ModelRebuild>, run: Run): Work {
  const { world, host } = run;
  const { endpoint } = journal.joining;
  const there = world.host(hostOf(endpoint));
  if (name === 'undo-leave') {
    const group = world.quorums().find(([first]) => first!.data!.clusterId === journal.successor && reaches(host, first!));
    const members = group?.[0]!.data!.members.filter((seat) => seat.name !== host.name) ?? [];
    const staying = group?.filter((each) => members.some((seat) => seat.name === each.name && !seat.learner)) ?? [];
    if (staying.length > members.filter(({ learner }) => !learner).length / 2) world.commit(group!, { members });
    return;
  }
  for (let polls = 0; polls < MAX_POLLS; polls++, yield) {
    const found = readTarget(run, endpoint, journal.old, [...journal.earlier, ...run.recorded.successions]);
    const target = run.mayJoinParallel === true ? found : withoutParallel(found, journal.old?.clusterId);
    if (target.kind === 'barred') throw target.refusal;
    if (name === 'join' && target.kind === 'unrelated') throw unrelatedRefusal(endpoint, target, host);
    if (target.kind !== 'successor') continue;
    if (name === 'wait') return;
    if (world.quorumOf(there) === undefined) break;
    const isDetached = listsOnly(host.name, host.data?.members ?? []);
    showAccount(world, there.data, onDisks(host, journal.old, isDetached ? undefined : journal.successor));
    journal.successor = there.data!.clusterId;
    return yield* addAndPromote(run, there);
  }
  throw timeout(waitedInVainHint(endpoint));
}

/** Gives the host a new member of the cluster that runs on the other one. */
export function* addAndPromote({ world, host }: Pick<Run, 'world' | 'host'>, other: Host): Work {
  const clusterId = other.data?.clusterId;
  for (const learner of [true, false]) {
    const group = reaches(host, other) && other.data?.clusterId === clusterId ? world.quorumOf(other) : undefined;
    if (group === undefined) throw timeout();
    const isVoter = group.includes(host) && group[0]!.data!.members.some((seat) => seat.name === host.name && !seat.learner);
    if (isVoter) return;
    const members = [...group[0]!.data!.members.filter((seat) => seat.name !== host.name), { name: host.name, learner }];
    world.commit(group, { members });
    if (learner) replaceData(host, { ...other.data! });
    start(host);
    yield;
  }
}

function startOld(journal: ModelJournal, run: Run): void {
  const { world, host, lost } = run;
  const recorded = run.hasStore && host.reachesStore ? readStore(world, host) : run.recorded;
  if (journal.old === undefined) return void (host.isHeld = false);
  const there = journal.mode === 'join' ? world.host(hostOf(journal.joining.endpoint)) : undefined;
  const origins = graphOf(journal.earlier).ancestryOf(journal.old.clusterId).records;
  const known = { ...recorded, successions: [...recorded.successions, ...origins, ...withdrawnOn(host)] };
  const cluster = describe(world, host, journal.old.clusterId, journal.old.members);
  const left = host.aside.findLast(({ clusterId }) => clusterId === journal.successor)?.members ?? [];
  const asked = there === undefined ? [] : [there, ...left].map(({ name }) => name);
  const observed = observe(world, host, [cluster], known, asked);
  const first = left.find(({ isFirst }) => isFirst);
  const firstMember = first && { clientUrl: clientUrlOf(first.name), peer: peerClusterOf(host, world.host(first.name)) };
  const refusal = findSecondQuorum(observed, journal, { lost, joinedPeer: there && peerClusterOf(host, there), firstMember });
  if (refusal !== undefined) throw refusal;
  for (const [id, other] of world.successors) {
    const isKnown = observed.running.some(({ clusterId }) => clusterId === id) || journal.successor === id || other.host === there;
    if (other.isEnded || isKnown || recorded.claims.some(({ successor }) => successor === id)) continue;
    world.note(`nothing connects ${host.name} with ${id}`);
    world.endGuarantee('unconnected hosts');
  }
  if (journal.mode === 'rebuild' && journal.mayHaveServed === true) reviveCluster(world, journal, journal.old);
  const hasLostJoinedHost = there !== undefined && lost.includes(there.name);
  if (hasLostJoinedHost && journal.old.clusterId === 'c0') world.undoneByJoiner.add(journal.successor);
  start(host);
}

function peerClusterOf(viewer: Host, host: Host): string | undefined {
  return reaches(viewer, host) && (isPublic(host) || host.isPrivate) ? host.data!.clusterId : undefined;
}

/** The store shows that the old cluster counts again only if the undo has reached it, and it records no choice against that cluster. */
function reviveCluster(world: World, { successor, owesStores, rebuild }: ModelRebuild, old: Data): void {
  const { clusterId } = old;
  if (clusterId === 'c0') world.undone.add(successor);
  const ended = world.successors.get(clusterId);
  if (ended?.isEnded !== true || ended.isUndone === true) return;
  world.successors.set(clusterId, {
    ...ended,
    isEnded: false,
    undoneRecovery: { successor, superseded: rebuild.clusters.map((each) => each.clusterId) },
    reachedStore: ended.reachedStore && owesStores !== true && !isOverruled(world, old),
  });
}
