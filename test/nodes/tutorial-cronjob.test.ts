/**
 * Follows docs/tutorials/cronjob.md, in a restricted namespace with a ResourceQuota. Step 1 needs AWS and a registry, so
 * the test network provides its results. Each test continues the one before.
 */
import { beforeAll, expect, test } from 'vitest';
import { isEveryVariantTested, variants } from '../../tools/programs.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { readProjectFile, setQuota, withTestStore } from '../support/nodes/manifests.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { HOME } from '../support/nodes/shell.ts';
import { runStep } from '../support/nodes/tutorial.ts';

const STATEFULSET = ['--statefulset', 'rehearsal/etcd'];
const placeholders = { REGISTRY: 'docker.io/library', BUCKET: S3.bucket, REGION: S3.region, BACKUP_ID: '' };

let cluster: Cluster;
let failedJob: string;

async function step(number: number): Promise<string> {
  const outputs = await runStep('tutorials/cronjob.md', number, { hosts: { workstation: [cluster.workstation] }, placeholders, env: {} });
  return outputs.join('\n');
}

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  const files = {
    'deploy/tutorial/etcd.yaml': readProjectFile('deploy/tutorial/etcd.yaml'),
    // The page starts the Jobs.
    'deploy/kubernetes/cronjob.yaml': withTestStore('deploy/kubernetes/cronjob.yaml').replace(/^spec:$/m, '$&\n  suspend: true'),
    'etcd-keys/s3-access-key-id': S3.accessKey,
    'etcd-keys/s3-secret-access-key': S3.secretKey,
  };
  await cluster.paste('cd; rm -rf deploy etcd-keys');
  for (const [path, text] of Object.entries(files)) await cluster.workstation.write(`${HOME}/${path}`, text);
  try {
    await step(2);
  } finally {
    // This labels the page's namespace, so that the next file removes it.
    await cluster.createNamespace('rehearsal');
  }
  await setQuota(cluster, 'rehearsal', { 'limits.cpu': '4', 'limits.memory': '8Gi', 'requests.cpu': '2' });
  await step(3);
  failedJob = await step(4);
});

test('after the loss of all PVCs and one more Job, `list` shows the backup that the failed Job names', async () => {
  const listed = await step(5);
  expect(listed).toMatch(/ 1 +complete +offsite .*\n.* 2 +complete, emptied +offsite /);
  placeholders.BACKUP_ID = /^\d{8}T\S+/m.exec(listed)![0];
  expect(failedJob).toContain(`\`etcd-warden recover ${placeholders.BACKUP_ID} --statefulset NAMESPACE/NAME\``);
});

for (const source of variants([], [[], ['--latest']]))
  test(`recover ${source.join() || 'without a source'} refuses, and names the backup with the data`, async () => {
    const { code, output } = await warden(cluster.workstation, ['recover', '--yes', ...STATEFULSET, ...source]);
    expect([code, output]).toEqual([14, expect.stringContaining(placeholders.BACKUP_ID)]);
  });

test.runIf(isEveryVariantTested())('piped, the preview has whole lines', async () => {
  expect(await recover(cluster.workstation, [...STATEFULSET, placeholders.BACKUP_ID, '--dry-run'])).toContain('GONE BACK CHANGED KIND');
});

test('the restore brings the key back, and the next Job succeeds', async () => {
  expect(await step(6)).toMatch(/RECOVERED[^]*^hello$[^]*third condition met/m);
  const records = await cluster.paste('kubectl -n rehearsal exec etcd-0 -- etcdctl get --prefix /etcd-warden/');
  expect(records).toContain('"statefulSet":"rehearsal/etcd"');
  expect(await cluster.paste('kubectl -n rehearsal get pods -o name')).not.toContain('-list-');
});
