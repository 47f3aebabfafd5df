/**
 * Adapts the restore plan for a snapshot file to a member's data directory. The file does not exist yet: it is written
 * after the member has been stopped, and only then copied to the other hosts. This module is pure.
 */
import { basename, dirname } from 'node:path/posix';
import type { Command } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { count } from '../../util/words.ts';
import { ANY_ETCD, type BinarySupply, type Survivor } from '../from-member/survivor.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { and, described, pipe } from '../../util/script.ts';
import { command, OPTIONAL_BACKUP_NOTE, step, whereOf } from './step.ts';
import { exportToStagingDir, inStagingDir, inStagingDirOn, removalOf, savedDataIn } from './staging.ts';
import type { PlanStep, PlanStepName, RestorePlan } from './types.ts';

export interface PlannedSurvivor extends Survivor {
  readonly dataDir: string;
  readonly walDir: string | undefined;
  readonly stagingDir: string;
  /** The etcd binary that applies the log, if the user specified one. */
  readonly etcd: string | undefined;
  /** How to read damaged data: `--onto`, `--salvage` or `--accept-missing-writes`, and the flags that they need. */
  readonly onto: readonly string[];
  /** The `etcd-warden backup` command with all the flags that it needs. Undefined if there is no store. */
  readonly backup: string | undefined;
  /** The data is a copy, and its cluster keeps running at other addresses. */
  readonly isCloned?: boolean;
  /** A member runs on this host, on this data or on other data. */
  readonly isEtcdRunningHere?: boolean;
}

/** Steps that write or copy the file. */
const NEEDS_FILE: ReadonlySet<PlanStepName> = new Set(['fetch', 'export']);

export function withSurvivor(plan: RestorePlan, survivor: PlannedSurvivor): RestorePlan {
  const { steps } = plan;
  const isReplaced = ({ name }: PlanStep): boolean => name === 'prepare-hosts' || name === 'stop-others';
  const moved = steps.filter(({ name }) => NEEDS_FILE.has(name));
  const others = steps.filter((each) => !NEEDS_FILE.has(each.name) && !isReplaced(each));
  const stopAt = others.findLastIndex(({ name }) => name === 'stop-etcd' || name === 'stop-clients');
  const stop = others[stopAt];
  return {
    ...plan,
    steps: [
      ...(survivor.usedBy === undefined || survivor.backup === undefined ? [] : [safetyCopy(survivor.name, survivor.backup)]),
      ...binarySteps(survivor),
      ...reachHosts(plan, survivor),
      ...(stop === undefined ? stopSurvivor(plan, survivor) : [...others.slice(0, stopAt), ...stopSteps(stop, survivor)]),
      save(survivor),
      ...moved,
      ...others.slice(stopAt + 1).map((each) => (each.name === 'clean-up' ? cleanUp(each, survivor) : each)),
    ],
  };
}

export function safetyCopy(member: string, backup: string): PlanStep {
  return step({
    name: 'safety-copy',
    title: `back up ${memberText(member)} while it is still running`,
    why: 'the backup holds nearly all of the data, and preserves it if a later step fails',
    where: 'this host',
    commands: [backup],
    notes: [OPTIONAL_BACKUP_NOTE],
  });
}

/** No host can read the file before the stop, so these steps try what its copy and its restore need. */
function reachHosts({ members }: RestorePlan, { stagingDir }: PlannedSurvivor): PlanStep[] {
  const common = {
    name: 'prepare-hosts',
    title: 'check that the other hosts can receive and restore the data',
    why: 'do not stop anything until this step has succeeded everywhere',
    answer: '"ready"',
  } as const;
  const remote = members.filter(({ fetch }) => fetch.length > 0);
  // Without an input of its own, ssh would consume the rest of a paste.
  const probeOf = (host: string): Command => pipe('true', inStagingDirOn(host, stagingDir, 'echo ready'));
  return [
    ...remote.map(({ name, host }) => step({ ...common, where: `this host, for ${name}`, member: name, commands: [probeOf(host)] })),
    ...remote.map((member) =>
      step({ ...common, where: whereOf(member), member: member.name, commands: ['etcd-warden --version && echo ready'] }),
    ),
  ];
}

/** The step tests the binary before anything is stopped. */
function binarySteps({ noEtcd, stagingDir }: PlannedSurvivor): PlanStep[] {
  if (noEtcd === undefined) return [];
  const { reason, running, release } = noEtcd;
  const directory = binaryDirectoryOf(noEtcd, stagingDir);
  const binary = `${directory}/etcd`;
  const copyAndTest = and(command('cp', running ?? './etcd', binary), command('chmod', '0700', binary), command(binary, '--version'));
  return [
    step({
      name: 'keep-program',
      title: running === undefined ? `get an etcd ${release} binary` : 'copy the running etcd binary',
      why: `a later step needs the binary to apply the raft log, and ${reason}`,
      where: 'this host',
      commands: [described('Copy the binary to a directory that only you can change, and test it.', inStagingDir(directory, copyAndTest))],
      answer: '"etcd Version: ..."; do not continue without it',
      ...(running === undefined
        ? {
            decision: true,
            notes: [
              `first put the binary into the current directory. It is in the archives at https://github.com/etcd-io/etcd/releases, and at /usr/local/bin/etcd in the etcd container image`,
            ],
          }
        : {}),
    }),
  ];
}

function binaryDirectoryOf({ parent }: BinarySupply, stagingDir: string): string {
  return `${parent}/${basename(stagingDir)}-etcd`;
}

const STOP_REASON = 'the data directory can be used only when etcd is no longer writing to it';

/** For a plan that stops nothing itself, because Rancher does the restore. */
function stopSurvivor({ platform }: RestorePlan, { name, usedBy }: PlannedSurvivor): PlanStep[] {
  if (usedBy === undefined) return [];
  const { commands } = PLATFORM_TABLE[platform.name].stop('etcd');
  return [step({ name: 'stop-etcd', title: `stop ${memberText(name)}`, why: STOP_REASON, where: 'this host', commands })];
}

/** An old member that comes back could form a quorum with another old member, and clients would write to that cluster. */
function stopSteps(stop: PlanStep, { name, usedBy, isCloned, isEtcdRunningHere }: PlannedSurvivor): PlanStep[] {
  const others: PlanStep = {
    ...stop,
    name: 'stop-others',
    title: 'stop the rest of the old cluster and keep it stopped',
    why: 'old members that restart can form a second cluster next to the new one, and clients would write to it',
    where: 'the host of each other member',
    member: undefined,
    notes: [
      ...stop.notes,
      'if a host is unreachable, keep it powered off or disconnected from the network until its data directory has been moved away',
    ],
  };
  if (stop.name !== 'stop-etcd' || isCloned === true) return [stop];
  if (usedBy === undefined && isEtcdRunningHere === true) return [others, { ...stop, where: 'this host', member: undefined }];
  return usedBy !== undefined
    ? [
        others,
        {
          ...stop,
          title: `stop ${memberText(name)}`,
          why: STOP_REASON,
          where: 'this host',
          member: undefined,
        },
      ]
    : [others];
}

function save({ name, dataDir, walDir, onto, noEtcd, etcdOrigin, lostEntries, stagingDir, etcd: named }: PlannedSurvivor): PlanStep {
  const etcd = noEtcd !== undefined ? `${binaryDirectoryOf(noEtcd, stagingDir)}/etcd` : etcdOrigin === undefined ? named : ANY_ETCD;
  const lost = lostEntries === 0 ? '' : `: currently ${count(lostEntries, 'raft log entry', 'raft log entries')}`;
  const args = [
    'etcd-warden',
    'export',
    dataDir,
    savedDataIn(stagingDir),
    '--force',
    ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]),
    ...onto,
    ...(etcd === undefined ? [] : ['--etcd', etcd]),
  ];
  const withoutEtcdNote = `if you cannot get an etcd binary, replace --etcd and its path with --accept-missing-writes. The latest writes may then be lost${lost}`;
  return step({
    name: 'save',
    title: `save all data from ${memberText(name)} to a file`,
    why: "the member's raft log holds writes that are not in its database yet. An etcd binary of the same release applies them to a copy. The data directory is not modified",
    where: 'this host',
    commands: [exportToStagingDir(dirname(savedDataIn(stagingDir)), command(...args))],
    answer: `"saved ${dataDir} ..."`,
    notes: [
      'the file is not encrypted and contains every secret in the cluster',
      ...(noEtcd === undefined ? [] : [withoutEtcdNote]),
      ...(etcdOrigin === undefined ? [] : [`the etcd binary is taken from ${etcdOrigin}`]),
    ],
  });
}

function cleanUp(last: PlanStep, { noEtcd, stagingDir }: PlannedSurvivor): PlanStep {
  const directories = [dirname(savedDataIn(stagingDir)), ...(noEtcd === undefined ? [] : [binaryDirectoryOf(noEtcd, stagingDir)])];
  return { ...last, commands: [...last.commands, ...directories.map(removalOf)] };
}

export interface StoreCommands {
  readonly accept: string;
  readonly backup: string;
}

export function acceptStep(commands: readonly string[]): PlanStep {
  return step({
    name: 'accept',
    title: 'accept the new cluster',
    why: 'the stores have no record that the new cluster replaces the old one. Without this step, it is not protected',
    where: 'this host',
    commands,
  });
}

/**
 * Adds the steps for a restore that the stores of this host do not learn of.
 * @param commands undefined if this host has no store
 */
export function withAcceptance(plan: RestorePlan, commands: StoreCommands | undefined): RestorePlan {
  const accept: PlanStep =
    commands === undefined
      ? { ...acceptStep([]), title: 'if the cluster has backups: run `accept-cluster`', where: 'the host that takes them', decision: true }
      : acceptStep([commands.accept]);
  const backup = step({
    name: 'backup',
    title: 'back up the new cluster',
    why: 'the newest backup is of the old cluster',
    where: 'this host',
    commands: commands === undefined ? [] : [commands.backup],
  });
  const acceptAt = plan.steps.findIndex(({ name }) => ['start-clients', 'restart-logins', 'restart-caches', 'clean-up'].includes(name));
  const steps = plan.steps.toSpliced(acceptAt, 0, accept);
  return { ...plan, steps: commands === undefined ? steps : steps.toSpliced(-1, 0, backup) };
}
