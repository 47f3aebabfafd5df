// @programs seaweedfs versitygw
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll } from 'vitest';
import { describeStore } from '../integration/store/conformance.ts';
import { startSeaweedfs } from '../support/stores/seaweedfs.ts';
import { openBucket, type S3Server } from '../support/stores/s3-server.ts';

let server: S3Server;
beforeAll(async () => {
  server = await startSeaweedfs();
});
afterAll(() => server?.[Symbol.asyncDispose]());

describeStore('SeaweedFS', async () => {
  await server.client.send(new CreateBucketCommand({ Bucket: 'backups' }));
  return openBucket(server, 'backups');
});
