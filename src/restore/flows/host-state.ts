/** Reads what still runs on this host, so that the steps after a restore stop it, and start only what was stopped. */
import { exists } from '../../data-dir/files.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { type CopiedManifest, findCopiedManifests } from '../../platform/instances/pods.ts';
import { type DetectedPlatform, setupFor } from '../../platform/platform.ts';
import type { UsedSettings } from '../../platform/settings.ts';
import { CONTROL_PLANE, heldPathOf, manifestPathOf } from '../../platform/static-pods.ts';
import type { HostState, InputAfterRestore, PlanInput } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';

type Instances = RestoreInputs['instances'];

export async function withHostState(
  input: PlanInput,
  prepared: PreparedRestore,
  instances: Instances,
  signal: AbortSignal,
): Promise<InputAfterRestore> {
  return { ...input, host: await readHostState(prepared, instances, signal), copiedManifests: await findOwnCopiedManifests(input) };
}

/** Considers only the static pods that belong to the restored cluster. */
export function findOwnCopiedManifests({ platform, units = [], apiServer }: PlanInput): Promise<readonly CopiedManifest[]> {
  return findCopiedManifests([...(apiServer?.usesThisEtcd === true ? CONTROL_PLANE : []), ...(platform === 'kubeadm' ? units : [])]);
}

type ManifestLocation = 'in-place' | 'held' | 'missing';

async function readHostState(
  { request, platform, everyTarget, summary }: PreparedRestore,
  instances: Instances,
  signal: AbortSignal,
): Promise<HostState> {
  const restored = everyTarget.filter(({ member }) => request.targets.some((target) => target.member === member));
  // A restore into the directory of a running etcd is refused, so only another directory can be in use.
  const running = restored.find(({ member, movedFrom }) => movedFrom !== undefined && setupFor(platform, member).isRunning === true);
  const etcdManifest = platform.platform === 'kubeadm' ? await findManifest(platform.unit ?? 'etcd') : undefined;
  const pods = await Promise.all(CONTROL_PLANE.map(async (pod) => ({ pod, location: await findManifest(pod) })));
  const members = restored.map(({ member }) => member);
  return {
    runningOn: running?.movedFrom,
    mustStopEtcd: etcdManifest === undefined ? running !== undefined : etcdManifest === 'in-place',
    isManifestMissing: etcdManifest === 'missing',
    startedPods: pods.filter(({ location }) => location === 'in-place').map(({ pod }) => pod),
    knownPods: pods.filter(({ location }) => location !== 'missing').map(({ pod }) => pod),
    oldVoters: summary?.members.filter(({ isLearner }) => !isLearner).length ?? 0,
    nextSettings: await readNextSettings(platform, members, instances, signal),
  };
}

async function readNextSettings(
  platform: DetectedPlatform,
  members: readonly string[],
  listed: Instances,
  signal: AbortSignal,
): Promise<NonNullable<HostState['nextSettings']>> {
  const { local = [] } = platform;
  if (!local.some(({ unit }) => unit !== undefined)) return {};
  const instances = listed ?? (await listInstances(signal));
  const settingsOf = (member: string): UsedSettings | undefined => {
    // Under any name, a single member takes the place of this host's only etcd.
    const isSuccessor = members.length === 1 && local.length === 1;
    const setup = isSuccessor ? local[0] : local.find((each) => each.member === member);
    const { next } = instances.find(({ platform: kind, unit }) => kind === setup?.platform && unit === setup.unit) ?? {};
    return next?.complete === true ? next : undefined;
  };
  return Object.fromEntries(members.map((member) => [member, settingsOf(member)]));
}

async function findManifest(pod: string): Promise<ManifestLocation> {
  if (await exists(manifestPathOf(pod))) return 'in-place';
  return (await exists(heldPathOf(pod))) ? 'held' : 'missing';
}
