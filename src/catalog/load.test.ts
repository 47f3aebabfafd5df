import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import type { Config } from '../config/types.ts';
import { resolveClusterToRead } from './load.ts';

const { signal } = new AbortController();

test('a missing directory is reported as the cause when there are no backups', async () => {
  const config = { file: undefined, clusters: {} } as Config;
  const resolveFrom = (location: string): Promise<string> =>
    resolveClusterToRead(config, undefined, [{ ...memoryStore('local'), kind: 'local', location }], signal);
  const misspelled = join(tmpdir(), 'etcd-warden-misspelt');
  await expect(resolveFrom(misspelled)).rejects.toMatchObject({
    code: 'nothing-found',
    message: `there are no backups in ${misspelled}: ${misspelled} cannot be found`,
  });
  await expect(resolveFrom(tmpdir())).rejects.toMatchObject({ code: 'nothing-found', message: `there are no backups in ${tmpdir()}` });
});
