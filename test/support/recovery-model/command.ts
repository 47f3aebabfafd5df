/** Runs one `recover` on a modelled host, through the real decision and the real order of steps. */
import { WardenError } from '../../../src/errors.ts';
import { graphOf } from '../../../src/format/succession-graph.ts';
import { decide, type Plan } from '../../../src/recover/decide/decide.ts';
import { joinHostOf, joinStartOf } from '../../../src/recover/decide/join.ts';
import { resolveLost } from '../../../src/recover/decide/lost-flag.ts';
import { lostAfterResume, othersOf } from '../../../src/recover/decide/members.ts';
import { findUndeclared } from '../../../src/recover/decide/quorum.ts';
import { findNewerMember } from '../../../src/recover/decide/data.ts';
import { joinOrder, rebuildOrder, takeBackOrder, undoOrder } from '../../../src/recover/decide/order.ts';
import { hasStoppedHost, mayBeInUse, WAITING_STEP } from '../../../src/recover/decide/progress.ts';
import type { Command, Facts, GatheredFacts, OldCluster, OldMember, RebuildDecision } from '../../../src/recover/decide/types.ts';
import { givenUpByUndo } from '../../../src/recover/decide/undo.ts';
import { describe, observe, readSituation, readStore, responds, revisionOf, withdrawnOn, withPeersIdentified } from './facts.ts';
import { atAddress, declaredLost, inStore, onDisk, onDisks, type Seen, showAccount, showLaterWrites, silentCluster } from './screens.ts';
import { addAndPromote, readTarget, type Run, runStep, type StepName } from './steps.ts';
import { clientUrlOf, type Data, type Host, isPublic, type ModelJournal, type ModelRebuild, type World, generationOf } from './world.ts';

export const LATEST = '--latest';
export const OWN_DATA = '--from-data-dir /data';

export interface Operator {
  /** Whether the operator makes a declaration true, by turning the member off. */
  readonly isHonest: boolean;
  print(advice: string): void;
  /** Counts how often each decision was made. */
  count(outcome: string): void;
}

export function* runCommand(world: World, host: Host, command: Command, operator: Operator): Generator<void, void> {
  const stored = readStore(world, host);
  const recorded = { ...stored, successions: [...stored.successions, ...withdrawnOn(host)] };
  const run: Run = {
    world,
    host,
    mode: command.mode,
    lost: command.lost,
    hasStore: host.reachesStore,
    recorded,
    print: (text) => operator.print(text),
  };
  try {
    const { plan, facts, source } = planOn(run, command);
    world.note(`${host.name}: ${plan.action}`);
    operator.count(plan.action === 'join' ? `join ${plan.start}` : plan.action);
    if (plan.action !== 'none') yield* execute(run, { plan, facts, source }, operator);
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    world.note(`${host.name}: ${error.message}; ${error.hint}`);
    if ('rule' in error) operator.count(String(error.rule));
    operator.print(error.hint ?? '');
  }
}

interface Planned<P = Plan> {
  readonly plan: P;
  readonly facts: Facts;
  readonly source: Data | undefined;
}

function planOn(run: Run, command: Command): Planned {
  const { world, host, recorded } = run;
  const { journal, data } = host;
  const catalog = world.catalogs.list(run.hasStore ? world.store.backups : [], (each) => world.store.accepted.has(generationOf(each)));
  const accepted = catalog.accepted();
  const backup = data === undefined ? catalog.newest() : accepted;
  let source: Data | undefined;
  const others = ({ situation }: Facts): Host[] =>
    situation!.clusters[0]!.members.filter(({ state }) => state === 'responds').map(({ name }) => world.host(name));
  const gather: { [Name in keyof GatheredFacts]: (facts: Facts) => GatheredFacts[Name] } = {
    situation: () => readSituation(world, host, recorded, catalog, backup),
    superseded: () =>
      observe(world, host, (journal as ModelRebuild).rebuild.clusters, {
        ...recorded,
        successions: [...journal!.earlier, ...recorded.successions],
      }),
    successor() {
      const joined = journal!.mode === 'join' ? [journal!.joining.host] : [];
      const holders = [host, ...joined.map((name) => world.host(name)).filter((each) => responds(host, each))];
      const members = holders.find((each) => each.data?.clusterId === journal!.successor)?.data!.members ?? [];
      const observed = observe(world, host, [describe(world, host, journal!.successor, members)], recorded, joined);
      return { ...observed, clusters: observed.clusters.map((cluster) => withPeersIdentified(world, cluster)) };
    },
    history(facts) {
      const other = others(facts).find((each) => data !== undefined && each.data!.history !== data.history);
      return { differs: other && { member: other.name, reason: 'its records differ' } };
    },
    health: () => (world.quorumOf(host) === undefined ? 'down' : 'healthy'),
    diagnosis: () => ({ fault: undefined }),
    writes: () => ({ writing: undefined }),
    source(facts) {
      const isOwnUsable = data !== undefined && !graphOf(facts.situation!.successions).isSuperseded(data.clusterId);
      const isBackupNewer = backup?.clusterId === data?.clusterId && backup !== undefined && revisionOf(backup) > revisionOf(data!);
      const byId = run.hasStore ? world.store.backups.find((each) => world.idOf(each) === command.named) : undefined;
      const named = command.named === LATEST ? catalog.latest() : byId;
      source = named ?? { [OWN_DATA]: data, '': isOwnUsable && !isBackupNewer ? data : backup }[command.named];
      const running = others(facts).map(({ name, data: theirs }) => {
        return { name, endpoint: clientUrlOf(name), revision: revisionOf(theirs!), raftTerm: 1n, raftIndex: BigInt(theirs!.index) };
      });
      const own =
        source && source === data ? { term: 1n, index: BigInt(data.index), commit: BigInt(data.index) } : source ? revisionOf(source) : 0n;
      const newer = command.named === '' ? findNewerMember(running, own) : undefined;
      if (newer !== undefined) throw newer;
      if (source === undefined) throw new WardenError('nothing-found', 'no usable data was found');
      return describe(world, host, source.clusterId, source.members);
    },
    target({ situation }) {
      const old = joinStartOf(journal, joinHostOf(command)) === 'new' ? data : journal!.old;
      const endpoint = clientUrlOf(joinHostOf(command));
      const isAnnounced = world.host(joinHostOf(command)).journal?.state === 'running';
      return { endpoint, found: readTarget(run, endpoint, old, (situation ?? recorded).successions), isAnnounced, isFinal: true };
    },
  };
  let facts: Facts = {
    command,
    journal,
    host: {
      name: host.name,
      dataDir: '/data',
      hasData: data !== undefined,
      clusterId: data?.clusterId,
      isStarted: isPublic(host),
      forcesNewCluster: false,
      controlPlane: undefined,
      hasLostOldData: journal?.old !== undefined && !host.aside.includes(journal.old),
      hasStores: run.hasStore,
      newestBackup: accepted && world.idOf(accepted),
      backedUp: undefined,
    },
  };
  for (;;) {
    const decision = decide(facts);
    if (decision.action === 'refuse') throw decision;
    if (decision.action !== 'gather') return { plan: decision, facts, source };
    facts = { ...facts, [decision.fact]: gather[decision.fact](facts) };
  }
}

function* execute(
  run: Run,
  { plan, facts, source }: Planned<Exclude<Plan, { action: 'none' }>>,
  operator: Operator,
): Generator<void, void> {
  const { world, host } = run;
  const { journal: last, data: old } = host;
  const operated = world.verifiesInPlace ? {} : undefined;
  const shape = (journal: ModelJournal) => ({ hasData: journal.old !== undefined, pods: [], dependents: [], operated });
  const fresh = () => ({ state: 'running' as const, done: [], wasStopped: hasStoppedHost(host.journal) });
  const earlier = [...(facts.situation ?? run.recorded).successions];
  if (plan.action === 'repair') {
    const other = world.host(facts.situation!.reads.find(({ outcome }) => outcome === 'ok')!.member);
    if (!world.isManual && old?.writes.some((write) => !other.data!.writes.includes(write)))
      world.fail(`the repair of ${host.name} drops writes`);
    showAccount(world, other.data, onDisk(host));
    host.isHeld = true;
    yield;
    yield* addAndPromote(run, other);
    host.journal = undefined;
  } else if (plan.action === 'undo') {
    // The screen cannot know of the hosts that the operator turns off after it.
    const endsQuorum = wouldEndQuorum(world, host);
    declare(run, plan.undeclared, plan.cluster === undefined ? [] : [plan.cluster], operator);
    if (!world.isManual && last!.mode === 'join' && !plan.endsQuorum && endsQuorum && host.data!.clusterId === last!.successor)
      world.fail(`the undo on ${host.name} ends the quorum without saying so`);
    showUndo(run, last!, plan.cluster);
    Object.assign(last!, { state: 'undoing', owesStores: false, done: last!.done.filter((name) => !plan.again.includes(name)) });
    yield* perform(run, last!, undoOrder(shape(last!), last!));
  } else if (plan.action === 'join') {
    if (plan.start === 'take-back') {
      showAccount(world, plan.succession && world.host(joinHostOf(facts.command)).data, [
        ...onDisks(host, last!.old),
        ...unexpectedBackupOf(last!, run),
      ]);
      last!.state = 'undoing';
      yield* perform(run, last!, takeBackOrder(shape(last!), last!));
      earlier.push(...graphOf(last!.earlier).ancestryOf(last!.old?.clusterId).records);
    }
    const joining = { host: joinHostOf(facts.command), endpoint: plan.endpoint };
    const journal: ModelJournal =
      plan.start === 'resume' ? last! : { ...fresh(), mode: 'join', joining, old: host.data, earlier: [...earlier, ...withdrawnOn(host)] };
    yield* perform({ ...run, mayJoinParallel: plan.mayJoinParallel }, journal, joinOrder(shape(journal)));
  } else {
    const { clusters, running } = plan;
    const lost = declare(run, plan.undeclared, clusters, operator, plan.action === 'resume');
    checkSource(run, { plan, facts, source });
    if (plan.action === 'rebuild') checkStops(run, plan);
    const { verifiesInPlace } = world;
    const rebuild = { named: facts.command.named, hadQuorum: plan.quorum === 'yes', clusters, running, lost, verifiesInPlace };
    const journal: ModelRebuild =
      plan.action === 'resume'
        ? (last as ModelRebuild)
        : { ...fresh(), mode: 'rebuild', rebuild, old, earlier, source: source!, successions: [] };
    Object.assign(journal.rebuild, { clusters, running });
    journal.rebuild.lost = lostAfterResume(journal, lost);
    world.declaredBy.set(journal, [...(world.declaredBy.get(journal) ?? []), ...run.lost]);
    showRebuild(run, journal);
    Object.assign(journal, { state: 'running', done: journal.done.filter((name) => !plan.again.includes(name)) });
    yield* perform(run, journal, rebuildOrder(shape(journal), journal.rebuild));
    for (const { name } of othersOf(clusters)) run.print(`run \`etcd-warden recover --join ${host.name}\` on ${name}`);
  }
}

function showRebuild({ world, host, hasStore }: Run, { source, old, successor, rebuild: { clusters } }: ModelRebuild): void {
  const names = world.initial.map(({ name }) => name).filter((name) => name !== host.name);
  const seen = [
    ...onDisks(host, old, successor).filter(({ data }) => !data.includes(source)),
    ...names.map((name) => atAddress(world, host, name)),
    ...clusters.flatMap(({ clusterId = '', members }) => (members.length === 0 ? silentCluster(world, clusterId) : [])),
    ...inStore(world, hasStore),
  ];
  showAccount(world, source, seen);
  if (source !== old) showLaterWrites(world, source, seen);
}

function unexpectedBackupOf({ successor }: ModelJournal, { world, hasStore }: Pick<Run, 'world' | 'hasStore'>): Seen[] {
  const backup = world.store.backups.findLast(({ clusterId }) => clusterId === successor);
  return hasStore && backup !== undefined ? inStore(world, true, [backup]) : [];
}

function showUndo({ world, host, hasStore, lost }: Run, journal: ModelJournal, cluster: OldCluster | undefined): void {
  const declared = givenUpByUndo(journal, cluster, lost).map(({ name }) => declaredLost(world, name));
  if (!mayBeInUse(journal))
    return showAccount(world, journal.old, [
      ...(host.data === journal.old ? [] : onDisk(host)),
      ...unexpectedBackupOf(journal, { world, hasStore }),
      ...declared,
    ]);
  const others = othersOf(cluster === undefined ? [] : [cluster]).map(({ name }) => atAddress(world, host, name));
  showAccount(world, journal.old, [
    ...onDisk(host),
    ...declared,
    ...(journal.mode === 'join' ? [] : [...others, ...inStore(world, hasStore)]),
  ]);
}

/** Whatever serves with the ID of the old cluster has to stop, even if no member list has it. */
function checkStops({ world, host }: Run, { clusters: [old], running }: RebuildDecision): void {
  const serving = world.hosts.filter((each) => each !== host && responds(host, each) && each.data!.clusterId === old!.clusterId);
  const left = serving.find(({ name }) => !running.includes(name));
  if (left !== undefined) world.fail(`the recovery on ${host.name} lets ${left.name} keep serving`);
}

/** The screen names the source. Only writes after it may be lost, and `--latest` means the newest backup as of now. */
function checkSource({ world, host, hasStore }: Run, { plan, facts, source }: Planned<RebuildDecision>): void {
  const { named } = facts.command;
  const used = plan.action === 'resume' ? (host.journal as ModelRebuild).source : source!;
  const isUntouched = !host.isHeld && host.data === host.journal?.old;
  if (named === LATEST && hasStore && (plan.action === 'rebuild' || isUntouched) && !host.journal?.wasStopped) {
    if (used.writes !== world.store.backups.at(-1)!.writes) world.fail(`--latest on ${host.name} uses an older backup`);
  }
  const isUnacceptedAndEmpty = used.writes.length === 0 && !world.store.accepted.has(generationOf(used));
  if (named === LATEST && isUnacceptedAndEmpty) world.fail(`--latest on ${host.name} restores an emptied cluster`);
  if (named !== '' || plan.action === 'resume') return;
  const visible = [
    host,
    ...othersOf(plan.clusters.slice(0, 1)).flatMap(({ name, state }) => (state === 'responds' ? [world.host(name)] : [])),
  ];
  const newer = visible.find(
    ({ data }) =>
      data?.clusterId === used.clusterId &&
      (data.history === used.history || data === host.data) &&
      data.writes.some((write) => !used.writes.includes(write)),
  );
  if (newer !== undefined) world.fail(`${host.name} chooses data that lacks writes of ${newer.name}`);
}

function wouldEndQuorum(world: World, host: Host): boolean {
  const group = world.quorumOf(host);
  const seats = group?.[0]!.data!.members ?? [];
  const staying = seats.filter(({ name, learner }) => name !== host.name && !learner);
  const isVoter = seats.some(({ name, learner }) => name === host.name && !learner);
  return isVoter && staying.filter(({ name }) => group!.includes(world.host(name))).length <= staying.length / 2;
}

/** In the undo of a join, the ID of the joined cluster only permits this member to stop. The other members keep running. */
export function declaredOffBy({ journal }: Host, { mode, lost }: Pick<Command, 'mode' | 'lost'>): readonly string[] {
  const leavesCluster = mode === 'undo' && journal?.mode === 'join';
  return leavesCluster ? lost.filter((word) => word !== journal.successor) : lost;
}

/** @returns the names of the declared members */
function declare(
  { world, host, mode, lost }: Run,
  needed: readonly OldMember[],
  clusters: readonly OldCluster[],
  operator: Operator,
  isResumed = false,
): string[] {
  const known = lost.filter((word) => clusters.some(({ members }) => members.some(({ name }) => name === word)));
  const members = resolveLost(known, clusters, isResumed);
  const refusal = findUndeclared(needed, members);
  if (refusal !== undefined) throw refusal;
  // The own journal can name a cluster whose data was replaced since. Nobody turns off the host that runs the command for that.
  const hasBuilt = (each: Host, clusterId: string): boolean => each !== host && each.journal?.successor === clusterId;
  const hosts = declaredOffBy(host, { mode, lost }).flatMap((word) =>
    world.hosts.filter((each) => each.name === word || each.data?.clusterId === word || hasBuilt(each, word)),
  );
  for (const each of hosts.filter(({ isDead }) => !isDead)) {
    const { state } = members.find(({ name }) => name === each.name) ?? {};
    if (!operator.isHonest) world.endGuarantee('false declaration');
    else if (state === 'stopped' && each.journal?.mode !== 'rebuild' && each.journal?.successor === undefined && each.process === undefined)
      Object.assign(each, { onlyJoins: true, isStopped: true });
    else {
      world.note(`${each.name} is turned off`);
      world.bury(each);
    }
  }
  return members.map(({ name }) => name);
}

function* perform(run: Run, journal: ModelJournal, order: readonly StepName[]): Generator<void, void> {
  run.host.journal = journal;
  for (const name of order.filter((each) => !journal.done.includes(each))) {
    yield;
    if (name !== WAITING_STEP) journal.wasStopped = true;
    yield* runStep(name, journal, run);
    run.world.note(`${run.host.name}: ${name}`);
    yield;
    journal.done.push(name);
  }
  journal.state = journal.state === 'undoing' ? 'undone' : 'finished';
}
