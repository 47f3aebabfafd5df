/** One seeded story: disasters, operators who type any command on any host, and then an operator who follows the advice. */
import { WardenError } from '../../../src/errors.ts';
import { mergeSuccessions } from '../../../src/format/succession.ts';
import { graphOf } from '../../../src/format/succession-graph.ts';
import { effectiveRunOf, isUnfinished } from '../../../src/recover/decide/progress.ts';
import type { Command, CommandMode } from '../../../src/recover/decide/types.ts';
import { seeded } from '../random.ts';
import { acceptCluster, backUp, keepInsteadOfLost, ManualOperator, removeOthers, settle } from './by-hand.ts';
import { backupsOfferedIn } from './catalog.ts';
import { declaredOffBy, LATEST, type Operator, OWN_DATA, runCommand } from './command.ts';
import { withdrawnOn } from './facts.ts';
import { checkLosses, excuseLastCopy, onDisk, showAccount } from './screens.ts';
import { addAndPromote } from './steps.ts';
import { type Data, hasMajority, type Host, isPublic, World } from './world.ts';

const MOVES = 400;
const ADVICE_ROUNDS = 400;
/** Manual work can leave clusters that nothing relates to each other, so the advice need not unite them. */
const MANUAL_ADVICE_ROUNDS = 40;
const PLAIN: Command = { mode: 'recover', named: '', lost: [], survivors: [] };

const FAULTS = [
  'loses power',
  'is lost',
  'boots',
  'reboots',
  'kills recover',
  'changes sides',
  'reconnects all',
  'toggles the store',
  'loses its disk',
  'sees the others emptied',
] as const;
const WEIGHTED_FAULTS = FAULTS.flatMap((each) => (each === 'is lost' ? [each] : [each, each]));

export type Fault = (typeof FAULTS)[number] | 'stops etcd';

interface Typed {
  readonly host: Host;
  readonly command: Command;
}

/**
 * @param outcomes counts the decisions and the refusals by their rule
 * @throws Violation with the story
 */
export function simulate(seed: number, outcomes: Map<string, number>, { verifiesInPlace = false } = {}): void {
  const random = seeded(seed);
  const size = 1 + random.below(5);
  const seats = Array.from({ length: size }, (_, index) => ({ name: `n${index + 1}`, learner: index > 0 && random.below(8) === 0 }));
  const story = new Story(new World(random, seats), outcomes);
  story.world.verifiesInPlace = verifiesInPlace;
  story.world.note(
    `seed ${seed}${verifiesInPlace ? ', verified in place' : ''}: ${seats.map(({ name, learner }) => `${name}${learner ? ' (learner)' : ''}`).join(', ')}`,
  );
  const calm = 2 + random.below(40);
  const worksByHand = story.world.chance(40);
  for (let move = 0; move < MOVES; move++) {
    if (worksByHand && story.world.chance(2)) story.workByHand();
    else if (move < 12 ? story.world.chance(40) : random.below(calm * 3) === 0) story.causeFault();
    else if (story.world.chance(8)) story.typeSomething();
    else story.letTimePass();
    story.check();
  }
  if (story.world.isCovered) story.followAdvice();
  if (story.world.isCovered) story.checkEnd();
  for (const limit of story.world.limits) story.count(`limit: ${limit}`);
}

function* replaceMember(world: World, host: Host, other: Host): Generator<void, void> {
  world.note(`${host.name}# member replace`);
  showAccount(world, other.data, onDisk(host));
  try {
    yield* addAndPromote({ world, host }, other);
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    world.note(`${host.name}: ${error.message}`);
  }
}

/** The journal of an unfinished join has a second recovery. Its undo has started the first one's cluster, and reached no store. */
function hasMissedUndo(world: World, { journal }: Host): boolean {
  if (journal?.mode !== 'join' || journal.state !== 'running') return false;
  const running = world.quorums()[0]?.[0]?.data?.clusterId;
  const isRecovered = journal.earlier.some(({ successor }) => successor === running);
  const undone = world.hosts.flatMap(withdrawnOn).filter(({ predecessor }) => predecessor === running);
  const unstored = undone.filter(({ id }) => !world.store.records.some((stored) => stored.id === id));
  const inForce = journal.earlier.filter(({ withdrawn }) => withdrawn !== true);
  const reliesOnUndone = inForce.some(({ id }) => unstored.some((each) => each.id === id));
  return isRecovered && reliesOnUndone;
}

/** The limit excuses the refused joins, but no lost write. */
function endWithoutJoiners(world: World): void {
  const leader = world.quorums()[0]![0]!;
  if (settle(world, leader)) checkLosses(world, leader.data!);
  world.endGuarantee('unconnected hosts');
}

function isSame(one: Typed, other: Typed): boolean {
  if (one.host !== other.host || one.command.mode !== other.command.mode || one.command.named !== other.command.named) return false;
  return one.command === other.command || JSON.stringify(one.command) === JSON.stringify(other.command);
}

function sourcesIn(text: string): string[] {
  return [...[LATEST, OWN_DATA].filter((named) => text.includes(named)), ...backupsOfferedIn(text)];
}

/** @param args what follows `etcd-warden recover` */
export function parseCommand(args: string): Command {
  const joinHost = /--join (\S+)/.exec(args)?.[1];
  const mode: CommandMode = joinHost === undefined ? { mode: args.includes('--undo') ? 'undo' : 'recover' } : { mode: 'join', joinHost };
  const lost = /--lost (\S+)/.exec(args)?.[1]?.split(',') ?? [];
  return { ...PLAIN, ...mode, named: sourcesIn(args)[0] ?? '', lost };
}

export class Story {
  readonly world: World;
  readonly #outcomes: Map<string, number>;
  readonly #isHonest: boolean;
  /** The commands that the last messages have advised. */
  #advice: Typed[] = [];
  readonly #typed = new Map<Host, Command>();
  /** A message has advised `member replace` for these. */
  readonly #replaceable = new Set<Host>();
  /** The last hint, which may ask for more than `recover`. */
  #hint: { readonly host: Host; readonly text: string } | undefined;
  readonly #manual: ManualOperator;
  #disks: Data[] = [];

  constructor(world: World, outcomes: Map<string, number>) {
    this.world = world;
    this.#outcomes = outcomes;
    this.#isHonest = world.chance(75);
    this.write();
    this.#manual = new ManualOperator(world);
  }

  workByHand(): void {
    const action = this.#manual.act();
    if (action === undefined) return;
    this.count(action);
    this.#disks = [];
  }

  count(outcome: string): void {
    this.#outcomes.set(outcome, (this.#outcomes.get(outcome) ?? 0) + 1);
  }

  /** A story has a final cluster if all hosts that are left belong to one. */
  checkEnd(): void {
    const { world } = this;
    const [final = []] = world.quorums();
    const [leader] = final;
    if (leader === undefined || world.hosts.some((host) => !host.isDead && !final.includes(host))) return;
    if (!settle(world, leader)) return;
    checkLosses(world, leader.data!);
    this.count(world.isManual ? 'final cluster after manual work' : 'final cluster');
  }

  causeFault(): void {
    const { world } = this;
    const host = world.pick(world.hosts.filter(({ isDead }) => !isDead));
    if (host !== undefined) this.suffer(host, world.pick(WEIGHTED_FAULTS)!);
  }

  suffer(host: Host, fault: Fault): void {
    const { world } = this;
    const faults: Record<Fault, () => void> = {
      'stops etcd': () => void (host.isStopped = true),
      'loses power': () => world.powerOff(host),
      'is lost': () => world.bury(host),
      boots: () => void (host.isUp = true),
      reboots() {
        world.powerOff(host);
        host.isUp = true;
      },
      'kills recover': () => world.kill(host),
      'changes sides': () => void (host.side = 1 - host.side),
      'reconnects all': () => world.hosts.forEach((each) => (each.side = 0)),
      'toggles the store': () => void (host.reachesStore = !host.reachesStore),
      'loses its disk': () => void (host.journal === undefined && host.process === undefined && this.#wipe(host)),
      'sees the others emptied': () => this.#emptyMajority(host),
    };
    world.note(`${host.name} ${fault}`);
    const { data } = host;
    faults[fault]();
    const isDataGone = host.isDead || host.data === undefined;
    if (data !== undefined && isDataGone) excuseLastCopy(world, data);
  }

  #wipe(host: Host): void {
    this.#disks = this.#disks.filter((data) => data !== host.data);
    if (host.data !== undefined) host.destroyed.push(host.data);
    host.data = undefined;
  }

  /** The others start as a new cluster with the old IDs, and its clients pass the old revision. */
  #emptyMajority(kept: Host): void {
    const { world } = this;
    const others = world.hosts.filter((host) => host !== kept);
    const isUntouched = world.hosts.every(
      ({ journal, process, data }) => journal === undefined && process === undefined && data?.history === 0,
    );
    // Learners alone accept no write.
    const hasVoter = world.initial.some(({ name, learner }) => name !== kept.name && !learner);
    if (!isUntouched || others.length < 2 || !hasVoter) return;
    kept.isStopped = world.isTampered = true;
    const writes = Array.from({ length: world.random.below(2 * kept.data!.writes.length + 2) }, () => world.next());
    for (const host of others) {
      this.#wipe(host);
      host.data = { clusterId: 'c0', history: 1, index: writes.length + 1, writes, members: world.initial, records: [] };
    }
    // The schedule is often faster than the operator.
    if (world.store.backups.length > 0 && world.chance(50)) world.store.backups.push({ ...others[0]!.data! });
  }

  typeSomething(): void {
    const { world } = this;
    const advised = world.chance(60) ? world.pick(this.#advice) : undefined;
    if (advised !== undefined) return this.type(advised);
    const host = world.pick(world.hosts)!;
    const others = world.hosts.filter((each) => each !== host);
    const unreachable = others.filter((each) => !each.isUp || each.side !== host.side).map(({ name }) => name);
    const lost = world.chance(50) ? unreachable : [];
    const commands: Command[] = [
      { ...PLAIN, lost },
      { ...PLAIN, lost, named: world.pick([LATEST, LATEST, OWN_DATA])! },
      this.#typed.get(host) ?? PLAIN,
      this.#typed.get(host) ?? PLAIN,
      { ...PLAIN, mode: 'undo' },
      ...others
        .slice(world.random.below(others.length + 1))
        .slice(0, 1)
        .map(({ name }): Command => ({ ...PLAIN, mode: 'join', joinHost: name })),
    ];
    if (world.chance(10) && host.journal === undefined && isPublic(host) && others.some(({ journal }) => journal?.state === 'running')) {
      this.suffer(host, 'stops etcd');
    } else this.type({ host, command: world.pick(commands)! });
  }

  type({ host, command }: Typed, isHonest = this.#isHonest): void {
    const { world } = this;
    if (!host.isUp || host.process !== undefined || (host.onlyJoins && command.mode !== 'join')) return;
    const joinHost = command.mode === 'join' ? command.joinHost : undefined;
    if (joinHost === host.name) return;
    if (joinHost === 'HOST') world.fail('the advice names no host');
    this.#typed.set(host, command);
    const { mode, named, lost } = command;
    world.note(`${host.name}# ${[mode, joinHost, named, lost.length > 0 ? `--lost ${lost.join()}` : ''].filter(Boolean).join(' ')}`);
    const operator: Operator = {
      isHonest,
      print: (text) => {
        const all = [...this.#advice.slice(-6), ...this.#commandsIn(text, { host, command })];
        this.#advice = all.filter((each, index) => all.findIndex((other) => isSame(each, other)) === index);
        if (text.includes('member replace')) this.#replaceable.add(host);
        this.#hint = { host, text };
      },
      count: (outcome) => this.count(outcome),
    };
    host.process = runCommand(world, host, command, operator);
    this.advance(host);
  }

  /** Reads a hint as an operator would: commands in backquotes, the host after them, and flags to add. */
  #commandsIn(text: string, { host, command }: Typed): Typed[] {
    const spelled = Array.from(text.matchAll(/`etcd-warden recover([^`]*)`(?: on (n\d))?/g), ([, args = '', where]): Typed => {
      return { host: where === undefined ? host : this.world.host(where), command: parseCommand(args) };
    });
    const added = [
      ...Array.from(text.matchAll(/add --lost ([\w,]*\w)/g), ([, names]) => ({ lost: [...command.lost, ...names!.split(',')] })),
      ...(command.mode === 'recover' ? sourcesIn(text).map((named) => ({ named })) : []),
      ...(/same command|then again/.test(text) ? [{}] : []),
    ];
    return [...spelled, ...added.map((flags) => ({ host, command: { ...command, ...flags } }))];
  }

  advance(host: Host): void {
    if (host.process?.next().done === true) this.world.kill(host);
    if (isPublic(host) && host.journal?.mode === 'join' && host.data!.clusterId === host.journal.successor) host.onlyJoins = false;
    for (const group of this.world.quorums()) this.world.commit(group);
  }

  letTimePass(): void {
    const { world } = this;
    const host = world.pick(world.hosts.filter(({ process }) => process !== undefined));
    if (host !== undefined) this.advance(host);
    if (world.chance(20)) this.write();
  }

  /** The daemon backs up the cluster that continues the backups. After a rollback, a manual restore or an empty start, it opens a generation. */
  write(): void {
    const { world } = this;
    for (const group of world.quorums()) {
      const write = world.next();
      world.commit(group, { writes: [...group[0]!.data!.writes, write] });
      world.acknowledged.push(write);
      world.note(`${group[0]!.name} acknowledges write ${write}`);
      const { data, reachesStore } = group[0]!;
      const last = world.store.backups.at(-1) ?? { clusterId: 'c0', history: 0 };
      const continues = last.clusterId === data!.clusterId && last.history === data!.history;
      const isNew =
        data!.history > last.history &&
        (world.isManual || world.store.backups.length > 0) &&
        !graphOf(mergeSuccessions(world.store.records)).isSuperseded(data!.clusterId);
      if (reachesStore && (continues || isNew) && world.chance(20)) backUp(world, data!);
    }
  }

  check(): void {
    const { world } = this;
    const quorums = world.quorums();
    for (const group of quorums) world.commit(group);
    if (quorums.length > 1) this.#checkWritable(quorums);
    const present: Data[] = [];
    for (const { data, aside } of world.hosts) {
      if (data !== undefined) present.push(data);
      for (const each of aside) present.push(each);
    }
    if (this.#disks.some((data, index) => data !== present[index] && !present.includes(data))) world.fail('data was deleted');
    this.#disks = present;
  }

  #checkWritable(quorums: readonly Host[][]): void {
    const { world } = this;
    if (!world.isCovered || world.isManual) return;
    const clusterIds = quorums.map(([first]) => first!.data!.clusterId);
    const unseen = clusterIds.flatMap((id) => world.unseenBy.get(id) ?? []);
    const withoutUnseen = quorums.map((group) => group.filter(({ data }) => !unseen.includes(data!)));
    if (withoutUnseen.filter((group) => group.length > 0 && hasMajority(group)).length < 2) return world.endGuarantee('unseen members');
    const [other, ...more] = clusterIds.filter((id) => !world.unawareOfUndo.has(id));
    if (other !== 'c0' || more.length > 0 || clusterIds.length > 2) world.fail(`two writable clusters: ${clusterIds.join(' and ')}`);
    world.endGuarantee('unconnected hosts');
  }

  endFaults(): void {
    this.world.note('the faults end');
    this.#hint = undefined;
    for (const host of this.world.hosts) if (!host.isDead) Object.assign(host, { isUp: true, side: 0, reachesStore: true });
    this.check();
  }

  /** @returns whether `member replace` was advised for this host, and can run */
  replace(host: Host): boolean {
    const { world } = this;
    const [other] = world.quorums()[0] ?? [];
    if (other === undefined || !this.#replaceable.delete(host) || world.quorumOf(host) !== undefined) return false;
    Object.assign(host, { journal: undefined, process: replaceMember(world, host, other) });
    return true;
  }

  /** Takes the advice to stop etcd, to accept a cluster, or to remove members. */
  followHint(): void {
    const { world } = this;
    if (this.#hint === undefined) return;
    const { host, text } = this.#hint;
    this.#hint = undefined;
    if (text.includes('member remove') && host.journal?.state === 'undoing') removeOthers(world, host);
    const isAwaited = world.hosts.some(
      ({ journal }) => journal?.mode === 'rebuild' && journal.state === 'running' && journal.rebuild.running.includes(host.name),
    );
    if (isAwaited && text.includes('stop etcd on this host')) this.suffer(host, 'stops etcd');
    const [, lost, kept] = /cluster (\w+) is off and stays off, run `etcd-warden doctor` on a host of cluster (\w+)/.exec(text) ?? [];
    if (lost !== undefined && kept !== undefined) keepInsteadOfLost(world, kept, lost);
    const name = /stop etcd on (n\d)/.exec(text)?.[1];
    if (name === undefined) return;
    if (world.chance(50)) this.suffer(world.host(name), 'stops etcd');
    else if (text.includes('accept-cluster') && acceptCluster(world, world.host(name))) world.note(`${name}# accept-cluster`);
  }

  /** The operator declares only what is true, and picks any of the advised commands. */
  followAdvice(): void {
    const { world } = this;
    this.endFaults();
    const alive = (): Host[] => world.hosts.filter(({ isDead }) => !isDead);
    const hasData = (): boolean =>
      world.store.backups.length > 0 || alive().some(({ data, journal }) => (data ?? journal?.old) !== undefined);
    const outsiders = (): Host[] =>
      alive().filter((host) => world.quorums()[0]?.includes(host) !== true || isUnfinished(effectiveRunOf(host.journal)));
    for (let round = 0; outsiders().length > 0 && hasData() && world.isCovered; round++) {
      if (world.isManual && round === MANUAL_ADVICE_ROUNDS) return;
      if (round === ADVICE_ROUNDS && outsiders().every((host) => hasMissedUndo(world, host))) return endWithoutJoiners(world);
      if (round === ADVICE_ROUNDS) world.fail('the advice does not end in a healthy cluster');
      // The operator knows by now which hosts are needed.
      for (const host of world.hosts) host.onlyJoins = false;
      const advised = world.chance(70) ? this.#advice.splice(world.random.below(this.#advice.length || 1), 1)[0] : undefined;
      const next = advised ?? { host: world.pick(outsiders())!, command: PLAIN };
      const declared = declaredOffBy(next.host, next.command);
      const declaresRunning = world.hosts.some(
        (host) => isPublic(host) && declared.some((word) => [host.name, host.data!.clusterId].includes(word)),
      );
      // The operator presses Ctrl-C first.
      if (world.chance(50) && next.host.process !== undefined) this.suffer(next.host, 'kills recover');
      const isReplacing = this.replace(next.host);
      if (!isReplacing && !declaresRunning) this.type(next, true);
      this.followHint();
      for (let move = 0; move < 20 && world.hosts.some(({ process }) => process !== undefined); move++) {
        for (const host of world.hosts.filter(({ process }) => process !== undefined)) this.advance(host);
        this.check();
      }
    }
  }
}
