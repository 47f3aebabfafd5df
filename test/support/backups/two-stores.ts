/** A small disk and a bucket in memory, each with its own retention rules. */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { pruneCluster } from '../../../src/backup/cleanup/prune.ts';
import { readTrustedCatalog } from '../../../src/catalog/load.ts';
import { withStoreRetention } from '../../../src/config/load/build-retention.ts';
import type { ClusterConfig, StoreConfig } from '../../../src/config/types.ts';
import { WardenError } from '../../../src/errors.ts';
import type { Manifest } from '../../../src/format/types.ts';
import type { RetentionPolicy } from '../../../src/retention/types.ts';
import { StoreFull } from '../../../src/disk/free-space.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { clusterConfig, daemonConfig } from '../daemon-fakes.ts';
import { memoryStore, type MemoryStore } from '../stores/memory-store.ts';
import { keyOfData, keyOfManifest, seedBackup } from './backups.ts';
import { type ManifestFields, sampleManifest } from './manifests.ts';

/** The size of each database and of each backup. */
export const BACKUP_BYTES = 1000;

const data = Buffer.alloc(BACKUP_BYTES, 1);
const sha256 = createHash('sha256').update(data).digest('hex');
const sizes = {
  plain: { ...sampleManifest().plain, bytes: BACKUP_BYTES },
  // Without a private key, a verification checks only the stored bytes of an encrypted backup.
  stored: {
    bytes: BACKUP_BYTES,
    sha256,
    crc32: crc32(data).toString(16).padStart(8, '0'),
    compression: 'zstd-seekable',
    encryption: 'age',
  },
} as const;

export function twoStores(
  stateDir: string,
  rules: Record<'disk' | 'bucket', Partial<RetentionPolicy>>,
  changes: Partial<ClusterConfig['changes']> = {},
) {
  const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
  const names = ['disk', 'bucket'] as const;
  const stores = Object.fromEntries(
    names.map((name): [string, StoreConfig] => [name, { type: 'local', name, path: name, retention: rules[name] }]),
  );
  const defaults = clusterConfig();
  const retention = withStoreRetention({ ...defaults.retention, keepLast: 0, maxRemovals: 50 }, names, stores);
  const cluster = clusterConfig({
    retention,
    backup: { stores: names, filesStores: names },
    changes: { ...defaults.changes, stores: names, ...changes },
  });
  const manifests: Manifest[] = [];
  /** `capacity` is the size of the disk in backups. */
  const state = { nowMs: Date.parse('2026-11-01T00:00:00Z'), capacity: 1000 };
  const context = {
    config: daemonConfig(stateDir, [cluster], { stores }),
    signal: new AbortController().signal,
    logger: silentLogger,
    progress: () => {},
    now: () => new Date(state.nowMs),
  };
  const freeBytes = (): number => (state.capacity - manifests.filter((each) => disk.objects.has(keyOfData(each))).length) * BACKUP_BYTES;
  disk.readSpace = async () => ({ freeBytes: freeBytes(), totalBytes: state.capacity * BACKUP_BYTES });
  disk.check = async (bytes) => {
    if (freeBytes() < bytes) throw new StoreFull('full', bytes - freeBytes());
  };
  return {
    disk,
    bucket,
    cluster,
    context,
    state,
    manifests,
    /** Takes a backup after this many hours. It is meant for both stores, and reaches those in `on`. */
    backUp(hours: number, on: readonly MemoryStore[] = [disk, bucket], fields: ManifestFields = {}): Manifest {
      state.nowMs += hours * 3_600_000;
      const revision = String(100 + manifests.length);
      const time = context.now().toISOString();
      manifests.push(seedBackup(on, { time, stores: names, revision, marks: [{ time, revision }], ...sizes, ...fields }));
      return manifests.at(-1)!;
    },
    /** Returns the numbers of the backups in a store, counted from 0. */
    on: (store: MemoryStore): number[] => manifests.flatMap((each, index) => (store.objects.has(keyOfManifest(each)) ? index : [])),
    read: () => readTrustedCatalog([disk, bucket], 'prod', context),
    prune: (dryRun = false) => pruneCluster([disk, bucket], 'prod', retention, { dryRun }, context),
    takeDown: (store: MemoryStore): void => store.fail('list', new WardenError('store-unavailable', 'no route')),
  };
}
