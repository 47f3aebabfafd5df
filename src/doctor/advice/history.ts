/** Advice for a running cluster that does not continue its backups. */
import { type EmptiedCluster, emptiedCommandsOf, EXPIRED_KEYS, whenToAccept } from '../../catalog/generations/emptied-advice.ts';
import type { NewestPoint } from '../../changes/newest-point.ts';
import type { Step } from '../../step.ts';
import { composeNotes, goBackCommandOf } from './recover.ts';
import type { Adviser, AdviceFacts } from './types.ts';

type WayBack = Pick<NewestPoint, 'backupId' | 'args'>;

const DIFF_ANSWER = 'the keys that differ; `get --put` restores single ones';
const CORRECT_STEP: Step = { title: 'otherwise: correct the endpoints or the store', commands: [], decision: true };

export const acceptSteps: Adviser = ({ emptied }, facts) => {
  if (emptied !== undefined) return emptiedSteps(emptied, undefined, facts);
  return [
    {
      title: 'if you restored or rebuilt this cluster: accept it',
      commands: [facts.warden('accept-cluster')],
      answer: '"is accepted"',
      notes: ['that gives up any write that only the earlier backups have. `etcd-warden doctor` shows them, and how to get them back'],
      decision: true,
    },
    CORRECT_STEP,
  ];
};

/** The finding's own steps lead to a former data directory, which is newer than any backup. */
export const leftBehindSteps: Adviser = (finding, facts) => [...(finding.steps ?? []), ...storedDataSteps(finding, facts)];

/** The way back to the newest data precedes the acceptance, which gives it up. */
const storedDataSteps: Adviser = ({ subject = 'BACKUP_ID', newerData, backupHosts, emptied }, facts) => {
  if (emptied !== undefined) return emptiedSteps(emptied, newerData, facts);
  if (newerData === undefined) return salvageSteps(subject, facts);
  const diffCommands = diffCommandsOf(newerData, facts);
  const mayBeFromCopy = backupHosts !== undefined;
  return [
    ...(mayBeFromCopy ? [ruleOutCopyStep(newerData.backupId, backupHosts, diffCommands)] : []),
    goBackStep(newerData, mayBeFromCopy ? [] : [compareNote(diffCommands)], facts),
    {
      title: 'only if you give those writes up: accept the cluster',
      commands: [facts.warden('accept-cluster')],
      answer: '"is accepted"',
      decision: true,
    },
    CORRECT_STEP,
  ];
};

/** @param newerData the way back with its change log, if the cluster is known to lack it */
function emptiedSteps(emptied: EmptiedCluster, newerData: WayBack | undefined, facts: AdviceFacts): Step[] {
  const { diff, backup, accept } = emptiedCommandsOf(emptied);
  // Newer data may have the mistake that the restore was meant to undo.
  const wayBack = emptied.restoredPoint ?? newerData ?? { backupId: emptied.lastGoodId, args: [emptied.lastGoodId] };
  const compareStep: Step = {
    title: 'see which keys are missing',
    commands: [diff],
    notes: [`do not go back if they are only ${EXPIRED_KEYS}`],
    decision: true,
  };
  const notes = ['skip this step if you have restored the data already', compareNote(diffCommandsOf(wayBack, facts))];
  const why = `the newest backup, ${emptied.emptiedId}, lacks many keys of backup ${emptied.lastGoodId}`;
  return [
    ...(emptied.mayBeExpiredLeases ? [compareStep] : []),
    { ...goBackStep(wayBack, notes, facts), why },
    afterRestoreStep(backup),
    { title: `only if ${whenToAccept(emptied)}: accept the cluster`, commands: [accept], answer: '"is accepted"', decision: true },
    CORRECT_STEP,
  ];
}

/** For the writes that clients made while the cluster was without its data. */
function salvageSteps(emptiedId: string, { warden }: AdviceFacts): Step[] {
  const compareStep: Step = {
    title: `see whether you need any key of the emptied backup ${emptiedId}`,
    commands: [warden('diff', emptiedId, 'live')],
    answer: DIFF_ANSWER,
    decision: true,
  };
  return [compareStep, afterRestoreStep(warden('backup', '--accept-cluster'))];
}

function afterRestoreStep(backupCommand: string): Step {
  return {
    title: 'only after another tool has restored the data: accept the cluster with a backup',
    commands: [backupCommand],
    answer: '"complete"',
    decision: true,
  };
}

function goBackStep({ backupId, args }: WayBack, notes: readonly string[], facts: AdviceFacts): Step {
  return {
    title: `if this cluster was rolled back or emptied by accident: go back to backup ${backupId}`,
    ...goBackCommandOf(args, facts),
    notes: [...composeNotes(facts, args), ...notes],
    decision: true,
  };
}

function compareNote(diffCommands: readonly string[]): string {
  return `to compare first, or to find the keys for \`get --put\`:\n${diffCommands.join('\n')}`;
}

function ruleOutCopyStep(backupId: string, backupHosts: string, diffCommands: readonly string[]): Step {
  return {
    title: `make sure that backup ${backupId} is not from a copy of this cluster, such as a copied VM`,
    commands: diffCommands,
    answer: DIFF_ANSWER,
    notes: [backupHosts, 'if it is from a copy, do not go back to it: give the copy a name of its own, and accept this cluster'],
    decision: true,
  };
}

/** `diff` has no `--revision`, so a point in the change log is exported first. */
function diffCommandsOf({ backupId, args }: WayBack, { warden }: AdviceFacts): string[] {
  const [, ...pointFlags] = args;
  if (pointFlags.length === 0) return [warden('diff', backupId, 'live')];
  return [warden('export', backupId, 'newer.db', ...pointFlags), warden('diff', './newer.db', 'live')];
}
