import {
  chownSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { withHeldDirectory } from './held-directory.ts';
import { isRoot, refuseUntrustedLinks } from './links.ts';
import { makeOwnedDirectory } from './owner.ts';

const USER = 61_001;

describe.runIf(isRoot())('root', () => {
  let base = '';
  const at = (name: string): string => join(base, name);

  function link(name: string, target: string, uid: number): string {
    symlinkSync(target, at(name));
    lchownSync(at(name), uid, uid);
    return at(name);
  }

  beforeEach(() => {
    base = mkdtempSync(join(tmpdir(), 'links-'));
    for (const name of ['roots', 'users']) mkdirSync(at(name));
    chownSync(at('users'), USER, USER);
  });
  afterEach(() => rmSync(base, { recursive: true }));

  test('follows its own link, and a link whose owner owns the target', async () => {
    const paths = [link('a', 'users', 0), link('b', at('roots'), 0), link('c', 'a', USER), link('users/d', '../users', USER)];
    await expect(refuseUntrustedLinks(...paths, at('c/missing'), link('dangling', 'missing', USER))).resolves.toBeUndefined();
  });

  test("refuses another user's link to its own directory, in any component and behind its own link", async () => {
    const refused = link('users/link', '../roots', USER);
    for (const path of [refused, `${refused}/missing/too`, link('outer', 'users/link', 0), `${refused}/../users`])
      await expect(refuseUntrustedLinks(path)).rejects.toMatchObject({
        code: 'refused',
        hint: expect.stringContaining(`\`chown -h root ${refused}\``),
      });
  });

  test("follows a link of /proc, but not another user's link into it", async () => {
    await expect(refuseUntrustedLinks(`/proc/self/root${at('users')}`)).resolves.toBeUndefined();
    await expect(refuseUntrustedLinks(link('proc', `/proc/self/root${at('users')}`, USER))).rejects.toMatchObject({ code: 'refused' });
  });

  test('reports a loop of links', async () => {
    await expect(makeOwnedDirectory(link('loop', 'loop', 0))).rejects.toMatchObject({ code: 'ELOOP' });
  });

  test('creates no directory behind a refused or dangling link', async () => {
    await expect(makeOwnedDirectory(join(link('users/a', '../roots', USER), 'new'))).rejects.toMatchObject({ code: 'refused' });
    await expect(makeOwnedDirectory(link('users/b', '../roots/new', USER))).rejects.toMatchObject({ code: 'ENOENT' });
    expect(readdirSync(at('roots'))).toEqual([]);
  });

  test('gives new directories to the owner of their parent', async () => {
    await makeOwnedDirectory(at('users/a/b'));
    expect(['users/a', 'users/a/b'].map((name) => statSync(at(name)).uid)).toEqual([USER, USER]);
  });

  test('stays in a held directory that is exchanged for a link', async () => {
    mkdirSync(at('users/work'));
    writeFileSync(at('roots/file'), 'old');
    await withHeldDirectory(at('users/work'), async (held) => {
      renameSync(at('users/work'), at('users/moved'));
      link('users/work', '../roots', USER);
      await writeFile(join(held, 'file'), 'new');
    });
    expect(['roots/file', 'users/moved/file'].map((name) => readFileSync(at(name), 'utf8'))).toEqual(['old', 'new']);
  });

  test('names a held directory by its own path in errors', async () => {
    await expect(withHeldDirectory(at('users'), (held) => readFile(join(held, 'missing')))).rejects.toThrow(at('users/missing'));
  });
});
