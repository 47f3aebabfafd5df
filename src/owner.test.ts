import { chownSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { giveToOwnerOf, makeOwnedFolder } from './owner.ts';

const SERVICE = 61_184;

describe.runIf(process.geteuid?.() === 0)("files that root creates in another user's directory", () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'owner-'));
    chownSync(folder, SERVICE, SERVICE);
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  test('belong to that user, and so do new parent directories', async () => {
    await makeOwnedFolder(join(folder, 'a', 'b'));
    writeFileSync(join(folder, 'a', 'b', 'c'), '');
    await giveToOwnerOf(join(folder, 'a', 'b'), join(folder, 'a', 'b', 'c'));
    for (const path of ['a', 'a/b', 'a/b/c']) expect(statSync(join(folder, path))).toMatchObject({ uid: SERVICE, gid: SERVICE });
  });

  test('do not change the owner of an existing directory', async () => {
    mkdirSync(join(folder, 'a'));
    await makeOwnedFolder(join(folder, 'a', 'b'));
    expect(statSync(join(folder, 'a')).uid).toBe(0);
    expect(statSync(join(folder, 'a', 'b')).uid).toBe(0);
  });
});
