/** Assesses the backups and the change log from one host. */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { RecoveryWindowJson } from '../../changes/recovery-window.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import type { Step } from '../../step.ts';
import { completeCommand, type FlagsFor, withCommands } from '../../suggest/complete.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { pushAll, unshiftAll } from '../../util/values.ts';
import { count } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { formatDurationShort } from '../../util/units.ts';
import { evaluateBackups } from '../backups/evaluate.ts';
import type { BackupFacts } from '../backups/facts.ts';
import type { Finding } from '../types.ts';
import type { HostBackupFacts, RecordingFacts } from './facts.ts';

// Assesses the backups from one host. A directory store may be a different disk on each host, and then only the host
// that takes the backups fills its own.

export function listedFactsOf(inventory: BackupInventory): Omit<BackupFacts, 'drills'> {
  const { newest, newestComplete, unaccepted, proof, maxAgeMs = Infinity } = inventory;
  return { inventory, newest, newestComplete, unaccepted, disagreement: proof.disagreement, maxAgeMs };
}

export function assessBackups(facts: HostBackupFacts, nowMs: number): { readonly counted: BackupFacts; readonly findings: Finding[] } {
  const counted = isOneCopyEnough(facts) ? countingOneCopy(facts) : facts;
  const findings = [...evaluateBackups(counted, nowMs), ...evaluateGaps(facts.inventory?.window, facts.changesKeepMs, nowMs)];
  const { takenBy, serviceFailures = [] } = facts;
  pushAll(findings, serviceFailures);
  if (facts.otherRetention !== undefined) findings.push({ code: 'retention-differs', measured: facts.otherRetention });
  unshiftAll(findings, evaluateIdleDaemon(facts, findings));
  if (takenBy.kind === 'watched')
    return { counted, findings: findings.map((each) => forWatchedCluster(each, takenBy.cluster, takenBy.file)) };
  if (takenBy.kind !== 'other-host') return { counted, findings };
  const relevant = findings.filter((finding) => !isAboutIdleDirectory(finding, facts));
  return { counted, findings: relevant.map((finding) => pointingToActiveHost(finding, takenBy.daemon, facts)) };
}

/** A timer may take the backups beside a daemon that only maintains, so a command waits until they are overdue. */
function evaluateIdleDaemon({ idleDaemon }: HostBackupFacts, findings: readonly Finding[]): Finding[] {
  if (idleDaemon === undefined || !(idleDaemon.hasStandby || findings.some(isAboutAge))) return [];
  const measured = `the active daemon, ${idleDaemon.name}, has --no-backups or no backup schedule, and no standby takes backups while it is active`;
  const title = 'give the active daemon a backup schedule, or stop it until a standby that has one has taken over';
  return [{ code: 'backups-stopped', measured, steps: [{ title, commands: [], decision: true }] }];
}

export function hasOnlyDirectories(inventory: BackupFacts['inventory']): boolean {
  return inventory?.stores.every(({ store }) => inventory.directories?.includes(store)) === true;
}

export function isAboutAge({ code }: Finding): boolean {
  return code === 'no-backup' || code === 'too-old';
}

/** A backup must be in all its stores, unless this process cannot know what some of them hold. */
function isOneCopyEnough(facts: HostBackupFacts): boolean {
  const { takenBy, inventory } = facts;
  if (inventory === undefined || takenBy.kind === 'this-process' || takenBy.kind === 'watched') return false;
  const isStoreUnlisted = inventory.stores.some(({ error }) => error !== undefined);
  const isDirectoryBehind = laggingDirectoriesOf(facts).length > 0;
  return isStoreUnlisted || (isDirectoryBehind && takenBy.kind !== 'this-host');
}

function countingOneCopy(facts: BackupFacts): BackupFacts {
  return { ...facts, counted: 'verified', newestComplete: facts.inventory?.newestVerified ?? facts.newestComplete };
}

/** Returns the directory stores that lack backups because another host takes them. */
export function idleDirectoriesOf(facts: HostBackupFacts): string[] {
  return facts.takenBy.kind === 'other-host' ? laggingDirectoriesOf(facts) : [];
}

function laggingDirectoriesOf({ inventory }: BackupFacts): string[] {
  const { stores = [], directories = [] } = inventory ?? {};
  return stores.filter(({ store, missing }) => missing > 0 && directories.includes(store)).map(({ store }) => store);
}

function isAboutIdleDirectory({ code, subject }: Finding, facts: HostBackupFacts): boolean {
  const { inventory, newest } = facts;
  if (inventory === undefined || subject === undefined || !idleDirectoriesOf(facts).includes(subject)) return false;
  if (FINDINGS[code].behavior.scope === 'upkeep') return true;
  // The newest backup of an idle directory is an old one.
  return code === 'verification-failed' && inventory.verification.failed.some(({ id, store }) => store === subject && id !== newest?.id);
}

/** Without a shared store, this host cannot confirm the backups, and could not restore after the loss of the other one. */
function pointingToActiveHost(finding: Finding, daemon: string, { inventory, idleDaemon }: HostBackupFacts): Finding {
  if (!hasOnlyDirectories(inventory) || !isAboutAge(finding) || idleDaemon !== undefined) return finding;
  const limit = `this host sees only its own directories, and the active daemon is ${daemon}`;
  return {
    ...finding,
    measured: `${finding.measured}; ${limit}`,
    ...(finding.cause !== undefined && { cause: `${finding.cause}; ${limit}` }),
    ...remedyWithNote(
      'Run `etcd-warden status` on the host of the active daemon.',
      'If the backups are only there, add a store that all hosts can read.',
    ),
  };
}

// Assesses the change log: whether it reaches the stores, and whether it has gaps.

/** The lag that is tolerated on top of `changes.every`. */
const LAG_TOLERANCE_MS = 5 * 60_000;

export function evaluateLag(recording: RecordingFacts | undefined, nowMs: number): Finding[] {
  if (recording === undefined) return [];
  const { everyMs, sinceMs, report } = recording;
  if (report?.refusal !== undefined) return [{ code: 'changes-behind', measured: `recording has failed: ${report.refusal}` }];
  const storedMs = report?.storedMs ?? sinceMs;
  // After a start, the recorder gets the same amount of time to catch up.
  if (nowMs - Math.max(storedMs, sinceMs) <= 2 * everyMs + LAG_TOLERANCE_MS) return [];
  const lag = `changes of the last ${formatDurationShort(nowMs - storedMs)} have not reached any store`;
  const why = report?.problem ?? (report?.need === undefined ? undefined : 'they are waiting for a full backup');
  return [{ code: 'changes-behind', measured: why === undefined ? lag : `${lag}: ${why}` }];
}

export function evaluateGaps(window: RecoveryWindowJson | undefined, keepMs: number | undefined, nowMs: number): Finding[] {
  if (window === undefined || keepMs === undefined) return [];
  // A restore of the cluster also leaves a gap, but the operator knows about that one.
  const gaps = window.gaps.filter(({ before, reason }) => reason !== 'other-history' && Date.parse(before.time) >= nowMs - keepMs);
  const last = gaps.at(-1);
  if (last === undefined) return [];
  const more = gaps.length > 1 ? `, or in ${count(gaps.length - 1, 'earlier gap')}` : '';
  return [
    { code: 'changes-gap', measured: `point-in-time recovery is not possible between ${last.after.time} and ${last.before.time}${more}` },
  ];
}

/**
 * Replaces the advice of a finding, because this host cannot back up a cluster that it only watches.
 * @param file the configuration file that defines the stores
 */
export function forWatchedCluster(finding: Finding, cluster: string, file: string | undefined): Finding {
  const isMissingBackup = finding.code === 'too-old' || finding.code === 'no-backup';
  const advised = isMissingBackup ? withDismissal(finding, cluster) : finding;
  if (file === undefined || file === DEFAULT_FILE || advised.steps === undefined) return advised;
  // The commands name the cluster already.
  const flagsFor: FlagsFor = (args) => (args.includes('--config') ? [] : ['--config', file]);
  const complete = (step: Step): Step => (step.where === undefined ? withCommands(step, (line) => completeCommand(line, flagsFor)) : step);
  return { ...advised, steps: advised.steps.map(complete) };
}

function withDismissal(finding: Finding, cluster: string): Finding {
  return {
    ...finding,
    remedy: 'Check the daemon, cron job or CronJob that backs up this cluster. If the cluster was decommissioned, dismiss it.',
    steps: [
      { title: 'find out why its backups stopped', where: 'the host that takes the backups', commands: [] },
      {
        title: 'if the cluster was decommissioned, dismiss it',
        decision: true,
        commands: [command('etcd-warden', 'dismiss', cluster)],
      },
    ],
  };
}
