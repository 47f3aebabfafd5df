/** Creates a restore plan with all commands for every host, and its warnings. It reads nothing but its input. */
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { describeFaults, describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { formatBytes } from '../../util/units.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import { initialClusterOf } from '../build/identity.ts';
import { prepareHosts, sourceCommand } from './commands.ts';
import { guessedUrlWarnings, lostTlsWarnings, memberPlans } from './members.ts';
import { withOldMembers } from './old-members.ts';
import { managedSteps, managedWarning, rancherSteps } from './rancher.ts';
import { command } from './step.ts';
import { memberSteps } from './steps.ts';
import type { LeftOut, PlanInput, PlannedRevisionBump, PlanParts, PlanStep, PlanStepName, RestorePlan } from './types.ts';

export function planRestore(input: PlanInput): RestorePlan {
  const { source, cluster, platform } = input;
  const { members, steps, jobs } = planParts(input);
  return {
    source: plannedSourceOf(input),
    attempt: input.attempt,
    token: input.areIdsUnknown === true ? (input.givenToken ?? cluster.token) : cluster.token,
    tokenFrom: input.givenToken === undefined ? 'derived' : 'given',
    clusterId: input.areIdsUnknown === true ? undefined : cluster.clusterId.toString(16),
    initialCluster: initialClusterOf(cluster),
    etcd: { minor: input.minor, reason: input.minorReason },
    builder: input.builder,
    platform: { name: platform, reason: input.platformReason },
    revisions: planRevisionBump(input),
    warnings: warnings(input),
    members,
    steps: withLeftOut([...prepareHosts(input), ...steps], source),
    ...(jobs === undefined ? {} : { jobs }),
    notInSnapshot: notInSnapshot(input),
  };
}

export function plannedSourceOf(input: PlanInput): RestorePlan['source'] {
  const { stores, ...facts } = input.source;
  return { ...facts, gapMs: gapMs(input), stores: stores.map(({ name, address, local }) => ({ name, address, local })) };
}

function planParts(input: PlanInput): PlanParts {
  const pods = input.planPods?.(input);
  if (pods !== undefined) return pods;
  const { rancher } = PLATFORM_TABLE[input.platform];
  const stepsOnRancher = input.rancherNode?.managedBy === undefined ? rancherSteps : managedSteps;
  if (rancher !== undefined) return { members: [], steps: stepsOnRancher(input, rancher) };
  const members = memberPlans(input);
  return { members, steps: withOldMembers(memberSteps(input, members), input, members) };
}

const REVISION_CACHE_REASON = 'API servers, kubelets and controllers cache revisions, and miss changes when the revision goes backward';
const WATCHER_REASON = 'clients that watch or cache keys miss changes when the revision goes backward';
const BUMP_EFFECT =
  'All older revisions are marked as compacted, so a client that watches from an old revision gets an error (ErrCompacted, or 410 Gone in Kubernetes). Not every client then reads its keys again. The bump cannot be undone.';

function planRevisionBump({ source, content, platform }: PlanInput): PlannedRevisionBump {
  if (PLATFORM_TABLE[platform].rancher !== undefined)
    return {
      raised: 'no',
      why: `the ${platform} restore procedure does not bump revisions. ${REVISION_CACHE_REASON}, so they must be restarted.`,
    };
  const { bump } = content;
  const reason = source.kubernetes === true ? REVISION_CACHE_REASON : WATCHER_REASON;
  if (bump === 'none')
    return { raised: 'no', why: `--no-bump was given, but ${reason}: restart all of them before you rely on the cluster.` };
  const by = typeof bump === 'object' ? bump.by : DEFAULT_REVISION_BUMP;
  const from = content.revision ?? (source.revision === undefined ? undefined : BigInt(source.revision));
  const numbers = { by: String(by), ...(from === undefined ? {} : { from: String(from), to: String(from + by) }) };
  return { raised: 'yes', ...numbers, why: `${reason}. ${BUMP_EFFECT}` };
}

// Builds the warnings shown before the first step, and the list of what a snapshot does not contain.

export function warnings(input: PlanInput): string[] {
  const { source, cluster, targets, platform, minor } = input;
  const { members } = cluster;
  const { rancher } = PLATFORM_TABLE[platform];
  const native = rancher === undefined;
  const marker = input.rancherNode?.managedBy;
  // The pods keep their addresses and certificates.
  const isMoved = native && platform !== 'statefulset';
  const https = members.some(({ peerUrls }) => peerUrls.some((url) => url.startsWith('https:')));
  const all: readonly (readonly [boolean, string])[] = [
    [
      input.takesOverOriginal === true,
      'this plan STOPS THE ETCD ON THIS HOST, whose directory or port it needs. Other members of that cluster keep serving the old data until you stop them. For a clone beside it, give another --data-dir and other ports',
    ],
    [source.suspect !== undefined, `the backup is suspect: ${source.suspect}`],
    [
      source.alarms.includes('CORRUPT'),
      'the CORRUPT alarm was active when the backup was taken: one member had different data, possibly the member that this backup came from',
    ],
    [
      source.alarms.includes('NOSPACE') && native,
      `the NOSPACE alarm was active when the backup was taken. The restore clears the alarm. The database size is ${formatBytes(source.databaseBytes)}: if that is close to the quota, compact and defragment soon, or increase the quota`,
    ],
    ...describeFaults(source.apiServer ?? {}).map(
      (fault) => [true, `when the backup was taken, an encryption key was missing: ${fault}`] as const,
    ),
    [(gapMs(input) ?? 0) > 0, 'the backup is older than the requested time, and is missing all later changes'],
    [
      source.encrypted,
      'the backup is encrypted: every host that runs a restore needs the identity. The restored data directories are not encrypted',
    ],
    [
      source.auth === true,
      'the backup contains users, roles and passwords: after the restore, authenticate with the passwords from the time of the backup',
    ],
    [
      native && members.every(({ peerUrls }) => areLocal(peerUrls)),
      'these members are not reachable from other hosts: for a cluster on several hosts, list the members with --initial-cluster',
    ],
    [
      native && members.length % 2 === 0,
      `a cluster of ${members.length} members tolerates no more failures than a cluster of ${members.length - 1}: use an odd number of members`,
    ],
    [isMoved && https, 'the peer certificates must be valid for the hosts of these peer URLs, and signed by the same CA'],
    [
      platform !== 'statefulset' && input.fromPod === undefined && targets.length > 1 && targets.some(({ here }) => here !== true),
      `the plan assumes that the other hosts are set up like this one (${platform}${native ? `, etcd ${minor}` : ''})`,
    ],
  ];
  return [
    ...(native || marker === undefined ? [] : [managedWarning(rancher, marker)]),
    ...lostTlsWarnings(input),
    ...all.flatMap(([applies, warning]) => (applies ? [warning] : [])),
    ...(isMoved ? guessedUrlWarnings(input) : []),
  ];
}

export function leftOutText({ from, to, args }: LeftOut): string {
  const what = from === to ? `revision ${to}` : `revisions ${from} to ${to}`;
  return `LEFT OUT: ${what} in the change log. To include ${from === to ? 'it' : 'them'}, use \`${command(...args)}\` instead of --latest`;
}

/** An operator who skips to the commands sees it there. */
function withLeftOut(steps: readonly PlanStep[], { leftOut }: PlanInput['source']): readonly PlanStep[] {
  if (leftOut === undefined) return steps;
  const restoring = new Set<PlanStepName>(['restore', 'reset', 'rancher-restore']);
  return steps.map((each) => (restoring.has(each.name) ? { ...each, notes: [leftOutText(leftOut), ...each.notes] } : each));
}

export function gapMs({ source }: PlanInput): number | undefined {
  if (source.askedTime === undefined || source.time === undefined) return undefined;
  return Date.parse(source.askedTime) - Date.parse(source.time);
}

export function notInSnapshot(input: PlanInput): RestorePlan['notInSnapshot'] {
  return [...storedFiles(input), ...neededKeys(input.source), ...neededFiles(input)];
}

/** The keys were tested when the backup was taken. Without them, the API server starts but cannot read the encrypted objects. */
function neededKeys({ apiServer: needs }: PlanInput['source']): RestorePlan['notInSnapshot'] {
  if (needs?.keys === undefined) return [];
  const { configuration, untried } = needs;
  const what = `the API server encryption keys: ${describeNeeds(needs).join('; ')}`;
  if (configuration === undefined) return [{ what, where: untried ?? "in the API server's KMS" }];
  const { host, path, stored } = configuration;
  return [
    { what, where: stored === 'yes' ? `${path}, among the files stored with this backup` : `${path} on ${host}; the backup has no copy` },
  ];
}

/** The files that `backup.files` stored with the snapshot can be retrieved with one command. */
function storedFiles(input: PlanInput): RestorePlan['notInSnapshot'] {
  const { files, name } = input.source;
  if (files === undefined) return [];
  const what = `stored with this backup: ${files.count} files and directories from ${files.host}, under ${files.paths.join(', ')}`;
  return [{ what, where: sourceCommand(input, 'export', name, '--files', './host-files', ...input.sourceFlags) }];
}

function neededFiles({ platform, source }: PlanInput): RestorePlan['notInSnapshot'] {
  const workloads = { what: 'volumes, and other data that workloads keep outside etcd', where: 'in their own backups' };
  const { files, rancher } = PLATFORM_TABLE[platform];
  if (rancher !== undefined) return [...files, workloads];
  if (source.kubernetes === false) return files;
  const pki = {
    what: 'the Kubernetes CAs and service account keys: with different ones, the cluster rejects all nodes and tokens',
    where: '/etc/kubernetes/pki',
  };
  const encryption = {
    what: "the API server's encryption provider configuration: without its keys, encrypted Secrets cannot be read",
    where: "the path in kube-apiserver's --encryption-provider-config flag",
  };
  return [...files, pki, ...(source.apiServer?.keys === undefined ? [encryption] : []), workloads];
}
