/** Advice for members that have different data or drop writes, and for a cluster that does not continue its backups. */
import { type EmptiedCluster, emptiedCommandsOf, EXPIRED_KEYS, whenToAccept } from '../../catalog/generations/emptied.ts';
import type { NewestPoint } from '../../changes/newest-point.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { votersOf } from '../../etcd/cluster/voters.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import type { Step } from '../../step.ts';
import { replaceAfterLearners } from './members.ts';
import { composeNotes, goBackCommandOf } from './recover.ts';
import type { AdviceFacts, Adviser } from './types.ts';

export const dataSteps: Adviser = ({ code, measured }, facts) => {
  const { view, warden } = facts;
  if (view === undefined) return [];
  const { kind, wrong, evidence } = evaluateMemberData({ view, hashes: facts.hashes, recorded: facts.recorded });
  const why = evidence[0] ?? measured;
  if (view.divergence !== undefined) return divergenceSteps(view, wrong, why, facts);
  if (kind === 'named') return wrong.flatMap((member) => replaceAfterLearners(member, why, facts));
  const alarmedIds = view.alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  const isGone = alarmedIds.length > 0 && alarmedIds.every((id) => id !== 0n && !view.members.some((member) => member.id === id));
  if (alarmedIds.length > 0 && (kind === 'equal' || isGone)) return [disarmStep(facts)];
  if (kind === 'equal') return code === 'members-disagree' ? [compareStep(facts)] : [];
  const title = 'find the member with the wrong data';
  // If the alarm is the only evidence, the reason repeats the finding.
  const isRoutine = code === 'corrupt-alarm' && evidence.length <= 1;
  // An only member has no other data to be compared with.
  if (view.members.length === 1 && alarmedIds.length > 0)
    return [
      {
        title: 'go back to the newest backup',
        why,
        isRoutine,
        commands: [warden('recover', facts.newestBackup ?? '--latest')],
        decision: true,
      },
      { ...disarmStep(facts), title: 'or disarm CORRUPT, if you know that the data is correct', why: undefined },
    ];
  if (facts.hashes === undefined)
    return [{ title, why, isRoutine, commands: [warden('doctor')], answer: 'the wrong member, and the command that replaces it' }];
  return [
    {
      title,
      why,
      isRoutine,
      commands: [],
      notes: ['start any stopped members, and check again: the data of the majority is correct'],
      decision: true,
    },
  ];
};

/** Only a backup compares the sides with the backed-up history. It also saves the data before anything is changed. */
function divergenceSteps(view: ClusterView, wrong: readonly Member[], why: string, facts: AdviceFacts): Step[] {
  const title = 'take a backup: it shows which members continue the backed-up history';
  const check = facts.hasStore && facts.recorded === undefined ? [{ title, why, commands: [facts.warden('backup')] }] : [];
  if (wrong.length > 0) return [...check, ...repairSteps(view, wrong, why, facts)];
  if (check.length > 0) return [...check, { title: 'check again', commands: [facts.warden('doctor')] }];
  const notes = [
    'start any stopped members, and take another backup',
    'otherwise save each side with `etcdctl --endpoints MEMBER snapshot save FILE`, and compare the files with `etcd-warden diff`',
    'a majority with a lower revision may be the side that lost its data',
  ];
  return [{ title: 'find out which members have the correct data; change no member until then', why, commands: [], notes, decision: true }];
}

/** Other causes need an operator, so the finding's own remedy applies. */
export const writeSteps: Adviser = ({ measured }, facts) => {
  const { view, warden } = facts;
  const dropping = view?.members.filter(({ writeFailure }) => writeFailure === 'dropped') ?? [];
  if (view === undefined || dropping.length === 0) return [];
  const title = 'back up the data that the members still serve';
  // The raft index has moved back, which a backup would otherwise refuse.
  const backup = {
    title,
    why: measured,
    commands: [warden('backup', '--accept-cluster', ...(facts.hasStore ? [] : ['--to', 'DIRECTORY']))],
  };
  return [...(isRepairable(view, dropping) ? [] : [{ ...backup, decision: true }]), ...repairSteps(view, dropping, measured, facts)];
};

/** A new member gets its data from the cluster, so at least half of the voters must have the correct data. */
function isRepairable(view: ClusterView, wrong: readonly Member[]): boolean {
  return view.voters - votersOf({ members: wrong }).length >= view.voters / 2;
}

function repairSteps(view: ClusterView, wrong: readonly Member[], why: string, facts: AdviceFacts): Step[] {
  if (isRepairable(view, wrong)) return wrong.flatMap((member) => replaceAfterLearners(member, why, facts));
  return [
    {
      title: 'restore the cluster from the newest backup',
      why: `too few members remain to replace ${wrong.map(labelOf).join(', ')}: ${why}`,
      commands: [facts.warden('restore', '--latest', '--plan', ...(facts.hasStore ? [] : ['--from', 'DIRECTORY']))],
      decision: true,
    },
  ];
}

/** Applies when the member with the wrong data has since been replaced. */
function compareStep({ warden }: AdviceFacts): Step {
  return {
    title: 'take a backup to confirm that the members have the same data again',
    why: 'the last hash comparison of a backup found different data, and the wrong member has since been replaced',
    commands: [warden('backup')],
    answer: '"complete"',
  };
}

/** Only an operator can know whether the remaining data is correct. */
function disarmStep({ etcdctl }: AdviceFacts): Step {
  return {
    title: 'disarm CORRUPT, if all hashes agree and you know that the data is correct',
    why: 'the alarm stays active after the wrong member was replaced, and etcd accepts no writes until you disarm it',
    commands: [etcdctl(undefined, 'endpoint', 'hashkv', '--cluster'), etcdctl(undefined, 'alarm', 'disarm')],
    decision: true,
  };
}

// Advice for a running cluster that does not continue its backups.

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
