// @programs garage versitygw
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll } from 'vitest';
import { describeStore } from '../integration/store/conformance.ts';
import { startGarage } from '../support/stores/garage.ts';
import { openBucket, type S3Server } from '../support/stores/s3-server.ts';

let server: S3Server;
beforeAll(async () => {
  server = await startGarage();
});
afterAll(() => server?.[Symbol.asyncDispose]());

describeStore(
  'Garage',
  async () => {
    await server.client.send(new CreateBucketCommand({ Bucket: 'backups' }));
    return openBucket(server, 'backups');
  },
  { conditionalWrites: false },
);
