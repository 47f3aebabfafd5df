import { mkdirSync, readdirSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { until } from '../../test/support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { temporaryName } from '../disk/temporary-files.ts';
import { makeDrillDirectory, sweepDrills } from './drill-directory.ts';

const MINUTE = 60_000;

let parent: string;
beforeEach(() => {
  const own = (parent = temporaryDirectory('drills'));
  return () => removeDirectory(own);
});

/** Creates a drill directory named by a process in another container, whose PIDs are meaningless here. */
function createForeignDrillDirectory(ageMs: number): string {
  const name = `warden-4711-12345-00000000-${'0'.repeat(12)}`;
  const path = join(parent, 'drill', name);
  mkdirSync(join(path, 'data'), { recursive: true });
  const then = new Date(Date.now() - ageMs);
  utimesSync(path, then, then);
  return path;
}

function sweep(olderThanMs: number): Promise<readonly string[]> {
  return sweepDrills(parent, { olderThanMs, now: new Date(), signal: new AbortController().signal });
}

describe('the directory of a drill in another container', () => {
  test('is kept while its last heartbeat is only minutes old, regardless of the sweep age', async () => {
    createForeignDrillDirectory(9 * MINUTE);
    expect(await sweep(1_000)).toEqual([]);
  });

  test('is removed once its last heartbeat is older than both the heartbeat timeout and the sweep age', async () => {
    const path = createForeignDrillDirectory(30 * MINUTE);
    expect(await sweep(60 * MINUTE)).toEqual([]);
    expect(await sweep(1_000)).toEqual([path]);
    expect(readdirSync(join(parent, 'drill'))).toEqual([]);
  });
});

test('a drill sends heartbeats until its directory is removed', async () => {
  const directory = await makeDrillDirectory(parent, 0, { heartbeatIntervalMs: 5 });
  const longAgo = new Date(Date.now() - 60 * MINUTE);
  for (let again = 0; again < 2; again++) {
    utimesSync(directory.path, longAgo, longAgo);
    await until(() => Promise.resolve(Date.now() - statSync(directory.path).mtimeMs < MINUTE), 'no heartbeat');
  }
  await directory.remove();
  expect(readdirSync(join(parent, 'drill'))).toEqual([]);
  // Removing the directory a second time succeeds.
  await directory.remove();
});

test('on this host, the directory of a live process is kept at any age, and that of a dead process is removed immediately', async () => {
  const live = join(parent, 'drill', temporaryName());
  const dead = join(parent, 'drill', temporaryName().replace(/^warden-\d+/, 'warden-2147483646'));
  for (const path of [live, dead]) mkdirSync(path, { recursive: true });
  const longAgo = new Date(0);
  utimesSync(live, longAgo, longAgo);
  expect(await sweep(60 * MINUTE)).toEqual([dead]);
});
