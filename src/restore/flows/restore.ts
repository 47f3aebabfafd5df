/** Builds the data directories of the members on this host. */
import type { JobContext } from '../../context.ts';
import type { OnSwap } from '../build/types.ts';
import { asksForNewest, rankData, type SearchOptions } from '../candidates/choose.ts';
import type { LoginChanges } from '../logins/changes.ts';
import type { LossAccount } from '../loss/account/types.ts';
import { findRestoreSaveWarnings } from '../loss/save-command.ts';
import { type PerformedRestore, performRestore } from '../perform.ts';
import { lostTlsWarnings } from '../plan/members.ts';
import { omittedMemberWarnings } from '../plan/old-members.ts';
import { type RemainingSteps, remainingSteps } from '../plan/remaining.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import { findLeftOutNotes, v2WarningsOf } from './preview.ts';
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
import { planInputOf } from './plan-input.ts';
import type { PlanOptions } from './plan.ts';
import { quotaWarningsOf, withRoomBelowQuota } from './quota.ts';
import { endUnfinishedRecoveries, refuseUnfinishedRecovery } from './recoveries.ts';

/** A data directory that is newer than the requested backup. It is kept, but the cluster would be rolled back. */
interface NewerData {
  readonly dataDir: string;
  readonly why: string;
}

export interface RunOptions extends Pick<PlanOptions, 'flags' | 'findWarnings'> {
  readonly search: SearchOptions;
  note(text: string): void;
  warn(text: string): void;
  /** Called before existing data is moved aside. */
  showLoss(loss: LossAccount, newer: NewerData | undefined): void;
  /** Called after `showLoss`. Throws to refuse. */
  confirm(old: OldData, source: string): Promise<void>;
  readonly isPrompted: boolean;
  readonly onSwap: OnSwap;
}

export interface FinishedRestore {
  /** Its source is closed. */
  readonly prepared: PreparedRestore;
  readonly performed: PerformedRestore;
  readonly logins: LoginChanges | undefined;
  readonly remaining: RemainingSteps;
  /** The ways back of each restored member. */
  readonly rollbacks: ReadonlyMap<string, readonly Rollback[]>;
  readonly notReplaced: NotReplaced | undefined;
  /** The data directory of an etcd that still runs, and that the restored member replaces. */
  readonly runningOn: string | undefined;
  /** Set if etcd is still set up for its old directory: the command that does everything in place of the steps. */
  readonly recover: string | undefined;
}

/** @throws WardenError the first refusal, before anything is changed */
export async function runRestore(
  options: RestoreOptions,
  inputs: RestoreInputs,
  run: RunOptions,
  context: JobContext,
): Promise<FinishedRestore> {
  const prepared = await prepareRestore(options, inputs, context);
  try {
    if (prepared.doubt !== undefined) throw prepared.doubt;
    await refuseUnfinishedRecovery(prepared, options.purpose);
    const { source } = prepared.request;
    const old = await inspectOldData(prepared, inputs, context.signal);
    const warnings = await run.findWarnings(source.backup);
    const detected = planInputOf(options, prepared, inputs, run.flags, context);
    // This comes first, so that nobody stops etcd for a restore that would not replace its data.
    const notReplacing = await findReplaceRefusal(options, prepared, old, detected);
    const { changes: logins, refusal: noAuth } = await checkRestoreLogins(options, prepared, old.paths, inputs, context);
    const refusals = [notReplacing, noAuth, ...prepared.refusals].filter((refusal) => refusal !== undefined);
    throwFirstRefusal(refusals, run);
    for (const text of [...prepared.notes, ...warnings]) run.note(text);

    const canCancel = run.isPrompted && old.paths.length > 0;
    const leftOutNotes = canCancel ? await findLeftOutNotes(options, prepared, inputs, context) : [];
    const dataWarnings = [...prepared.warnings, ...v2WarningsOf(prepared), ...prepared.leases.warnings];
    const planInput = await withHostState(detected, prepared, context.signal);

    // Before existing data is moved aside, show which writes that gives up, and prompt.
    let loss: LossAccount | null = null;
    if (old.paths.length > 0) {
      const { readRestoreLoss } = await import('../loss/restore.ts');
      loss = await readRestoreLoss({ source: options.source, prepared, replaced: old.paths, logins }, inputs, context);
      const newer = await findNewerData(options, inputs, run.search, context);
      run.showLoss(loss, newer);
      refuseForeignData(old.doubts, { isNamed: options.dataDir !== undefined, isPrompted: run.isPrompted });
      // The result has these warnings too, but only now can the operator still cancel.
      if (run.isPrompted) for (const text of [...quotaWarningsOf(options, prepared), ...dataWarnings, ...leftOutNotes]) run.warn(text);
      await run.confirm(old, source.name);
    }

    const withRoom = await withRoomBelowQuota(options, prepared);
    const done = await performRestore(withRoom, { stores: inputs.stores, loss, onSwap: run.onSwap }, context);
    const ended = await endUnfinishedRecoveries(prepared);
    const toSave = await findRestoreSaveWarnings(old.paths, loss);
    const notReplaced = await findNotReplaced(options, prepared, old, planInput);
    const quotaWarnings = quotaWarningsOf(options, prepared, done.built.database);
    const performed = {
      ...done,
      warnings: [
        ...quotaWarnings,
        ...old.warnings,
        ...done.warnings,
        ...ended,
        ...toSave,
        ...dataWarnings,
        ...lostTlsWarnings(planInput),
        ...omittedMemberWarnings(planInput),
      ],
    };
    const members = done.built.targets.map(({ member }) => member);
    return {
      prepared,
      performed,
      logins,
      remaining: remainingSteps(planInput, members),
      rollbacks: await findAllRollbacks(done, context.now()),
      notReplaced,
      runningOn: planInput.host.runningOn,
      recover: recoverCommandOf(options, prepared, planInput),
    };
  } finally {
    await prepared.close();
  }
}

async function findAllRollbacks({ built }: PerformedRestore, now: Date): Promise<FinishedRestore['rollbacks']> {
  const kept = built.targets.flatMap((target) => target.kept);
  const rollbacks = new Map<string, Rollback[]>();
  for (const location of built.locations) rollbacks.set(location.target.member, await findRollbacks(location, kept, now));
  return rollbacks;
}

/** The other refusals become notes, so that the operator can fix all problems at once. */
function throwFirstRefusal(refusals: PreparedRestore['refusals'], run: RunOptions): void {
  const [first, ...others] = refusals;
  for (const { message } of others) run.note(`this restore is also refused because of another problem: ${message}`);
  if (first !== undefined) throw first;
}

async function findNewerData(
  options: RestoreOptions,
  inputs: RestoreInputs,
  search: SearchOptions,
  context: JobContext,
): Promise<NewerData | undefined> {
  if (!asksForNewest(options)) return undefined;
  const ranked = await rankData(options, { ...inputs, access: undefined }, search, context);
  return ranked?.best?.kind === 'disk' ? { dataDir: ranked.best.place, why: ranked.why } : undefined;
}
