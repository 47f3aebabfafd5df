import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import type { Container } from './container.ts';
import { listBlobs } from './list.ts';
import { watchOldVersions } from './old-versions.ts';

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

const keys = async (container: Container, startAfter = ''): Promise<string[]> =>
  (await Array.fromAsync(listBlobs(container, '', { signal, startAfter }))).map(({ key }) => key);

describe('a blob listing', () => {
  test('of an account with a hierarchical namespace omits directories and has the same order as other stores', async () => {
    const directory = (name: string): { name: string; metadata: Record<string, string> } => ({ name, metadata: { hdi_isfolder: 'true' } });
    const container = containerWith({
      '': { names: [directory('etcd/prod'), 'etcd/prod/1', 'etcd/prod/2'], next: 'a' },
      a: { names: [directory('etcd/prod-eu'), 'etcd/prod-eu/1'] },
    });
    expect(await keys(container)).toEqual(['prod-eu/1', 'prod/1', 'prod/2']);
    expect(await keys(container, 'prod/1')).toEqual(['prod/2']);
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
