import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { ImportBatch } from './import-batch.ts';
import { importSnapshot } from './import.ts';

const directory = mkdtempSync(join(tmpdir(), 'import-'));
afterAll(() => rmSync(directory, { recursive: true }));
// File permissions do not apply to root, so a loop of links stands for a file that cannot be checked.
symlinkSync('loop.db', join(directory, 'loop.db'));

test.each([
  ['loop.db', 'disk-failed', /^cannot open .*ELOOP/],
  ['none.db', 'nothing-found', /does not exist$/],
])('the file to import %s is reported as %s', async (name, code, message) => {
  const path = join(directory, name);
  const { signal } = new AbortController();
  const context = { config: daemonConfig(directory), logger: silentLogger, signal, progress: () => undefined, now: () => new Date() };
  const request = { cluster: 'prod', batch: new ImportBatch([path]), recipients: [], identities: undefined };
  await expect(importSnapshot(path, [], request, context)).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
});
