import { afterEach, expect, test, vi } from 'vitest';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { BackupLimit } from '../../backup/inventory/limits.ts';
import type { StoreConfig } from '../../config/types.ts';
import { recheckEphemeralStores } from './ephemeral-stores.ts';

afterEach(() => void vi.unstubAllEnvs());

const RECORDED: BackupLimit = { code: 'store-ephemeral', message: 'store local (/elsewhere) is on no volume' };
const OTHER: BackupLimit = { code: 'store-filling', message: 'store local is filling up' };

async function limitsIn(path: string, limits: readonly BackupLimit[]): Promise<BackupInventory['limits']> {
  const store = { type: 'local', name: 'local', path } as StoreConfig;
  return (await recheckEphemeralStores({ limits } as BackupInventory, [store])).limits;
}

test('a durable copy does not inherit the warning about the container that took the backup', async () => {
  vi.stubEnv('ETCD_WARDEN_IN_IMAGE', '');
  expect(await limitsIn('/durable', [RECORDED, OTHER])).toEqual([OTHER]);
});

test('in the container, the warning names the directory that the command was given', async () => {
  // In the image, the root file system is no volume.
  vi.stubEnv('ETCD_WARDEN_IN_IMAGE', '1');
  const message = expect.stringContaining('(/container) is on no volume');
  expect(await limitsIn('/container', [RECORDED])).toEqual([{ code: 'store-ephemeral', subject: 'local', message }]);
});
