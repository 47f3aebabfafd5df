/** A restore puts an only member on the host that runs it. A runbook is also printed on hosts that can have no member. */
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import type { PlanInput } from '../../restore/plan/types.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import { hasKubeadm } from '../kubeadm/detect.ts';

/** Leaves the member on its own host, unless this one has its address, or could take its place. */
export async function locateOnlyMember(
  input: PlanInput,
  { source, dataDir }: Pick<RestoreOptions, 'source' | 'dataDir'>,
  { local = [], others = [] }: Pick<DetectedPlatform, 'local' | 'others'>,
  signal: AbortSignal,
): Promise<PlanInput> {
  const [only, another] = input.cluster.members;
  const namesDirectory = 'member' in source || dataDir !== undefined;
  const showsEtcd = local.length > 0 || others.length > 0;
  if (only === undefined || another !== undefined || namesDirectory || showsEtcd) return input;
  if ((await hasKubeadm()) || (await isAnyOnThisHost(only.peerUrls, signal))) return input;
  return { ...input, targets: input.targets.map((target) => ({ ...target, here: undefined })) };
}
