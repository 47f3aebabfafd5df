/** Makes the decision of a host for one pod, in its helper pod, and returns what the screen outside needs. */
import { WardenError } from '../../../errors.ts';
import { labelOf } from '../../../etcd/cluster/cluster-view.ts';
import { probePort } from '../../../etcd/cluster/port-state.ts';
import { isHealthy } from '../../../etcd/cluster/voters.ts';
import type { Succession } from '../../../format/succession.ts';
import { accountOf } from '../../../loss/account.ts';
import type { StepDone } from '../../../member/procedure.ts';
import { stopIfRefused } from '../../../member/rules.ts';
import { isDeclared } from '../../../recover/decide/members.ts';
import { hasWrites } from '../../../recover/decide/pods.ts';
import { Refusal } from '../../../recover/decide/refusal.ts';
import type { GatheredFacts, OldMember, Read, RebuildDecision } from '../../../recover/decide/types.ts';
import { compareWithFingerprints } from '../../../recover/history.ts';
import { serviceOf } from '../../../recover/host/service.ts';
import type { LocalMember } from '../../../recover/host/types.ts';
import { readRebuildHistories } from '../../../recover/loss.ts';
import { type Findings, planRun } from '../../../recover/plan.ts';
import type { Replacement } from '../../../recover/repair.ts';
import { fillsQuota, quotaOf } from '../../../recover/room.ts';
import type { Situation } from '../../../recover/situation.ts';
import { FINGERPRINT_SALT, setRemovalLogAside, type TaskContext } from '../../../recover/statefulset/tasks.ts';
import { VolumeReady } from '../../../recover/statefulset/volume-service.ts';
import type { Rebuild } from '../../../recover/types.ts';
import type { DataSource } from '../../../restore/candidates/types.ts';
import { render } from '../../output/text.ts';
import { hasStores } from '../../selection.ts';
import type { Screen } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { rebuildScreen } from '../rebuild-screen.ts';

/** What Kubernetes and the other helper pods know. */
export interface DecideInput extends Pick<GatheredFacts, 'diagnosis'> {
  /** The source as the operator named it, or empty. */
  readonly named: string;
  /** The values of `--lost`, and the members that they name. */
  readonly lost: readonly string[];
  /** The volume cannot be read, so this pod does not have it. */
  readonly isUnknown: boolean;
  /** The usable data of the other members. */
  readonly others: readonly { readonly name: string; readonly disk: DataSource; readonly fingerprints: readonly string[] }[];
  /** The members whose etcd container does not run, and those whose container is ready. */
  readonly stopped: readonly string[];
  readonly ready: readonly string[];
  readonly width: number;
  /** The operator has confirmed a repair. */
  readonly isConfirmed: boolean;
}

interface Found {
  /** Its name in the stores. */
  readonly cluster: string;
  readonly clusterId: string | undefined;
  readonly warnings: readonly string[];
}

export interface PodRebuild extends Found, Pick<Screen, 'json' | 'loss'> {
  readonly action: 'rebuild';
  readonly decision: RebuildDecision;
  readonly rebuild: Omit<Rebuild, 'lost'>;
  readonly earlier: readonly Succession[];
  /** A store is configured, even if it does not respond. */
  readonly hasStores: boolean;
  readonly databaseBytes: number;
  /** The members whose data has another history. */
  readonly differing: readonly string[];
  /** The lines of the screen by their name, and its table. */
  readonly facts: Readonly<Record<string, readonly string[]>>;
  readonly details: string;
}

export interface PodRepair extends Found, Pick<Screen, 'loss'> {
  readonly action: 'repair';
  readonly symptoms: readonly string[];
  readonly steps: Screen['steps'];
  /** After a confirmation: what was done. The pod has yet to start, unless the replacement is finished. */
  readonly done: readonly StepDone[];
  readonly isFinished: boolean;
}

export type PodDecision = PodRebuild | PodRepair | (Found & { readonly action: 'none'; readonly broken: readonly string[] });

const START_TITLE = 'write the new member ID to its volume, and start its pod';

export async function decideInPod(
  input: DecideInput,
  invocation: RecoverInvocation,
  context: TaskContext,
  warnings: readonly string[],
): Promise<PodDecision> {
  const { named, lost, others, diagnosis } = input;
  const { degraded = false } = invocation.options;
  const compared = others.map(({ name }) => name);
  const member = { ...context.member, hasData: input.isUnknown || context.member.hasData, pod: { ...context.member.pod!, compared } };
  const elsewhere = others.flatMap(({ name, disk }) =>
    disk.clusterId === member.identity?.clusterId && hasWrites(disk) ? [{ ...disk, disk: undefined, host: name }] : [],
  );
  const planFor = (each: LocalMember): ReturnType<typeof planRun> =>
    planRun(
      {
        command: { mode: 'recover', named, joinHost: '', lost, survivors: [] },
        member: each,
        rebuild: { ...context.request, elsewhere, flags: [] },
        fromCluster: { diagnosis, refine: (situation) => refine(situation, input, context.signal) },
        degraded,
        instance: undefined,
        journal: undefined,
        controlPlane: undefined,
      },
      context,
    );
  const { plan, findings } = await planFor(member).catch(async (error: unknown) => {
    // A volume that has missed a recovery joins the successor, as with `--join` on a host.
    if (!(error instanceof Refusal) || error.rule !== 'rival' || named !== '') throw error;
    const joining = await planFor({ ...member, identity: undefined });
    if (joining.plan.action !== 'repair') throw error;
    return joining;
  });
  const { current, quorum } = findings.situation!;
  const found = { cluster: context.cluster.name, clusterId: current.clusterId, warnings };
  if (plan.action === 'repair') return repair(findings.replacement!, found, input, context);
  if (plan.action === 'rebuild') return describeRebuild(plan, findings, found, input, { invocation, context, member });
  const { members, alarms } = quorum!.view;
  const alarm = alarms.length === 0 ? [] : ['an alarm is active: run `etcd-warden doctor`'];
  return { ...found, action: 'none', broken: members.filter((each) => !isHealthy(each)).map(labelOf), warnings: [...warnings, ...alarm] };
}

/** An address that does not respond says little about a pod: it has none while it is down, and a network policy may hide it. */
async function refine(situation: Situation, { stopped, ready, lost }: DecideInput, signal: AbortSignal): Promise<Situation> {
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

async function repair({ task }: Replacement, found: Found, { isConfirmed }: DecideInput, context: TaskContext): Promise<PodRepair> {
  const { gates, symptoms, steps } = task.preview;
  const done: StepDone[] = [];
  try {
    stopIfRefused(gates);
    const warned = gates.flatMap(({ verdict, message }) => (verdict === 'warned' || verdict === 'overridden' ? [message] : []));
    const planned = {
      ...found,
      action: 'repair',
      loss: task.preview.loss,
      // The screen shows an empty volume already.
      symptoms: symptoms.flatMap(({ code, message }) => (code === 'disk-gone' ? [] : [message])),
      steps: steps.map(({ step, what }) => ({ name: step, title: step === 'start' ? START_TITLE : what })),
      done,
      isFinished: false,
    } as const;
    if (!isConfirmed) return { ...planned, warnings: [...found.warnings, ...warned] };
    await setRemovalLogAside(context.member);
    const outcome = await task
      .run({ loss: task.preview.loss, print: () => undefined, confirm: undefined, onStep: (step) => done.push(step) })
      .catch((error: unknown) => {
        if (!(error instanceof VolumeReady)) throw error;
      });
    return { ...planned, isFinished: outcome !== undefined, warnings: outcome?.warnings ?? [] };
  } finally {
    await task.close();
  }
}

async function describeRebuild(
  decision: RebuildDecision,
  findings: Findings,
  found: Found,
  { named, others, width, isConfirmed }: DecideInput,
  call: { readonly invocation: RecoverInvocation; readonly context: TaskContext; readonly member: LocalMember },
): Promise<PodRebuild> {
  if (isConfirmed) throw new WardenError('no-quorum', 'the cluster has lost its quorum since the confirmation');
  const { signal } = call.context;
  const { disk, successions } = findings.situation!;
  const proposal = findings.proposal!;
  const { databaseBytes } = proposal;
  const differing: string[] = [];
  for (const { name, fingerprints } of others)
    if (disk !== undefined && (await compareWithFingerprints(disk, fingerprints, { salt: FINGERPRINT_SALT, signal })) !== undefined)
      differing.push(name);
  const isCompared = (each: OldMember): boolean => call.member.pod!.compared.includes(each.name);
  const uncompared = decision.clusters.map((cluster) => ({ ...cluster, members: cluster.members.filter((each) => !isCompared(each)) }));
  const histories = await readRebuildHistories(findings.situation!, proposal, { clusters: uncompared }, call.context);
  const loss = accountOf(histories.kept, histories.others, histories.omissions);
  const screen = rebuildScreen(call, { ...decision, clusters: uncompared }, { proposal, steps: [], move: undefined, loss });
  const isFull = fillsQuota(databaseBytes, quotaOf(await serviceOf(call.member).readLaunch(signal)));
  const { clusters, quorum } = decision;
  const defragmented = proposal.rebuild.defragmented || isFull;
  return {
    ...found,
    action: 'rebuild',
    decision,
    rebuild: { ...proposal.rebuild, named, defragmented, clusters, running: [], hadQuorum: quorum === 'yes' },
    earlier: successions,
    hasStores: hasStores(call.invocation.loaded),
    databaseBytes,
    differing,
    facts: Object.fromEntries(screen.facts.map(([name, text]) => [name, render(text, Infinity).split('\n')])),
    details: render(screen.details, width),
    warnings: [
      ...found.warnings,
      ...screen.warnings,
      ...(isFull ? ['the database fills the quota, so it is written without free pages'] : []),
    ],
    json: screen.json,
    loss,
  };
}
