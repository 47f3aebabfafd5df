import { chownSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { copyOwner, makeOwnedDirectory } from './owner.ts';

const SERVICE_UID = 61_184;

describe.runIf(process.geteuid?.() === 0)("files that root creates in another user's directory", () => {
  let directory = '';
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'owner-'));
    chownSync(directory, SERVICE_UID, SERVICE_UID);
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  test('belong to that user, and so do new parent directories', async () => {
    await makeOwnedDirectory(join(directory, 'a', 'b'));
    writeFileSync(join(directory, 'a', 'b', 'c'), '');
    await copyOwner(join(directory, 'a', 'b'), join(directory, 'a', 'b', 'c'));
    for (const path of ['a', 'a/b', 'a/b/c']) expect(statSync(join(directory, path))).toMatchObject({ uid: SERVICE_UID, gid: SERVICE_UID });
  });

  test('do not change the owner of an existing directory', async () => {
    mkdirSync(join(directory, 'a'));
    await makeOwnedDirectory(join(directory, 'a', 'b'));
    expect(statSync(join(directory, 'a')).uid).toBe(0);
    expect(statSync(join(directory, 'a', 'b')).uid).toBe(0);
  });
});
