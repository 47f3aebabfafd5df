/** Checks a restore against the running members and the disks. Collects all refusals, to report them together. */
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import { chooseBuilder } from '../build/builder.ts';
import { isConfirmed } from '../build/database/cluster.ts';
import { checkTargets } from '../build/directory/check.ts';
import type { BuilderChoice, BuildRequest } from '../build/types.ts';
import { planTargets } from '../locate.ts';
import { type DataVersion, readDataVersions } from '../disk-clusters.ts';
import { findDeviceVolumeRefusal } from '../own-etcd/device-volume.ts';
import { checkRunningMembers, type RunningCheck } from '../running-members.ts';
import { highestOf, type KnownRevision } from './bump-rules.ts';
import { refuseSplit } from './choose-members.ts';
import type { RestoreDraft } from './draft.ts';
import { readKnownRevisions } from './known-revisions.ts';
import type { PlannedTarget } from './purpose.ts';
import { type PurposeRules, rulesFor } from './rules.ts';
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
