/** Detects configurations in which a restored StatefulSet would not start, or would lose the restored data. This module is pure. */
import { refused } from '../../../errors.ts';
import { isObject, listOf, textOf } from '../../../kubernetes/json.ts';
import type { Probe } from '../../../kubernetes/objects.ts';
import { kubectlFor } from '../../../platform/statefulset/hosts.ts';
import { type EtcdStatefulSet, podOf, unitOf } from '../../../platform/statefulset/read.ts';

/** @throws WardenError `refused` */
export function refuseUnstartable(set: EtcdStatefulSet, members: number): void {
  const { object, container, name } = set;
  const kubectl = (...args: readonly string[]): string => kubectlFor(unitOf(set), ...args);
  const probe = (['startupProbe', 'readinessProbe'] as const).find((each) => needsQuorum(container[each]));
  if (members > 1 && object.spec?.podManagementPolicy !== 'Parallel' && probe !== undefined)
    throw refused(
      `the StatefulSet ${name} would not start after a restore: with podManagementPolicy OrderedReady, Kubernetes starts ${name}-1 only when ${name}-0 is ready, and the ${probe} of ${name}-0 needs a quorum`,
      `set \`podManagementPolicy: Parallel\`. The field is immutable, so recreate the StatefulSet: run \`${kubectl('delete', 'statefulset', name, '--cascade=orphan')}\`, which keeps the pods and volumes, and apply the changed manifest`,
    );
  const recovery = podOf(set, '0').setting('disaster-recovery');
  if (set.isBitnami && /^(?:yes|true|1)$/i.test(recovery ?? ''))
    throw refused(
      `the chart's disasterRecovery is enabled: any pod that starts before the others would replace the restored data with one of the chart's snapshots`,
      `disable it with \`disasterRecovery.enabled=false\` in the values or \`${kubectl('set', 'env', `statefulset/${name}`, 'ETCD_DISASTER_RECOVERY=no')}\`, then create a new plan from the updated manifest`,
    );
}

/** /livez, /version and a serializable /health respond without the other members. */
function needsQuorum(probe: Probe | null | undefined): boolean {
  if (!isObject(probe)) return false;
  const target = [probe.httpGet?.path ?? '', ...listOf(probe.exec?.command)].map(textOf).join(' ').trim();
  // Commands such as wget request the same paths.
  if (/(?:^|\/)(?:health|readyz)(?![\w.-])/.test(target)) return !/serializable=true|exclude=linearizable_read/.test(target);
  return /healthcheck\.sh|etcdctl\b(?!.*\bendpoint\s+status\b)/s.test(target);
}
