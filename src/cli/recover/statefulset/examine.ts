/** Reads the volumes of all members, and asks their helper pods for a decision. Changes nothing. */
import { WardenError } from '../../../errors.ts';
import { partOf, textOf } from '../../../kubernetes/manifest-draft.ts';
import { isDeclared } from '../../../recover/decide/members.ts';
import { findTwoHistories, newestFirst, usableDiskOf } from '../../../recover/decide/pods.ts';
import { Refusal } from '../../../recover/decide/refusal.ts';
import type { OldMember } from '../../../recover/decide/types.ts';
import { type Helper, MountError } from '../../../recover/statefulset/helpers.ts';
import { diagnosePod, isReady, isRunning, readPodStates } from '../../../recover/statefulset/pod-state.ts';
import type { ExaminedPod } from '../../../recover/statefulset/steps.ts';
import { refused, usageError } from '../../../restore/errors.ts';
import { namedSourceOf } from '../call.ts';
import type { DecideInput, PodDecision } from './decide.ts';
import type { Session } from './session.ts';

export interface Examined extends ExaminedPod {
  /** The data that restores and replacements have moved aside on its volume. */
  readonly moved: readonly string[];
}

export async function examinePods({ kubectl, set, members, helpers, invocation }: Session): Promise<Examined[]> {
  const { signal, progress } = invocation.context;
  progress({ step: 'look', message: 'starting helper pods, which read the volumes' });
  const states = await readPodStates(kubectl, set, members, signal);
  const examining = states.map(async (state): Promise<Examined> => {
    if (state.volume !== undefined) return { ...state, volume: state.volume, moved: [] };
    try {
      const { volume, before } = await helpers.run(await helpers.open(state.member, state.node), 'inspect', {});
      return { ...state, volume, moved: before.movedBefore };
    } catch (error) {
      if (!(error instanceof MountError) && !(error instanceof WardenError && error.code === 'disk-failed')) throw error;
      return { ...state, volume: { kind: 'unknown', reason: error.message }, moved: [] };
    }
  });
  const [, ...pods] = await Promise.all([refuseOwnApiServer({ kubectl, set, helpers }), ...examining]);
  return pods;
}

async function refuseOwnApiServer({ kubectl, set, helpers }: Pick<Session, 'kubectl' | 'set' | 'helpers'>): Promise<void> {
  const [uid = '', resourceVersion = ''] = ['uid', 'resourceVersion'].map((field) => textOf(partOf(set.object, 'metadata', field)));
  if (await helpers.run(await helpers.spare(), 'backsApiServer', { path: `${kubectl.namespace}/${set.name}`, uid, resourceVersion }))
    throw refused(
      `this etcd holds the data of the API server that kubectl uses (context ${kubectl.context}), so nothing could start its pods again`,
      'restore it on the nodes: `etcd-warden restore --latest --plan` prints the steps',
    );
}

/** Lets `--lost` name a pod by its member, its pod, its PVC or its node. */
export function asOldMember({ name, member, claim, node }: ExaminedPod): OldMember {
  const aliases = [member.pod.name, claim, ...(node === undefined ? [] : [node])].map((alias) => `http://${alias}`);
  return { id: name, name, peerUrls: [...member.peerUrls, ...aliases], clientUrls: [], learner: false, state: 'unknown' };
}

export interface Decided {
  readonly pod: Examined;
  readonly decision: PodDecision;
  /** The pods whose data seemed newer, but cannot be used. */
  readonly skipped: readonly Examined[];
}

/** The member with the newest data decides on a rebuild. With a quorum, each member decides on its own repair. */
export async function decideAcross(session: Session, pods: readonly Examined[]): Promise<Decided> {
  const { options } = session.invocation;
  const wanted = options.fromDataDir ?? options.member;
  let queue = wanted === undefined ? newestFirst(pods) : [podNamed(wanted, pods)];
  const skipped: Examined[] = [];
  for (;;) {
    const [pod, ...rest] = queue as [Examined, ...Examined[]];
    const candidates = pods.filter((each) => !skipped.includes(each));
    const decision = await decideOn(session, pod, candidates, false).catch((error: unknown) => {
      if (!(error instanceof Refusal) || error.rule !== 'newer-elsewhere') throw error;
      const hint = 'to use older data anyway, name it: a backup ID, --at, or --from-data-dir with a PVC';
      if (rest.length === 0) throw new Refusal(error.rule, `on ${pod.claim}: ${error.message}`, hint);
    });
    if (decision === undefined) {
      // Only a full read shows a damaged page.
      skipped.push(pod);
      queue = rest;
    } else if (decision.action === 'none') {
      // A member that works does not need its volume read.
      const broken = rest.filter(({ name }) => decision.broken.includes(name));
      queue = [...broken, ...rest.filter((each) => !broken.includes(each) && each.volume.kind !== 'unknown')];
      if (queue.length === 0) return { pod, decision, skipped };
    } else {
      const isChosen = decision.action === 'rebuild' && decision.rebuild.named === '';
      const refusal = isChosen ? findTwoHistories(pod, candidates, decision.differing) : undefined;
      if (refusal !== undefined) throw refusal;
      return { pod, decision, skipped };
    }
  }
}

export async function decideOn(session: Session, pod: Examined, pods: readonly Examined[], isConfirmed: boolean): Promise<PodDecision> {
  const { kubectl, helpers, invocation } = session;
  const { signal, progress } = invocation.context;
  progress({ step: 'look', message: `examining ${pod.name}` });
  const known = pods.filter(({ volume }) => volume.kind !== 'unknown');
  const given = invocation.options.lost ?? [];
  const lost = pods.flatMap((each) => (isDeclared(asOldMember(each), given) ? [each.name] : []));
  const input: DecideInput = {
    named: namedSourceOf(invocation),
    lost: [...given, ...lost],
    isUnknown: pod.volume.kind === 'unknown' && !lost.includes(pod.name),
    others: pods.flatMap((other) => {
      const disk = usableDiskOf(other);
      const { name, volume } = other;
      return other === pod || disk === undefined || volume.kind !== 'data' ? [] : [{ name, disk, fingerprints: volume.fingerprints }];
    }),
    stopped: known.flatMap((each) => (isRunning(each) ? [] : [each.name])),
    ready: known.flatMap((each) => (isReady(each) ? [each.name] : [])),
    diagnosis: await diagnosePod(kubectl, pod, signal),
    width: invocation.output.errWidth,
    isConfirmed,
  };
  return helpers.call(await helperOf(session, pod), 'decide', input);
}

export function helperOf({ helpers }: Session, { volume, member, node }: ExaminedPod): Promise<Helper> {
  return volume.kind === 'absent' || volume.kind === 'unknown' ? helpers.spare(member) : helpers.open(member, node);
}

function podNamed(given: string, pods: readonly Examined[]): Examined {
  const name = given
    .trim()
    .toLowerCase()
    .replace(/^[a-z]+\//, '');
  const found = pods.find((each) => [each.name.toLowerCase(), each.member.pod.name, each.claim].includes(name));
  if (found !== undefined) return found;
  throw usageError(`${given} is neither a member nor its PVC`, `use one of ${pods.map(({ claim }) => claim).join(', ')}`);
}
