/** Runs one `recover --statefulset` in the model, through the real decision, account and order of steps. */
import type { GivenUp, LossAccount } from '../../../../src/restore/loss/account/types.ts';
import { decide } from '../../../../src/recover/decide/decide.ts';
import { resolveLost } from '../../../../src/recover/decide/lost-flag.ts';
import { declarationsOf } from '../../../../src/recover/decide/pods/declarations.ts';
import { rebuildOrder, RELEASE_ORDER, reopened, undoOrder } from '../../../../src/recover/decide/pods/progress.ts';
import type { SetChange, SetCommand, SetFacts, SetPlan, SetRebuild, Verdict } from '../../../../src/recover/decide/pods/types.ts';
import { isUnfinished } from '../../../../src/recover/decide/progress.ts';
import { readPods, readSurroundings, readVerdict, shapeOf } from './facts.ts';
import { runStep } from './steps.ts';
import { type Data, type ModelRun, renewVolume, type SetWorld } from './world.ts';

type Work = Generator<void, void>;

/** @throws WardenError a refusal */
export function planOn(world: SetWorld, command: SetCommand): SetPlan {
  const verdicts = new Map<string, Verdict>();
  let facts: SetFacts = { command, set: shapeOf(world), journal: world.journal, verdicts };
  for (;;) {
    const decision = decide(facts);
    if (decision.action === 'refuse') throw decision;
    if (decision.action !== 'gather') return decision;
    if (decision.fact === 'verdict') verdicts.set(decision.member, readVerdict(world, world.pod(decision.member), command));
    else if (decision.fact === 'pods') facts = { ...facts, pods: readPods(world) };
    else if (decision.fact === 'written') facts = { ...facts, written: { kind: 'unknown' } };
    else facts = { ...facts, surroundings: readSurroundings(world, world.journal!) };
  }
}

/** @throws WardenError a refusal, or the failure of a step */
export function* execute(world: SetWorld, plan: SetChange, command: SetCommand): Work {
  confirm(world, plan, command);
  const last = world.journal!;
  const shape = shapeOf(world);
  if (plan.action === 'repair') {
    const pod = world.pod(plan.member);
    const { data } = world.quorum()!;
    if (!pod.hasVolume || !pod.isNodeUp) renewVolume(pod);
    world.replaceData(pod, data);
    yield;
    world.journal = undefined;
  } else if (plan.action === 'release') {
    yield* perform(world, last, RELEASE_ORDER);
    world.journal = undefined;
  } else if (plan.action === 'undo') {
    yield* perform(world, reopened(last, plan), undoOrder(shape, last));
  } else {
    const run = plan.action === 'resume' ? reopened(last, plan) : newRun(world, plan, command);
    yield* perform(world, run, rebuildOrder(shape, readPods(world), run));
  }
}

function confirm(world: SetWorld, plan: SetChange, { lost }: SetCommand): void {
  const { clusters, findRefusal } = declarationsOf(plan, readPods(world), world.journal);
  const refusal = findRefusal(resolveLost(lost, clusters));
  if (refusal !== undefined) throw refusal;
  // The operator ends the rivals that the command declares lost.
  world.rivals = world.rivals.filter(({ successor }) => !lost.includes(successor));
  const continues = plan.action === 'resume' || (plan.action === 'undo' && world.journal?.state === 'undoing');
  if (!continues) world.covered = { writes: new Set(), histories: new Set() };
  readScreen(world, plan.loss);
}

/** A line covers only the writes of the history that it names, after the revision that it names. */
function readScreen(world: SetWorld, { givenUp }: LossAccount): void {
  for (const line of givenUp) {
    world.note(`  lost: ${line.message}`);
    const data = dataOf(world, line);
    if (data === undefined) continue;
    for (const write of data.writes.slice(Number(line.after ?? 1) - 1)) world.covered.writes.add(write);
    if (/from now on|can still add/.test(line.message)) world.covered.histories.add(data.history);
  }
}

function dataOf({ backups, pods, journal }: SetWorld, { kind, name }: GivenUp): Data | undefined {
  if (kind === 'backup') return backups[Number(name)];
  if (name.startsWith('the source')) return journal?.built;
  return pods.find(({ claim }) => claim === name)?.data;
}

function newRun(world: SetWorld, { member, clusters, histories }: SetRebuild, { named, lost }: SetCommand): ModelRun {
  const unfinished = isUnfinished(world.journal) ? world.journal : undefined;
  const kind = histories.kept.kind === 'backup' ? 'backup' : 'disk';
  const backup = kind === 'backup' ? world.backups[Number(histories.kept.name)] : undefined;
  if (world.isEmptied(backup)) world.fail('the backup of an emptied cluster is restored');
  return {
    mode: 'rebuild',
    state: 'running',
    done: [],
    rebuild: { named, hadQuorum: world.quorum() !== undefined, clusters, lost: [], running: [], source: { kind } },
    builder: member,
    lostAs: lost,
    hasStores: true,
    histories,
    backup,
    replicas: world.replicas === 0 ? (unfinished?.replicas ?? 0) : world.replicas,
    retention: unfinished?.retention,
    paused: unfinished?.paused ?? [],
    oldData: {},
  };
}

function* perform(world: SetWorld, run: ModelRun, order: readonly Parameters<typeof runStep>[0][]): Work {
  const shown = readPods(world);
  world.journal = run;
  for (const name of order.filter((each) => !run.done.includes(each))) {
    yield;
    world.note(`  ${name}`);
    yield* runStep(name, world, run, shown);
    yield;
    run.done.push(name);
  }
  run.state = run.state === 'undoing' ? 'undone' : 'finished';
}
