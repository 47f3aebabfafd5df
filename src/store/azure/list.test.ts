import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import type { ListOptions } from '../types.ts';
import type { Container } from './container.ts';
import { listBlobs } from './list.ts';
import { watchOldVersions } from './store.ts';

const { signal } = new AbortController();

interface Page {
  readonly names: readonly (string | { name: string; metadata?: Record<string, string>; versionId?: string })[];
  readonly next?: string;
}

/** Responds to each page request according to its marker. */
function containerWith(pages: Readonly<Record<string, Page>>): Container {
  const client = {
    listBlobsFlat: () => ({
      byPage: ({ continuationToken = '' } = {}) => ({
        next: async () => {
          const { names, next } = pages[continuationToken]!;
          const properties = { contentLength: 1, lastModified: new Date(0) };
          const blobItems = names.map((item) => ({ properties, ...(typeof item === 'string' ? { name: item } : item) }));
          return { value: { segment: { blobItems }, continuationToken: next } };
        },
      }),
    }),
  };
  return {
    prefix: 'etcd/',
    location: 'azure://backups/etcd',
    call: async (_what: string, attempt: (container: unknown, signal: AbortSignal) => unknown) => attempt(client, signal),
  } as unknown as Container;
}

const keys = async (container: Container, options: Partial<ListOptions> = {}): Promise<string[]> =>
  (await Array.fromAsync(listBlobs(container, '', { signal, ...options }))).map(({ key }) => key);

describe('a blob listing', () => {
  test('of an account with a hierarchical namespace omits directories and has the same order as other stores', async () => {
    const directory = (name: string): { name: string; metadata: Record<string, string> } => ({ name, metadata: { hdi_isfolder: 'true' } });
    const container = containerWith({
      '': { names: [directory('etcd/prod'), 'etcd/prod/1', 'etcd/prod/2'], next: 'a' },
      a: { names: [directory('etcd/prod-eu'), 'etcd/prod-eu/1'] },
    });
    expect(await keys(container)).toEqual(['prod-eu/1', 'prod/1', 'prod/2']);
  });

  test('continues after empty pages, and lists a blob only once if it moved to the next page', async () => {
    const container = containerWith({
      '': { names: [], next: 'a' },
      a: { names: ['etcd/1', 'etcd/2'], next: 'b' },
      b: { names: [], next: 'c' },
      c: { names: ['etcd/2', 'etcd/3'], next: '' },
    });
    expect(await keys(container)).toEqual(['1', '2', '3']);
  });

  test('that never ends is an error', async () => {
    await expect(keys(containerWith({ '': { names: [], next: 'a' }, a: { names: [], next: 'a' } }))).rejects.toMatchObject({
      code: 'store-misbehaves',
    });
    const endless = new Proxy({}, { get: (_, marker) => ({ names: [], next: `${String(marker)}+` }) });
    await expect(keys(containerWith(endless))).rejects.toMatchObject({
      code: 'store-misbehaves',
      message: expect.stringContaining('does not terminate'),
    });
  });
});

describe('a listing whose caller skips objects', () => {
  const numbered = (prefix: string, suffix = ''): string[] => Array.from({ length: 150 }, (_, index) => `${prefix}${100 + index}${suffix}`);

  /** Serves pages of 100 entries, and counts them. */
  function containerOf(names: readonly string[]): { container: Container; pageSizes: number[] } {
    const pageSizes: number[] = [];
    const list = (delimiter: string | undefined, { prefix }: { prefix: string }) => ({
      byPage: ({ continuationToken = '0' } = {}) => ({
        async next() {
          const cut = (name: string): string => name.slice(0, (delimiter && name.indexOf(delimiter, prefix.length) + 1) || undefined);
          const all = [...new Set(names.filter((name) => name.startsWith(prefix)).map(cut))].sort();
          const end = Number(continuationToken) + 100;
          const page = all.slice(end - 100, end).map((name) => ({ name, properties: { contentLength: 1 } }));
          pageSizes.push(page.length);
          const { true: blobPrefixes, false: blobItems = [] } = Object.groupBy(page, ({ name }) => `${name.endsWith('/')}`);
          return { value: { segment: { blobItems, blobPrefixes }, continuationToken: end < all.length ? String(end) : '' } };
        },
      }),
    });
    const client = { listBlobsByHierarchy: list, listBlobsFlat: (query: { prefix: string }) => list(undefined, query) };
    const call = async (_what: string, attempt: (container: unknown) => unknown) => attempt(client);
    return { container: { prefix: '', call } as unknown as Container, pageSizes };
  }

  test('does not request an unneeded directory, nor more than a page of one below a prefix', async () => {
    const { container, pageSizes } = containerOf([...numbered('_runs/prod/'), 'prod/1', ...numbered('team/_runs/prod/'), 'team/prod/1']);
    expect([await keys(container, { unneeded: '_runs' }), pageSizes]).toEqual([
      ['prod/1', 'team/prod/1'],
      [3, 1, 100, 2, 1],
    ]);
  });

  test('does not request the directories before its start', async () => {
    const { container, pageSizes } = containerOf([...numbered('a/'), 'b/1', 'b/2', 'c']);
    expect([await keys(container, { startAfter: 'b/1' }), pageSizes]).toEqual([
      ['b/2', 'c'],
      [3, 2],
    ]);
  });

  test('is flat for many small directories, and each page counts as a response', async () => {
    const { container, pageSizes } = containerOf(numbered('', '/check'));
    let responses = 0;
    expect(await keys(container, { unneeded: '_runs', onResponse: () => (responses += 1) })).toEqual(numbered('', '/check'));
    expect([pageSizes.length, responses]).toEqual([4, 4]);
  });
});

describe('old versions', () => {
  test('of a deleted blob are reported once, with the lifecycle rule that removes them', async () => {
    const versions = watchOldVersions(containerWith({ '': { names: [{ name: 'etcd/1', versionId: '2026' }] } }), 'backups', silentLogger);
    expect(versions.notes).toEqual([]);
    await versions.check('etcd/1', signal);
    await versions.check('etcd/1', signal);
    expect(versions.notes).toEqual([
      {
        code: 'old-versions-stay',
        message: expect.stringMatching(
          /keeps old versions.*counts from the creation.*soft delete.*rule: \{"enabled".*daysAfterCreationGreaterThan.*"backups\/etcd\/"/,
        ),
      },
    ]);
  });

  test('of other blobs, and a rejected request, cause no warning', async () => {
    const others = watchOldVersions(containerWith({ '': { names: [{ name: 'etcd/12', versionId: '2026' }] } }), 'backups', silentLogger);
    await others.check('etcd/1', signal);
    const refused = watchOldVersions(containerWith({}), 'backups', silentLogger);
    await refused.check('etcd/1', signal);
    expect([others.notes, refused.notes]).toEqual([[], []]);
  });
});
