/** What happens to a StatefulSet between two runs of `recover`. The tests build on each other. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { CLAIM_SCHEMA, encodeClaim } from '../../src/format/claim.ts';
import { claimKey } from '../../src/format/object-keys.ts';
import { command } from '../../src/util/quote.ts';
import { isRecord } from '../../src/util/values.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { addBaseImage, EtcdPods, IMAGE } from '../support/nodes/etcd-pods.ts';
import type { Release } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { LAST_RELEASE } from '../support/releases.ts';

const OLD_JOURNAL = JSON.parse(readFileSync(join(import.meta.dirname, '../fixtures/release-1.1.0/pod-journal.json'), 'utf8'));
const RIVAL = '1234567890abcdef';
/** With the prefix of the chart's example. */
const STORE = `${S3.root}/${S3.bucket}/main`;
const WITH_IMAGE = ['--image', IMAGE];
const SAVED = { transcript: 'statefulset-journal' };

let cluster: Cluster;
let pods: EtcdPods;
let earlier: Release;

const readJournal = async () => JSON.parse(await cluster.paste(`${pods.kubectl} get configmap etcd-recover -o 'jsonpath={.data.journal}'`));

/** The saved journal belongs to volumes that are gone, so a live one takes its shape. */
function withFieldsOf(saved: unknown, live: unknown): unknown {
  if (!isRecord(saved) || !isRecord(live)) return live;
  return Object.fromEntries(Object.keys(saved).map((field) => [field, withFieldsOf(saved[field], live[field])]));
}

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  earlier = await cluster.addRelease(LAST_RELEASE);
  await addBaseImage(cluster);
  pods = await EtcdPods.fromOurChart(cluster, 'late', `--set-string=image.tag=${earlier.tag}`);
  await pods.etcdctl('put first 1');
  await pods.backUp();
}, 1_200_000);

test('a journal with the fields of 1.1.0 is resumed beside sidecars of the last release, but only once a rival is declared lost', async () => {
  const env = { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: 'recover-copy' };
  const first = [earlier.command, 'recover', '--yes', '--latest', '--statefulset', 'late/etcd'];
  expect(await cluster.workstation.attempt(first, { env, timeoutMs: 480_000 })).toMatchObject({ code: 137 });
  await pods.endLock();
  const journal = await readJournal();
  const patch = JSON.stringify({ data: { journal: JSON.stringify(withFieldsOf(OLD_JOURNAL, journal)) } });
  await cluster.paste(`${pods.kubectl} ${command('patch', 'configmap', 'etcd-recover', '-p', patch)}`);
  const { rebuild, successor } = journal;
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
