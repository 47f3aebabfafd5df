/** What the steps do that rebuild the cluster of a StatefulSet, and those that take that back. `decide/pods/progress.ts` orders them. */
import { WardenError } from '../../errors.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { StepNote } from '../../member/procedure.ts';
import { yieldsToQuorum } from '../decide/gates.ts';
import type { PodRebuildStepName, PodUndoStepName } from '../decide/types.ts';
import { contentOf } from '../decide/pods/progress.ts';
import type { VolumeBefore } from '../decide/pods/types.ts';
import { findOvertaker, needsNewPvc } from '../decide/pods/volumes.ts';
import { Refusal } from '../decide/refusal.ts';
import { successorOf } from '../rebuild.ts';
import type { RecoveryStep, StepWork } from '../run/runner.ts';
import { unitOf } from '../../platform/statefulset/read.ts';
import { addSuccessions } from '../succession/records.ts';
import { isPaused, labelOf, setPaused } from './gitops.ts';
import type { Helper } from './helpers.ts';
import { builtOf, type PodJournal } from './journal.ts';
import { podNamed } from './plan.ts';
import type { ExaminedPod } from './pod-state.ts';
import { createPvcs, listPods, releaseClaims, requireScaledDown, retainVolumes, scale, stopPods } from './pods.ts';
import type { Session } from './session.ts';
import { whileStarting } from './start-watch.ts';

export interface PodRun extends Session {
  /** As the screen has shown them. */
  readonly pods: readonly ExaminedPod[];
  readonly loss: LossAccount;
}

export type PodStep = RecoveryStep<PodJournal, PodRun>;
type Work = StepWork<PodJournal, PodRun>;

const RETENTION_TITLE = 'put the retention policy of the PVCs back';

export function rebuildWorkOf({ pods, gitOps, shape }: PodRun, { builder, retention }: PodJournal): Record<PodRebuildStepName, Work> {
  const builderPvc = pvcsOf(pods.filter(({ name }) => name === builder));
  const otherPvcs = pvcsOf(pods.filter(({ name }) => name !== builder));
  const controllers = gitOps.pausable.map(labelOf);
  const putBackTitles = controllers.map((label) => `resume ${label}`);
  if (shape.deletesPvcs || retention !== undefined) putBackTitles.push(RETENTION_TITLE);
  return {
    'pause-gitops': { title: `pause ${controllers.join(' and ')}`, run: pauseGitOps },
    'keep-claims': { title: 'retain the PVCs, which a scale-down would delete', run: retainPvcs },
    'stop-etcd': { title: 'stop all etcd pods', run: stopUnlessQuorum },
    'replace-claims': { title: `create the PVCs ${pvcsOf(pods.filter(needsNewPvc))} anew`, run: replacePvcs },
    restore: { title: `build the new data on ${builderPvc}, and keep the old data next to it`, run: restore },
    copy: { title: `copy it to ${otherPvcs} in the same way`, run: copy },
    'start-etcd': { title: `scale the StatefulSet to ${pods.length}`, run: startWithoutRival },
    check: { title: 'verify the data of every member', run: check },
    record: { title: 'record in etcd that the new cluster supersedes the old one', run: record },
    publish: { title: 'record that in the stores too', run: inStores('publish') },
    'resume-gitops': { title: putBackTitles.join(', and ') || 'resume what was paused', run: putSettingsBack },
    backup: { title: 'take a backup', run: inStores('backup') },
  };
}

export function undoWorkOf(run: PodRun, journal: PodJournal): Record<PodUndoStepName, Work> {
  const work = rebuildWorkOf(run, journal);
  return {
    'undo-pause-gitops': work['pause-gitops'],
    'undo-keep-claims': work['keep-claims'],
    'undo-stop-etcd': { ...work['stop-etcd'], run: stop },
    'undo-restore': { title: 'put the old data back, and keep the new data next to it', run: putDataBack },
    'undo-withdraw': { title: 'record the undo in the stores', run: inStores('withdraw') },
    'undo-start-etcd': { title: `scale the StatefulSet to ${journal.replicas}, as it was`, run: () => start(run, journal.replicas) },
    'undo-resume-gitops': work['resume-gitops'],
  };
}

function pvcsOf(pods: readonly ExaminedPod[]): string {
  return pods.map(({ claim }) => claim).join(', ');
}

async function pauseGitOps(journal: PodJournal, { kubectl, gitOps, store, signal }: PodRun): Promise<StepNote[]> {
  for (const each of gitOps.pausable) {
    // What an operator has paused stays paused.
    if ((await isPaused(kubectl, each, signal)) === true) continue;
    journal.paused = [...new Set([...journal.paused, labelOf(each)])];
    await store.save(journal);
    await setPaused(kubectl, each, true, signal);
  }
  return journal.paused.map((label) => `paused ${label}`);
}

async function retainPvcs(journal: PodJournal, { kubectl, set, store, signal }: PodRun): Promise<StepNote[]> {
  journal.retention = set.object.spec?.persistentVolumeClaimRetentionPolicy;
  await store.save(journal);
  await kubectl.patch(`statefulset/${set.name}`, { spec: { persistentVolumeClaimRetentionPolicy: { whenScaled: 'Retain' } } }, signal);
  return ['the PVCs are retained'];
}

async function putSettingsBack(journal: PodJournal, { kubectl, set, gitOps, signal }: PodRun): Promise<StepNote[]> {
  const notes: StepNote[] = [];
  if (journal.retention !== undefined) {
    await kubectl.patch(`statefulset/${set.name}`, { spec: { persistentVolumeClaimRetentionPolicy: journal.retention } }, signal);
    journal.retention = undefined;
    notes.push(RETENTION_TITLE);
  }
  for (const each of gitOps.pausable.toReversed()) {
    const label = labelOf(each);
    if (!journal.paused.includes(label)) continue;
    await setPaused(kubectl, each, false, signal);
    journal.paused = journal.paused.filter((other) => other !== label);
    notes.push(`resumed ${label}`);
  }
  return [...notes, ...journal.paused.map((label) => ({ warning: `${label} cannot be reached, and is still paused` }))];
}

/** The confirmation can be hours old. */
async function stopUnlessQuorum(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  const { kubectl, members, helpers, signal } = run;
  const mayHaveReturned = yieldsToQuorum(journal) && (await listPods(kubectl, members, signal)).length > 0;
  if (mayHaveReturned && (await helpers.run(await helpers.spare(), 'hasQuorum', journal)))
    throw new Refusal('quorum-returned', 'the old cluster has a quorum again', 'to keep it, run `etcd-warden recover --undo`', 'surprise');
  return stop(journal, run);
}

async function stop(journal: PodJournal, { kubectl, set, members, pods, timeoutMs, signal }: PodRun): Promise<StepNote[]> {
  const lost = pods.filter(({ volume }) => volume.kind === 'unknown');
  const lostPvcs = lost.flatMap(({ claims }) => claims);
  const retained = await retainVolumes(kubectl, lostPvcs, signal);
  journal.retained = [...new Set([...journal.retained, ...retained])];
  await stopPods(kubectl, set, { all: members, lost: lost.map(({ member }) => member), timeoutMs }, signal);
  return ['stopped all etcd pods'];
}

async function replacePvcs(journal: PodJournal, { kubectl, set, pods, helpers, store, signal }: PodRun): Promise<StepNote[]> {
  const renewed = pods.filter(needsNewPvc);
  const isKept = ([name]: readonly [string, unknown]): boolean => renewed.every((pod) => pod.name !== name);
  journal.oldData = Object.fromEntries(Object.entries(journal.oldData).filter(isKept));
  journal.before &&= Object.fromEntries(Object.entries(journal.before).filter(isKept));
  await store.save(journal);
  await helpers.close(renewed, signal, '--wait=false');
  for (const pod of renewed) {
    if (pod.volume.kind === 'unknown') await releaseClaims(kubectl, pod, signal);
    await createPvcs(kubectl, set, pod.member, signal);
  }
  return [`created ${pvcsOf(renewed)}`];
}

async function restore(journal: PodJournal, run: PodRun): Promise<readonly StepNote[]> {
  const { kubectl, set, helpers, pods, store, loss, signal } = run;
  const { rebuild, stamp, initialCluster } = journal;
  const inspecting = pods.map(async (pod) => ({ ...pod, ...(await helpers.run(await openVolume(run, pod), 'inspect', {})) }));
  const stopped = await Promise.all(inspecting);
  const ahead = findOvertaker(journal, pods, stopped);
  if (ahead !== undefined) throw new WardenError('surprise', `${ahead} has received newer data since the confirmation`);

  journal.before = { ...Object.fromEntries(stopped.map(({ name, before }) => [name, before])), ...journal.before };
  journal.successor = successorOf(initialCluster, rebuild);
  await store.save(journal);

  await requireScaledDown(kubectl, set, signal);
  const builder = await openVolume(run, podNamed(journal.builder, pods));
  const before = await readBefore(journal, run, builder);
  const built = await helpers.run(builder, 'restore', { stamp, rebuild, successor: journal.successor, before, loss });
  journal.restoreRecord = built.record;
  journal.database = built.database;
  journal.oldData[journal.builder] = built.oldData;
  journal.olderVersions = built.olderVersions;
  noteSetAside(journal, journal.builder, built.setAside);
  addSuccessions(journal, journal.cluster, run.now(), unitOf(run.set));
  return built.notes;
}

async function copy(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  const { kubectl, set, pods, store, signal } = run;
  const others = pods.filter(({ name }) => name !== journal.builder);
  const isCopied = (pod: ExaminedPod): boolean => pod.name in journal.oldData && contentOf(pod, journal) === 'new';
  const results = await Promise.allSettled(others.filter((pod) => !isCopied(pod)).map((pod) => copyTo(pod, journal, run)));
  await store.save(journal);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  await requireScaledDown(kubectl, set, signal);
  return [`${pvcsOf(others)} got the same data`];
}

async function copyTo(pod: ExaminedPod, journal: PodJournal, run: PodRun): Promise<void> {
  const { kubectl, set, helpers, pods, loss, signal, progress } = run;
  const { stamp, rebuild, successor, builder } = journal;
  const { database, restoreRecord } = builtOf(journal);
  const from = await openVolume(run, podNamed(builder, pods));
  const to = await openVolume(run, pod);
  const before = await readBefore(journal, run, to);
  journal.before = { ...journal.before, [pod.name]: before };
  progress({ step: 'copy', subject: pod.name, message: `copying the database to ${pod.claim}` });
  await helpers.sendDatabase(from, to, database.bytes);
  await requireScaledDown(kubectl, set, signal);
  const copied = await helpers.run(to, 'copy', { stamp, rebuild, successor, before, database, loss });
  if (copied.record.hash !== restoreRecord.hash || copied.record.revision !== restoreRecord.revision)
    throw new WardenError('verification-failed', `the data on ${pod.claim} differs from that of ${builder}`);
  journal.oldData[pod.name] = copied.oldData;
  noteSetAside(journal, pod.name, copied.setAside);
}

function noteSetAside(journal: PodJournal, member: string, paths: DataPaths | undefined): void {
  journal.setAside = { ...journal.setAside, [member]: paths };
}

/** As on a host, the claim becomes visible in the stores before the run looks for rivals there. */
async function startWithoutRival(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  const { helpers, store, pods } = run;
  if (journal.hasStores) {
    const serial = (journal.claimSerial ?? 0) + 1;
    // The next serial is for the withdrawal of this claim.
    journal.claimSerial = serial + 1;
    await store.save(journal);
    await helpers.run(await helpers.spare(), 'claim', { journal, serial });
  }
  journal.mayHaveServed = true;
  await store.save(journal);
  return start(run, pods.length);
}

async function start({ kubectl, set, pods, helpers, signal }: PodRun, replicas: number): Promise<StepNote[]> {
  await helpers.close(pods);
  await scale(kubectl, set, replicas, signal);
  return [`scaled the StatefulSet to ${replicas}`];
}

async function check(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  const { helpers, members } = run;
  const spare = await helpers.spare();
  return whileStarting(run, members, (signal) => helpers.run(spare, 'check', journal, signal));
}

async function record(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  const { helpers, store } = run;
  addSuccessions(journal, journal.cluster, run.now(), unitOf(run.set));
  await store.save(journal);
  const { ownKeyCount, notes } = await helpers.run(await helpers.spare(), 'record', journal);
  journal.ownKeyCount = ownKeyCount;
  return notes;
}

function inStores(task: 'publish' | 'backup' | 'withdraw'): Work['run'] {
  return async (journal, { helpers }) => {
    const { owesStores, notes } = await helpers.run(await helpers.spare(), task, journal);
    journal.owesStores = owesStores;
    return notes;
  };
}

async function putDataBack(journal: PodJournal, run: PodRun): Promise<StepNote[]> {
  await requireScaledDown(run.kubectl, run.set, run.signal);
  journal.setAside = {};
  const notes: StepNote[] = [];
  for (const pod of run.pods) notes.push(await putVolumeBack(pod, journal, run));
  return notes;
}

/** Members without data would form a new cluster beside the others, so they stay down until `recover` runs again. */
async function putVolumeBack(pod: ExaminedPod, journal: PodJournal, run: PodRun): Promise<StepNote> {
  const { kubectl, set, helpers, loss, signal } = run;
  const { name, claim, member, volume } = pod;
  if (volume.kind === 'unknown')
    return { warning: `${claim} was NOT PUT BACK, because it cannot be read. Keep its node off until \`recover\` has replaced ${name}` };
  if (volume.kind === 'absent') await createPvcs(kubectl, set, member, signal);
  const helper = await openVolume(run, pod);
  const before = await readBefore(journal, run, helper);
  const { stamp, successor } = journal;
  const { kept, setAside, isHeld } = await helpers.run(helper, 'putBack', { stamp, successor, before, loss });
  noteSetAside(journal, name, setAside);
  const state = isHeld ? 'has no old data, so its etcd stays down' : 'is as before';
  return [`${claim} ${state}`, ...kept.map((path) => `the new data is in ${path}`)].join('; ');
}

/** The journal knows nothing about a PVC that was created after the stop. */
async function readBefore({ before }: PodJournal, { helpers }: PodRun, helper: Helper): Promise<VolumeBefore> {
  return before?.[helper.member.name] ?? (await helpers.run(helper, 'inspect', {})).before;
}

/** The etcd pods are stopped, so the volume alone decides on the node. */
function openVolume({ helpers }: PodRun, pod: ExaminedPod): Promise<Helper> {
  return helpers.open(pod.member, { node: undefined, isNewVolume: needsNewPvc(pod) });
}
