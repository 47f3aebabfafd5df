/** Root takes a backup while another user's link leads to a directory of root. */
import { lchownSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { createScratch } from '../../archive/scratch.ts';
import type { Config } from '../../config/types.ts';
import { TEMPORARY_DIRECTORY } from '../../store/keys.ts';
import { openLocalStore } from '../../store/local/store.ts';
import { isRoot, withLinkWarnings } from '../../util/links.ts';
import { prepareSpoolDirectory } from './spool-directory.ts';

const SERVICE = 61_003;

describe.runIf(isRoot())('behind a refused link', () => {
  let base = '';
  const at = (name: string): string => join(base, name);
  const warn = vi.fn<(message: string) => void>();

  async function createScratchFile(directory: string): Promise<void> {
    const file = await withLinkWarnings(warn, () => createScratch(directory, { encrypted: false }).create());
    await file.close();
  }

  beforeEach(() => {
    base = mkdtempSync(join(tmpdir(), 'linked-'));
    mkdirSync(at('disk'));
    symlinkSync('disk', at('link'));
    lchownSync(at('link'), SERVICE, SERVICE);
    warn.mockClear();
  });
  afterEach(() => rmSync(base, { recursive: true }));

  test("the spool goes to the system's temporary directory, with a warning", async () => {
    const context = { config: { stateDir: at('link') } as Config, signal: new AbortController().signal };
    expect(await withLinkWarnings(warn, () => prepareSpoolDirectory([], context))).toBe(tmpdir());
    expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining(`chown -h root ${at('link')}`));
    expect(readdirSync(at('disk'))).toEqual([]);
  });

  test('a directory store, whose disk may be unmounted, is refused until root owns the link', async () => {
    const store = openLocalStore({ name: 'nas', type: 'local', path: at('nas') }, { stateDir: at('link/state') });
    const options = { signal: new AbortController().signal };
    const refusal = { code: 'refused', hint: expect.stringContaining(`chown -h root ${at('link')}`) };
    const claim = 'main/checks/claims/1f-1.json';
    await expect(store.check(0, options)).rejects.toMatchObject(refusal);
    await expect(store.prepareSpoolDirectory?.(options)).rejects.toMatchObject(refusal);
    await expect(store.put(claim, Buffer.from('{}'), options)).rejects.toMatchObject(refusal);
    expect(readdirSync(base).toSorted()).toEqual(['disk', 'link']);

    // A recovery still reads the store, and announces itself there.
    mkdirSync(at('nas/main'), { recursive: true });
    await store.put(claim, Buffer.from('{}'), options);
    expect(String(await store.get(claim, options))).toBe('{}');
    await expect(store.put('main/changes/a', Buffer.from('{}'), options)).rejects.toMatchObject(refusal);

    lchownSync(at('link'), 0, 0);
    await store.check(0, options);
  });

  test('a scratch file is created elsewhere, with a warning', async () => {
    await createScratchFile(at('link/scratch'));
    expect(warn).toHaveBeenCalledOnce();
    expect(readdirSync(at('disk'))).toEqual([]);
  });

  test('a store keeps its scratch files, without a warning', async () => {
    mkdirSync(at(`disk/${TEMPORARY_DIRECTORY}`));
    await createScratchFile(at(`link/${TEMPORARY_DIRECTORY}`));
    expect(warn).not.toHaveBeenCalled();
  });
});
