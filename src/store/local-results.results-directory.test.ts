import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { daemonConfig } from '../../test/support/daemon-fakes.ts';
import { belowPrefix } from '../config/store-prefix.ts';
import { findResultsDirectory } from './local-results.ts';

let stateDir = '';
beforeEach(() => void (stateDir = mkdtempSync(join(tmpdir(), 'results-'))));
afterEach(() => rmSync(stateDir, { recursive: true }));

async function directoriesOf(paths: Record<string, string>, prefix?: string): Promise<string[]> {
  const stores = Object.fromEntries(Object.entries(paths).map(([name, path]) => [name, { type: 'local' as const, name, path }]));
  const config = daemonConfig(stateDir, [], { stores });
  const found = Object.keys(paths).map((name) => findResultsDirectory(name, prefix === undefined ? config : belowPrefix(config, prefix)));
  return (await Promise.all(found)).map((path) => relative(join(stateDir, 'results'), path));
}

test('the results of a store follow it through a rename and a swap, also below a prefix', async () => {
  expect(await directoriesOf({ disk: '/a', offsite: '/b' })).toEqual(['disk', 'offsite']);
  expect(await directoriesOf({ nas: '/a' }, 'team')).toEqual(['disk/team']);
  expect(await directoriesOf({ disk: '/b', offsite: '/a' })).toEqual(['offsite', 'disk']);
});

test('a store keeps its results when it moves, but a new store with an old name gets none', async () => {
  await directoriesOf({ disk: '/a' });
  expect(await directoriesOf({ disk: '/b' })).toEqual(['disk']);
  expect(await directoriesOf({ old: '/b', disk: '/c' })).toEqual(['disk', expect.stringMatching(/^disk\.\w{12}$/)]);
});
