/** Checks a restore against the running members and the disks. Collects all refusals, to report them together. */
import { join } from 'node:path';
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { readText } from '../../platform/instances/files.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { COMPOSE_TUTORIAL } from '../../util/container.ts';
import { tryParseJson } from '../../util/values.ts';
import { readMounts } from '../../util/mounts.ts';
import { command } from '../../util/quote.ts';
import { chooseBuilder } from '../build/builder.ts';
import { isConfirmed } from '../build/database/cluster.ts';
import { type CheckOptions, checkTargets } from '../build/directory/check.ts';
import { fewerMembersNotes, previousInitialCluster } from '../build/targets.ts';
import type { BuilderChoice, BuildRequest, NewCluster } from '../build/types.ts';
import { type DataVersion, readDataVersions } from '../disk-clusters.ts';
import { planTargets } from '../locate.ts';
import { checkRunningMembers, type RunningCheck, type RunningOptions } from '../running-members.ts';
import { highestOf, type KnownRevision } from './bump.ts';
import { readKnownRevisions } from './known-revisions.ts';
import { refuseSplit } from './choose-members.ts';
import type { RestoreDraft } from './draft.ts';
import type { PlannedTarget } from './purpose.ts';
import type { PreparedRestore, RestoreInputs } from './types.ts';

export interface CheckedDraft extends Pick<
  PreparedRestore,
  'builder' | 'doubt' | 'everyTarget' | 'responding' | 'running' | 'notes' | 'refusals' | 'highestRevision'
> {
  readonly known: readonly KnownRevision[];
}

export async function checkDraft(draft: RestoreDraft, inputs: RestoreInputs, context: JobContext): Promise<CheckedDraft> {
  const { options, opened, request, minor } = draft;
  const { signal } = context;
  const rules = rulesFor(draft, inputs.access);

  context.progress({ step: 'look', message: 'checking the peer URLs for running members' });
  const [probed, builder, everyTarget, directoryRefusal] = await Promise.all([
    probeMembers(draft, rules, inputs, signal),
    predictBuilder(draft, signal),
    findEveryTarget(draft, signal),
    checkDirectories(request, rules, signal),
  ]);
  const targets = options.purpose.kind === 'host-plan' ? everyTarget : request.targets;
  const localTargets = options.purpose.kind === 'host-plan' ? everyTarget.filter(({ here }) => here) : request.targets;
  const disks = await readDisks(draft, localTargets, signal);
  const replaced = disks.find(({ dataDir }) => localTargets.some((target) => target.dataDir === dataDir));
  const running = draft.members.origin === 'host' ? besideOldMember(probed, replaced) : probed;
  const known = await readKnownRevisions({ catalog: inputs.catalog, targets: localTargets, disks, running });

  const splitRefusal = refuseSplit(draft, replaced, inputs.rerun);
  const refusals = [refuseSuspect(draft), rules.platformRefusal, splitRefusal, running.refusal, directoryRefusal];
  const volumeRefusal = await findDeviceVolumeRefusal(targets, rules.directories.isStoppedFirst === true);
  return {
    known,
    highestRevision: highestOf(known),
    builder,
    everyTarget,
    running,
    doubt: rules.doubt ?? volumeRefusal,
    responding: running.found.listening === true || probed.refusal !== undefined,
    refusals: refusals.filter((refusal) => refusal !== undefined),
    notes: [
      ...(opened.chosen?.notes ?? []),
      ...rules.memberNotes,
      ...rules.locationNotes,
      ...opened.notes,
      ...draft.leases.notes,
      ...minor.notes,
      ...running.notes,
    ],
  };
}

/** A restore into another directory also takes the place of the data that this host's etcd uses. */
function readDisks({ options, locations }: RestoreDraft, targets: readonly DataPaths[], signal: AbortSignal): Promise<DataVersion[]> {
  const setups = options.purpose.kind === 'pod-plan' ? [] : (locations.platform.local ?? []);
  const ofEtcd = setups.flatMap(({ dataDir, walDir }) => (dataDir === undefined ? [] : { dataDir, walDir }));
  return readDataVersions([...targets, ...ofEtcd.filter(({ dataDir }) => !targets.some((target) => target.dataDir === dataDir))], signal);
}

/** A new directory can be built while etcd runs. The operator has not asked for the address of that etcd. */
function besideOldMember(probed: RunningCheck, replaced: DataVersion | undefined): RunningCheck {
  const { refusal, ...running } = probed;
  const runningIds = [...running.found.peers, ...running.found.endpoints].flatMap(({ clusterId }) => clusterId ?? []).map(hex);
  const replacesItsData = runningIds.some((id) => id === replaced?.clusterId);
  if (refusal === undefined || replacesItsData) return probed;
  return { ...running, notes: ['etcd is still running at the addresses of the restored member: stop it before you start that member'] };
}

function probeMembers(draft: RestoreDraft, rules: PurposeRules, inputs: RestoreInputs, signal: AbortSignal): Promise<RunningCheck> {
  // Send certificates that were found on this host only to the members of this host's cluster.
  const isLocalCluster = draft.locations.platform.local !== undefined;
  const ownPeers = isLocalCluster ? [...draft.oldMembers, ...draft.members.replacement.members].flatMap(({ peerUrls }) => peerUrls) : [];
  return checkRunningMembers({
    ...rules.probe,
    authenticateTo: inputs.isDetected === true ? ownPeers : undefined,
    hasOwnLoopback: draft.locations.platform.container !== undefined,
    ownIds: draft.clusterIds.filter((id) => id !== DEFAULT_CLUSTER_ID),
    signal,
  });
}

function predictBuilder({ request, opened }: RestoreDraft, signal: AbortSignal): Promise<BuilderChoice> {
  const alarms = opened.summary?.head.alarms ?? [];
  return chooseBuilder({ ...request, alarms: alarms.length > 0 }, signal);
}

async function findEveryTarget(draft: RestoreDraft, signal: AbortSignal): Promise<readonly PlannedTarget[]> {
  const { options, locations, members } = draft;
  if (options.purpose.kind === 'pod-plan') return options.purpose.targets;
  const isNewClone = members.replacement.original.length > 0 && members.replacement.members.length === 0;
  return planTargets(locations, members.initialCluster, { names: members.names, oldMembers: members.known, isNewClone }, signal);
}

/** @returns the refusal if a directory cannot be used, or its disk is too small */
async function checkDirectories(request: BuildRequest, rules: PurposeRules, signal: AbortSignal): Promise<WardenError | undefined> {
  try {
    await checkTargets(request.targets, {
      ...rules.directories,
      neededBytes: request.source.databaseBytes,
      needed: request.needed,
      owner: request.owner,
      // With `auto`, too little space for etcdutl's plain snapshot file only means that the native builder is used.
      plainFile: request.builder === 'etcdutl',
      signal,
    });
    return undefined;
  } catch (error) {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    return error;
  }
}

function refuseSuspect({ options, opened }: RestoreDraft): WardenError | undefined {
  if (options.acceptSuspect) return undefined;
  const { source, summary } = opened;
  const { backup, name } = source;
  const corrupt = !isConfirmed(source) && summary?.head.alarms.some(({ type }) => type === 'CORRUPT') === true;
  const reason = backup?.suspect ?? (corrupt ? 'the CORRUPT alarm of its cluster was active' : undefined);
  if (reason === undefined) return undefined;
  return refused(
    `${name} is suspect: ${reason}`,
    'choose another backup from `etcd-warden list`, or restore this one anyway with --accept-suspect',
  );
}

// Says what is checked and reported for each purpose of a restore.

interface PurposeRules {
  /** Where to probe for running members. */
  readonly probe: Pick<RunningOptions, 'cluster' | 'targets' | 'access'>;
  /** Whether the data directories may have data, and may be in use. */
  readonly directories: Pick<CheckOptions, 'replace' | 'isStoppedFirst'>;
  /** Set if a flag must choose the directory to replace. */
  readonly doubt: WardenError | undefined;
  readonly platformRefusal: WardenError | undefined;
  readonly memberNotes: readonly string[];
  readonly locationNotes: readonly string[];
}

function rulesFor(draft: RestoreDraft, access: ClusterAccess | undefined): PurposeRules {
  switch (draft.options.purpose.kind) {
    case 'restore':
      return restoreRules(draft, access);
    case 'recovery':
      return recoveryRules(draft);
    case 'host-plan':
      return hostPlanRules(draft, access);
    case 'pod-plan':
      return podPlanRules(draft, access);
  }
}

function restoreRules(draft: RestoreDraft, access: ClusterAccess | undefined): PurposeRules {
  const { request, members, locations } = draft;
  return {
    probe: { cluster: request.cluster, targets: members.names, access },
    directories: { replace: request.replace, isStoppedFirst: false },
    doubt: locations.doubt,
    platformRefusal: refuseRancher(draft),
    memberNotes: memberNotesOf(draft),
    locationNotes: draft.unitNotes,
  };
}

/** Probes nothing, because `recover` has its own probes. A single member needs no note, because the others join later. */
function recoveryRules(draft: RestoreDraft): PurposeRules {
  const { request, locations } = draft;
  return {
    probe: { cluster: { ...request.cluster, members: [] }, targets: [], access: undefined },
    directories: { replace: request.replace, isStoppedFirst: true },
    doubt: locations.doubt,
    platformRefusal: refuseRancher(draft),
    memberNotes: [],
    locationNotes: [],
  };
}

/** A plan stops etcd first, and its commands contain --replace where it is needed. */
const PLANNED_DIRECTORIES = { replace: true, isStoppedFirst: true };

function hostPlanRules(draft: RestoreDraft, access: ClusterAccess | undefined): PurposeRules {
  const { request, members, locations } = draft;
  return {
    probe: { cluster: request.cluster, targets: members.names, access },
    directories: PLANNED_DIRECTORIES,
    doubt: locations.doubt,
    platformRefusal: undefined,
    memberNotes: memberNotesOf(draft),
    locationNotes: [...podsNote(request.cluster), ...locations.planNotes],
  };
}

/** Ignores the etcd and the directories of this host. */
function podPlanRules(draft: RestoreDraft, access: ClusterAccess | undefined): PurposeRules {
  return {
    probe: { cluster: draft.request.cluster, targets: [], access },
    directories: PLANNED_DIRECTORIES,
    doubt: undefined,
    platformRefusal: undefined,
    memberNotes: memberNotesOf(draft),
    locationNotes: [],
  };
}

function memberNotesOf({ members, oldMembers }: RestoreDraft): string[] {
  if (members.origin === 'cluster') {
    const ofBackup = previousInitialCluster(oldMembers);
    const flag = command('--initial-cluster', ofBackup ?? 'NAME=PEER-URL,...');
    return [`the plan uses the members that the cluster has now. To restore those of the backup instead, use \`${flag}\``];
  }
  // A warning names the members that are left out.
  const notes = members.replacement.omitted.length > 0 ? [] : fewerMembersNotes(members, oldMembers);
  if (members.origin === 'backup' && members.initialCluster.size > 1)
    notes.push('the plan uses the members and addresses of the backup: to change them, use --initial-cluster');
  return notes;
}

function podsNote({ members }: NewCluster): string[] {
  const pods = statefulSetOfUrls(members.flatMap(({ peerUrls }) => peerUrls));
  if (pods === undefined) return [];
  const print = kubectlFor(`${pods.namespace ?? ''}/${pods.name}`, 'get', 'statefulset', pods.name, '-o', 'yaml');
  return [`these members are pods of a StatefulSet, and this plan is for hosts: add --manifest with the output of \`${print}\``];
}

function refuseRancher({ options, locations }: RestoreDraft): WardenError | undefined {
  // A user who specifies a data directory wants it for a plain etcd.
  if (options.dataDir !== undefined) return undefined;
  const { platform } = locations.platform;
  if (PLATFORM_TABLE[platform].rancher === undefined) return undefined;
  return refused(
    `${platform} restores a backup with its own procedure, not from a data directory`,
    '`restore --plan` prints the steps; --data-dir creates a directory anyway, for a plain etcd',
  );
}

// Finds Docker volumes with a `device` in their `driver_opts`. Docker mounts the device on `volumes/NAME/_data` only
// while a container uses it. Data that is restored there in between is hidden at the next start, and etcd serves the old data.

/** Matches under any `data-root`. */
const IN_VOLUME = /^(?<directory>.*\/volumes\/(?<name>[^/]+))\/_data(?:\/|$)/;

/** @param isStoppedFirst whether etcd's container stops before the restore, which unmounts the volume */
export async function findDeviceVolumeRefusal(targets: readonly DataPaths[], isStoppedFirst: boolean): Promise<WardenError | undefined> {
  for (const path of targets.flatMap(({ dataDir, walDir }) => [dataDir, walDir ?? dataDir])) {
    const { directory, name } = IN_VOLUME.exec(path)?.groups ?? {};
    if (directory === undefined || !(await hasDevice(directory))) continue;
    const staysMounted = !isStoppedFirst && (await readMounts()).some((mount) => mount.path === join(directory, '_data'));
    if (staysMounted) continue;
    return refused(
      `${path} is on the Docker volume ${name}, which has a device in its driver_opts. Docker mounts it only while a container runs, so etcd would not see the restored data`,
      `restore in a container that has the volume, as in ${COMPOSE_TUTORIAL}`,
    );
  }
  return undefined;
}

async function hasDevice(volume: string): Promise<boolean> {
  const options = tryParseJson((await readText(join(volume, 'opts.json'))) ?? '') as JsonObject | undefined;
  return textOf(partOf(options, 'MountDevice')) !== '';
}
