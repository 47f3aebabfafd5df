import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { CrashPoint } from '../../../src/util/runtime/crash-points.ts';
import { newId } from '../../../src/format/ids.ts';
import { dataKey } from '../../../src/format/object-keys.ts';
import { openAzureStore } from '../../../src/store/azure/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { runInProcess, contentOf, type StoreOperation } from './child.ts';
import { crashAt } from './run-child.ts';

const CONTAINER = 'crashes';
/** An upload of this size takes two blocks. */
const IN_BLOCKS = 9 * 1024 * 1024;
const { signal } = new AbortController();
let azurite: Azurite;
let store: Store;
let spoolDirectory: string;

beforeAll(async () => {
  azurite = await startAzurite();
  await azurite.createContainer(CONTAINER);
  store = openAzureStore(azurite.storeConfig(CONTAINER), { logger: silentLogger });
  spoolDirectory = mkdtempSync(join(tmpdir(), 'spool-'));
});
afterAll(async () => {
  await store?.close();
  await azurite?.stop();
  rmSync(spoolDirectory, { recursive: true, force: true });
});

test.each<[CrashPoint, number, boolean]>([
  ['mid', IN_BLOCKS, false],
  ['before-complete', IN_BLOCKS, false],
  ['after-complete', IN_BLOCKS, true],
  ['before-complete', 1000, false],
  ['after-complete', 1000, true],
])('an upload to Azure whose process is killed at %s of %i bytes leaves the complete blob or none', async (point, bytes, visible) => {
  const key = dataKey('prod', newId(new Date(), randomBytes), 'none');
  const operation: StoreOperation = {
    store: azurite.storeConfig(CONTAINER),
    secretKey: azurite.key,
    how: 'upload',
    key,
    bytes,
    spoolDirectory,
  };
  expect(crashAt(point, operation)).toBe(true);
  expect((await store.head(key, { signal })) !== undefined).toBe(visible);
  expect((await Array.fromAsync(store.list('', { signal }))).map((object) => object.key)).toEqual(visible ? [key] : []);
  expect(await runInProcess(operation)).toMatchObject(visible ? { ok: false, code: 'object-exists' } : { ok: true });
  expect((await store.get(key, { signal })).equals(contentOf(bytes))).toBe(true);
  await store.delete(key, { signal });
});
