// @programs minio versitygw
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll } from 'vitest';
import { describeStore } from '../integration/store/conformance.ts';
import { describeObjectLock } from '../integration/store/object-lock.ts';
import { startMinio } from '../support/stores/minio.ts';
import { openBucket, type S3Server } from '../support/stores/s3-server.ts';

let server: S3Server;
beforeAll(async () => {
  server = await startMinio();
});
afterAll(() => server?.[Symbol.asyncDispose]());

describeStore('MinIO', async () => {
  await server.client.send(new CreateBucketCommand({ Bucket: 'backups' }));
  return openBucket(server, 'backups');
});

describeObjectLock('MinIO', () => server);
