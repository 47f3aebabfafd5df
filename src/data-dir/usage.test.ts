import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findLeftoverFiles } from './usage.ts';

test('only old temporary files count as leftovers', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'leftovers-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  expect(await findLeftoverFiles(dataDir)).toBeUndefined();

  const snap = join(dataDir, 'member/snap');
  mkdirSync(snap, { recursive: true });
  for (const name of ['db', '000000000000002a.snap.db', 'tmp123', 'db.tmp.456']) {
    writeFileSync(join(snap, name), 'data');
    utimesSync(join(snap, name), 0, 0);
  }
  writeFileSync(join(snap, 'tmp789'), 'still being received');
  expect(await findLeftoverFiles(dataDir)).toEqual({ count: 2, bytes: 8 });
});
