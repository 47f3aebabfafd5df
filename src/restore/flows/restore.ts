/** The phases of a restore, in order. It builds the data directories of the members on this host. */
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { Swap } from '../build/types.ts';
import type { SearchOptions } from '../candidates/choose.ts';
import type { LoginChanges } from '../logins/changes.ts';
import type { LossAccount } from '../loss/account/types.ts';
import { findRestoreSaveWarnings } from '../loss/save-command.ts';
import { type PerformedRestore, performRestore } from '../perform.ts';
import { lostTlsWarnings } from '../plan/members.ts';
import { omittedMemberWarnings } from '../plan/old-members.ts';
import { type RemainingSteps, remainingSteps } from '../plan/remaining.ts';
import type { InputAfterRestore } from '../plan/types.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import { findRollbacks, type Rollback } from '../rollback.ts';
import { withHostState } from './host-state.ts';
import { checkRestoreLogins } from './logins.ts';
import {
  findNotReplaced,
  findReplaceRefusal,
  inspectOldData,
  type NotReplaced,
  type OldData,
  recoverCommandOf,
  refuseForeignData,
} from './old-data.ts';
import { type PlanFlags, planInputOf } from './plan-input.ts';
import { findLeftOutNotes, v2WarningsOf } from './preview.ts';
import { quotaWarningsOf, withRoomBelowQuota } from './quota.ts';
import { endUnfinishedRecoveries, refuseUnfinishedRecovery } from './recoveries.ts';

export interface RestoreRequest {
  readonly options: RestoreOptions;
  readonly inputs: RestoreInputs;
  readonly settings: ClusterConfig | undefined;
  readonly flags: PlanFlags;
  readonly search: SearchOptions;
  readonly operator: Operator;
  /** The caller reads it after an interruption. */
  readonly swap: Swap;
}

/** What a restore shows and asks before it changes anything. */
export interface Operator {
  readonly isPrompted: boolean;
  note(text: string): void;
  warn(text: string): void;
  showLoss(loss: LossAccount, newer: NewerData | undefined): void;
  /** Throws to refuse. */
  confirm(old: OldData, source: string): Promise<void>;
}

/** A data directory that is newer than the requested backup. It is kept, but the cluster would be rolled back. */
interface NewerData {
  readonly dataDir: string;
  readonly why: string;
}

/** The phases before the build fill it. */
interface RestoreRun extends RestoreRequest {
  readonly context: JobContext;
  readonly prepared: PreparedRestore;
  readonly old: OldData;
  readonly planInput: InputAfterRestore;
  logins: LoginChanges | undefined;
  /** What the operator has seen. Null if the directories have no data to replace. */
  loss: LossAccount | null;
}

/** The run after its build. The source is closed. */
export interface FinishedRestore extends RestoreRun, PerformedRestore {
  readonly remaining: RemainingSteps;
  /** The ways back of each restored member. */
  readonly rollbacks: ReadonlyMap<string, readonly Rollback[]>;
  readonly notReplaced: NotReplaced | undefined;
  /** Set if etcd is still set up for its old directory: the command that does everything in place of the steps. */
  readonly recover: string | undefined;
}

/** @throws WardenError the first refusal, before anything is changed */
export async function runRestore(request: RestoreRequest, context: JobContext): Promise<FinishedRestore> {
  const { options, inputs, swap } = request;
  const prepared = await prepareRestore(options, inputs, context);
  try {
    const run = await openRun(request, prepared, context);
    await requireNoRefusal(run);
    await showNotes(run);
    if (run.old.paths.length > 0) await confirmLoss(run);
    const withRoom = await withRoomBelowQuota(options, prepared);
    const performed = await performRestore(withRoom, { stores: inputs.stores, swap }, context);
    return await finishRun(run, performed);
  } finally {
    await prepared.close();
  }
}

/** Finds the data that the restore replaces, and what still runs on this host. */
async function openRun(request: RestoreRequest, prepared: PreparedRestore, context: JobContext): Promise<RestoreRun> {
  const { options, inputs, flags } = request;
  if (prepared.doubt !== undefined) throw prepared.doubt;
  await refuseUnfinishedRecovery(prepared, options.purpose);
  const old = await inspectOldData(prepared, inputs, context.signal);
  const detected = planInputOf(options, prepared, inputs, flags, context);
  const planInput = await withHostState(detected, prepared, inputs.instances, context.signal);
  return { ...request, context, prepared, old, planInput, logins: undefined, loss: null };
}

/** Throws the first refusal. The others become notes, so that the operator can fix all problems at once. */
async function requireNoRefusal(run: RestoreRun): Promise<void> {
  const { options, inputs, operator, prepared, old, planInput, context } = run;
  // This comes first, so that nobody stops etcd for a restore that would not replace its data.
  const notReplacing = await findReplaceRefusal(options, prepared, old, planInput);
  const logins = await checkRestoreLogins(options, prepared, old.paths, inputs, context);
  run.logins = logins.changes;
  const [first, ...others] = [notReplacing, logins.refusal, ...prepared.refusals].filter((refusal) => refusal !== undefined);
  for (const { message } of others) operator.note(`this restore is also refused because of another problem: ${message}`);
  if (first !== undefined) throw first;
}

async function showNotes({ prepared, settings, operator, context }: RestoreRun): Promise<void> {
  for (const text of prepared.notes) operator.note(text);
  const { backup } = prepared.request.source;
  if (backup?.manifest.kubernetes?.keys === undefined) return;
  const { describeLackingKeys } = await import('../../backup/inventory/kept-keys.ts');
  for (const text of await describeLackingKeys(backup, settings, context.signal)) operator.note(text);
}

/** Before existing data is moved aside, shows which writes that gives up, and prompts. */
async function confirmLoss(run: RestoreRun): Promise<void> {
  const { options, inputs, operator, prepared, old, logins, context } = run;
  const { isPrompted } = operator;
  const leftOutNotes = isPrompted ? await findLeftOutNotes(options, prepared, inputs, context) : [];
  const { readRestoreLoss } = await import('../loss/restore.ts');
  run.loss = await readRestoreLoss({ source: options.source, prepared, replaced: old.paths, logins }, inputs, context);
  operator.showLoss(run.loss, await findNewerData(run));
  refuseForeignData(old.doubts, { isNamed: options.dataDir !== undefined, isPrompted });
  // The result has these warnings too, but only now can the operator still cancel.
  const warnings = isPrompted ? [...quotaWarningsOf(options, prepared), ...dataWarningsOf(prepared), ...leftOutNotes] : [];
  for (const text of warnings) operator.warn(text);
  await operator.confirm(old, prepared.request.source.name);
}

async function findNewerData({ options, inputs, search, context }: RestoreRun): Promise<NewerData | undefined> {
  const { asksForNewest, rankData } = await import('../candidates/choose.ts');
  if (!asksForNewest(options)) return undefined;
  const ranked = await rankData(options, { ...inputs, access: undefined }, search, context);
  return ranked?.best?.kind === 'disk' ? { dataDir: ranked.best.place, why: ranked.why } : undefined;
}

function dataWarningsOf(prepared: PreparedRestore): string[] {
  return [...prepared.warnings, ...v2WarningsOf(prepared), ...prepared.leases.warnings];
}

/** Ends the recoveries that the new data has overtaken. Finds the warnings, the steps that remain, and the ways back. */
async function finishRun(run: RestoreRun, performed: PerformedRestore): Promise<FinishedRestore> {
  const { options, prepared, old, planInput, loss, context } = run;
  const { database, targets, locations } = performed.built;
  const endedRecoveries = await endUnfinishedRecoveries(prepared);
  const warnings = [
    ...quotaWarningsOf(options, prepared, database),
    ...old.warnings,
    ...performed.warnings,
    ...endedRecoveries,
    ...(await findRestoreSaveWarnings(old.paths, loss)),
    ...dataWarningsOf(prepared),
    ...lostTlsWarnings(planInput),
    ...omittedMemberWarnings(planInput),
  ];

  const kept = targets.flatMap((target) => target.kept);
  const rollbacks = new Map<string, Rollback[]>();
  for (const location of locations) rollbacks.set(location.target.member, await findRollbacks(location, kept, context.now()));
  const members = targets.map(({ member }) => member);
  return {
    ...run,
    ...performed,
    warnings,
    rollbacks,
    remaining: remainingSteps(planInput, members),
    notReplaced: await findNotReplaced(options, prepared, old, planInput),
    recover: recoverCommandOf(options, prepared, planInput),
  };
}
