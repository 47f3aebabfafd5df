/** What happens to a StatefulSet between two runs of `recover`. The tests build on each other. */
import { beforeAll, expect, test } from 'vitest';
import { CLAIM_SCHEMA, encodeClaim } from '../../src/format/claim.ts';
import { claimKey } from '../../src/format/object-keys.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { addBaseImage, EtcdPods, IMAGE } from '../support/nodes/etcd-pods.ts';
import type { Release } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster } from '../support/nodes/shared.ts';

/** Release 1.1.0. */
const EARLIER = '509779f9';
const RIVAL = '1234567890abcdef';
/** With the prefix of the chart's example. */
const STORE = `${S3.root}/${S3.bucket}/main`;
const WITH_IMAGE = ['--image', IMAGE];
const SAVED = { transcript: 'statefulset-journal' };

let cluster: Cluster;
let pods: EtcdPods;
let earlier: Release;

const readJournal = async () => JSON.parse(await cluster.paste(`${pods.kubectl} get configmap etcd-recover -o 'jsonpath={.data.journal}'`));

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  earlier = await cluster.addRelease(EARLIER);
  await addBaseImage(cluster);
  pods = await EtcdPods.fromOurChart(cluster, 'late', `--set-string=image.tag=${earlier.tag}`);
  await pods.etcdctl('put first 1');
  await pods.backUp();
}, 1_200_000);

test('a recovery of the earlier release is resumed beside its sidecar, but only once a rival is declared lost', async () => {
  const env = { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: 'recover-copy' };
  const first = [earlier.command, 'recover', '--yes', '--latest', '--statefulset', 'late/etcd'];
  expect(await cluster.workstation.attempt(first, { env, timeoutMs: 480_000 })).toMatchObject({ code: 137 });
  await pods.endLock();
  const { rebuild, successor } = await readJournal();
  const claim = {
    schema: CLAIM_SCHEMA,
    successor: RIVAL,
    predecessors: [rebuild.clusters[0].clusterId],
    serial: 1,
    time: new Date().toISOString(),
    clientUrl: 'http://elsewhere:2379',
  };
  await cluster.network.write(`${STORE}/${claimKey('main', RIVAL, 1)}`, encodeClaim(claim).toString());

  expect(await pods.recover([...WITH_IMAGE, '--latest'], { code: 14, ...SAVED })).toContain(`add --lost ${RIVAL}`);
  expect(await pods.recover(['--latest', '--lost', RIVAL], SAVED)).toMatch(/Continue the recovery .* lost .*RECOVERED/);
  expect(await cluster.network.succeeds(['test', '-e', `${STORE}/${claimKey('main', successor, 1)}`])).toBe(true);
  expect(await pods.keys('first')).toEqual(['first']);
});

test('--undo is refused after a restore by the printed plan, whose writes stay', async () => {
  const { kubectl } = pods;
  const planner = 'etcd-warden restore --latest --plan --manifest - --json';
  const plan = await cluster.paste(`${kubectl} get statefulset etcd -o yaml | ${kubectl} exec -i etcd-2 -c etcd-warden -- ${planner}`);
  for (const { name, commands } of JSON.parse(plan).steps) if (name !== 'clean-up') await cluster.paste(commands);
  await pods.waitUntilHealthy();
  await pods.etcdctl('put precious 1');
  expect(await pods.recover([...WITH_IMAGE, '--undo'], { code: 14, ...SAVED })).toMatch(
    /cannot be undone: data-etcd-0 holds data of cluster/,
  );
  expect(await pods.keys('precious')).toEqual(['precious']);
});

test('a repair retires the journal', async () => {
  // The finished pods of the plan's Jobs would keep the PVC from being deleted.
  await cluster.paste(`${pods.kubectl} delete jobs -l etcd-warden/restore --cascade=foreground`);
  await pods.loseClaims('etcd-1');
  expect(await pods.recover(WITH_IMAGE, SAVED)).toMatch(/ lost .*REPAIRED/);
  expect(await pods.recover([...WITH_IMAGE, '--undo'], { code: 14 })).toContain('no recovery of the StatefulSet etcd is recorded');
});
