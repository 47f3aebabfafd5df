/** Builds the database for a point in time from the change log, to compare it with what the members report. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { decodeStream } from '../../../src/archive/decode.ts';
import { type Bolt, openBolt } from '../../../src/boltdb/bolt.ts';
import { buildDatabaseAt } from '../../../src/changes/build-database.ts';
import { completeEntries } from '../../../src/changes/segments/frames.ts';
import { chooseSegments, listSegments } from '../../../src/changes/segments/segments.ts';
import { hashKv } from '../../../src/mvcc/hash-kv.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { openRecords } from '../../../src/mvcc/records.ts';
import type { Store } from '../../../src/store/types.ts';
import { inMemory } from '../database/bolt-file.ts';
import type { Cluster } from '../etcd/cluster.ts';

export interface Base {
  readonly db: Bolt;
  readonly revision: bigint;
}

/** Takes a snapshot of a member's current data. */
export async function takeBase(cluster: Cluster, directory: string): Promise<Base> {
  const path = join(directory, 'base.db');
  await cluster.etcdctl(['snapshot', 'save', path], { endpoints: cluster.endpoints.slice(0, 1) });
  const snapshot = readFileSync(path);
  const db = await openBolt(inMemory(snapshot.subarray(0, snapshot.length - 32)));
  return { db, revision: (await readHead(db)).revision };
}

/** Returns the HashKV of the database that the store's change log yields at the revision. `bytes` must exceed the database size. */
export async function builtHash(
  { db: base, revision: from }: Base,
  target: bigint,
  { store, cluster, signal, bytes = 32 * 2 ** 20 }: { store: Store; cluster: string; signal: AbortSignal; bytes?: number },
): Promise<number> {
  const chosen = chooseSegments(await listSegments(store, cluster, { signal }), from, target);
  if (chosen === undefined) throw new Error(`the store does not have all changes from ${from} to ${target}`);
  const pages = Buffer.alloc(bytes);
  const length = await buildDatabaseAt({
    base,
    from,
    to: target,
    blocks: (async function* () {
      for (const { key } of chosen) yield* completeEntries(decodeStream(store, key, { signal }), key);
    })(),
    sink: { write: (offset, page) => void page.copy(pages, offset) },
    signal,
  });
  return hashKv(await openRecords(await openBolt(inMemory(pages.subarray(0, length)))), { revision: target, compactRevision: -1n });
}
