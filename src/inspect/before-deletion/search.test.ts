import { expect, test } from 'vitest';
import { memoryDirectory } from '../../../test/support/etcd/memory-keys.ts';
import { Keyring } from '../keyring.ts';
import type { KeyDirectory } from '../types.ts';
import { findKeyFate } from './search.ts';
import { Past } from './past.ts';

const { signal } = new AbortController();
const QUERY = { key: Buffer.from('k'), keyring: new Keyring(), isNamespace: true, includesIntact: false, includesLater: false };
const INTACT = '{"apiVersion":"v1","kind":"Namespace"}';
const TERMINATING = '{"apiVersion":"v1","kind":"Namespace","metadata":{"deletionTimestamp":"TIME"}}';

function pastOf(directory: KeyDirectory, timeoutMs = 60_000): Past {
  const sources = { catalog: undefined, stores: [], changeStores: [], identities: undefined };
  return new Past({ directory, held: { first: 10n, last: 100n } }, undefined, sources, timeoutMs);
}

/** The values are written at revisions 10, 20 and so on. */
function historyOf(...values: (string | undefined)[]): KeyDirectory {
  return memoryDirectory(values.map((value, index) => ({ key: 'k', main: 10 * (index + 1), value })));
}

test('a deletion begins with the first deletion timestamp, not with the tombstone', async () => {
  const { deletion } = await findKeyFate(pastOf(historyOf(INTACT, INTACT, TERMINATING, TERMINATING, undefined)), QUERY, signal);
  expect(deletion).toEqual({ intact: { first: 10n, last: 29n }, by: 30n, time: 'TIME' });
});

test.each([TERMINATING, 'k8s:enc:kms:v2:vault:x'])(
  'the state before the tombstone of a namespace is not offered if it is %s',
  async (value) => expect((await findKeyFate(pastOf(historyOf(value, undefined)), QUERY, signal)).deletion).toBeUndefined(),
);

test('a read that hangs ends the search without an error', async () => {
  const past = pastOf({ ...historyOf(), find: () => new Promise(() => undefined) }, 1);
  expect((await findKeyFate(past, QUERY, signal)).deletion).toBeUndefined();
  expect(past.isComplete).toBe(false);
});
