/** The steps that rebuild the cluster of a StatefulSet, and those that take that back. A restore plan has the same names. */
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { partOf } from '../../kubernetes/manifest-draft.ts';
import type { StepNote } from '../../member/procedure.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import type { GitOps } from '../../restore/plan/statefulset/gitops.ts';
import { findOvertaker, type PodFacts } from '../decide/pods.ts';
import { Refusal } from '../decide/refusal.ts';
import { successorOf } from '../rebuild.ts';
import { successionsFor } from '../succession.ts';
import { isPaused, labelOf, setPaused } from './gitops.ts';
import type { Helper, Helpers } from './helpers.ts';
import type { PodJournal } from './journal.ts';
import type { PodState } from './pod-state.ts';
import { createClaims, listPods, releaseClaims, requireScaledDown, retainVolumes, scale, stopPods } from './pods.ts';

export type ExaminedPod = Omit<PodState, 'volume'> & PodFacts;

export interface PodRun extends Pick<JobContext, 'signal' | 'progress' | 'now'> {
  readonly kubectl: Kubectl;
  readonly set: EtcdStatefulSet;
  readonly helpers: Helpers;
  readonly pods: readonly ExaminedPod[];
  /** Those of this cluster that can be paused. */
  readonly gitOps: readonly GitOps[];
  /** As it was when this run started. */
  readonly earlier: Pick<PodJournal, 'retention' | 'paused'> | undefined;
  readonly save: (journal: PodJournal) => Promise<void>;
}

export interface PodStep {
  readonly name: string;
  readonly title: string;
  /** It runs again if the process is killed before the journal has recorded it. */
  readonly run: (journal: PodJournal) => Promise<readonly StepNote[]>;
}

/** While the pods have to stay stopped, every run repeats these steps, because anyone may have started them since. */
export const STOPPING_STEPS = ['pause-gitops', 'keep-claims', 'stop-etcd', 'replace-claims'].flatMap((name) => [name, `undo-${name}`]);

export function rebuildSteps(
  run: PodRun,
  { builder, rebuild, hasStores }: Pick<PodJournal, 'builder' | 'rebuild' | 'hasStores'>,
): PodStep[] {
  const { pods, helpers } = run;
  const others = pods.filter(({ name }) => name !== builder);
  const renewed = pods.filter(({ volume }) => volume.kind === 'absent' || volume.kind === 'unknown');
  const namesOf = (some: readonly ExaminedPod[]): string => some.map(({ claim }) => claim).join(', ');
  const inStores = (task: 'publish' | 'backup') => async (journal: PodJournal) => {
    const { owesStores, notes } = await helpers.run(await helpers.spare(), task, journal);
    journal.owesStores = owesStores;
    return notes;
  };
  return stepsOf([
    ...stoppingSteps(run, rebuild.named === '' && !rebuild.hadQuorum),
    renewed.length > 0 && ['replace-claims', `create the PVCs ${namesOf(renewed)} anew`, (journal) => replaceClaims(run, renewed, journal)],
    [
      'restore',
      `build the new data on ${namesOf(pods.filter((pod) => !others.includes(pod)))}, and keep the old data next to it`,
      (journal) => restore(run, journal),
    ],
    others.length > 0 && ['copy', `copy it to ${namesOf(others)} in the same way`, (journal) => copy(run, others, journal)],
    [
      'start-etcd',
      `scale the StatefulSet to ${pods.length}`,
      async (journal) => {
        journal.mayHaveServed = true;
        await run.save(journal);
        return start(run, pods.length);
      },
    ],
    ['check', 'verify the data of every member', async (journal) => [await helpers.run(await helpers.spare(), 'check', journal)]],
    [
      'record',
      'record in etcd that the new cluster supersedes the old one',
      async (journal) => {
        const { ownKeyCount, notes } = await helpers.run(await helpers.spare(), 'record', journal);
        journal.ownKeyCount = ownKeyCount;
        return notes;
      },
    ],
    hasStores && ['publish', 'record that in the stores too', inStores('publish')],
    resumingStep(run),
    hasStores && ['backup', 'take a backup', inStores('backup')],
  ]);
}

/** An undo leaves the pods alone if they run on volumes that the recovery has not touched. */
export function undoStops({ replicas }: EtcdStatefulSet, { before, done }: PodJournal): boolean {
  return (before !== undefined || replicas === 0) && !done.includes('undo-restore');
}

export function undoSteps(run: PodRun, recorded: PodJournal): PodStep[] {
  const { helpers, set } = run;
  const { successions, hasStores } = recorded;
  const stops = undoStops(set, recorded);
  const withdraw = async (journal: PodJournal): Promise<StepNote[]> => {
    const { owesStores, notes } = await helpers.run(await helpers.spare(), 'withdraw', journal);
    journal.owesStores = owesStores;
    return notes;
  };
  return stepsOf([
    ...(stops ? stoppingSteps(run, false) : []),
    stops && ['restore', 'put the old data back, and keep the new data next to it', (journal) => putBack(run, journal)],
    hasStores && successions !== undefined && ['withdraw', 'withdraw the succession in the stores', withdraw],
    ['start-etcd', `scale the StatefulSet to ${recorded.replicas}, as it was`, (journal) => start(run, journal.replicas)],
    resumingStep(run),
  ]).map((step) => ({ ...step, name: `undo-${step.name}` }));
}

type Row = false | readonly [name: string, title: string, run: PodStep['run']];

function stepsOf(rows: readonly Row[]): PodStep[] {
  return rows.flatMap((row) => (row === false ? [] : [{ name: row[0], title: row[1], run: row[2] }]));
}

/** @param yieldsToQuorum a quorum of the old cluster makes the run pointless */
function stoppingSteps(run: PodRun, yieldsToQuorum: boolean): Row[] {
  const { kubectl, set, pods, gitOps, helpers, signal } = run;
  const policy = partOf(set.object, 'spec', 'persistentVolumeClaimRetentionPolicy');
  const pause: PodStep['run'] = async (journal) => {
    for (const each of gitOps) {
      // What an operator has paused stays paused.
      if ((await isPaused(kubectl, each, signal)) === true) continue;
      journal.paused = [...new Set([...journal.paused, labelOf(each)])];
      await run.save(journal);
      await setPaused(kubectl, each, true, signal);
    }
    return journal.paused.map((label) => `paused ${label}`);
  };
  const keepClaims: PodStep['run'] = async (journal) => {
    journal.retention = policy;
    await run.save(journal);
    await kubectl.patch(`statefulset/${set.name}`, { spec: { persistentVolumeClaimRetentionPolicy: { whenScaled: 'Retain' } } }, signal);
    return ['the PVCs are retained'];
  };
  const stop: PodStep['run'] = async (journal) => {
    const all = pods.map(({ member }) => member);
    // The confirmation can be hours old.
    if (yieldsToQuorum && (await listPods(kubectl, all, signal)).length > 0 && (await helpers.run(await helpers.spare(), 'hasQuorum', {})))
      throw new Refusal(
        'quorum-returned',
        'the old cluster has a quorum again',
        'to keep it, run `etcd-warden recover --undo`',
        'surprise',
      );
    const lost = pods.filter(({ volume }) => volume.kind === 'unknown');
    const retained = await retainVolumes(
      kubectl,
      lost.flatMap(({ claims }) => claims),
      signal,
    );
    journal.retained = [...new Set([...journal.retained, ...retained])];
    await stopPods(kubectl, set, { all, lost: lost.map(({ member }) => member) }, signal);
    return ['stopped all etcd pods'];
  };
  return [
    gitOps.length > 0 && ['pause-gitops', `pause ${gitOps.map(labelOf).join(' and ')}`, pause],
    deletesClaims(set) && ['keep-claims', 'retain the PVCs, which a scale-down would delete', keepClaims],
    ['stop-etcd', 'stop all etcd pods', stop],
  ];
}

function resumingStep({ kubectl, set, gitOps, earlier, signal }: PodRun): Row {
  const resume: PodStep['run'] = async (journal) => {
    const { retention, paused } = journal;
    if (retention !== undefined)
      await kubectl.patch(`statefulset/${set.name}`, { spec: { persistentVolumeClaimRetentionPolicy: retention } }, signal);
    const resumed = gitOps.filter((each) => paused.includes(labelOf(each)));
    for (const each of resumed.toReversed()) await setPaused(kubectl, each, false, signal);
    Object.assign(journal, { retention: undefined, paused: paused.filter((label) => resumed.every((each) => labelOf(each) !== label)) });
    return [
      ...(retention === undefined ? [] : ['put the retention policy of the PVCs back']),
      ...resumed.map((each) => `resumed ${labelOf(each)}`),
      ...journal.paused.map((label) => ({ warning: `${label} cannot be reached, and is still paused` })),
    ];
  };
  const titles = [
    ...gitOps.map((each) => `resume ${labelOf(each)}`),
    ...(deletesClaims(set) || earlier?.retention !== undefined ? ['put the retention policy of the PVCs back'] : []),
  ];
  return titles.length + (earlier?.paused.length ?? 0) > 0 && ['resume-gitops', titles.join(', and ') || 'resume what was paused', resume];
}

function deletesClaims({ object }: EtcdStatefulSet): boolean {
  return partOf(object, 'spec', 'persistentVolumeClaimRetentionPolicy', 'whenScaled') === 'Delete';
}

async function replaceClaims(run: PodRun, renewed: readonly ExaminedPod[], journal: PodJournal): Promise<StepNote[]> {
  const { kubectl, set, helpers, signal } = run;
  const isKept = ([name]: readonly [string, unknown]): boolean => renewed.every((pod) => pod.name !== name);
  journal.oldData = Object.fromEntries(Object.entries(journal.oldData).filter(isKept));
  journal.before &&= Object.fromEntries(Object.entries(journal.before).filter(isKept));
  await run.save(journal);
  await helpers.close(renewed, signal, '--wait=false');
  for (const pod of renewed) {
    if (pod.volume.kind === 'unknown') await releaseClaims(kubectl, pod, signal);
    await createClaims(kubectl, set, pod.member, signal);
  }
  return [`created ${renewed.map(({ claim }) => claim).join(', ')}`];
}

async function restore(run: PodRun, journal: PodJournal): Promise<readonly StepNote[]> {
  const { kubectl, set, helpers, pods, signal } = run;
  const { rebuild, builder, stamp, initialCluster } = journal;
  const isChosenDisk = rebuild.named === '' && rebuild.source.kind === 'disk';
  const stopped = await Promise.all(
    pods.map(async (pod) => ({ ...pod, ...(await helpers.run(await helpers.open(pod.member), 'inspect', {})) })),
  );
  // Data that was passed over on the screen does not count now either.
  const compared = stopped.filter(({ name }) => name === builder || journal.compared.includes(name));
  const ahead = isChosenDisk ? findOvertaker(builder, compared) : undefined;
  if (ahead !== undefined) throw new WardenError('surprise', `${ahead} has received newer data than ${builder} since the confirmation`);
  journal.before = { ...Object.fromEntries(stopped.map(({ name, before }) => [name, before])), ...journal.before };
  journal.successor = successorOf(initialCluster, rebuild);
  await run.save(journal);
  await requireScaledDown(kubectl, set, signal);
  const input = { stamp, rebuild, successor: journal.successor, before: journal.before[builder]! };
  const { record, notes, database, oldData } = await helpers.run(await helperOf(run, builder), 'restore', {
    ...input,
    loss: journal.loss!,
  });
  Object.assign(journal, { restoreRecord: record, database, oldData: { ...journal.oldData, [builder]: oldData } });
  journal.successions = successionsFor(journal, journal.cluster, run.now());
  return notes;
}

async function copy(run: PodRun, others: readonly ExaminedPod[], journal: PodJournal): Promise<StepNote[]> {
  const { helpers, progress } = run;
  const { stamp, rebuild, successor, restoreRecord, builder } = journal;
  const database = journal.database!;
  const from = await helperOf(run, builder);
  const copyTo = async ({ name, claim }: ExaminedPod): Promise<void> => {
    const to = await helperOf(run, name);
    const before = journal.before![name] ?? (await helpers.run(to, 'inspect', {})).before;
    journal.before = { ...journal.before, [name]: before };
    progress({ step: 'copy', subject: name, message: `copying the database to ${claim}` });
    await helpers.sendDatabase(from, to, database.bytes);
    await requireScaledDown(run.kubectl, run.set, run.signal);
    const { record, oldData } = await helpers.run(to, 'copy', { stamp, rebuild, successor, before, database, loss: journal.loss! });
    if (record.hash !== restoreRecord!.hash || record.revision !== restoreRecord!.revision)
      throw new WardenError('verification-failed', `the data on ${claim} differs from that of ${builder}`);
    journal.oldData[name] = oldData;
  };
  const results = await Promise.allSettled(others.filter(({ name }) => !(name in journal.oldData)).map(copyTo));
  await run.save(journal);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  await requireScaledDown(run.kubectl, run.set, run.signal);
  return [`${others.map(({ claim }) => claim).join(', ')} got the same data`];
}

/** Members without data would form a new cluster beside the others, so they stay down until `recover` runs again. */
async function putBack(run: PodRun, { before = {}, stamp, successor }: PodJournal): Promise<StepNote[]> {
  const { kubectl, set, helpers, signal } = run;
  const notes: StepNote[] = [];
  await requireScaledDown(kubectl, set, signal);
  for (const { name, claim, member, volume } of run.pods) {
    if (volume.kind === 'unknown') {
      notes.push({
        warning: `${claim} was NOT PUT BACK, because it cannot be read. Keep its node off until \`recover\` has replaced ${name}`,
      });
      continue;
    }
    if (volume.kind === 'absent') await createClaims(kubectl, set, member, signal);
    const helper = await helperOf(run, name);
    const earlier = before[name] ?? (await helpers.run(helper, 'inspect', {})).before;
    const { kept, isHeld } = await helpers.run(helper, 'putBack', { stamp, successor, before: earlier });
    const state = isHeld ? 'has no old data, so its etcd stays down' : 'is as before';
    notes.push(`${claim} ${state}${kept.map((path) => `; the new data is in ${path}`).join('')}`);
  }
  return notes;
}

async function start({ kubectl, set, pods, helpers, signal }: PodRun, replicas: number): Promise<StepNote[]> {
  await helpers.close(pods);
  await scale(kubectl, set, replicas, signal);
  return [`scaled the StatefulSet to ${replicas}`];
}

function helperOf({ helpers, pods }: PodRun, name: string): Promise<Helper> {
  return helpers.open(pods.find((pod) => pod.name === name)!.member);
}
