import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { removeFolder, temporaryFolder } from '../../../test/support/watchdog.ts';
import { unpackFiles, type FileEntry, type Unpacked } from './unpack.ts';

const { signal } = new AbortController();
const [uid, gid] = [process.getuid!(), process.getgid!()];
let folder: string;

beforeEach(() => {
  folder = temporaryFolder('unpack');
});

afterEach(() => removeFolder(folder));

function entry(name: string, fields: Partial<FileEntry> = {}): FileEntry {
  return { name, type: 'file', mode: 0o600, uid, gid, modifiedNs: 1_700_000_000_500_000_000n, content: Buffer.from(name), ...fields };
}

function unpack(entries: readonly FileEntry[], force = false, keepSetuid = false): Promise<Unpacked> {
  return unpackFiles(
    async function* () {
      yield* entries;
    },
    join(folder, 'out'),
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
    const pki = join(folder, 'out/etc/pki');
    expect(readFileSync(join(pki, 'ca.key'), 'utf8')).toBe('etc/pki/ca.key');
    expect(readlinkSync(join(pki, 'current'))).toBe('/var/lib/other');
    expect([pki, join(pki, 'ca.key')].map((path) => lstatSync(path).mode & 0o7777)).toEqual([0o500, 0o440]);
    for (const path of [pki, join(pki, 'ca.key'), join(pki, 'current')]) expect(lstatSync(path).mtimeMs).toBeCloseTo(1_700_000_000_500, 0);
    expect(lstatSync(join(folder, 'out')).mode & 0o777).toBe(0o700);
    chmodSync(pki, 0o700); // so that it can be removed
  });

  test('replaces existing files only with force, and otherwise writes nothing', async () => {
    await unpack([entry('a'), entry('link', { type: 'link', target: 'a' })]);
    const newer = [entry('b'), entry('a', { content: Buffer.from('new') }), entry('link', { type: 'link', target: 'b' })];
    await expect(unpack(newer)).rejects.toMatchObject({ code: 'refused', message: expect.stringMatching(/exist: .*a, .*link$/) as string });
    expect(readdirSync(join(folder, 'out'))).toEqual(['a', 'link']);
    await unpack(newer, true);
    expect(readdirSync(join(folder, 'out'))).toEqual(['a', 'b', 'link']);
    expect(readFileSync(join(folder, 'out/a'), 'utf8')).toBe('new');
    expect(readlinkSync(join(folder, 'out/link'))).toBe('b');
  });

  test.each([['../evil'], ['a/../../evil'], ['/evil'], ['a//b'], ['./a'], ['a\0b'], ['']])('refuses the name %j', async (name) => {
    await expect(unpack([entry('good'), entry(name)])).rejects.toMatchObject({ code: 'refused' });
    expect(readdirSync(join(folder, 'out'))).toEqual([]);
  });

  test('never writes through symlinks, whether they are in the archive or already exist', async () => {
    mkdirSync(join(folder, 'outside'));
    const link = entry('way', { type: 'link', target: join(folder, 'outside') });
    for (const entries of [
      [link, entry('way/evil')],
      [entry('way/evil'), link],
      [link, entry('way', { type: 'folder' }), entry('way/evil')],
    ])
      await expect(unpack(entries, true)).rejects.toMatchObject({ code: 'refused' });
    symlinkSync(join(folder, 'outside'), join(folder, 'out/way'));
    await expect(unpack([entry('way/evil')], true)).rejects.toMatchObject({ code: 'refused' });
    writeFileSync(join(folder, 'outside/kept'), 'kept');
    symlinkSync(join(folder, 'outside/kept'), join(folder, 'out/file'));
    await unpack([entry('file')], true);
    expect(readFileSync(join(folder, 'outside/kept'), 'utf8')).toBe('kept');
    expect(readdirSync(join(folder, 'outside'))).toEqual(['kept']);
  });

  test('refuses an archive that would fill the disk, before it writes anything', async () => {
    const large = Buffer.alloc(10 * 2 ** 20);
    await expect(unpack([entry('a', { content: large }), entry('b', { content: large })])).rejects.toMatchObject({ code: 'refused' });
    expect(readdirSync(join(folder, 'out'))).toEqual([]);
  });

  test('never replaces a directory with a file', async () => {
    mkdirSync(join(folder, 'out/a'), { recursive: true });
    await expect(unpack([entry('a')], true)).rejects.toMatchObject({ code: 'refused' });
    expect(existsSync(join(folder, 'out/a'))).toBe(true);
  });

  test.runIf(uid === 0)('restores the owners of files', async () => {
    expect(await unpack([entry('a', { uid: 1234, gid: 4321, mode: 0o1755 })])).toMatchObject({ notOwned: 0 });
    expect(lstatSync(join(folder, 'out/a'))).toMatchObject({ uid: 1234, gid: 4321, mode: 0o101755 });
  });

  test('clears setuid and setgid, and reports the affected files', async () => {
    const entries = [entry('sh', { mode: 0o4755 }), entry('team', { type: 'folder', mode: 0o2770 }), entry('plain', { mode: 0o755 })];
    expect(await unpack(entries)).toMatchObject({ withoutSetuid: ['sh', 'team'] });
    const modes = (): number[] => ['sh', 'team', 'plain'].map((name) => lstatSync(join(folder, 'out', name)).mode & 0o7777);
    expect(modes()).toEqual([0o755, 0o770, 0o755]);
  });

  test('keeps setuid and setgid on request', async () => {
    expect(await unpack([entry('sh', { mode: 0o6755 })], false, true)).toMatchObject({ withoutSetuid: [] });
    expect(lstatSync(join(folder, 'out/sh')).mode & 0o7777).toBe(0o6755);
  });

  test.runIf(uid !== 0)('counts files whose owner only root could restore', async () => {
    const done = await unpack([entry('a', { uid: 0, gid: 0, mode: 0o4755 })], false, true);
    expect(done).toMatchObject({ notOwned: 1, withoutSetuid: ['a'] });
    expect(lstatSync(join(folder, 'out/a')).mode & 0o7777).toBe(0o755);
  });
});
