// @programs seaweedfs versitygw
import { ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll } from 'vitest';
import { openS3Store } from '../../src/store/s3/store.ts';
import { silentLogger } from '../../src/telemetry/logger.ts';
import { describeStore } from '../integration/store/conformance.ts';
import { storeConfig } from '../support/stores/s3-gateway.ts';
import { startSeaweedfs, type Seaweedfs } from '../support/stores/seaweedfs.ts';

let server: Seaweedfs;
beforeAll(async () => {
  server = await startSeaweedfs();
});
afterAll(() => server?.[Symbol.asyncDispose]());

describeStore('SeaweedFS', async () => {
  const { endpoint, region, accessKey, secretKey, client } = server;
  await server.createBucket('backups');
  const keys = { accessKeyId: { origin: 'test', read: () => accessKey }, secretAccessKey: { origin: 'test', read: () => secretKey } };
  return {
    store: openS3Store(storeConfig(endpoint, { bucket: 'backups', prefix: 'etcd', region, ...keys }), { logger: silentLogger }),
    leftovers: async () => {
      const { Uploads } = await client.send(new ListMultipartUploadsCommand({ Bucket: 'backups' }));
      return (Uploads ?? []).map(({ Key }) => Key ?? '');
    },
  };
});
