import { afterAll, beforeAll } from 'vitest';
import { openAzureStore } from '../../../src/store/azure/store.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { describeStore, type StoreUnderTest } from './conformance.ts';

let azurite: Azurite;
beforeAll(async () => {
  azurite = await startAzurite();
});
afterAll(() => azurite?.stop());

describeStore('Azure', () => container('etcd-backups', '/etcd backups/größe 🦊/'));

async function container(name: string, prefix: string): Promise<StoreUnderTest> {
  const client = await azurite.createContainer(name);
  const store = openAzureStore(azurite.storeConfig(name, prefix), { logger: silentLogger });
  return {
    store,
    // Uncommitted blocks are not blobs, and Azure removes them automatically.
    async leftovers() {
      const blobs = await Array.fromAsync(client.listBlobsFlat({ includeSnapshots: true }));
      const objects = new Set((await Array.fromAsync(store.list('', { signal: new AbortController().signal }))).map(({ key }) => key));
      return blobs.map((blob) => blob.name).filter((blob) => !objects.has(blob.replace('etcd backups/größe 🦊/', '')));
    },
  };
}
