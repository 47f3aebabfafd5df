import { expect, test } from 'vitest';
import { memoryDirectory } from '../../../test/support/etcd/memory-keys.ts';
import { Keyring } from '../keyring.ts';
import type { KeyDirectory } from '../types.ts';
import { findKeyFate } from './object-search.ts';
import { Past } from './past.ts';

const { signal } = new AbortController();
const QUERY = { key: Buffer.from('k'), keyring: new Keyring(), isNamespace: true };
const INTACT = '{"apiVersion":"v1","kind":"Namespace"}';
const TERMINATING = '{"apiVersion":"v1","kind":"Namespace","metadata":{"deletionTimestamp":"TIME"}}';

function pastOf(directory: KeyDirectory, timeoutMs = 60_000): Past {
  return new Past({ directory, held: { first: 10n, last: 100n } }, undefined, timeoutMs);
}

/** The values are written at revisions 10, 20 and so on. */
function historyOf(...values: (string | undefined)[]): KeyDirectory {
  return memoryDirectory(values.map((value, index) => ({ key: 'k', main: 10 * (index + 1), value })));
}

test('a deletion begins with the first deletion timestamp, not with the tombstone', async () => {
  const { deletion } = await findKeyFate(pastOf(historyOf(INTACT, INTACT, TERMINATING, TERMINATING, undefined)), QUERY, signal);
  expect(deletion).toEqual({ intact: { first: 10n, last: 29n }, by: 30n, time: 'TIME' });
});

test('the state before the tombstone of a namespace is not offered if its deletion had begun', async () => {
  expect((await findKeyFate(pastOf(historyOf(TERMINATING, undefined)), QUERY, signal)).deletion).toBeUndefined();
});

test('a namespace that cannot be decrypted is an error, because its deletion timestamp is hidden', async () => {
  const search = findKeyFate(pastOf(historyOf('k8s:enc:kms:v2:vault:x', undefined)), QUERY, signal);
  await expect(search).rejects.toThrow('the namespace is encrypted');
});

test('a read that hangs ends a step of the search without an error', async () => {
  const past = pastOf(historyOf(), 1);
  await past.attempt(() => new Promise(() => undefined), signal);
  expect(past.failure).toContain('timed out');
});
