/** What each step does to a modelled StatefulSet. At each `yield`, clients write, and the command can be killed. */
import { WardenError } from '../../../../src/errors.ts';
import { yieldsToQuorum } from '../../../../src/recover/decide/gates.ts';
import type { PodRebuildStepName, PodUndoStepName } from '../../../../src/recover/decide/types.ts';
import { historyMarkOf } from '../../../../src/recover/decide/pods/progress.ts';
import { findRivalAtStart } from '../../../../src/recover/decide/pods/recover.ts';
import type { PodFacts, VolumeBefore } from '../../../../src/recover/decide/pods/types.ts';
import { findOvertaker, needsNewPvc } from '../../../../src/recover/decide/pods/volumes.ts';
import { readPods, readSurroundings, volumeOf } from './facts.ts';
import { type ModelRun, type Pod, renewVolume, revisionOf, type SetWorld } from './world.ts';

type Work = Generator<void, void>;

function surprise(message: string): WardenError {
  return new WardenError('surprise', message, { hint: 'Run the same command again, or `etcd-warden recover --undo`' });
}

/** @param shown the pods as the screen has shown them */
export function* runStep(name: PodRebuildStepName | PodUndoStepName, world: SetWorld, run: ModelRun, shown: readonly PodFacts[]): Work {
  if (name.endsWith('pause-gitops') && !world.isPaused) {
    run.paused = ['Argo CD'];
    world.isPaused = true;
  } else if (name.endsWith('keep-claims')) {
    run.retention = 'Delete';
    world.deletesPvcs = false;
  } else if (name.endsWith('resume-gitops')) {
    if (run.paused.length > 0) world.isPaused = false;
    if (run.retention !== undefined) world.deletesPvcs = true;
    Object.assign(run, { paused: [], retention: undefined });
  } else if (name.endsWith('stop-etcd')) stop(world, run);
  else if (name === 'replace-claims') replacePvcs(world, run, shown);
  else if (name === 'restore') yield* restore(world, run, shown);
  else if (name === 'copy') yield* copy(world, run);
  else if (name === 'start-etcd') yield* start(world, run);
  else if (name === 'check' || name === 'record') requireSuccessor(world, run);
  else if (name === 'backup' && world.quorum() !== undefined) world.backups.push(world.quorum()!.data);
  else if (name === 'undo-restore') yield* putBack(world, run);
  else if (name === 'undo-start-etcd') startOld(world, run);
}

function stop(world: SetWorld, run: ModelRun): void {
  const quorum = world.quorum();
  const hasReturned = quorum !== undefined && quorum.data.clusterId !== run.successor;
  if (run.state === 'running' && yieldsToQuorum(run) && hasReturned) throw surprise('the old cluster has a quorum again');
  if (world.deletesPvcs) world.fail('the scale-down deletes the PVCs');
  if (world.hasGitOps && !world.isPaused) world.fail('GitOps starts the pods again');
  world.replicas = 0;
}

function replacePvcs(world: SetWorld, run: ModelRun, shown: readonly PodFacts[]): void {
  for (const { name } of shown.filter(needsNewPvc)) {
    const isOther = ([member]: readonly [string, unknown]): boolean => member !== name;
    run.oldData = Object.fromEntries(Object.entries(run.oldData).filter(isOther));
    run.before &&= Object.fromEntries(Object.entries(run.before).filter(isOther));
    renewVolume(world.pod(name));
  }
}

function beforeOf({ data, aside }: Pod): VolumeBefore {
  const hasData = data !== undefined;
  return { hasData, isEmpty: !hasData, index: data?.index.toString(), clusterId: data?.clusterId, movedBefore: [...aside.keys()] };
}

function inspect(pod: Pod, world: SetWorld): VolumeBefore {
  return { ...beforeOf(pod), history: historyMarkOf(volumeOf(pod, world)) };
}

function movedByRun(pod: Pod, run: ModelRun): string[] {
  const { movedBefore } = run.before?.[pod.name] ?? beforeOf(pod);
  return [...pod.aside.keys()].filter((path) => !movedBefore.includes(path));
}

function oldDataOf(pod: Pod, run: ModelRun): string[] {
  const moved = movedByRun(pod, run);
  return pod.aside.get(moved[0] ?? '')?.clusterId === run.successor ? [] : moved;
}

/** An undo puts one volume back after the other. Returns the writes of the old data that it has yet to reach. */
export function returningWrites({ journal, pods }: SetWorld): readonly number[] {
  if (journal?.state !== 'undoing') return [];
  return pods.filter(({ isNodeUp }) => isNodeUp).flatMap((pod) => pod.aside.get(movedByRun(pod, journal)[0] ?? '')?.writes ?? []);
}

function requireWritable(world: SetWorld, pod: Pod): void {
  if (world.replicas > 0) world.fail(`the data of ${pod.name} is replaced while the pods run`);
  if (!pod.hasVolume || !pod.isNodeUp) world.fail(`${pod.claim} cannot be mounted`);
}

function* restore(world: SetWorld, run: ModelRun, shown: readonly PodFacts[]): Work {
  if (findOvertaker(run, shown, readPods(world)) !== undefined) throw surprise('a pod has received newer data');
  run.before = { ...Object.fromEntries(world.pods.map((pod) => [pod.name, inspect(pod, world)])), ...run.before };
  run.successor ??= world.newClusterId();
  yield;
  const builder = world.pod(run.builder);
  requireWritable(world, builder);
  if (builder.data?.clusterId !== run.successor) {
    putOldDataBack(builder, run);
    const source = run.backup ?? builder.data;
    if (source === undefined) throw surprise('the source is gone');
    run.built = { clusterId: run.successor, history: world.next(), index: 1, writes: source.writes };
    world.replaceData(builder, run.built);
  }
  yield;
  run.restoreRecord = { revision: revisionOf(run.built!) };
  run.oldData[builder.name] = oldDataOf(builder, run);
  // One write of the journal records all of this.
  run.done.push('restore');
}

function* copy(world: SetWorld, run: ModelRun): Work {
  for (const pod of world.pods) {
    requireWritable(world, pod);
    if (pod.data?.clusterId === run.successor) continue;
    if (world.pod(run.builder).data !== run.built) throw surprise('the database has changed');
    run.before = { [pod.name]: inspect(pod, world), ...run.before };
    putOldDataBack(pod, run);
    world.replaceData(pod, run.built);
    yield;
  }
  for (const pod of world.pods.filter(({ name }) => name !== run.builder)) run.oldData[pod.name] = oldDataOf(pod, run);
}

function* start(world: SetWorld, run: ModelRun): Work {
  const rival = findRivalAtStart(readSurroundings(world, run), run);
  if (rival !== undefined) throw rival.refusal;
  const isComplete = world.pods.every(({ data }) => data?.clusterId === run.successor);
  if (!isComplete && run.mayHaveServed !== true) world.fail('a pod starts without the new data');
  run.mayHaveServed = true;
  yield;
  scaleUp(world, run, world.pods.length);
}

function requireSuccessor(world: SetWorld, { successor }: ModelRun): void {
  if (world.quorum()?.data.clusterId !== successor) world.fail('the run waits for a cluster that cannot start');
}

function startOld(world: SetWorld, run: ModelRun): void {
  if (world.replicas > run.replicas) world.fail('the undo stops pods that an operator has started');
  scaleUp(world, run, run.replicas);
}

function scaleUp(world: SetWorld, { rebuild }: ModelRun, replicas: number): void {
  const isRival = world.rivals.some(({ predecessors }) => rebuild.clusters.some(({ clusterId }) => predecessors.includes(clusterId!)));
  if (isRival) world.fail('the pods start beside a rival');
  world.replicas = replicas;
}

/** As in the product, whatever was moved aside first since the stop counts as the old data. */
function putOldDataBack(pod: Pod, run: ModelRun): void {
  const moved = run.before?.[pod.name]?.hasData === true ? movedByRun(pod, run) : [];
  if (moved[0] !== undefined) pod.data = pod.aside.get(moved[0]);
  for (const path of moved) pod.aside.delete(path);
}

function* putBack(world: SetWorld, run: ModelRun): Work {
  for (const pod of world.pods) {
    if (!pod.hasVolume) renewVolume(pod);
    if (!pod.isNodeUp) continue;
    requireWritable(world, pod);
    const { isEmpty } = run.before?.[pod.name] ?? beforeOf(pod);
    putOldDataBack(pod, run);
    if (isEmpty || pod.data?.clusterId === run.successor) pod.data = undefined;
    yield;
  }
}
