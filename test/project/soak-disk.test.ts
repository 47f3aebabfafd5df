import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openLocalStore } from '../../src/store/local/store.ts';
import { Disk } from '../../tools/soak/disk.ts';

test.each(['unmount', 'removePath'] as const)("after %s, a store takes the soak's disk for missing, not for emptied", async (fault) => {
  const directory = mkdtempSync(join(tmpdir(), 'soak-disk-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const disk = new Disk(join(directory, 'disk'));
  const store = openLocalStore({ type: 'local', name: 'disk', path: disk.path }, { stateDir: join(directory, 'state') });
  const { signal } = new AbortController();
  const put = (revision: number) => store.put(`soak/20261122T100000123Z-k3f9qa.r${revision}.json`, Buffer.from('{}'), { signal });
  await put(1);

  disk[fault]();
  await expect(put(2)).rejects.toMatchObject({ code: 'store-missing' });
  expect(disk.listHiddenFiles()).toEqual([]);

  disk.mount();
  await put(2);
});
