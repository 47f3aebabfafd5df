import { expect, test } from 'vitest';
import { isInRange } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { PatroniScopes } from '../../mvcc/patroni.ts';
import { withPatroniChanges } from './patroni-side.ts';

const STORED = ['/a/initialize', '/a/leader', '/a/status', '/a/sync', '/b/initialize', '/bb/sync', '/c/initialize'];

async function restoredKeys(range: KeyRange): Promise<string[]> {
  const scopes = new PatroniScopes(['/a', '/b', '/c']);
  const fields = {
    createRevision: 5n,
    modRevision: 5n,
    version: 1n,
    lease: 0n,
    valueBytes: 0,
    value: () => Promise.resolve(Buffer.alloc(0)),
  };
  const stored = STORED.map((name) => ({ ...fields, key: Buffer.from(name) }));
  const side = withPatroniChanges(
    { scopes, markers: scopes.markers(() => true) },
    { keys: (wanted) => ReadableStream.from(stored.filter(({ key }) => isInRange(key, wanted))) },
  );
  const keys = await Array.fromAsync(side.keys(range, new AbortController().signal));
  return keys.map(({ key, modRevision }) => `${String(key)}${modRevision === 5n ? '' : ' marked'}`);
}

test('a preview sees no leader keys, and each marker in its place', async () => {
  expect(await restoredKeys({})).toEqual([
    '/a/initialize',
    '/a/status marked',
    '/b/initialize',
    '/b/status marked',
    '/bb/sync',
    '/c/initialize',
    '/c/status marked',
  ]);
  expect(await restoredKeys({ from: Buffer.from('/b/'), to: Buffer.from('/b0') })).toEqual(['/b/initialize', '/b/status marked']);
});
