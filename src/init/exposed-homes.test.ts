import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { findExposedHomes } from './exposed-homes.ts';
import { listHostFileMounts } from './host-files.ts';
import { readOnlyBindOf } from './units.ts';

const textOf = (paths: readonly string[]): string => ['[Service]', ...paths.map(readOnlyBindOf), 'MemoryMax=2G', ''].join('\n');

/** Runs each printed fix twice, and returns the drop-in. */
async function fixed(bound: readonly string[], mounts: Record<string, string[]>): Promise<string> {
  const directory = temporaryDirectory('drop-in');
  onTestFinished(() => removeDirectory(directory));
  const file = join(directory, 'init.conf');
  writeFileSync(file, textOf(bound));
  for (const { warning } of await findExposedHomes(new Map(Object.entries(mounts)), [file])) {
    const fix = /`(.*)`/.exec(warning)![1]!;
    execFileSync('sh', ['-ec', `systemctl() { :; }; ${fix}; ${fix}`]);
  }
  return readFileSync(file, 'utf8');
}

test.each(['/home/missing/a.yaml', '/home/missing/conf/a.yaml'])('%s is mounted without the home directory', async (path) => {
  expect([...(await listHostFileMounts([path])).values()]).toEqual([[path]]);
});

test('the fix replaces a home directory with its host files, and keeps the other lines', async () => {
  const files = ['/home/a.b c/100% & more', '/home/a.b c/$b'];
  expect(await fixed(['/home/a.b c', '/tmp/f'], { '/home/a.b c': files })).toBe(textOf([...files, '/tmp/f']));
});

test('the fix keeps access to host files that were added after init', async () => {
  expect(await fixed(['/home/ops'], { '/home/ops/pki': ['/home/ops/pki'] })).toBe(textOf(['/home/ops/pki']));
});

test('the fix removes a home directory that has no host file any more', async () => {
  expect(await fixed(['/home/ops'], {})).toBe(textOf([]));
});

test('a home directory that backup.files names stays', async () => {
  expect(await fixed(['/home/ops'], { '/home/ops': ['/home/ops'] })).toBe(textOf(['/home/ops']));
});
