// @programs helm prometheus-crds
/** Follows docs/tutorials/kubeadm.md. Step 1 needs AWS and a registry, so the test network provides its results. */
import { beforeAll, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { runStep } from '../support/nodes/tutorial.ts';
import { run } from '../support/processes.ts';

const placeholders: Record<string, string> = {
  REGISTRY: 'docker.io/library',
  BUCKET: S3.bucket,
  REGION: S3.region,
  '# endpoint: ENDPOINT': `endpoint: ${S3.endpoint}`,
};
let cluster: Cluster;

function step(number: number): Promise<string[]> {
  const [first, ...others] = cluster.nodes;
  return runStep('tutorials/kubeadm.md', number, {
    hosts: { workstation: [cluster.workstation], first: [first], others },
    placeholders: { ...placeholders, FIRST_NODE: first.address },
    env: { AWS_ENDPOINT_URL: S3.endpoint, AWS_EC2_METADATA_DISABLED: 'true' },
  });
}

beforeAll(async () => {
  cluster = await useCluster();
  const definitions = await run(program('prometheus-crds'), ['servicemonitors', 'prometheusrules']);
  await cluster.paste('kubectl create -f -; kubectl wait --for=condition=Established crd --all', { input: definitions });
  await cluster.paste(`
    cd; rm -rf deploy etcd-keys
    mkdir -p deploy/helm etcd-keys
    cp -r ${CURRENT.chart} deploy/helm/etcd-warden
    echo ${S3.accessKey} >etcd-keys/s3-access-key-id
    echo ${S3.secretKey} >etcd-keys/s3-secret-access-key`);
});

test('the values file gives proved, encrypted backups with the control-plane files, drills and alerts', async () => {
  const [keys = ''] = await step(2);
  placeholders['RECIPIENT'] = /age1\w+/.exec(keys)![0];
  placeholders['ETCD_IMAGE'] = /\S+\/etcd:\S+/.exec(keys)![0];
  const [installed] = await step(3);
  expect(installed).toContain('proved');
  expect(installed).toMatch(/\bok\b/);
  expect(installed).not.toContain('offline');
  expect(await cluster.network.sh(`find ${S3.root} -name '*.db.zst*'`)).toMatch(/^(\S+\.age\n)+$/);
  const inPod = 'kubectl -n etcd-warden exec ds/etcd-warden -- etcd-warden';
  expect(await cluster.paste(`${inPod} export latest --files - | tar -t`)).toContain('etc/kubernetes/pki/sa.key');
  expect((await cluster.get<{ items: unknown[] }>('-n etcd-warden servicemonitors,prometheusrules')).items).toHaveLength(2);
});

test('the rehearsal brings back the deleted object with only the kept keys, on three voters', { timeout: 900_000 }, async () => {
  for (const name of ['age-identity', 's3-access-key-id', 's3-secret-access-key'])
    await cluster.nodes[0].write(`/etc/etcd-warden-keys/${name}`, await cluster.paste(`cat ~/etcd-keys/${name}`), '600');
  const [, recovered, joined, checked] = await step(4);
  expect(recovered).toContain('RECOVERED');
  expect(joined?.match(/JOINED/g)).toHaveLength(2);
  expect(checked).toMatch(/^rehearsal /m);
  expect(checked?.match(/^n[123] .*\b(leader|follower)\b/gm)).toHaveLength(3);
});
