import { chownSync, lchownSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { isRoot } from '../util/links.ts';
import { refuseLinkOfService } from './handover.ts';

const SERVICE = { uid: 61_003, gid: 61_003 };
const OPERATOR = 61_001;

describe.runIf(isRoot())('a store behind a link to a directory of root', () => {
  let base = '';
  const at = (name: string): string => join(base, name);
  const check = (): Promise<void> => refuseLinkOfService(SERVICE, at('link/store'));

  beforeEach(() => {
    base = mkdtempSync(join(tmpdir(), 'handover-'));
    mkdirSync(at('disk/store'), { recursive: true });
    symlinkSync('disk', at('link'));
    lchownSync(at('link'), SERVICE.uid, SERVICE.gid);
  });
  afterEach(() => rmSync(base, { recursive: true }));

  test("is not handed over through the service's link, until root owns the link", async () => {
    await expect(check()).rejects.toMatchObject({ code: 'refused', hint: expect.stringContaining(`\`chown -h root ${at('link')}\``) });
    lchownSync(at('link'), 0, SERVICE.gid);
    await expect(check()).resolves.toBeUndefined();
  });

  test('is accepted if it already belongs to the service', async () => {
    chownSync(at('disk/store'), SERVICE.uid, SERVICE.gid);
    await expect(check()).resolves.toBeUndefined();
  });

  test("is accepted behind an operator's link", async () => {
    lchownSync(at('link'), OPERATOR, OPERATOR);
    await expect(check()).resolves.toBeUndefined();
  });
});
