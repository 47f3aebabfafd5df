/** Says what is checked and reported for each purpose of a restore. */
import { refused, type WardenError } from '../../errors.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { command } from '../../util/quote.ts';
import type { CheckOptions } from '../build/directory/check.ts';
import { fewerMembersNotes, previousInitialCluster } from '../build/targets.ts';
import type { NewCluster } from '../build/types.ts';
import type { RunningOptions } from '../running-members.ts';
import type { RestoreDraft } from './draft.ts';

export interface PurposeRules {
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

export function rulesFor(draft: RestoreDraft, access: ClusterAccess | undefined): PurposeRules {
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
