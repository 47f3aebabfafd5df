// @programs helm
/** Follows docs/tutorials/statefulset.md. Step 1 needs AWS and a registry, so the test network provides its results. */
import { expect, test } from 'vitest';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { runStep } from '../support/nodes/tutorial.ts';

const placeholders = {
  REGISTRY: 'docker.io/library',
  BUCKET: S3.bucket,
  REGION: S3.region,
  '# endpoint: ENDPOINT': `endpoint: ${S3.endpoint}`,
};

test('after the loss of two volumes, the key that no backup has is back on all members', { timeout: 1_500_000 }, async () => {
  const cluster = await useCluster();
  const step = (number: number) =>
    runStep('tutorials/statefulset.md', number, { hosts: { workstation: [cluster.workstation] }, placeholders, env: {} });
  await cluster.paste(`
    cd; rm -rf deploy etcd-keys
    mkdir -p deploy/helm etcd-keys
    cp -r ${CURRENT.chart} deploy/helm/etcd-warden
    echo ${S3.accessKey} >etcd-keys/s3-access-key-id
    echo ${S3.secretKey} >etcd-keys/s3-secret-access-key`);
  await step(2);
  await step(3);
  const [recovered] = await step(4);
  expect(recovered).toMatch(/data-etcd-2: the database and raft log[^]*RECOVERED[^]*^hello$/m);
});
