/** Implements `recover --statefulset`: shows and confirms the rebuild of all pods, the repair of one, or the undo. */
import { basename } from 'node:path';
import type { DataPaths } from '../../../data-dir/data-dir.ts';
import { ERRORS, WardenError } from '../../../errors.ts';
import { declarationsOf } from '../../../recover/decide/pods/declarations.ts';
import type { SetChange, SetPlan, SetRebuild, SetRelease, SetRepair, SetResume, SetUndo } from '../../../recover/decide/pods/types.ts';
import { needsNewPvc } from '../../../recover/decide/pods/volumes.ts';
import { bumpConsentOf, staleLeaderWarningsOf } from '../../../recover/decide/undo.ts';
import { keptLeaderWarnings, restartSteps } from '../../../recover/next-steps.ts';
import { type AbandonedData, abandonedDataOf, exportFromVolume, type ExportRequest } from '../../../recover/statefulset/export.ts';
import { builtOf, type PodJournal } from '../../../recover/statefulset/journal.ts';
import { checkNewPvcs, type Session, withSession } from '../../../recover/statefulset/session.ts';
import { journalOf, planSetRun, podNamed, type Readings, verdictOf } from '../../../recover/statefulset/plan.ts';
import { type ExaminedPod, type PodState, statusOf } from '../../../recover/statefulset/pod-state.ts';
import {
  abandonedByRepair,
  type Confirmation,
  perform,
  type PreparedRun,
  prepareRebuild,
  prepareUndo,
  repairPod,
} from '../../../recover/statefulset/run.ts';
import { waitUntilReady } from '../../../recover/statefulset/start-watch.ts';
import { hasUncheckedValues } from '../../../restore/from-member/value-check.ts';
import type { Step } from '../../../step.ts';
import { command } from '../../../util/quote.ts';
import { formatBytes } from '../../../util/units.ts';
import type { CommandResult } from '../../command.ts';
import { loginsText } from '../../output/loss.ts';
import { labelled, verbatim } from '../../output/text.ts';
import { clusterJson, confirmScreen, healthyResult, resultOf, type Screen, stepProgressOf, type Subject } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { QUORUM_TEXT, sourceJson, sourceText, uncheckedText } from '../rebuild.ts';
import { readExportRequest, sessionRequestOf } from './request.ts';

export async function recoverStatefulSet(invocation: RecoverInvocation): Promise<CommandResult> {
  const context = { ...invocation.context, progress: stepProgressOf(invocation) };
  const toExport = await readExportRequest(invocation);
  try {
    return await withSession(sessionRequestOf(invocation), context, async (session) => {
      if (toExport !== undefined) return exportSetAside(session, toExport);
      const { plan, readings } = await planSetRun(session);
      return show({ invocation, session, readings }, plan);
    });
  } catch (error) {
    // A step that is interrupted has an error of its own.
    if (error !== context.signal.reason || !(error instanceof WardenError)) throw error;
    throw new WardenError(error.code, error.message, { hint: 'no step was running; run the same command again' });
  }
}

function show(call: SetCall, plan: SetPlan): Promise<CommandResult> | CommandResult {
  if (plan.action === 'rebuild') return rebuild(call, plan);
  if (plan.action === 'resume') return resume(call, plan);
  if (plan.action === 'repair') return repair(call, plan);
  if (plan.action !== 'none') return undo(call, plan);
  if (plan.why === 'healthy') return nothingBroken(call, plan.member);
  const { cluster, builder } = journalOf(call.session);
  return healthyResult(subjectOf(call, cluster, builder), 'nothing to do: the last recovery was already undone', []);
}

function nothingBroken(call: SetCall, member: string): CommandResult {
  const { cluster, clusterId, warnings, broken } = verdictOf({ action: 'none', member }, call.readings);
  const scope = call.invocation.options.member === undefined ? '' : ` in ${member}`;
  return healthyResult(subjectOf(call, cluster, member), `nothing is broken${scope}: cluster ${clusterId} has a quorum`, [
    ...warnings,
    ...broken.map((name) => `${name} does not work`),
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}

// Shows and confirms the rebuild of all pods, or the rest of one, and reports its result.

const NO_BACKUP = 'the new cluster has no backup, because no store is configured. docs/guides/kubernetes.md explains how to set backups up';

export async function rebuild(call: SetCall, plan: SetRebuild): Promise<CommandResult> {
  const { session, readings } = call;
  const { set, kubectl } = session;
  const { pods } = readings;
  const prepared = await prepareRebuild(session, plan, readings);
  const { cluster, quorum, texts, warnings } = verdictOf(plan, readings);
  const [own, ...further] = plan.clusters;
  const superseded = further.map(({ clusterId }) => `cluster ${clusterId} is superseded too`);
  const [source = '', ...reasons] = texts.facts['data'] ?? [];
  const damaged = plan.skipped.map((name) => `the data on ${podNamed(name, pods).claim} is damaged, so it is not used`);
  const start = kubectl.line('scale', `statefulset/${set.name}`, `--replicas=${pods.length}`);
  const screen: Screen = {
    action: 'rebuild',
    first: plan.startMaySuffice ? `the StatefulSet is only scaled to 0. Starting it may be enough: \`${start}\`` : undefined,
    headline: `Recover cluster ${cluster} in ${placeOf(session)}.`,
    facts: [
      ['found', [`cluster ${own?.clusterId ?? 'of unknown ID'} ${QUORUM_TEXT[quorum]}`, podsText(pods), superseded]],
      ['data', [withPvc(source, prepared.journal, pods), reasons]],
      ['clients', texts.facts['clients']],
    ],
    loss: plan.loss,
    details: texts.details !== '' && verbatim(texts.details),
    warnings: [...damaged, ...warnings, ...prepared.warnings],
    steps: prepared.steps,
    json: { ...texts.json, ...podsJson(session, pods) },
  };
  return confirmAndRun(call, prepared, screen, `recover the cluster in ${set.name}`);
}

export async function resume(call: SetCall, plan: SetResume): Promise<CommandResult> {
  const { session, readings } = call;
  const { pods } = readings;
  const prepared = await prepareRebuild(session, plan, readings);
  const { journal } = prepared;
  const { rebuild: confirmed, restoreRecord } = journal;
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? confirmed.revision;
  const screen: Screen = {
    action: 'rebuild',
    headline: `Continue the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [
      ['found', podsText(pods, journal.successor)],
      ['data', `${withPvc(sourceText(confirmed.source, revision), journal, pods)}, as confirmed then`],
    ],
    loss: plan.loss,
    warnings: [...prepared.warnings, ...keptLeaderWarnings(confirmed)],
    steps: prepared.steps,
    json: {
      oldClusters: plan.clusters.map(clusterJson),
      source: { ...sourceJson(confirmed.source), revision: revision ?? null },
      logins: confirmed.logins ?? null,
      ...podsJson(session, pods),
    },
  };
  return confirmAndRun(call, prepared, screen, `continue the recovery in ${session.set.name}`);
}

/** All pods have the same paths. */
function withPvc(text: string, { rebuild: { source }, builder }: PodJournal, pods: readonly ExaminedPod[]): string {
  const pod = pods.find(({ name }) => name === builder);
  return source.kind === 'disk' ? `${pod?.claim ?? builder}: ${text}` : text;
}

function exportWarningsOf({ invocation, readings: { pods } }: SetCall, { journal, plan }: PreparedRun): string[] {
  const { builder, olderVersions = [] } = journal;
  return [
    ...saveWarningsOf(invocation, abandonedDataOf(journal, pods, plan.loss)),
    ...olderVersions.map((path) => olderVersionsWarningOf(invocation, podNamed(builder, pods).claim, path)),
  ];
}

async function confirmAndRun(call: SetCall, prepared: PreparedRun, screen: Screen, what: string): Promise<CommandResult> {
  const { session } = call;
  const { pods } = call.readings;
  const { journal, plan } = prepared;
  const subject = subjectOf(call, journal.cluster, journal.builder);
  const answer = await confirmPlan(call, plan, { what, subject, screen });
  if (answer.kind === 'dry-run') return answer.result;

  const done = await perform(prepared, answer);
  const { ready, warnings } = await waitUntilReady(session);
  const outcome = {
    ...done,
    warnings: [...done.warnings, ...exportWarningsOf(call, prepared), ...warnings, ...(journal.hasStores ? [] : [NO_BACKUP])],
  };
  const isComplete = ready === pods.length;
  const kept = pods.flatMap(({ name, claim }) => (journal.oldData[name] ?? []).map((path) => `${claim}:${path}`));
  const { clusterId, revision } = builtOf(journal).restoreRecord;
  const late = {
    title: 'see why the other pods are not ready; `recover` repairs one whose data is the cause',
    commands: [session.kubectl.line('get', 'pods')],
  };
  return resultOf(subject, screen, outcome, {
    summary: `RECOVERED: cluster ${clusterId} runs from revision ${revision}, and ${ready} of ${pods.length} pods are ready.`,
    details: [uncheckedText(journal.rebuild.source), loginsText(journal.rebuild.logins)],
    next: [...(isComplete ? [] : [late]), ...restartSteps(journal, 'recovered')],
    later: retainedSteps(session, journal.retained),
    kept,
    cleanUp: [],
    isPartial: journal.owesStores === true || !isComplete || hasUncheckedValues(journal.rebuild.source.valueCheck),
    json: { clusterId, revision, oldData: kept, endpoint: null, kubernetes: null },
  });
}

export async function repair(call: SetCall, plan: SetRepair): Promise<CommandResult> {
  const { invocation, session, readings } = call;
  const { pods } = readings;
  const pod = podNamed(plan.member, pods);
  const { name, claim } = pod;
  const { cluster, clusterId, symptoms, warnings, steps, underWay } = verdictOf(plan, readings);
  const subject = subjectOf(call, cluster, name);
  const screen: Screen = {
    action: 'repair',
    headline: `Replace ${name} of cluster ${cluster} in ${placeOf(session)}.`,
    facts: [
      ['found', [`cluster ${clusterId} has a quorum`, podsText(pods)]],
      ['broken', symptoms.length === 0 ? undefined : symptoms],
    ],
    loss: plan.loss,
    warnings: [...warnings, ...(await checkNewPvcs(session, [pod]))],
    steps: [...(needsNewPvc(pod) ? [{ name: 'replace-claims', title: `create the PVC ${claim} anew` }] : []), ...steps],
    json: { ...podsJson(session, pods), mustDeclareLost: pod.volume.kind === 'unknown' ? [name] : [] },
  };
  const answer = await confirmPlan(call, plan, { what: `replace ${name}`, subject, screen });
  if (answer.kind === 'dry-run') return answer.result;

  const repaired = await repairPod(session, pod, pods, answer.loss);
  const toSave = saveWarningsOf(invocation, abandonedByRepair(repaired, claim, plan.loss, underWay));
  const outcome = { ...repaired, warnings: [...repaired.warnings, ...toSave] };
  const others = pods.filter((other) => other !== pod && other.volume.kind !== 'data').map((other) => other.name);
  const again = {
    title: `repair ${others.join(', ')} too`,
    commands: [command('etcd-warden', 'recover', ...(invocation.context.flagsFor?.(['recover']) ?? []))],
  };
  return resultOf(subject, screen, outcome, {
    summary: `REPAIRED: ${name} was replaced, and is a member of cluster ${clusterId} again.`,
    next: others.length === 0 ? [] : [again],
    later: retainedSteps(session, outcome.retained),
    kept: [],
    cleanUp: [],
    isPartial: false,
    json: { clusterId },
  });
}

export async function undo(call: SetCall, plan: SetUndo | SetRelease): Promise<CommandResult> {
  const { session, readings } = call;
  const { pods, written } = readings;
  const { name } = session.set;
  const prepared = await prepareUndo(session, plan, readings);
  const { journal } = prepared;
  const subject = subjectOf(call, journal.cluster, journal.builder);
  const reversal = plan.action === 'undo' ? plan.revertsBump : undefined;
  const consent = bumpConsentOf(reversal, wayBackWithBumpOf(call.invocation, journal, pods), call.invocation.options);
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [['found', podsText(pods, journal.successor)]],
    loss: plan.loss,
    warnings: [
      ...warningsOf(plan, journal),
      ...prepared.warnings,
      ...consent.warnings,
      ...(plan.action === 'undo' ? staleLeaderWarningsOf(journal) : []),
    ],
    steps: prepared.steps,
    json: {
      endsQuorum: false,
      written: written === undefined ? null : { revisions: written.revisions, keys: written.keys ?? null },
      ...podsJson(session, pods),
    },
  };
  const answer = await confirmPlan(call, plan, { what: `undo it in ${name}`, subject, screen, refusal: consent.refusal });
  if (answer.kind === 'dry-run') return answer.result;

  const done = await perform(prepared, answer);
  const toSave = saveWarningsOf(call.invocation, abandonedDataOf(journal, pods, plan.loss));
  const outcome = { ...done, warnings: [...done.warnings, ...toSave] };
  const keepsData = plan.action === 'release';
  return resultOf(subject, screen, outcome, {
    summary: keepsData
      ? `PARTLY UNDONE: the settings of ${name} are as before the recovery. Its data was not changed.`
      : `UNDONE: the pods of ${name} start on their old data again.`,
    next: keepsData ? [] : restartSteps(journal, 'undone'),
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: keepsData || journal.owesStores === true || done.warnings.length > 0,
    json: {},
  });
}

function warningsOf(plan: SetUndo | SetRelease, { rebuild }: PodJournal): string[] {
  if (plan.action === 'release') return [`THE DATA IS NOT PUT BACK: ${plan.reason}`];
  const cleaned = plan.cleaned.map(({ name, claim }) => `the old data on ${claim} is gone, so ${name} stays down`);
  if (rebuild.hadQuorum || plan.touched.length === 0) return cleaned;
  return ['the old cluster had no quorum, so ETCD WILL BE DOWN again, unless its pods had only been stopped', ...cleaned];
}

// The parts that the screens of a StatefulSet share, and their confirmation.

const OBJECTIONS = { 'other-history': ', but not the history of the backups', superseded: ', of a cluster that was superseded' };

interface SetCall {
  readonly invocation: RecoverInvocation;
  readonly session: Session;
  readonly readings: Readings;
}

export function subjectOf({ invocation, session }: SetCall, cluster: string, name: string): Subject {
  const { signal, members, command } = session;
  const { dataDir = '' } = members.find((each) => each.name === name) ?? {};
  return {
    invocation: { ...invocation, context: { ...invocation.context, signal }, options: { ...invocation.options, lost: [...command.lost] } },
    context: { signal, cluster: { name: cluster } },
    member: { name, platform: 'statefulset', dataDir },
  };
}

function placeOf({ kubectl: { context, namespace }, set }: Session): string {
  return `the StatefulSet ${namespace}/${set.name}, through ${context === undefined ? "this pod's service account" : `the context ${context}`}`;
}

/** @param successor the cluster that a recovery has built */
function podsText(pods: readonly ExaminedPod[], successor?: string): string[] {
  return pods.map((pod) => podText(pod, successor));
}

function podText(pod: ExaminedPod, successor: string | undefined): string {
  const { name, node, claim, volume } = pod;
  const status = `${name}${node === undefined ? '' : ` on ${node}`}`;
  if (volume.kind === 'unknown') return `${status}: UNKNOWN; ${claim} cannot be read, because ${volume.reason}`;
  if (volume.kind !== 'data') return `${status}: ${statusOf(pod)}; ${claim} has no ${volume.kind === 'absent' ? 'volume' : 'data'}`;
  if (successor !== undefined && volume.disk.clusterId === successor) return `${status}: ${statusOf(pod)}; ${claim} has the new data`;
  const { unfit, reconstructed, revision, term, index, doubts } = volume.disk;
  const doubt = volume.objection === undefined ? (reconstructed === true ? ', and a damaged database' : '') : OBJECTIONS[volume.objection];
  const data =
    unfit === true ? `is unusable: ${doubts.at(-1)}` : `has revision ${revision} and raft index ${index} in term ${term}${doubt}`;
  return `${status}: ${statusOf(pod)}; ${claim} ${data}`;
}

function podsJson({ kubectl, set }: Session, pods: readonly ExaminedPod[]): Record<string, unknown> {
  const listed = pods.map(({ name, node, claim, volume }) => ({ name, node: node ?? null, claim, volume: volume.kind }));
  return {
    statefulSet: { context: kubectl.context ?? null, namespace: kubectl.namespace, name: set.name, pods: listed },
    mustDeclareLost: pods.flatMap(({ name, volume }) => (volume.kind === 'unknown' ? [name] : [])),
  };
}

function retainedSteps({ kubectl }: Session, volumes: readonly string[]): Step[] {
  const title = 'delete the PersistentVolumes of the lost members, when you no longer need their data';
  return volumes.length === 0 ? [] : [{ title, commands: [kubectl.line('get', 'pv', ...volumes)], decision: true }];
}

interface PodQuestion {
  /** Completes `confirmation required: ...`. */
  readonly what: string;
  readonly subject: Subject;
  readonly screen: Screen;
  /** It applies once everything is declared. */
  readonly refusal?: WardenError | undefined;
}

type Answer = { readonly kind: 'dry-run'; readonly result: CommandResult } | ({ readonly kind: 'confirmed' } & Confirmation);

async function confirmPlan(
  { session, readings }: SetCall,
  plan: SetChange,
  { what, subject, screen, refusal }: PodQuestion,
): Promise<Answer> {
  const { clusters, findRefusal } = declarationsOf(plan, readings.pods, session.journal);
  const answer = await confirmScreen(subject, screen, { what, clusters, findRefusal: (lost) => findRefusal(lost) ?? refusal });
  if (answer.kind === 'dry-run') return answer;
  return { kind: 'confirmed', loss: screen.loss, lost: answer.lost.map(({ name }) => name) };
}

// Implements `recover --statefulset --export`, and formats the commands that use it.

async function exportSetAside(session: Session, request: ExportRequest): Promise<CommandResult> {
  const { file, dataDir } = request;
  const { pod, bytes, sha256, notes, isUnchecked } = await exportFromVolume(session, request);
  const source = `${pod.claim}:${dataDir}`;
  return {
    exitCode: isUnchecked ? ERRORS.partial.exit : 0,
    json: { action: 'export', outcome: 'done', exported: { source, file, bytes, sha256 }, warnings: notes },
    text: [labelled('note', notes), `saved ${source} to ${file}: ${formatBytes(bytes)}`, `SHA-256 ${sha256}`],
  };
}

function saveWarningsOf(invocation: RecoverInvocation, abandoned: readonly AbandonedData[]): string[] {
  return abandoned.map(({ claim, certainty, ...paths }) => {
    const found = `the data that was moved aside on ${claim} ${certainty === 'lost' ? 'has' : 'may have'} writes that the cluster lacks`;
    return `${found}. \`${exportCommandOf(invocation, claim, paths, `old-${claim}.db`)}\` saves it for \`diff\` and \`get --put\``;
  });
}

function olderVersionsWarningOf(invocation: RecoverInvocation, claim: string, path: string): string {
  const fetch = exportCommandOf(invocation, claim, { dataDir: path, walDir: undefined }, basename(path));
  return `the snapshot of older versions is on ${claim}. \`${fetch}\` fetches it for \`get --put\``;
}

/** Pods recover only from a store, or from the data that they run on. */
function wayBackWithBumpOf(invocation: RecoverInvocation, { builder, setAside }: PodJournal, pods: readonly PodState[]): string {
  const fromBackup = 'recover from a backup of the old cluster';
  const [paths, claim] = [setAside?.[builder], pods.find(({ name }) => name === builder)?.claim];
  if (paths === undefined || claim === undefined) return fromBackup;
  return `${fromBackup}. \`${exportCommandOf(invocation, claim, paths, 'old.db')}\` saves its last data, and \`etcd-warden import old.db\` makes that a backup`;
}

function exportCommandOf({ context }: RecoverInvocation, claim: string, { dataDir, walDir }: DataPaths, file: string): string {
  const source = ['--from-data-dir', `${claim}:${dataDir}`, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir])];
  return command('etcd-warden', 'recover', '--export', file, ...source, ...(context.flagsFor?.(['recover']) ?? []));
}
