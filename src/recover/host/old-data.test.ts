import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { locateOldData } from './old-data.ts';

const [EARLIER, OLD, ATTEMPT] = ['01', '02', '03'].map((day) => `replaced-202601${day}T000000Z`);

test.each<[string, string | undefined, string, string | undefined]>([
  ['no WAL directory', undefined, `data.${OLD}`, undefined],
  ['a WAL beside the data', 'wal', `data.${OLD}`, `wal.${OLD}`],
  ['a WAL inside the data directory', 'data/wal', `data.${OLD}`, `data.${OLD}/wal`],
  ['a WAL inside a mounted data directory', 'data/wal', `data/member.${OLD}`, `data/wal.${OLD}`],
])('with %s, the old data is found among that of earlier runs and failed attempts', async (_, walDir, oldData, oldWal) => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'old-data-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const paths = ['data', `data.${EARLIER}`, `data.${ATTEMPT}`, `wal.${ATTEMPT}`, walDir, oldData, oldWal];
  for (const path of paths) if (path !== undefined) mkdirSync(join(root, path), { recursive: true });
  const member = { dataDir: join(root, 'data'), walDir: walDir && join(root, walDir), hasData: true };
  const found = await locateOldData({ member, movedBefore: [join(root, `data.${EARLIER}`)], stamp: '' });
  expect(found).toEqual({ dataDir: join(root, oldData), walDir: oldWal && join(root, oldWal) });
});
