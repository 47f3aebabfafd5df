/** In a helper pod: applies the decision of a host to its member, and returns what the command outside needs. */
import { WardenError } from '../../errors.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { probePort } from '../../etcd/cluster/address-probes.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import type { Succession } from '../../format/succession.ts';
import { evidenceOf } from '../../restore/loss/account/evidence.ts';
import type { Evidence, LossAccount, OtherHistory } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome, StepDone } from '../../member/procedure.ts';
import type { ReplaceTask } from '../../member/replace/replace.ts';
import { stopIfRefused } from '../../member/rules.ts';
import type { DiskLogins } from '../../mvcc/login-types.ts';
import { compareCopies, type DataCopy } from '../../restore/loss/compare.ts';
import { readDiskCopy } from '../../restore/loss/copies.ts';
import type { Proposal } from '../assess.ts';
import { isDeclared } from '../decide/lost-flag.ts';
import { locationOf, othersOf } from '../decide/members.ts';
import type { Histories, RebuildVerdict, Verdict, VolumeData } from '../decide/pods/types.ts';
import { hasWrites } from '../decide/pods/volumes.ts';
import { Refusal, type Rule } from '../decide/refusal.ts';
import type { GatheredFacts, OldMember, Read, RebuildDecision } from '../decide/types.ts';
import { compareWithFingerprints } from '../history.ts';
import type { LocalMember } from '../host/types.ts';
import { readRebuildHistories } from '../loss.ts';
import { planRun, type PlanRequest } from '../plan.ts';
import type { Situation } from '../situation.ts';
import type { Rebuild } from '../journal.ts';
import { fullDatabaseWarning } from '../room.ts';
import { fillsQuota } from '../../platform/quota-setting.ts';
import { setRemovalLogAside, VolumeReady } from './hold.ts';
import { readQuota, type RebuildTexts, type TaskContext } from './task-context.ts';

export const FINGERPRINT_SALT = 'pods';
const START_TITLE = 'write the new member ID to its volume, and start its pod';

/** The advice for a host does not work in these cases. */
const POD_HINTS: Partial<Record<Rule, string>> = {
  'deleted-files': 'first save that with `etcd-warden backup` to a bucket that the pods can read, then name that backup',
  'other-cluster':
    "check that --from and --cluster name this StatefulSet's backups. For a separate copy of that cluster, name the source, and add --plan to the same command",
  'still-writing':
    'the helper pods may be cut off from its members: let pods with the label etcd-warden/restore through the network policy',
};

/** What Kubernetes and the other helper pods know. */
export interface VerdictInput extends Pick<GatheredFacts, 'diagnosis'> {
  /** The source as the operator named it, or empty. */
  readonly named: string;
  /** The values of `--lost`, and the members that they name. */
  readonly lost: readonly string[];
  /** The volume cannot be read, so this pod does not have it. */
  readonly isUnknown: boolean;
  /** The members of all pods, and the usable data of the other ones. */
  readonly members: readonly string[];
  readonly others: readonly (VolumeData & { readonly name: string })[];
  /** Those on the volumes of the other pods, also if their data is not usable. */
  readonly logins: readonly DiskLogins[];
  /** The members whose etcd container does not run, and those whose container is ready. */
  readonly stopped: readonly string[];
  readonly ready: readonly string[];
  /** Undefined without a terminal. JSON cannot carry Infinity. */
  readonly width: number | undefined;
}

interface Found {
  /** Its name in the stores. */
  readonly cluster: string;
  readonly clusterId: string | undefined;
  readonly warnings: readonly string[];
}

interface RebuildDetails extends RebuildVerdict, Found {
  readonly rebuild: Omit<Rebuild, 'lost'>;
  readonly earlier: readonly Succession[];
  readonly hasStores: boolean;
  readonly databaseBytes: number;
  readonly texts: RebuildTexts;
}

interface RepairDetails extends Extract<Verdict, { action: 'repair' }>, Found {
  readonly symptoms: readonly string[];
  /** An earlier run has started the replacement. */
  readonly underWay: boolean;
  readonly steps: readonly { readonly name: string; readonly title: string }[];
}

export type PodVerdict =
  | RebuildDetails
  | RepairDetails
  | (Extract<Verdict, { action: 'none' }> & Found)
  | Extract<Verdict, { action: 'skip' }>;

type Planned = { readonly situation: Situation } & (
  | { readonly action: 'rebuild'; readonly decision: RebuildDecision; readonly proposal: Proposal }
  /** The caller closes the task. */
  | { readonly action: 'repair'; readonly task: ReplaceTask }
  | { readonly action: 'none' }
);
type PlannedRebuild = Extract<Planned, { action: 'rebuild' }>;

export async function readVerdict(input: VerdictInput, context: TaskContext): Promise<PodVerdict> {
  let planned: Planned;
  try {
    planned = await planMember(input, context);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (error.rule === 'newer-elsewhere') return { action: 'skip', reason: error.message };
    const hint = POD_HINTS[error.rule];
    throw hint === undefined ? error : new Refusal(error.rule, error.message, hint, error.code);
  }
  const { current, quorum, hasAlarm } = planned.situation;
  const found = { cluster: context.cluster.name, clusterId: current.clusterId, warnings: context.warnings };
  if (planned.action === 'rebuild') return describeRebuild(planned, found, input, context);
  if (planned.action === 'repair') return describeRepair(planned.task, found);
  const broken = (quorum?.view.members ?? []).filter((each) => !isHealthy(each)).map(labelOf);
  const alarm = hasAlarm ? ['an alarm is active: run `etcd-warden doctor`'] : [];
  return { ...found, action: 'none', broken, warnings: [...found.warnings, ...alarm] };
}

/** Decides again, and replaces the member up to the start of its pod. */
export async function startReplace(
  { loss, ...input }: VerdictInput & { readonly loss: LossAccount },
  context: TaskContext,
): Promise<ProcedureOutcome & { readonly isFinished: boolean }> {
  const planned = await planMember(input, context);
  if (planned.action === 'rebuild') throw new WardenError('no-quorum', 'the cluster has lost its quorum since the confirmation');
  if (planned.action === 'none') return { steps: [], warnings: [], isFinished: true };
  const { task } = planned;
  const steps: StepDone[] = [];
  try {
    stopIfRefused(task.preview.gates);
    await setRemovalLogAside(context.member);
    const { warnings } = await task.run({ loss, print: () => undefined, confirm: undefined, onStep: (step) => steps.push(step) });
    return { steps, warnings, isFinished: true };
  } catch (error) {
    if (!(error instanceof VolumeReady)) throw error;
    return { steps, warnings: [], isFinished: false };
  } finally {
    await task.close();
  }
}

async function planMember(input: VerdictInput, context: TaskContext): Promise<Planned> {
  const pod = { ...context.member.pod, compared: input.others.map(({ name }) => name) };
  const member = { ...context.member, hasData: input.isUnknown || context.member.hasData, pod };
  try {
    return await planAs(member, input, context);
  } catch (error) {
    // A volume that has missed a recovery joins the successor, as with `--join` on a host.
    const mayJoin = error instanceof Refusal && error.rule === 'rival' && input.named === '';
    const joining = mayJoin ? await planAs({ ...member, identity: undefined }, input, context) : undefined;
    if (joining?.action !== 'repair') throw error;
    return joining;
  }
}

async function planAs(member: LocalMember, input: VerdictInput, context: TaskContext): Promise<Planned> {
  const { named, lost, others, diagnosis } = input;
  const ofSameCluster = others.filter(({ disk }) => disk.clusterId === context.member.identity?.clusterId && hasWrites(disk));
  const elsewhere = ofSameCluster.map(({ name, disk }) => ({ ...disk, disk: undefined, host: name }));
  const request: PlanRequest = {
    command: { mode: 'recover', named, lost, survivors: [] },
    member,
    rebuild: { ...context.request, elsewhere, loginsElsewhere: input.logins, flags: [] },
    fromCluster: { diagnosis, refine: (situation) => refine(situation, input, context.signal) },
    degraded: context.degraded,
    instance: undefined,
    // The journal is that of all pods. The decision asks for a verdict only after it has found that the journal has no bearing.
    journal: undefined,
    controlPlane: undefined,
  };
  const { plan, readings } = await planRun(request, context);
  const { situation, proposal, replacement } = readings;
  if (situation !== undefined) {
    if (plan.action === 'none') return { action: 'none', situation };
    if (plan.action === 'rebuild' && proposal !== undefined) return { action: 'rebuild', situation, decision: plan, proposal };
    if (plan.action === 'repair' && replacement !== undefined) return { action: 'repair', situation, task: replacement.task };
  }
  throw new TypeError(`the decision ${plan.action} lacks its readings`);
}

/** An address that does not respond says little about a pod: it has none while it is down, and a network policy may hide it. */
async function refine(situation: Situation, { stopped, ready, lost }: VerdictInput, signal: AbortSignal): Promise<Situation> {
  const { current, probe, quorum, member } = situation;
  const reads: Read[] = [...situation.reads];
  const stateOf = async ({ name, state, clientUrls }: OldMember): Promise<OldMember['state']> => {
    const url = state === 'self' ? member.localUrl : clientUrls[0];
    const isHidden = async (): Promise<boolean> =>
      state === 'unknown' || (state === 'self' && (await probePort(url!, signal)) === 'unknown');
    if (quorum === undefined && ready.includes(name) && (await isHidden()))
      throw new Refusal(
        'quorum-unknown',
        `${name} is ready, but the helper pod cannot reach it at ${url}, so the cluster may have a quorum`,
        'let pods with the label etcd-warden/restore through the network policy',
      );
    if (state === 'unknown' && stopped.includes(name)) return 'stopped';
    if (state !== 'listens' || quorum !== undefined) return state;
    // An etcd that has started without a quorum serves no clients. Its disk was read instead.
    reads.push(await probe.readSilent(name, clientUrls[0]!));
    return 'responds';
  };
  const members = await Promise.all(current.members.map(async (each) => ({ ...each, state: await stateOf(each) })));
  const isGivenUp = quorum !== undefined && members.some((each) => each.state === 'self' && isDeclared(each, lost));
  const refined = { ...current, members };
  return { ...situation, current: refined, clusters: [refined], reads, own: isGivenUp ? undefined : situation.own };
}

async function describeRepair(task: ReplaceTask, found: Found): Promise<RepairDetails> {
  const { gates, symptoms, steps, loss, underWay } = task.preview;
  await task.close();
  stopIfRefused(gates);
  const warned = gates.filter(({ verdict }) => verdict === 'warned' || verdict === 'overridden');
  return {
    ...found,
    action: 'repair',
    loss,
    underWay,
    // The screen shows an empty volume already.
    symptoms: symptoms.filter(({ code }) => code !== 'disk-gone').map(({ message }) => message),
    steps: steps.map(({ step, what }) => ({ name: step, title: step === 'start' ? START_TITLE : what })),
    warnings: [...found.warnings, ...warned.map(({ message }) => message)],
  };
}

async function describeRebuild(planned: PlannedRebuild, found: Found, input: VerdictInput, context: TaskContext): Promise<RebuildDetails> {
  const { situation, decision, proposal } = planned;
  const { clusters, quorum } = decision;
  const { databaseBytes } = proposal;
  const isFull = fillsQuota(databaseBytes, await readQuota(context));
  const defragmented = proposal.rebuild.defragmented || isFull;
  const texts = context.renderRebuild(decision, proposal, input.width ?? Infinity);
  return {
    ...found,
    action: 'rebuild',
    clusters,
    quorum,
    histories: await readHistories(planned, input, context),
    comparisons: await compareVolumes(situation, input, context.signal),
    rebuild: { ...proposal.rebuild, named: input.named, defragmented, clusters, running: [], hadQuorum: quorum === 'yes' },
    earlier: situation.successions,
    hasStores: context.hasStores,
    databaseBytes,
    texts,
    warnings: [
      ...found.warnings,
      ...texts.warnings,
      ...(isFull ? [fullDatabaseWarning(context.cluster, proposal.revisions.bump !== undefined)] : []),
    ],
  };
}

/** The volume of a pod says more than its member, unless that still accepts writes or runs on deleted files. */
async function readHistories(
  { situation, decision, proposal }: PlannedRebuild,
  input: VerdictInput,
  context: TaskContext,
): Promise<Histories> {
  const { kept, others, omissions } = await readRebuildHistories(situation, proposal, decision, context);
  const inPods = othersOf(decision.clusters).filter(({ name }) => input.members.includes(name));
  const isOnVolume = (history: OtherHistory): boolean => {
    const member = inPods.find((each) => locationOf(each) === history.name);
    if (member === undefined || history.isWritable === true) return false;
    return history.revision === undefined || input.others.some(({ name }) => name === member.name);
  };
  const name = kept.kind === 'disk' ? context.member.pod.claim : kept.name;
  return { kept: { ...kept, name }, others: others.filter((history) => !isOnVolume(history)), omissions };
}

/** Any record can show that two histories differ, but only the last one that they do not. */
async function compareVolumes(
  { disk, member }: Situation,
  { others }: VerdictInput,
  signal: AbortSignal,
): Promise<Record<string, Evidence>> {
  const comparisons: Record<string, Evidence> = {};
  if (disk === undefined) return comparisons;
  const own = await readDiskCopy(member, signal);
  for (const { name, fingerprints, disk: theirs } of others) {
    const sampled = await compareWithFingerprints(disk, fingerprints, { salt: FINGERPRINT_SALT, signal });
    const copy: DataCopy = {
      history: { kind: 'disk', name, revision: theirs.revision },
      records: { kind: 'stored', branch: name, salt: FINGERPRINT_SALT, fingerprints },
    };
    for (const { evidence } of await compareCopies(own, [copy], signal))
      comparisons[name] = sampled.kind === 'other' ? evidenceOf(sampled) : evidence;
  }
  return comparisons;
}
