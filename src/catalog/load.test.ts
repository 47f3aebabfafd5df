import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { memoryStore } from '../../test/support/memory-store.ts';
import type { Config } from '../config/types.ts';
import { clusterToRead } from './load.ts';

const { signal } = new AbortController();

test('a missing directory is reported as the cause when there are no backups', async () => {
  const config = { file: undefined, clusters: {} } as Config;
  const ask = (location: string): Promise<string> =>
    clusterToRead(config, undefined, [{ ...memoryStore('local'), kind: 'local', location }], signal);
  const misspelt = join(tmpdir(), 'etcd-warden-misspelt');
  await expect(ask(misspelt)).rejects.toMatchObject({
    code: 'nothing-found',
    message: `there are no backups in ${misspelt}: ${misspelt} cannot be found`,
  });
  await expect(ask(tmpdir())).rejects.toMatchObject({ code: 'nothing-found', message: `there are no backups in ${tmpdir()}` });
});
