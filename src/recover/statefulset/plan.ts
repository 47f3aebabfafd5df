/** Gathers the facts that the decision requests about a StatefulSet, until it has a plan. Changes nothing but helper pods. */
import { refused, WardenError } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { DiskLogins } from '../../mvcc/login-types.ts';
import { decide } from '../decide/decide.ts';
import { isDeclared } from '../decide/lost-flag.ts';
import { asOldMember } from '../decide/pods/declarations.ts';
import type { PodFacts, SetFacts, SetGather, SetPlan } from '../decide/pods/types.ts';
import { needsNewPvc, usableDiskOf } from '../decide/pods/volumes.ts';
import { type WrittenKeys, writtenOmissionsOf } from '../writes.ts';
import { MountError } from './helper-pod.ts';
import type { Helper } from './helpers.ts';
import { diagnosePod, type ExaminedPod, isReady, isRunning, type PodState, readPodStates } from './pod-state.ts';
import type { Session } from './session.ts';
import type { PodVerdict, VerdictInput } from './verdict.ts';

/** What was read for the facts, and is needed again for the screen or the steps. */
export interface Readings {
  pods: readonly ExaminedPod[];
  readonly verdicts: Map<string, PodVerdict>;
  /** Set if an undo ends a cluster that clients may have used. */
  written?: { readonly revisions: string; readonly keys: WrittenKeys | undefined };
}

/** @throws WardenError the refusal of the decision, or why the source is unfit */
export async function planSetRun(session: Session): Promise<{ readonly plan: SetPlan; readonly readings: Readings }> {
  const { command, shape, journal } = session;
  const readings: Readings = { pods: [], verdicts: new Map() };
  let facts: SetFacts = { command, set: shape, journal, verdicts: readings.verdicts };
  for (;;) {
    const decision = decide(facts);
    if (decision.action === 'refuse') throw decision;
    if (decision.action !== 'gather') return { plan: decision, readings };
    facts = { ...facts, ...(await gather(decision, session, readings)) };
  }
}

async function gather(wanted: SetGather, session: Session, readings: Readings): Promise<Partial<SetFacts>> {
  const { helpers } = session;
  if (wanted.fact === 'verdict') {
    const pod = podNamed(wanted.member, readings.pods);
    const input = await readVerdictInput(session, pod, readings.pods, wanted.skipped);
    readings.verdicts.set(pod.name, await helpers.run(await openHelper(session, pod), 'decide', input));
    return { verdicts: readings.verdicts };
  }
  if (wanted.fact === 'written') {
    const helper = await openHelper(session, podNamed(wanted.member, readings.pods));
    readings.written = await helpers.run(helper, 'readWritten', journalOf(session));
    const { keys } = readings.written;
    return { written: keys === undefined ? { kind: 'unknown' } : { kind: 'counted', omissions: writtenOmissionsOf(keys) } };
  }
  if (wanted.fact === 'surroundings') return { surroundings: await helpers.run(await helpers.spare(), 'observe', journalOf(session)) };
  [readings.pods] = await Promise.all([examinePods(session), refuseOwnApiServer(session)]);
  return { pods: readings.pods };
}

/** For the plans that only a journal leads to. */
export function journalOf({ journal }: Session): NonNullable<Session['journal']> {
  if (journal === undefined) throw new TypeError('the StatefulSet has no journal');
  return journal;
}

export function verdictOf<Action extends PodVerdict['action']>(
  { action, member }: { readonly action: Action; readonly member: string },
  { verdicts }: Readings,
): Extract<PodVerdict, { action: Action }> {
  const verdict = verdicts.get(member);
  if (verdict?.action !== action) throw new TypeError(`${member} has no verdict ${action}`);
  return verdict as Extract<PodVerdict, { action: Action }>;
}

export function podNamed(member: string, pods: readonly ExaminedPod[]): ExaminedPod {
  const pod = pods.find(({ name }) => name === member);
  if (pod === undefined) throw new TypeError(`the StatefulSet has no member ${member}`);
  return pod;
}

export function examinedOf(state: PodState, { volume, moved }: Pick<PodFacts, 'volume' | 'moved'>): ExaminedPod {
  const { peerUrls, pod } = state.member;
  return { ...state, volume, moved, peerUrls, podName: pod.name, isRunning: isRunning(state) };
}

export function openHelper({ helpers }: Session, pod: ExaminedPod): Promise<Helper> {
  return needsNewPvc(pod) ? helpers.spare(pod.member) : helpers.open(pod.member, pod);
}

async function examinePods(session: Session): Promise<ExaminedPod[]> {
  const { kubectl, set, members, signal, progress } = session;
  progress({ step: 'look', message: 'starting helper pods, which read the volumes' });
  const states = await readPodStates(kubectl, set, members, signal);
  return Promise.all(states.map(async (state) => examinedOf(state, await readVolume(session, state))));
}

async function readVolume({ helpers }: Session, { volume, member, node }: PodState): Promise<Pick<PodFacts, 'volume' | 'moved'>> {
  if (volume !== undefined) return { volume, moved: [] };
  try {
    return await helpers.run(await helpers.open(member, { node }), 'inspect', {});
  } catch (error) {
    const isUnreadable = error instanceof MountError || (error instanceof WardenError && error.code === 'disk-failed');
    if (!isUnreadable) throw error;
    const isNodeUp = error instanceof MountError ? error.isNodeUp : true;
    return { volume: { kind: 'unknown', reason: error.message, isNodeUp }, moved: [] };
  }
}

async function refuseOwnApiServer({ kubectl, set, helpers }: Session): Promise<void> {
  const uid = textOf(set.object.metadata?.uid);
  const resourceVersion = textOf(set.object.metadata?.resourceVersion);
  const path = `${kubectl.namespace}/${set.name}`;
  if (await helpers.run(await helpers.spare(), 'backsApiServer', { path, uid, resourceVersion }))
    throw refused(
      `this etcd holds the data of the API server that kubectl uses (context ${kubectl.context}), so nothing could start its pods again`,
      'recover it on a node: run the same command there without --statefulset',
    );
}

/** All pods have the same paths, so the PVC names each copy. */
export function loginsOn(pods: readonly PodFacts[]): DiskLogins[] {
  return pods.flatMap(({ claim, volume }) => (volume.kind === 'data' && volume.logins ? { ...volume.logins, name: claim } : []));
}

/** @param skipped the members whose data has turned out to be unusable */
export async function readVerdictInput(
  { kubectl, command, width, signal, progress }: Session,
  pod: ExaminedPod,
  pods: readonly ExaminedPod[],
  skipped: readonly string[],
): Promise<VerdictInput> {
  progress({ step: 'look', message: `examining ${pod.name}` });
  const namesOf = (some: readonly ExaminedPod[]): string[] => some.map(({ name }) => name);
  const readable = pods.filter(({ volume }) => volume.kind !== 'unknown');
  const declared = namesOf(pods.filter((each) => isDeclared(asOldMember(each), command.lost)));
  const others = pods.filter(({ name }) => name !== pod.name && !skipped.includes(name)).filter(usableDiskOf);
  return {
    named: command.named,
    lost: [...command.lost, ...declared],
    isUnknown: pod.volume.kind === 'unknown' && !declared.includes(pod.name),
    members: namesOf(pods),
    others: others.flatMap(({ name, volume }) => (volume.kind === 'data' ? [{ name, ...volume }] : [])),
    logins: loginsOn(pods.filter(({ name }) => name !== pod.name)),
    stopped: namesOf(readable.filter((each) => !each.isRunning)),
    ready: namesOf(readable.filter(isReady)),
    diagnosis: await diagnosePod(kubectl, pod, signal),
    width: Number.isFinite(width) ? width : undefined,
  };
}
