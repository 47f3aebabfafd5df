import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { ImportBatch } from './import-batch.ts';
import { importSnapshot } from './import.ts';

const directory = mkdtempSync(join(tmpdir(), 'import-'));
afterAll(() => rmSync(directory, { recursive: true }));
// File permissions do not apply to root, so a loop of links stands for a file that cannot be checked.
symlinkSync('loop.db', join(directory, 'loop.db'));

const { signal } = new AbortController();
const context = { config: daemonConfig(directory), logger: silentLogger, signal, progress: () => undefined, now: () => new Date() };

test.each([
  ['loop.db', 'disk-failed', /^cannot open .*ELOOP/],
  ['none.db', 'nothing-found', /does not exist$/],
])('the file to import %s is reported as %s', async (name, code, message) => {
  const path = join(directory, name);
  const request = { cluster: 'prod', batch: new ImportBatch([path]), recipients: [], identities: undefined };
  await expect(importSnapshot(path, [], request, context)).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
});

test('the files of one command share a listing, until one of them is encrypted differently', async () => {
  const [store, batch] = [memoryStore('local'), new ImportBatch([])];
  const list = async (inheritsRecipients: boolean): Promise<number> =>
    (await batch.listBackups([store], 'prod', inheritsRecipients, context)).backups.length;
  expect(await list(true)).toBe(0);
  seedBackup([store]);
  expect([await list(true), await list(false)]).toEqual([0, 1]);
});

test('a snapshot that this command has imported is present, unless a store lacks it', async () => {
  const [one, other, batch] = [memoryStore('one'), memoryStore('other'), new ImportBatch([])];
  const catalog = await batch.listBackups([one, other], 'prod', false, context);
  const manifest = seedBackup([one]);
  batch.add(manifest, [one]);
  const found = [[one], [one, other]].map((stores) => batch.importedBefore(catalog, manifest.plain.databaseSha256, stores, false));
  expect(found).toEqual([manifest, undefined]);
});
