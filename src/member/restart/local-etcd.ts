/** Finds the etcd that `member restart` works on. */
import { usageError, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { staticPodService } from '../../platform/service/static-pods.ts';
import { unitService } from '../../platform/service/systemd.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';

export interface LocalChoice {
  /** A name or hex ID. */
  readonly member: string | undefined;
  readonly unit: string | undefined;
  readonly staticPod: string | undefined;
}

/**
 * @returns no service for an etcd without a unit or static pod of its own
 * @throws WardenError unless exactly one instance can be meant
 */
export async function findLocalEtcd(
  { member, unit, staticPod }: LocalChoice,
  view: ClusterView | Error,
  signal: AbortSignal,
): Promise<{ readonly instance: EtcdInstance; readonly service: EtcdService | undefined }> {
  const all = await listInstances(signal);
  const chosen = all.filter(
    (each) =>
      (member === undefined || [each.effective.name, each.identity?.memberId].includes(member)) &&
      (unit === undefined || (each.platform === 'systemd' && each.unit === unit.replace(/\.service$/, ''))) &&
      (staticPod === undefined || each.manifest === staticPod),
  );
  const inCluster = chosen.filter(({ identity }) => !(view instanceof Error) && identity?.clusterId === hex(view.clusterId));
  // A distribution package leaves a unit that was never used.
  const used = chosen.filter(({ identity, pid }) => identity !== undefined || pid !== undefined);
  const [instance, another] = [inCluster, used, chosen].find(({ length }) => length > 0) ?? [];
  const found = all.map(({ label, effective }) => `${label} (${effective.name ?? 'unnamed'})`).join(', ') || 'none';
  if (instance === undefined)
    throw new WardenError('member-missing', `this host has no such etcd; it has ${found}`, {
      hint: 'run this command on the host of the member',
    });
  if (another !== undefined) throw usageError(`several etcd instances could be meant: ${found}`, 'choose one with --unit or --static-pod');
  const { platform, manifest, effective } = instance;
  if (platform === 'systemd') return { instance, service: unitService(instance.unit!) };
  const isPod = manifest !== undefined && (platform === 'kubeadm' || platform === 'plain');
  return { instance, service: isPod ? staticPodService(manifest, effective.dataDir) : undefined };
}
