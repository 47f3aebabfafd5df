import { describe, expect, test } from 'vitest';
import type { Bucket } from './bucket.ts';
import { listObjects } from './list.ts';
import type { Service } from './service-features.ts';

const { signal } = new AbortController();
const SERVICE: Service = { conditional: true, checksum: 'crc32', receipt: 'etag', unsigned: true, pathStyle: true, learn: () => false };

interface Page {
  readonly keys: readonly string[];
  /** Undefined on the last page. */
  readonly next?: string | undefined;
  readonly cut?: boolean;
}

/** A bucket that responds with these pages, and appends the token of each request to `tokens`. */
function serving(pages: readonly Page[], tokens: (string | undefined)[] = []): Bucket {
  let served = 0;
  const call: Bucket['call'] = (_what, attempt) => {
    const { keys, next, cut } = pages[Math.min(served++, pages.length - 1)]!;
    const page = { Contents: keys.map((Key) => ({ Key, Size: 1 })), IsTruncated: cut ?? next !== undefined, NextContinuationToken: next };
    const send = (command: { input: { ContinuationToken?: string } }): Promise<unknown> => {
      tokens.push(command.input.ContinuationToken);
      return Promise.resolve(page);
    };
    return attempt(send as never, SERVICE, signal);
  };
  return { Bucket: 'b', prefix: 'p/', location: 's3://b/p', call } as Bucket;
}

async function list(bucket: Bucket, prefix = '', startAfter = ''): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of listObjects(bucket, prefix, { signal, startAfter })) keys.push(key);
  return keys;
}

describe('a listing', () => {
  test('continues with the token of each page', async () => {
    const tokens: (string | undefined)[] = [];
    expect(await list(serving([{ keys: ['p/a', 'p/b'], next: '1' }, { keys: [], next: '2' }, { keys: ['p/c'] }], tokens))).toEqual([
      'a',
      'b',
      'c',
    ]);
    expect(tokens).toEqual([undefined, '1', '2']);
  });

  test('skips empty pages, but not indefinitely', async () => {
    const pages = Array.from({ length: 900 }, (_, page) => ({ keys: [], next: String(page) }));
    expect(await list(serving([...pages, { keys: ['p/c'] }]))).toEqual(['c']);
    let token = 0;
    const endless = {
      get next() {
        return String(token++);
      },
      keys: [],
    };
    await expect(list(serving([endless]))).rejects.toMatchObject({
      code: 'store-misbehaves',
      message: expect.stringContaining('does not terminate'),
    });
  });

  test('retries a repeated page with the same token', async () => {
    const tokens: (string | undefined)[] = [];
    const first = { keys: ['p/a', 'p/b'], next: '1' };
    expect(await list(serving([first, first, first, { keys: ['p/c'] }], tokens))).toEqual(['a', 'b', 'c']);
    expect(tokens).toEqual([undefined, '1', '1', '1']);
  });

  test('gives up on a store that keeps returning the same page', async () => {
    await expect(list(serving([{ keys: ['p/a'], next: '1' }]))).rejects.toMatchObject({ code: 'store-misbehaves' });
    await expect(list(serving([{ keys: [], next: '1' }]))).rejects.toMatchObject({ code: 'store-misbehaves' });
  });

  test('rejects pages in the wrong order, because an object may be missing', async () => {
    await expect(list(serving([{ keys: ['p/c', 'p/d'], next: '1' }, { keys: ['p/a', 'p/e'] }]))).rejects.toMatchObject({
      code: 'store-misbehaves',
    });
  });

  test('rejects a truncated page without a token', async () => {
    await expect(list(serving([{ keys: ['p/a'], cut: true }]))).rejects.toMatchObject({ code: 'store-misbehaves' });
  });

  test('sorts a page, and removes duplicates', async () => {
    expect(await list(serving([{ keys: ['p/b', 'p/a', 'p/b', 'p/\u{1f98a}', 'p/ﾮ'] }]))).toEqual(['a', 'b', 'ﾮ', '\u{1f98a}']);
  });

  test('skips directory markers and keys outside the prefix', async () => {
    expect(await list(serving([{ keys: ['p/', 'p/x/', 'p/x/y', 'q/z', 'pp'] }]))).toEqual(['x/y']);
  });

  test('works with servers that ignore StartAfter', async () => {
    expect(await list(serving([{ keys: ['p/a', 'p/b'], next: '1' }, { keys: ['p/c'] }]), '', 'b')).toEqual(['c']);
  });
});
