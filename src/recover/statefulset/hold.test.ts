import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type DataPaths, hasData } from '../../data-dir/data-dir.ts';
import { holdVolume, isVolumeHeld, releaseVolume } from './hold.ts';

const HOLDS = {
  async 'this release'(paths: DataPaths) {
    writeFileSync(join(paths.dataDir, 'member_id'), 'old');
    expect(readdirSync(await holdVolume(paths, new Date()))).toEqual(['member_id']);
  },
  'release 1.1': async ({ dataDir }: DataPaths) => symlinkSync('held-by-etcd-warden-recover/member', join(dataDir, 'member')),
};

test.each(Object.entries(HOLDS))(
  'a volume that %s holds has no data, and is released empty or with a WAL and member/snap',
  async (_, hold) => {
    const volume = mkdtempSync(join(tmpdir(), 'warden-hold-'));
    onTestFinished(() => rmSync(volume, { recursive: true }));
    const paths = { dataDir: join(volume, 'data'), walDir: undefined };
    const files = () => readdirSync(paths.dataDir, { recursive: true, encoding: 'utf8' }).toSorted();
    mkdirSync(paths.dataDir);
    await hold(paths);
    expect([await isVolumeHeld(paths), await hasData(paths.dataDir)]).toEqual([true, false]);
    await releaseVolume(paths);
    expect(files()).toEqual([]);
    await hold(paths);
    await releaseVolume(paths, (directory) => writeFile(join(directory, 'first.wal'), ''));
    expect(files()).toEqual(['member', 'member/snap', 'member/wal', 'member/wal/first.wal']);
  },
);
