/** Prepares a rebuild, a resume or an undo for its screen, and runs it once it is confirmed. */
import { asError, errorDetails, ERRORS, WardenError } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { reopened } from '../decide/pods/journal.ts';
import { rebuildOrder, RELEASE_ORDER, undoOrder } from '../decide/pods/order.ts';
import type { SetChange, SetRebuild, SetRelease, SetResume, SetUndo } from '../decide/pods/types.ts';
import { needsNewPvc } from '../decide/pods/volumes.ts';
import { isUnfinished } from '../decide/progress.ts';
import { runSteps, stepsOf } from '../run/runner.ts';
import { checkPausing } from './gitops.ts';
import { JOURNAL_SCHEMA, type PodJournal } from './journal.ts';
import { checkNewPvcs } from './permissions.ts';
import { type Readings, journalOf, openHelper, podNamed, verdictOf } from './plan.ts';
import type { Session } from './session.ts';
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
  const steps: PodStep[] = stepsOf(rebuildOrder(session.shape, pods, journal), rebuildWorkOf(run, journal), journal.done);
  const touched = plan.touched.map(({ name }) => podNamed(name, pods));
  const warnings = [...(await checkStop(session, plan)), ...(await checkNewPvcs(session, touched))];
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
  await checkNewPvcs(session, touched);
  return { plan, run, journal, steps, warnings: await checkStop(session, plan) };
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

/** The builder has checked its own volume. */
async function checkSpace(session: Session, plan: SetRebuild, readings: Readings): Promise<void> {
  const { databaseBytes } = verdictOf(plan, readings);
  const mounted = readings.pods.filter((pod) => pod.name !== plan.member && !needsNewPvc(pod));
  await Promise.all(mounted.map(async (pod) => session.helpers.run(await openHelper(session, pod), 'checkSpace', databaseBytes)));
}

/** @returns the warnings for the screen */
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
