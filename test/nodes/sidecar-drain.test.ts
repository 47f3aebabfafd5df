/** A release in `sidecar` mode that starts without a PodDisruptionBudget. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { type SidecarRelease, sidecarRelease } from '../support/nodes/sidecar-release.ts';

const UPGRADE = `helm upgrade etcd-warden ${CURRENT.chart} -n drain --reuse-values`;
const UNCORDON = 'kubectl uncordon n1 n2 n3';

let cluster: Cluster;
let release: SidecarRelease;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await cluster.createNamespace('drain');
  release = sidecarRelease(cluster, 'drain');
  await release.deploy(CURRENT.chart, '--set=podDisruptionBudget.enabled=false');
});

afterAll(() => cluster?.paste(UNCORDON));

/** Members may share a node, so this evicts only one of them. */
function drainOf(pod: string): string {
  const node = `$(${release.kubectl} get pod ${pod} -o 'jsonpath={.spec.nodeName}')`;
  return `kubectl drain ${node} --pod-selector=statefulset.kubernetes.io/pod-name=${pod} --delete-emptydir-data`;
}

const untilAllowed = (count: number): string =>
  `${release.kubectl} wait pdb/etcd-warden '--for=jsonpath={.status.disruptionsAllowed}=${count}' --timeout=4m`;

test('an upgrade with the old values warns, and the flag in its notes adds the budget without restarting etcd', async () => {
  const notes = await cluster.paste(UPGRADE);
  expect(await cluster.paste(`${release.kubectl} get pdb -o name`)).toBe('');
  await cluster.paste([`${UPGRADE} ${/--set podDisruptionBudget\S+/.exec(notes)![0]}`, untilAllowed(1)]);
  expect(await cluster.get('-n drain statefulset/etcd')).toHaveProperty('metadata.generation', 1);
});

test('a second drain waits until the first member is back, and etcd accepts writes meanwhile', async () => {
  // Its local volume keeps the first member on the cordoned node.
  await cluster.paste([drainOf('etcd-0'), untilAllowed(0)]);
  const second = await cluster.workstation.attempt(`${drainOf('etcd-1')} --timeout=10s`);
  expect([second.code, second.stderr]).toEqual([1, expect.stringContaining("would violate the pod's disruption budget")]);
  expect(await cluster.paste(release.etcdctl('etcd-1', 'put key value'))).toBe('OK\n');
  await cluster.paste([UNCORDON, untilAllowed(1), `${drainOf('etcd-1')} --timeout=2m`], { timeoutMs: 400_000 });
});
