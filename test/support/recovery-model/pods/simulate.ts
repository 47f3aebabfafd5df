/** One seeded story of a StatefulSet: disasters, work by hand, any command at any time, and then an operator who follows the advice. */
import { WardenError } from '../../../../src/errors.ts';
import { CLAIM_SCHEMA } from '../../../../src/format/claim.ts';
import type { SetCommand } from '../../../../src/recover/decide/pods/types.ts';
import { seeded } from '../../random.ts';
import { backupsOfferedIn } from '../catalog.ts';
import { execute, planOn } from './command.ts';
import { returningWrites } from './steps.ts';
import { type Data, FIRST_ID, type Pod, renewVolume, SetWorld } from './world.ts';

const MOVES = 30;
const ADVICE_ROUNDS = 60;
const PLAIN: SetCommand = { mode: 'recover', named: '', lost: [], wanted: undefined };
const UNDO: SetCommand = { ...PLAIN, mode: 'undo' };

/** What happens between two commands. */
const EVENTS: Readonly<Record<string, (world: SetWorld, pod: Pod) => unknown>> = {
  'a data directory is removed': (_, pod) => (pod.data = undefined),
  'a volume is replaced': (_, pod) => renewVolume(pod),
  'a PVC is deleted': (_, pod) => Object.assign(pod, { hasVolume: false, data: undefined, aside: new Map() }),
  'a node goes down': (_, pod) => (pod.isNodeUp = false),
  'all nodes are up': ({ pods }) => pods.forEach((pod) => (pod.isNodeUp = true)),
  'a backup is taken': (world) => world.backups.push(world.quorum()?.data ?? world.backups.at(-1)!),
  'kubectl scale to 0': (world) => (world.replicas = 0),
  'kubectl scale up': (world) => (world.replicas = world.pods.length),
  'old data is cleaned up': (world) => world.pods.forEach(({ aside }) => world.chance(70) && aside.clear()),
  'the printed plan is followed': (world) => restoreByHand(world, world.newClusterId(), world.backups.at(-1)!),
  'etcdutl snapshot restore with the first token': (world) => restoreByHand(world, FIRST_ID, world.pick(world.backups)),
  '--force-new-cluster, and the others join': (world, { data }) => data && restoreByHand(world, data.clusterId, data, data.index + 1),
  'empty pods form a cluster'(world) {
    const data = { clusterId: FIRST_ID, history: world.next(), index: 1, writes: [] };
    for (const pod of world.pods) if (pod.hasVolume) pod.data ??= data;
    world.replicas = world.pods.length;
  },
  'all volumes are lost, and the next Job backs up the empty cluster'(world) {
    const data = { clusterId: FIRST_ID, history: world.next(), index: 1, writes: [] };
    for (const pod of world.pods) {
      renewVolume(pod);
      pod.data = data;
    }
    world.replicas = world.pods.length;
    world.backups.push(data);
  },
  'the cluster is recovered elsewhere'(world, { data }) {
    const claim = { schema: CLAIM_SCHEMA, serial: 1, time: 'then', clientUrl: 'https://elsewhere:2379' };
    world.rivals = [{ ...claim, successor: world.newClusterId(), predecessors: [data?.clusterId ?? FIRST_ID] }];
  },
};
const NAMED_EVENTS = Object.entries(EVENTS);

function restoreByHand(world: SetWorld, clusterId: string, { writes }: Data, index = 1): void {
  const data = { clusterId, history: world.next(), index, writes };
  const keepsOldData = world.chance(60);
  for (const pod of world.pods.filter(({ hasVolume, isNodeUp }) => hasVolume && isNodeUp)) {
    if (keepsOldData) world.replaceData(pod, data);
    else pod.data = data;
  }
  world.replicas = world.pods.length;
}

/**
 * @param outcomes counts the decisions, and the refusals by their rule
 * @throws Violation with the story
 */
export function simulatePods(seed: number, outcomes: Map<string, number>): void {
  const random = seeded(seed);
  const world = new SetWorld(random, [1, 3, 3, 3, 5][random.below(5)]!);
  const { deletesPvcs } = world;
  const operator = new Operator(world, outcomes);
  world.note(`seed ${seed}: ${world.pods.length} pods`);
  for (let move = 0; move < MOVES; move++) {
    if (world.chance(50)) operator.typeSomething();
    else causeEvent(world);
    if (world.chance(60)) world.write();
  }
  operator.followAdvice();
  if (world.isPaused || world.deletesPvcs !== deletesPvcs) world.fail('the settings were not put back');
}

function causeEvent(world: SetWorld): void {
  const [name, event] = world.pick(NAMED_EVENTS);
  const pod = world.pick(world.pods);
  world.note(event.length > 1 ? `${name} (${pod.name})` : name);
  event(world, pod);
}

class Operator {
  readonly #world: SetWorld;
  readonly #outcomes: Map<string, number>;
  /** The commands that the last message has advised. */
  #advice = [PLAIN];

  constructor(world: SetWorld, outcomes: Map<string, number>) {
    this.#world = world;
    this.#outcomes = outcomes;
  }

  typeSomething(): void {
    const world = this.#world;
    const any = [PLAIN, UNDO, UNDO, { ...PLAIN, named: '--latest' }, fromVolume(world.pick(world.pods).claim)];
    this.#type(world.pick(world.chance(50) ? this.#advice : any), world.pick([0, 8, 15]));
  }

  followAdvice(): void {
    const world = this.#world;
    world.note('the faults end');
    for (let round = 0; round < ADVICE_ROUNDS; round++) {
      const isHealthy = this.#type(world.pick(this.#advice), 0);
      if (isHealthy && world.quorum()?.pods.length !== world.pods.length) world.fail('a broken cluster is called healthy');
      if (isHealthy) return;
    }
    world.fail('the advice does not end in a healthy cluster');
  }

  /** @returns whether the command has found nothing broken */
  #type(command: SetCommand, killPercent: number): boolean {
    const world = this.#world;
    world.note(`# ${command.mode} ${command.named} ${command.lost.map((word) => `--lost ${word}`).join(' ')}`);
    this.#advice = [PLAIN];
    try {
      const plan = planOn(world, command);
      this.#count(plan.action);
      const isHealthy = plan.action === 'none' && plan.why === 'healthy';
      if (isHealthy && world.isEmptied(world.quorum()?.data)) world.fail('an emptied cluster is called healthy');
      if (plan.action === 'none') return isHealthy;
      if (!this.#run(execute(world, plan, command), killPercent)) this.#advice = [command];
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      world.note(`  ${error.message}; ${error.hint}`);
      if ('rule' in error) this.#count(String(error.rule));
      const advised = commandsIn(error.hint ?? '', command);
      if (advised.length > 0) this.#advice = advised;
    }
    return false;
  }

  /** Checks after each move that every write is still in a pod, or was covered by a screen. @returns false after a kill */
  #run(work: Generator<void, void>, killPercent: number): boolean {
    const world = this.#world;
    for (;;) {
      const before = world.pods.map(({ data }) => data);
      const { done } = work.next();
      checkReplaced(world, before);
      if (done === true) return true;
      if (world.chance(15)) world.write();
      if (world.chance(killPercent)) {
        world.note('  killed');
        return false;
      }
    }
  }

  #count(outcome: string): void {
    const name = `pods ${outcome}`;
    this.#outcomes.set(name, (this.#outcomes.get(name) ?? 0) + 1);
  }
}

/** @param before the data of each pod before the last move */
function checkReplaced(world: SetWorld, before: readonly (Data | undefined)[]): void {
  const replaced = before.filter((data) => world.pods.every((pod) => pod.data !== data));
  const uncovered = replaced.flatMap((data) => data?.writes ?? []).filter((write) => !world.covered.writes.has(write));
  const dropped = uncovered.filter((write) => !world.hasWrite(write) && !returningWrites(world).includes(write));
  if (dropped.length > 0) world.fail(`the writes ${dropped.join(', ')} are dropped without saying so`);
}

function fromVolume(claim: string): SetCommand {
  return { ...PLAIN, named: `--from-data-dir ${claim}`, wanted: claim };
}

/** Reads a hint as an operator would. */
function commandsIn(hint: string, typed: SetCommand): SetCommand[] {
  const commands = Array.from(hint.matchAll(/--from-data-dir ([\w-]+)/g), ([, claim]) => ({ ...fromVolume(claim!), lost: typed.lost }));
  for (const [, words] of hint.matchAll(/add --lost ([\w,-]+)/g)) commands.push({ ...typed, lost: [...typed.lost, ...words!.split(',')] });
  for (const named of backupsOfferedIn(hint)) commands.push({ ...PLAIN, named, lost: typed.lost });
  if (hint.includes('--undo')) commands.push(UNDO);
  if (hint.includes('--latest')) commands.push({ ...PLAIN, named: '--latest' });
  if (hint.includes('`etcd-warden recover`')) commands.push(PLAIN);
  if (hint.includes('same command')) commands.push(typed);
  return commands;
}
