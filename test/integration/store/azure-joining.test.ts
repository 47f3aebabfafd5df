import { ContainerSASPermissions, generateBlobSASQueryParameters, StorageSharedKeyCredential } from '@azure/storage-blob';
import { expect, test } from 'vitest';
import { checkDeletedObjects } from '../../../src/doctor/backups/deleted-objects.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startAzurite } from '../../support/stores/azurite.ts';

test('small change log segments can be joined in a container without versioning, but not in one that cannot be queried', async () => {
  await using azurite = await startAzurite();
  const container = await azurite.createContainer('plain');
  await container.uploadBlockBlob('backups/any', 'x', 1);
  const tools = { logger: silentLogger, signal: AbortSignal.timeout(20_000) };
  expect(await checkDeletedObjects(azurite.storeConfig('plain'), tools)).toEqual({ stay: false });
  expect(await checkDeletedObjects(azurite.storeConfig('missing', 'backups', { retries: 0 }), tools)).toEqual({ stay: true });
  // A SAS token for one container can never read that container's settings.
  const values = { containerName: 'plain', permissions: ContainerSASPermissions.parse('rcwdl'), expiresOn: new Date(Date.now() + 600_000) };
  const sas = generateBlobSASQueryParameters(values, new StorageSharedKeyCredential(azurite.account, azurite.key)).toString();
  const sasToken = { origin: 'test', read: () => sas };
  expect(await checkDeletedObjects(azurite.storeConfig('plain', 'backups', { accountKey: undefined, sasToken }), tools)).toEqual({
    stay: false,
    note: { code: 'policy-unknown', message: expect.stringContaining('containers/read') },
  });
});
