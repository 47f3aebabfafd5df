import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { WardenError } from '../errors.ts';
import { withLocalResults } from './local-results.ts';
import type { Store } from './types.ts';

const { signal } = new AbortController();
const ID = '20261122T100000000Z-aaaaaa';
const VERIFIED = `prod/checks/${ID}/20261122T110000000Z-verify-bbbbbb.json`;
const HELD = `prod/checks/${ID}/20261122T110000000Z-hold-bbbbbb.json`;
const BODY = Buffer.from('{"outcome": "ok"}\n');

async function keysOf(store: Store, startAfter = ''): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of store.list('', { signal, startAfter })) keys.push(key);
  return keys;
}

describe('results for a read-only store', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'results-'))));
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  test('stay on this host and appear to be in the store', async () => {
    const bucket = memoryStore('bucket');
    for (const key of [`prod/${ID}.r1.json`, 'zoo/x']) await bucket.put(key, BODY, { signal });
    bucket.fail('put', new WardenError('store-denied', '403'));
    const store = withLocalResults(bucket, join(directory, 'bucket'));
    expect(await store.put(VERIFIED, BODY, { signal })).toMatchObject({ onlyHere: true });
    expect(await keysOf(store)).toEqual([`prod/${ID}.r1.json`, VERIFIED, 'zoo/x']);
    expect(await keysOf(store, VERIFIED)).toEqual(['zoo/x']);
    expect(await store.get(VERIFIED, { signal })).toEqual(BODY);
    expect(await store.head(VERIFIED, { signal })).toMatchObject({ size: BODY.length });
    await store.forget!(VERIFIED);
    expect(await keysOf(store)).toEqual([`prod/${ID}.r1.json`, 'zoo/x']);
  });

  test('do not include a hold, which would protect nothing here', async () => {
    const bucket = memoryStore('bucket');
    bucket.fail('put', new WardenError('store-denied', '403'));
    await expect(withLocalResults(bucket, directory).put(HELD, BODY, { signal })).rejects.toThrow('403');
  });

  test('go to a store that accepts them, and other errors are still thrown', async () => {
    const bucket = memoryStore('bucket');
    const store = withLocalResults(bucket, directory);
    await store.put(VERIFIED, BODY, { signal });
    expect(bucket.objects.has(VERIFIED)).toBe(true);
    bucket.fail('put', new WardenError('store-unavailable', 'no such host'));
    await expect(store.put(VERIFIED.replace('bbbbbb', 'cccccc'), BODY, { signal })).rejects.toThrow('no such host');
    expect(readdirSync(directory)).toEqual([]);
  });
});
