import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { CrashPoint } from '../../../src/util/runtime/crash-points.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { runInProcess, contentOf, type StoreOperation } from './child.ts';
import { crashAt } from './run-child.ts';

const POINTS = [
  'open-tmp',
  'first-byte',
  'mid',
  'before-fsync',
  'after-fsync',
  'before-rename',
  'after-rename',
  'before-dir-fsync',
  'after-dir-fsync',
] as const;
const VISIBLE_FROM = POINTS.indexOf('after-rename');
const BYTES = 3_000_000;
const { signal } = new AbortController();

describe('a local store whose process is killed', () => {
  const methods = {
    put: { how: 'put', points: POINTS.filter((point) => point !== 'first-byte' && point !== 'mid') },
    'upload by hard link': { how: 'upload', points: POINTS.filter((point) => point !== 'open-tmp') },
    'upload by copy': { how: 'upload', points: [...POINTS] },
  } as const;

  for (const [method, { how, points }] of Object.entries(methods)) {
    test.each(points)(
      `at %s of ${method} has the complete object or none, and the sweep removes the leftovers`,
      async (point: CrashPoint) => {
        const directory = temporaryDirectory('crash');
        onTestFinished(() => removeDirectory(directory));
        const spool = join(directory, 'spool');
        mkdirSync(spool);
        const path = join(directory, 'store');
        const operation: StoreOperation = {
          store: { type: 'local', name: 'local', path },
          how,
          key: 'prod/object',
          bytes: BYTES,
          ...(method === 'upload by copy' ? { spoolDirectory: spool } : {}),
        };
        expect(crashAt(point, operation)).toBe(true);

        const store = openLocalStore({ type: 'local', name: 'local', path });
        const visible = POINTS.indexOf(point as (typeof POINTS)[number]) >= VISIBLE_FROM;
        const found = await store.head(operation.key, { signal });
        expect(found === undefined).toBe(!visible);
        if (visible) expect((await store.get(operation.key, { signal })).equals(contentOf(BYTES))).toBe(true);

        // The age does not matter, because the writer is known to be dead.
        const { removed } = await store.sweep({ signal, olderThanMs: 3_600_000, now: new Date() });
        expect(removed).toHaveLength(1);
        expect(readdirSync(join(path, '.tmp'))).toEqual([]);
        expect(existsSync(join(path, operation.key))).toBe(visible);
        expect(await runInProcess(operation)).toMatchObject(visible ? { ok: false, code: 'object-exists' } : { ok: true });
        expect((await store.get(operation.key, { signal })).equals(contentOf(BYTES))).toBe(true);
      },
    );
  }
});
