import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { manifestKey } from '../../../src/format/object-keys.ts';
import type { Manifest } from '../../../src/format/types.ts';
import type { Cluster } from '../etcd/cluster.ts';
import type { Product } from '../product.ts';
import { recordChanges } from './change-log.ts';

/**
 * Stores the changes since a backup as one segment, as the daemon would.
 * @param from the last revision of the previous segment, if there is one
 */
export async function storeChangesSince(
  { id, revision }: BackupResult,
  cluster: Cluster,
  { disk }: Product,
  from = BigInt(revision),
): Promise<{ path: string; last: bigint }> {
  const { lineage } = JSON.parse(readFileSync(join(disk, manifestKey('main', id, revision)), 'utf8')) as Manifest;
  const { key, body, last } = await recordChanges(cluster.access(), { cluster: 'main', from, lineage });
  const path = join(disk, key);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, body);
  return { path, last };
}
