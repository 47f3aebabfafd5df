/** A StatefulSet with the settings and habits of other people's charts, and no etcd-warden in the cluster. The tests build on each other. */
import { beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { addScriptedImage, EtcdPods, IMAGE } from '../support/nodes/etcd-pods.ts';
import { useCluster } from '../support/nodes/shared.ts';

const ETCD_IMAGE = 'docker.io/scripted/etcd:3.6.4';
const WITH_IMAGE = ['--image', IMAGE];
const SAVED = { transcript: 'statefulset-charts' };
/** Overwrites a hundred keys, which takes about 4 % of the quota. */
const PUT = `{ echo; seq -f "put key-%g $(printf %0700d 0)" 100; echo; echo; } | kubectl -n theirs exec -i etcd-0 -- etcdctl txn >/dev/null`;

let cluster: Cluster;
let pods: EtcdPods;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await addScriptedImage(cluster, ETCD_IMAGE, { User: '1001' });
  // Provisioners of hostPath volumes use this mode.
  for (const node of cluster.nodes) await node.sh('chmod 777 /srv/volumes/*');
  const cores = Number(await cluster.paste("kubectl get nodes -o 'jsonpath={.items[0].status.allocatable.cpu}'"));
  pods = await EtcdPods.plain(cluster, 'theirs', {
    set: { podManagementPolicy: 'OrderedReady' },
    pod: { securityContext: {} },
    container: {
      image: ETCD_IMAGE,
      securityContext: {},
      resources: { requests: { cpu: `${cores * 550}m` } },
      lifecycle: { preStop: { exec: { command: ['start-etcd', 'stop'] } } },
      readinessProbe: { tcpSocket: { port: 2379 }, periodSeconds: 1, successThreshold: 2 },
    },
    env: { ETCD_QUOTA_BACKEND_BYTES: String(2 * 2 ** 20) },
  });
  await pods.etcdctl('put first 1');
}, 1_200_000);

test("a repair fits next to an etcd that requests most of its node, writes as the image's user, and gives its script no reason to act", async () => {
  await pods.damage('etcd-1');
  expect(await pods.recover(WITH_IMAGE, SAVED)).toContain('REPAIRED');
  expect(await pods.inVolume('etcd-1', 'stat -c %u data data/member')).toBe('1001\n1001\n');
  expect(await pods.inVolume('etcd-1', 'ls')).not.toContain('emptied-by-script');
  expect(await pods.keys('first', 'etcd-1')).toEqual(['first']);
});

test("without an image of ours, two crashing pods are stopped under OrderedReady, and the data is rebuilt in etcd's image", async () => {
  await cluster.paste(`while ${PUT}; do :; done`);
  expect(await pods.etcdctl('alarm list')).toContain('NOSPACE');
  await pods.damage('etcd-1', 'etcd-2');
  // With a bump, the build would omit the history, and leave the members nothing to compact.
  const output = await pods.recover(['--no-bump'], { crashAt: 'recover-copy', ...SAVED });
  expect(output).toContain('stopped all etcd pods');
  expect(output).not.toMatch(/--manifest|--etcd /);
  expect(await pods.inVolume('etcd-2', 'stat -c %u data/member/snap/db')).toBe('1001\n');
});

test("a pod that cannot start ends the run with etcd's error", async () => {
  await pods.inVolume('etcd-0', 'chmod 400 data/member/snap/db');
  expect(await pods.recover(WITH_IMAGE, { code: 1, ...SAVED })).toMatch(/etcd-0 does not start: its etcd exits with .*permission denied/);
  await pods.inVolume('etcd-0', 'chmod 600 data/member/snap/db');
});

test('once the pod can start, the same command continues the recovery, and does not build the data again', async () => {
  expect(await pods.recover(WITH_IMAGE, SAVED)).toMatch(/Continue the recovery .*defragmented it from .*RECOVERED/);
  expect((await pods.inVolume('etcd-0', 'ls')).match(/^data\.before-restore-/gm)).toHaveLength(1);
});

test('a history that fills the quota is compacted, so the cluster accepts writes', async () => {
  await expect(pods.etcdctl('get first --rev 2')).rejects.toThrow('required revision has been compacted');
  await cluster.paste(`for round in 1 2 3 4; do ${PUT}; done`);
  expect(await pods.keys('first')).toEqual(['first']);
});
