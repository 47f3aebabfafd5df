/** Recovers a backup without etcd-warden, using only zstd and etcdutl. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { startCluster, type Cluster } from '../etcd/cluster.ts';
import { run } from '../processes.ts';

/** Identifies one backup in a local store. */
export interface Published {
  readonly id: string;
  readonly revision: string;
}

/** @param disk the directory of the local store */
export function readManifest(disk: string, { id, revision }: Published, cluster = 'main'): Manifest {
  return JSON.parse(readFileSync(join(disk, cluster, `${id}.r${revision}.json`), 'utf8')) as Manifest;
}

/** Decompresses the data object to `path`, as `etcdctl snapshot save` would have written it. */
export async function recoverFile(disk: string, { id }: Published, path: string, cluster = 'main'): Promise<void> {
  await run(program('zstd'), ['-q', '-d', '-f', join(disk, cluster, `${id}.db.zst`), '-o', path]);
}

/** Returns what etcdutl reports about the file. */
export async function snapshotStatus(path: string): Promise<{ revision: number; totalKey: number }> {
  return JSON.parse(await run(program('etcdutl', '3.6'), ['snapshot', 'status', path, '--write-out=json'])) as {
    revision: number;
    totalKey: number;
  };
}

/** Restores the file with etcdutl, which verifies its hash, and starts etcd on it. */
export async function startRestored(path: string, dataDir: string): Promise<Cluster> {
  await run(program('etcdutl', '3.6'), ['snapshot', 'restore', path, '--data-dir', dataDir]);
  return startCluster({ minor: '3.6', members: 1, dataDir, flags: ['--force-new-cluster'] });
}
