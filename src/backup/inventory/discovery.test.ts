import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { keyOfManifest, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { clusterConfig, daemonConfig, recordingLogger } from '../../../test/support/daemon-fakes.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { Versions } from '../../store/types.ts';
import type { DiscoveryResult } from './discovery-result.ts';
import { scanStores, type DiscoveryOptions } from './discovery.ts';

const NOW = '2026-11-22T12:00:00.000Z';
const LOCAL = { type: 'local', name: 'local', path: '/x' } as const;

describe('clusters that are not configured', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'others-'))));
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  const scan = (stores: readonly MemoryStore[], part: Partial<DiscoveryOptions & { watched: ClusterConfig }> = {}, at = NOW) => {
    const { configured = [], known = {}, watched } = part;
    return scanStores(
      stores,
      { configured, known },
      {
        config: { ...daemonConfig(directory), watched, stores: Object.fromEntries(stores.map(({ name }) => [name, LOCAL])) },
        logger: recordingLogger().logger,
        signal: new AbortController().signal,
        progress: () => undefined,
        now: () => new Date(at),
      },
    );
  };

  test('are inventoried in the stores that contain them', async () => {
    const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
    seedBackup([disk], { cluster: 'prod' });
    // Another host took this backup, and also calls its own disk `disk`.
    seedBackup([bucket], { cluster: 'former', stores: ['disk', 'bucket'] });
    const { clusters } = await scan([disk, bucket], { configured: ['prod'] });
    expect(clusters.map(({ name }) => name)).toEqual(['former']);
    expect(clusters[0]!.inventory).toMatchObject({
      backups: { complete: 1, partial: 0 },
      stores: [{ store: 'bucket', backups: 1, bytes: 5, missing: 0 }],
      verification: { due: [] },
    });
  });

  test('are found although another store cannot be listed', async () => {
    const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
    disk.fail('list', new Error('no such host'));
    seedBackup([bucket], { cluster: 'former' });
    expect(await scan([disk, bucket])).toMatchObject({ clusters: [{ name: 'former' }], failed: { disk: 'no such host' } });
  });

  test('cost one listing and no other request while nothing changes, however many there are', async () => {
    const bucket = memoryStore('bucket');
    for (let index = 0; index < 120; index += 1) seedBackup([bucket], { cluster: `team-${index}` });
    const marksOf = ({ clusters }: DiscoveryResult) => Object.fromEntries(clusters.map(({ name, mark }) => [name, mark]));
    const known = marksOf(await scan([bucket]));
    expect(Object.keys(known)).toHaveLength(120);
    bucket.calls.length = 0;
    const again = await scan([bucket], { known });
    expect(bucket.calls).toEqual(['list ']);
    expect(again.clusters.filter(({ inventory }) => inventory !== undefined)).toEqual([]);
    seedBackup([bucket], { cluster: 'team-7', time: '2026-11-22T11:59:00.000Z' });
    expect((await scan([bucket], { known })).clusters.filter(({ inventory }) => inventory !== undefined)).toMatchObject([
      { name: 'team-7' },
    ]);
    expect(bucket.calls.slice(1)).toEqual(['list ', expect.stringMatching(/^get team-7\/.*json$/)]);
  });

  test('that lost all backups are still reported, unless a store could not be listed', async () => {
    const bucket = memoryStore('bucket');
    expect((await scan([bucket], { known: { gone: 'x' } })).clusters).toMatchObject([
      { name: 'gone', inventory: { backups: { complete: 0 } } },
    ]);
    bucket.fail('list', new Error('403'));
    expect((await scan([bucket], { known: { gone: 'x' } })).clusters).toEqual([]);
  });

  test('are not expected in a store with configured clusters, but a store without any backup is reported as empty', async () => {
    const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
    seedBackup([disk], { cluster: 'prod' });
    expect(await scan([disk, bucket], { configured: ['prod'] })).toMatchObject({ clusters: [], failed: {}, empty: ['bucket'] });
  });

  test('do not hide an empty store behind check results that exist only on this host', async () => {
    const [disk, changes] = [memoryStore('disk'), memoryStore('changes')];
    const { id } = seedBackup([disk], { cluster: 'prod' });
    seedCheck([disk], { id, kind: 'drill', store: 'disk', outcome: 'ok' });
    changes.objects.set('prod/changes/1', { body: Buffer.alloc(0), modified: new Date(NOW) });
    const { clusters, empty } = await scan([disk, changes]);
    expect(empty).toEqual([]);
    // The disk is not mounted now.
    for (const key of disk.objects.keys()) if (!key.includes('/checks/')) disk.objects.delete(key);
    const known = Object.fromEntries(clusters.map(({ name, mark }) => [name, mark]));
    expect(await scan([disk, changes], { known })).toMatchObject({
      clusters: [{ inventory: { backups: { complete: 0 } } }],
      empty: ['disk'],
    });
  });

  describe('below a prefix', () => {
    const watched = clusterConfig();
    const names = ({ clusters }: DiscoveryResult): string[] => clusters.map(({ name }) => name).sort();
    function seedBelow(store: MemoryStore, prefix: string, cluster: string): void {
      const own = memoryStore(store.name);
      seedBackup([own], { cluster });
      for (const [key, object] of own.objects) store.objects.set(`${prefix}/${key}`, object);
    }

    test('are watched at any depth, and kept apart from their namesakes', async () => {
      const bucket = memoryStore('bucket');
      seedBackup([bucket], { cluster: 'team-a' });
      for (const prefix of ['team-a', 'team-b', 'EU West/prod_1', '.snapshot/hourly']) seedBelow(bucket, prefix, 'default');
      const result = await scan([bucket], { watched, configured: ['default'] });
      expect(names(result)).toEqual(['EU West/prod_1/default', 'team-a', 'team-a/default', 'team-b/default']);
      expect(result.clusters.map(({ inventory }) => inventory?.backups.complete)).toEqual([1, 1, 1, 1]);
    });

    test('are found next to much other data, whose directory is named', async () => {
      const bucket = memoryStore('bucket');
      for (let index = 0; index < 10_500; index += 1)
        bucket.objects.set(`team-a/logs/${index}`, { body: Buffer.alloc(0), modified: new Date(NOW) });
      seedBelow(bucket, 'team-a', 'payments');
      const result = await scan([bucket], { watched });
      expect([names(result), result.empty, result.skipped]).toEqual([['team-a/payments'], [], [`${bucket.location}/team-a/logs`]]);
    });
  });

  test('are reported with their deleted backups when they are watched', async () => {
    const [bucket, old] = [memoryStore('bucket'), memoryStore('old')];
    seedBackup([bucket], { cluster: 'shop', time: '2026-11-20T02:00:00.000Z' });
    const deleted = ['shop', 'wiki'].map((cluster) => seedBackup([old], { cluster, time: '2026-11-21T02:00:00.000Z' }));
    const versions: Versions = {
      async *list(prefix, options) {
        for await (const info of old.list(prefix, options)) yield { ...info, version: '1', state: 'old', digest: undefined };
      },
      isLocked: () => Promise.resolve(false),
    };
    const { clusters } = await scan([{ ...bucket, versions }], { watched: clusterConfig(), known: { wiki: 'x' } });
    expect(clusters.map(({ inventory }) => inventory?.limits?.[0])).toEqual(
      deleted.map(({ id }) => ({ code: 'backups-hidden', subject: 'bucket', message: expect.stringContaining(id) as string })),
    );
  });

  test('whose first backup is still in progress are omitted', async () => {
    const bucket = memoryStore('bucket');
    const manifest = seedBackup([bucket], { cluster: 'young' });
    bucket.objects.delete(keyOfManifest(manifest));
    expect((await scan([bucket])).clusters).toEqual([]);
  });

  test('get a maximum age from their backup interval when they are watched', async () => {
    const bucket = memoryStore('bucket');
    let parent: string | undefined;
    for (const day of ['18', '19', '20', '21'])
      parent = seedBackup([bucket], { cluster: 'daily', time: `2026-11-${day}T02:00:00.000Z`, parent }).id;
    const watched = { ...clusterConfig(), backup: { ...clusterConfig().backup, isAgeKnown: false } };
    const { clusters } = await scan([bucket], { watched });
    // Two days, plus the time for the backup itself.
    expect(clusters[0]!.inventory!.maxAgeMs).toBe(48.25 * 3_600_000);
  });
});
