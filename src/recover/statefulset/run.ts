/** Prepares a rebuild, a resume, an undo or a repair for its screen, and runs it once it is confirmed. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import { asError, errorDetails, ERRORS, WardenError } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { loginLines } from '../../restore/logins/changes.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import { isOnReadableDisk } from '../decide/pods/loss.ts';
import { rebuildOrder, RELEASE_ORDER, reopened, undoOrder } from '../decide/pods/progress.ts';
import type { SetChange, SetRebuild, SetRelease, SetResume, SetUndo } from '../decide/pods/types.ts';
import { checkUndoLogins } from '../logins.ts';
import { needsNewPvc } from '../decide/pods/volumes.ts';
import { isUnfinished } from '../decide/progress.ts';
import { runSteps, stepsOf } from '../run/runner.ts';
import type { AbandonedData } from './export.ts';
import { checkPausing } from './gitops.ts';
import { JOURNAL_SCHEMA, type PodJournal } from './journal.ts';
import { examinedOf, journalOf, loginsOn, openHelper, podNamed, type Readings, readVerdictInput, verdictOf } from './plan.ts';
import { conditionOf, type ExaminedPod, type PodState, readPodStates } from './pod-state.ts';
import { createPvcs, recreatePod, releaseClaims, retainVolumes, waitUntil } from './pods.ts';
import { checkNewPvcs, type Session } from './session.ts';
import { whileStarting } from './start-watch.ts';
import { type PodRun, type PodStep, rebuildWorkOf, undoWorkOf } from './steps.ts';

const PRE_STOP_WARNING =
  'with a quorum, the preStop hook of this chart may remove the member of a pod that stops. After `--undo`, `recover` may have to add them again';

/** Nothing has been changed yet. */
export interface PreparedRun {
  readonly plan: SetChange;
  readonly run: PodRun;
  /** It is not saved before the confirmation. */
  readonly journal: PodJournal;
  readonly steps: readonly PodStep[];
  readonly warnings: readonly string[];
}

export interface Confirmation {
  /** The account that the operator has seen. */
  readonly loss: LossAccount;
  /** The names of the members that the operator has declared off. */
  readonly lost: readonly string[];
}

export async function prepareRebuild(session: Session, plan: SetRebuild | SetResume, readings: Readings): Promise<PreparedRun> {
  const { pods } = readings;
  const run = { ...session, pods, loss: plan.loss };
  if (plan.action === 'rebuild') await checkSpace(session, plan, readings);
  const journal = plan.action === 'rebuild' ? newJournal(session, plan, readings) : reopened(journalOf(session), plan);
  const loginWarnings = plan.action === 'resume' ? await checkLoginsAgain(session, journal, pods) : [];
  const steps: PodStep[] = stepsOf(rebuildOrder(session.shape, pods, journal), rebuildWorkOf(run, journal), journal.done);
  const touched = plan.touched.map(({ name }) => podNamed(name, pods));
  const warnings = [...loginWarnings, ...(await checkStop(session, plan)), ...(await checkNewPvcs(session, touched))];
  return { plan, run, journal, steps, warnings };
}

export async function prepareUndo(session: Session, plan: SetUndo | SetRelease, { pods }: Readings): Promise<PreparedRun> {
  const run = { ...session, pods, loss: plan.loss };
  const last = journalOf(session);
  const journal = plan.action === 'undo' ? reopened(last, plan) : last;
  const work = undoWorkOf(run, journal);
  const steps: PodStep[] =
    plan.action === 'undo' ? stepsOf(undoOrder(session.shape, last), work, journal.done) : stepsOf(RELEASE_ORDER, work, []);
  const touched = plan.touched.map(({ name }) => podNamed(name, pods));
  const loginWarnings = plan.action === 'undo' ? checkOldLogins(session, plan, pods) : [];
  await checkNewPvcs(session, touched);
  return { plan, run, journal, steps, warnings: [...loginWarnings, ...(await checkStop(session, plan))] };
}

/** The stop of the pods has recorded which volumes had authentication. */
function checkOldLogins(session: Session, { touched, cleaned }: SetUndo, pods: readonly ExaminedPod[]): string[] {
  const journal = journalOf(session);
  if (journal.mayHaveServed !== true) return [];
  const returning = touched.filter(({ name }) => !cleaned.some((pod) => pod.name === name));
  const oldAuth = returning.map(({ name }) => journal.before?.[name]?.hasAuth);
  return checkUndoLogins(journal, { present: loginsOn(pods), oldAuth }, session.command.acceptsNoAuth);
}

/** @throws WardenError that says whether the pods are stopped, and how to go on */
export async function perform({ plan, run, journal, steps }: PreparedRun, { loss, lost }: Confirmation): Promise<ProcedureOutcome> {
  const { set, store, signal } = run;
  journal.rebuild.lost = [...new Set([...journal.rebuild.lost, ...lost])];
  const target = { name: set.name, journal, save: (changed: PodJournal) => store.save(changed) };
  try {
    const outcome = await runSteps(steps, target, { ...run, loss });
    if (plan.action === 'release') await store.retire(journal);
    return outcome;
  } catch (error) {
    throw withPodState(signal.aborted ? signal.reason : error, journal, steps);
  }
}

/**
 * Updates the logins in the journal.
 * @returns the changes that the confirmed account lacks
 */
async function checkLoginsAgain(session: Session, journal: PodJournal, pods: readonly ExaminedPod[]): Promise<string[]> {
  const { rebuild, stamp, successor, builder } = journal;
  if (journal.mayHaveServed === true) return [];
  const pod = podNamed(builder, pods);
  const before = journal.before?.[builder] ?? { hasData: pod.volume.kind === 'data', movedBefore: pod.moved };
  rebuild.acceptsNoAuth ||= session.command.acceptsNoAuth;
  const others = loginsOn(pods.filter(({ name }) => name !== builder));
  const elsewhere = others.filter(({ clusterId }) => clusterId !== successor);
  const helper = await openHelper(session, pod);
  const { logins } = await session.helpers.run(helper, 'checkLogins', { stamp, successor, before, rebuild, elsewhere });
  rebuild.logins = logins;
  const confirmed = journal.histories.omissions.map(({ message }) => message);
  return loginLines(logins).filter((line) => !confirmed.includes(line));
}

/** The builder has checked its own volume. */
async function checkSpace(session: Session, plan: SetRebuild, readings: Readings): Promise<void> {
  const { databaseBytes } = verdictOf(plan, readings);
  const mounted = readings.pods.filter((pod) => pod.name !== plan.member && !needsNewPvc(pod));
  await Promise.all(mounted.map(async (pod) => session.helpers.run(await openHelper(session, pod), 'checkSpace', databaseBytes)));
}

async function checkStop({ kubectl, set, gitOps, signal }: Session, { touched }: SetChange): Promise<string[]> {
  if (touched.length === 0) return [];
  await checkPausing(kubectl, gitOps.pausable, signal);
  const removesMembers = set.isBitnami && set.container.lifecycle?.preStop !== undefined;
  return [...gitOps.warnings, ...(removesMembers ? [PRE_STOP_WARNING] : [])];
}

function newJournal(session: Session, plan: SetRebuild, readings: Readings): PodJournal {
  const { set, initialCluster, command, now } = session;
  const { cluster, hasStores, rebuild, earlier } = verdictOf(plan, readings);
  // This run puts back the settings that an unfinished one has changed.
  const unfinished = isUnfinished(session.journal) ? session.journal : undefined;
  return {
    schema: JOURNAL_SCHEMA,
    mode: 'rebuild',
    stamp: stampOf(now()),
    uid: textOf(set.object.metadata?.uid),
    state: 'running',
    done: [],
    cluster,
    hasStores,
    initialCluster,
    replicas: set.replicas === 0 ? (unfinished?.replicas ?? 0) : set.replicas,
    builder: plan.member,
    lostAs: command.lost,
    rebuild: { ...rebuild, lost: [] },
    histories: plan.histories,
    earlier,
    retention: unfinished?.retention,
    paused: unfinished?.paused ?? [],
    retained: unfinished?.retained ?? [],
    oldData: {},
  };
}

function withPodState(error: unknown, journal: PodJournal, steps: readonly PodStep[]): WardenError {
  const { code, message, hint } = errorDetails(error);
  const ways =
    journal.state === 'undoing'
      ? 'Run `etcd-warden recover --undo` again to continue'
      : 'Run the same command again to continue, or `etcd-warden recover --undo` to go back';
  const advice = code === 'interrupted' || hint === undefined ? ways : `${hint}. ${ways}`;
  const promisesNoChange = ERRORS[code].exit === ERRORS.refused.exit;
  const state = describePods(journal, steps);
  return new WardenError(promisesNoChange ? 'surprise' : code, `${message}; ${state}, and the recovery is unfinished`, {
    hint: advice,
    cause: asError(error).cause,
  });
}

function describePods({ done, state }: PodJournal, steps: readonly PodStep[]): string {
  const prefix = state === 'undoing' ? 'undo-' : '';
  const stop = `${prefix}stop-etcd` as const;
  const start = `${prefix}start-etcd` as const;
  const failed = steps.find(({ name }) => !done.includes(name))?.name;
  if (done.includes(start)) return 'the etcd pods were started';
  if (failed === stop || failed === start) return 'the etcd pods may be STOPPED';
  return done.includes(stop) ? 'the etcd pods are STOPPED' : 'this run has stopped no pod';
}

// Replaces the member of one pod, in a cluster that has a quorum. As on a host, the cluster keeps the progress.

const SCHEDULING_TIMEOUT_MS = 5 * 60_000;
const CONTINUE = 'run the same command again to continue';

interface Replaced extends ProcedureOutcome {
  /** Where the old data is, if it can be read. */
  readonly setAside: DataPaths | undefined;
}

export interface Repaired extends Replaced {
  /** The PersistentVolumes of a lost member, which were released but not deleted. */
  readonly retained: readonly string[];
}

/** @param loss the account that the operator has seen */
export async function repairPod(session: Session, pod: ExaminedPod, pods: readonly ExaminedPod[], loss: LossAccount): Promise<Repaired> {
  const repaired = await replaceOnUsableVolume(session, pod, pods, loss).catch((error: unknown) => {
    // A member that was removed cannot return, so a repair has no undo.
    const { code, message, hint = CONTINUE } = errorDetails(error);
    throw new WardenError(code, `${message}; ${pod.name} is not replaced yet`, { hint: code === 'interrupted' ? CONTINUE : hint });
  });
  // A member of the last recovery is gone, so that cannot be undone any more.
  if (session.journal !== undefined) await session.store.retire(session.journal);
  return repaired;
}

/** @param isResumed an earlier run may have moved the data, which the account of this one then lacks */
export function abandonedByRepair({ setAside }: Repaired, claim: string, loss: LossAccount, isResumed: boolean): AbandonedData[] {
  const writes = loss.givenUp.find(isOnReadableDisk);
  const mayHaveWrites = writes !== undefined || isResumed;
  if (setAside === undefined || !mayHaveWrites) return [];
  return [{ ...setAside, claim, certainty: writes?.certainty ?? 'unknown' }];
}

async function replaceOnUsableVolume(
  session: Session,
  given: ExaminedPod,
  pods: readonly ExaminedPod[],
  loss: LossAccount,
): Promise<Repaired> {
  if (!needsNewPvc(given)) return { ...(await replace(session, given, pods, loss)), retained: [] };
  const retained = await renewPvc(session, given);
  const pod = await waitUntilScheduled(session, given);
  const current = pods.map((each) => (each === given ? pod : each));
  return { ...(await replace(session, pod, current, loss)), retained };
}

async function replace(session: Session, pod: ExaminedPod, pods: readonly ExaminedPod[], loss: LossAccount): Promise<Replaced> {
  const { kubectl, set, helpers, signal } = session;
  // The rules are checked again, on the volume that the pod has now.
  const input = await readVerdictInput(session, pod, pods, []);
  const helper = await openHelper(session, pod);
  const started = await helpers.run(helper, 'startReplace', { ...input, loss });
  const setAside = await helpers.run(helper, 'locateReplacedData', {});
  if (started.isFinished) return { steps: started.steps, warnings: started.warnings, setAside };

  await helpers.close([pod]);
  // A new pod has no restart backoff. But the hook of some charts would remove the new member.
  if (set.container.lifecycle?.preStop === undefined) await recreatePod(kubectl, pod.member, signal);
  const spare = await helpers.spare(pod.member);
  const rest = await whileStarting(session, [pod.member], (watched) => helpers.run(spare, 'finishReplace', loss, watched));
  return { steps: [...started.steps, ...rest.steps], warnings: rest.warnings, setAside };
}

/** @returns the PersistentVolumes that are kept */
async function renewPvc({ kubectl, set, helpers, signal, progress }: Session, pod: ExaminedPod): Promise<string[]> {
  progress({ step: 'replace-claims', message: `creating the PVC ${pod.claim} anew` });
  await helpers.close([pod], signal, '--wait=false');
  const isLost = pod.volume.kind === 'unknown';
  const retained = isLost ? await retainVolumes(kubectl, pod.claims, signal) : [];
  if (isLost) await releaseClaims(kubectl, pod, signal);
  await createPvcs(kubectl, set, pod.member, signal);
  return retained;
}

/** The etcd pod comes before its helper, because it decides where a new volume is created. */
async function waitUntilScheduled(
  { kubectl, set, timeoutMs = SCHEDULING_TIMEOUT_MS, signal }: Session,
  pod: ExaminedPod,
): Promise<ExaminedPod> {
  let state: PodState = pod;
  const isScheduled = async (): Promise<boolean> => {
    [state = pod] = await readPodStates(kubectl, set, [pod.member], signal);
    return state.node !== undefined && state.volume === undefined;
  };
  if (await waitUntil(isScheduled, timeoutMs, signal)) return examinedOf(state, { volume: { kind: 'empty' }, moved: [] });
  const reason = conditionOf(state.pod, 'PodScheduled', 'message') || 'it has no pod';
  throw new WardenError('timeout', `${pod.name} is not scheduled: ${reason}`);
}
