/** Creates a restore plan with all commands for every host. This module is pure: it reads nothing but its input. */
import { TABLE } from '../../platform/table.ts';
import { DEFAULT_RAISE } from '../database/raise.ts';
import { initialClusterOf } from '../identity.ts';
import { memberPlans } from './members.ts';
import { gapMs, notInSnapshot, warnings } from './notes.ts';
import { rancherSteps } from './rancher.ts';
import { memberSteps } from './steps.ts';
import type { PlanInput, PlanParts, RaisedRevisions, RestorePlan } from './types.ts';

export function planRestore(input: PlanInput): RestorePlan {
  const { source, cluster, platform } = input;
  const { rancher } = TABLE[platform];
  const revisions = raisedRevisions(input);
  const { members, steps, jobs } =
    input.planPods !== undefined
      ? input.planPods(input, revisions)
      : rancher !== undefined
        ? { members: [], steps: rancherSteps(input, rancher, revisions) }
        : planMachines(input, revisions);
  const { stores, ...facts } = source;
  return {
    source: { ...facts, gapMs: gapMs(input), stores: stores.map(({ name, address, local }) => ({ name, address, local })) },
    attempt: input.attempt,
    token: cluster.token,
    tokenFrom: input.tokenGiven ? 'given' : 'derived',
    clusterId: cluster.clusterId.toString(16),
    initialCluster: initialClusterOf(cluster),
    etcd: { minor: input.minor, reason: input.minorReason },
    builder: input.builder,
    platform: { name: platform, reason: input.platformReason },
    revisions,
    warnings: warnings(input),
    members,
    steps,
    ...(jobs === undefined ? {} : { jobs }),
    notInSnapshot: notInSnapshot(input),
  };
}

function planMachines(input: PlanInput, revisions: RaisedRevisions): PlanParts {
  const members = memberPlans(input);
  return { members, steps: memberSteps(input, members, revisions) };
}

const CACHES = 'API servers, kubelets and controllers cache revisions, and miss changes when the revision goes backward';
const RAISED =
  'All older revisions are marked as compacted, so a client that watches from an old revision gets an error (ErrCompacted, or 410 Gone in Kubernetes) and relists. The bump cannot be undone.';

function raisedRevisions({ source, content, platform }: PlanInput): RaisedRevisions {
  if (TABLE[platform].rancher !== undefined)
    return { raised: 'no', why: `the ${platform} restore procedure does not bump revisions. ${CACHES}, so this plan restarts them.` };
  const { bump } = content;
  const { kubernetes } = source;
  if (bump === 'none') {
    const danger = kubernetes === false ? '' : ` ${CACHES}: restart all of them before you rely on the cluster.`;
    return { raised: 'no', why: `--no-bump was given.${danger}` };
  }
  if (bump === 'auto' && kubernetes === false)
    return { raised: 'no', why: 'the backup contains no Kubernetes keys. If other clients cache revisions, use --bump-revision.' };
  const by = bump === 'auto' ? DEFAULT_RAISE : bump.by;
  const from = content.revision ?? (source.revision === undefined ? undefined : BigInt(source.revision));
  const figures = { by: String(by), ...(from === undefined ? {} : { from: String(from), to: String(from + by) }) };
  if (bump !== 'auto') return { raised: 'yes', ...figures, why: `as requested. ${RAISED}` };
  if (kubernetes === true) return { raised: 'yes', ...figures, why: `the backup contains Kubernetes keys: ${CACHES}. ${RAISED}` };
  return {
    raised: 'if-kubernetes',
    ...figures,
    why: `if the backup contains Kubernetes keys, which is known only once it has been read: ${CACHES}. ${RAISED}`,
  };
}
