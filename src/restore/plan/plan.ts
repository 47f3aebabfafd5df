/** Creates a restore plan with all commands for every host. This module is pure: it reads nothing but its input. */
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import { initialClusterOf } from '../build/identity.ts';
import { memberPlans } from './members.ts';
import { gapMs, notInSnapshot, warnings, withLeftOut } from './notes.ts';
import { withOldMembers } from './old-members.ts';
import { prepareHosts } from './prepare-hosts.ts';
import { managedSteps } from './rancher-managed.ts';
import { rancherSteps } from './rancher.ts';
import { withPatroniNotes } from './restart-caches.ts';
import { memberSteps } from './steps.ts';
import type { PlanInput, PlanParts, PlannedRevisionBump, RestorePlan } from './types.ts';

export function planRestore(input: PlanInput): RestorePlan {
  const { source, cluster, platform } = input;
  const { rancher } = PLATFORM_TABLE[platform];
  const { members, steps, jobs } =
    input.planPods !== undefined
      ? input.planPods(input)
      : rancher !== undefined
        ? {
            members: [],
            steps: input.rancherNode?.managedBy === undefined ? rancherSteps(input, rancher) : managedSteps(input, rancher),
          }
        : planHosts(input);
  const { stores, ...facts } = source;
  return {
    source: { ...facts, gapMs: gapMs(input), stores: stores.map(({ name, address, local }) => ({ name, address, local })) },
    attempt: input.attempt,
    token: cluster.token,
    tokenFrom: input.givenToken === undefined ? 'derived' : 'given',
    clusterId: cluster.clusterId.toString(16),
    initialCluster: initialClusterOf(cluster),
    etcd: { minor: input.minor, reason: input.minorReason },
    builder: input.builder,
    platform: { name: platform, reason: input.platformReason },
    revisions: planRevisionBump(input),
    warnings: warnings(input),
    members,
    steps: withLeftOut([...prepareHosts(input), ...withPatroniNotes(steps, input.content)], source),
    ...(jobs === undefined ? {} : { jobs }),
    notInSnapshot: notInSnapshot(input),
  };
}

function planHosts(input: PlanInput): PlanParts {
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
