import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { encodeWal } from '../../restore/build/directory/raft-files.ts';
import { detectDeletedOldData, locateOldData } from './old-data.ts';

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

test.each<[string, string, string | undefined, bigint, boolean]>([
  ['is the old data if it has another cluster ID', `data.${OLD}/member`, undefined, 0xaan, false],
  ["is not the old data if it is the new cluster's", `data.${OLD}/member`, undefined, 0xbbn, true],
  ['is also identified inside a mounted data directory', `data/member.${OLD}`, undefined, 0xbbn, true],
  ['is not judged by the new WAL if its own was missing', `data.${OLD}/member`, 'wal', 0xbbn, false],
])('what was moved aside first %s', async (_, moved, walDir, clusterId, isDeleted) => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'old-data-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const wal = walDir ?? `${moved}/wal`;
  for (const path of ['data', `${moved}/snap`, wal]) mkdirSync(join(root, path), { recursive: true });
  writeFileSync(join(root, moved, 'snap/db'), '');
  writeFileSync(join(root, wal, '0-0.wal'), encodeWal({ id: 1n }, { clusterId, members: [] }, '3.6'));
  const member = { dataDir: join(root, 'data'), walDir: walDir && join(root, walDir), hasData: true };
  const data = { member, movedBefore: [], stamp: '', successor: 'bb' };
  expect(await detectDeletedOldData(await locateOldData(data), data)).toBe(isDeleted);
});
