import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { unpackFiles, type UnpackResult } from './export.ts';
import type { TarEntry } from '../../archive/tar.ts';

const { signal } = new AbortController();
const [uid, gid] = [process.getuid!(), process.getgid!()];
let directory: string;

beforeEach(() => {
  directory = temporaryDirectory('unpack');
});

afterEach(() => removeDirectory(directory));

function entry(name: string, fields: Partial<TarEntry> = {}): TarEntry {
  return { name, type: 'file', mode: 0o600, uid, gid, modifiedNs: 1_700_000_000_500_000_000n, content: Buffer.from(name), ...fields };
}

function unpack(entries: readonly TarEntry[], force = false, keepSetuid = false): Promise<UnpackResult> {
  return unpackFiles(
    async function* () {
      yield* entries;
    },
    join(directory, 'out'),
    { force, keepSetuid, signal },
  );
}

describe('unpacking stored files', () => {
  test('restores contents, modes, times and symlinks', async () => {
    const done = await unpack([
      entry('etc/pki', { type: 'folder', mode: 0o500 }),
      entry('etc/pki/ca.key', { mode: 0o440 }),
      entry('etc/pki/current', { type: 'link', target: '/var/lib/other' }),
    ]);
    expect(done).toEqual({ files: 1, folders: 1, links: 1, bytes: 14, notOwned: 0, withoutSetuid: [] });
    const pki = join(directory, 'out/etc/pki');
    expect(readFileSync(join(pki, 'ca.key'), 'utf8')).toBe('etc/pki/ca.key');
    expect(readlinkSync(join(pki, 'current'))).toBe('/var/lib/other');
    expect([pki, join(pki, 'ca.key')].map((path) => lstatSync(path).mode & 0o7777)).toEqual([0o500, 0o440]);
    for (const path of [pki, join(pki, 'ca.key'), join(pki, 'current')]) expect(lstatSync(path).mtimeMs).toBeCloseTo(1_700_000_000_500, 0);
    expect(lstatSync(join(directory, 'out')).mode & 0o777).toBe(0o700);
    chmodSync(pki, 0o700); // so that it can be removed
  });

  test('replaces existing files only with force, and otherwise writes nothing', async () => {
    await unpack([entry('a'), entry('link', { type: 'link', target: 'a' })]);
    const newer = [entry('b'), entry('a', { content: Buffer.from('new') }), entry('link', { type: 'link', target: 'b' })];
    await expect(unpack(newer)).rejects.toMatchObject({ code: 'refused', message: expect.stringMatching(/exist: .*a, .*link$/) as string });
    expect(readdirSync(join(directory, 'out'))).toEqual(['a', 'link']);
    await unpack(newer, true);
    expect(readdirSync(join(directory, 'out'))).toEqual(['a', 'b', 'link']);
    expect(readFileSync(join(directory, 'out/a'), 'utf8')).toBe('new');
    expect(readlinkSync(join(directory, 'out/link'))).toBe('b');
  });

  test.each([['../evil'], ['a/../../evil'], ['/evil'], ['a//b'], ['./a'], ['a\0b'], ['']])('refuses the name %j', async (name) => {
    await expect(unpack([entry('good'), entry(name)])).rejects.toMatchObject({ code: 'refused' });
    expect(readdirSync(join(directory, 'out'))).toEqual([]);
  });

  test('never writes through symlinks, whether they are in the archive or already exist', async () => {
    mkdirSync(join(directory, 'outside'));
    const link = entry('way', { type: 'link', target: join(directory, 'outside') });
    for (const entries of [
      [link, entry('way/evil')],
      [entry('way/evil'), link],
      [link, entry('way', { type: 'folder' }), entry('way/evil')],
    ])
      await expect(unpack(entries, true)).rejects.toMatchObject({ code: 'refused' });
    symlinkSync(join(directory, 'outside'), join(directory, 'out/way'));
    await expect(unpack([entry('way/evil')], true)).rejects.toMatchObject({ code: 'refused' });
    writeFileSync(join(directory, 'outside/kept'), 'kept');
    symlinkSync(join(directory, 'outside/kept'), join(directory, 'out/file'));
    await unpack([entry('file')], true);
    expect(readFileSync(join(directory, 'outside/kept'), 'utf8')).toBe('kept');
    expect(readdirSync(join(directory, 'outside'))).toEqual(['kept']);
  });

  test('refuses an archive that would fill the disk, before it writes anything', async () => {
    const large = Buffer.alloc(10 * 2 ** 20);
    await expect(unpack([entry('a', { content: large }), entry('b', { content: large })])).rejects.toMatchObject({ code: 'refused' });
    expect(readdirSync(join(directory, 'out'))).toEqual([]);
  });

  test('never replaces a directory with a file', async () => {
    mkdirSync(join(directory, 'out/a'), { recursive: true });
    await expect(unpack([entry('a')], true)).rejects.toMatchObject({ code: 'refused' });
    expect(existsSync(join(directory, 'out/a'))).toBe(true);
  });

  test.runIf(uid === 0)('restores the owners of files', async () => {
    expect(await unpack([entry('a', { uid: 1234, gid: 4321, mode: 0o1755 })])).toMatchObject({ notOwned: 0 });
    expect(lstatSync(join(directory, 'out/a'))).toMatchObject({ uid: 1234, gid: 4321, mode: 0o101755 });
  });

  test('clears setuid and setgid, and reports the affected files', async () => {
    const entries = [entry('sh', { mode: 0o4755 }), entry('team', { type: 'folder', mode: 0o2770 }), entry('plain', { mode: 0o755 })];
    expect(await unpack(entries)).toMatchObject({ withoutSetuid: ['sh', 'team'] });
    const modes = (): number[] => ['sh', 'team', 'plain'].map((name) => lstatSync(join(directory, 'out', name)).mode & 0o7777);
    expect(modes()).toEqual([0o755, 0o770, 0o755]);
  });

  test('keeps setuid and setgid on request', async () => {
    expect(await unpack([entry('sh', { mode: 0o6755 })], false, true)).toMatchObject({ withoutSetuid: [] });
    expect(lstatSync(join(directory, 'out/sh')).mode & 0o7777).toBe(0o6755);
  });

  test.runIf(uid !== 0)('counts files whose owner only root could restore', async () => {
    const done = await unpack([entry('a', { uid: 0, gid: 0, mode: 0o4755 })], false, true);
    expect(done).toMatchObject({ notOwned: 1, withoutSetuid: ['a'] });
    expect(lstatSync(join(directory, 'out/a')).mode & 0o7777).toBe(0o755);
  });
});
