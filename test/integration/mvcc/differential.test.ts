// @programs etcd etcd-3.6
/** Compares what src/mvcc reads from a file with what etcd's servers and tools report for the same data, on every minor version. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type OpenFile, openFile } from '../../../src/archive/file-access.ts';
import { createScratch } from '../../../src/archive/scratch.ts';
import { type Bolt, openBolt } from '../../../src/boltdb/bolt.ts';
import { readAuth } from '../../../src/mvcc/auth.ts';
import { checkContinuity } from '../../../src/mvcc/continuity.ts';
import { createRunningSum } from '../../../src/mvcc/crc32c/crc32c.ts';
import { createIntegrityScan } from '../../../src/mvcc/integrity-scan/integrity-scan.ts';
import type { IntegrityScanResult } from '../../../src/mvcc/integrity-scan/types.ts';
import { hashKv } from '../../../src/mvcc/hash-kv.ts';
import { type Head, readHead } from '../../../src/mvcc/head.ts';
import { parseKeyValue } from '../../../src/mvcc/key-value.ts';
import { readLeaseIds } from '../../../src/mvcc/leases.ts';
import { readStoredMembers } from '../../../src/mvcc/members.ts';
import { openRecords, type RecordSource } from '../../../src/mvcc/records.ts';
import { countKeys, liveRecords } from '../../../src/mvcc/state.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type Random, seeded } from '../../support/random.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { bytes, encode, integer, type Message, messages } from '../../support/etcd/protobuf.ts';

const directory = temporaryDirectory('mvcc');
afterAll(() => removeDirectory(directory));

const MIB_AND_A_HALF = 1.5 * 2 ** 20;
/** These keys include invalid UTF-8, adjacent keys and keys that are prefixes of others. */
const KEYS = ['a', 'a\0', 'aa', 'b/1', 'b/2', 'b/3', '\xff', '\xff\xfe', '\0', 'dir/x', 'dir/y', 'dir/z', 'zz'];

/** An open snapshot file. */
interface OpenSnapshot {
  readonly path: string;
  readonly db: Bolt;
  readonly head: Head;
  readonly source: RecordSource;
  readonly scanResult: IntegrityScanResult;
}

interface ServerHash {
  readonly hash: number;
  readonly compactRevision: bigint;
}

/** Provides the few calls that write a history, using etcd's own protobuf messages. */
function writer(cluster: Cluster, random: Random) {
  const call = (method: string, request: Buffer): Promise<Message> =>
    cluster.members[0]!.rpc.call(`etcdserverpb.${method}`, request, { timeoutMs: 20_000 });
  const key = (): Buffer => Buffer.from(KEYS[random.below(KEYS.length)]!, 'latin1');
  const revisionOf = (reply: Message): bigint => integer(messages(reply, 1)[0]!, 3);
  const putRequest = (name: Buffer, value: Buffer, lease = 0n): Buffer => encode([1, name], [2, value], [3, lease]);

  async function put(name: Buffer | string, value: Buffer, lease = 0n): Promise<bigint> {
    return revisionOf(await call('KV/Put', putRequest(Buffer.from(name as Buffer), value, lease)));
  }
  /** Runs a transaction that mixes puts and deletes over several distinct keys. */
  async function transaction(): Promise<void> {
    const names = [...new Set(Array.from({ length: 4 }, () => KEYS[random.below(KEYS.length)]!))].map((name) =>
      Buffer.from(name, 'latin1'),
    );
    const operations = names.map((name): Buffer =>
      random.below(3) === 0 ? encode([3, encode([1, name])]) : encode([2, putRequest(name, random.fill(Buffer.alloc(random.below(2000))))]),
    );
    await call('KV/Txn', encode(...operations.map((each) => [2, each] as const)));
  }
  async function grant(id: bigint, seconds: number): Promise<void> {
    await call('Lease/LeaseGrant', encode([1, seconds], [2, id]));
  }
  /** Runs a random mix of puts, single-key deletes, range deletes and transactions. */
  async function mixed(steps: number): Promise<void> {
    for (let i = 0; i < steps; i += 1) {
      const kind = random.below(10);
      if (kind < 5) await put(key(), random.fill(Buffer.alloc([0, 10, 200, 5000][random.below(4)]!)));
      else if (kind < 6) await call('KV/DeleteRange', encode([1, key()]));
      else if (kind < 7) await call('KV/DeleteRange', encode([1, 'b/'], [2, 'b0']));
      else await transaction();
    }
  }

  return {
    call,
    put,
    mixed,
    grant,
    revoke: (id: bigint): Promise<Message> => call('Lease/LeaseRevoke', encode([1, id])),
    remove: async (name: string): Promise<bigint> => revisionOf(await call('KV/DeleteRange', encode([1, name]))),
    compact: (revision: bigint, physical: boolean): Promise<Message> => call('KV/Compact', encode([1, revision], [2, physical])),
    revision: async (): Promise<bigint> => (await cluster.members[0]!.status()).revision,
    /** Returns undefined if the server rejects the revision, as the oldest releases do at the compact revision itself. */
    async hash(revision: bigint): Promise<ServerHash | undefined> {
      const reply = await call('Maintenance/HashKV', encode([1, revision])).catch((error: Error) => {
        if (!error.message.includes('compacted')) throw error;
        return undefined;
      });
      return reply === undefined ? undefined : { hash: Number(integer(reply, 2)), compactRevision: BigInt.asIntN(64, integer(reply, 3)) };
    },
    /** Returns the record of every key at a revision. */
    async range(revision: bigint): Promise<Message[]> {
      return messages(await call('KV/Range', encode([1, Buffer.alloc(1)], [2, Buffer.alloc(1)], [4, revision])), 2);
    },
  };
}

function describeRecord(record: Message): string {
  return [
    bytes(record, 1).toString('hex'),
    ...[2, 3, 4, 6].map((field) => integer(record, field)),
    bytes(record, 5).toString('base64').slice(0, 60),
  ].join(' ');
}

/** Spills to scratch files for some revisions, so that both code paths are compared with the server. */
async function fileHash({ source, head }: OpenSnapshot, revision: bigint, compactRevision: bigint): Promise<number> {
  const spill = revision % 4n === 0n ? { scratch: createScratch(directory, { encrypted: revision % 8n === 0n }), limitBytes: 0 } : {};
  return hashKv(source, { revision, compactRevision, compactionFinished: head.compactionFinished, seed: Number(revision), ...spill });
}

/** Runs the integrity scan in file order, feeding it the file in chunks as a store does. */
async function scanFile(path: string): Promise<IntegrityScanResult> {
  const scan = await createIntegrityScan({ scratch: createScratch(directory, { encrypted: false }), heldBytes: 0 });
  const file = await openFile(path);
  try {
    const { signal } = new AbortController();
    for (let at = 0; at < file.size; at += 300_000) scan.write(await file.read(at, Math.min(300_000, file.size - at)));
    const { hashKv: hash, ...found } = await scan.finish(file, signal);
    // The hash function works only while the scan is open, so compute all hashes now.
    const hashes = new Map<bigint, number>();
    for (let c = found.head.compactRevision || -1n; c <= found.head.revision; c += 1n) hashes.set(c, await hash(c, signal));
    return { ...found, hashKv: (compactRevision) => Promise.resolve(hashes.get(compactRevision)!) };
  } finally {
    await file.close();
    await scan.close();
  }
}

/** Computes what `snapshot status` shows: the CRC32C of each bucket's name and entries, and the number of records in all buckets. */
async function computeStatus(db: Bolt): Promise<{ hash: number; entries: number }> {
  const sum = createRunningSum();
  let entries = 0;
  for (const name of await db.bucketNames()) {
    sum.update(Buffer.from(name));
    for await (const batch of (await db.bucket(name))!.batches()) {
      for (const { key, value } of batch) {
        sum.update(key);
        sum.update(value);
        entries += 1;
      }
    }
  }
  return { hash: sum.digest(), entries };
}

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let cluster: Cluster;
  let etcd: ReturnType<typeof writer>;
  const opened: OpenFile[] = [];
  let empty: OpenSnapshot;
  let emptyHash: number | undefined;
  let before: OpenSnapshot;

  beforeAll(async () => {
    const name = minor < '3.6' ? 'experimental-compaction-batch-limit' : 'compaction-batch-limit';
    // With a few records per batch and a 10 ms pause after each, a compaction lasts long enough to take a snapshot during it.
    cluster = await startCluster({ minor, flags: [`--${name}=6`, '--max-request-bytes=2097152'] });
    etcd = writer(cluster, seeded(Number(minor.slice(2))));
    empty = await takeSnapshot();
    emptyHash = (await etcd.hash(1n))?.hash;
    await etcd.mixed(120);
    await etcd.put('large', Buffer.alloc(MIB_AND_A_HALF, 'l'));
    await etcd.put('empty', Buffer.alloc(0));
    await etcd.remove('a');
    await etcd.put('a', Buffer.from('back again'));
    await etcd.mixed(20);
    before = await takeSnapshot();
  });
  afterAll(async () => {
    await cluster?.stop();
    for (const file of opened) await file.close();
  });

  async function takeSnapshot(): Promise<OpenSnapshot> {
    const path = join(directory, `${minor}-${opened.length}.db`);
    await cluster.etcdctl(['snapshot', 'save', path]);
    return open(path);
  }

  async function open(path: string): Promise<OpenSnapshot> {
    const file = await openFile(path);
    opened.push(file);
    const db = await openBolt(file);
    const [head, source, scanResult] = [await readHead(db), await openRecords(db), await scanFile(path)];
    expect(scanResult.head).toEqual(head);
    expect(scanResult.keyCount).toBe(await countKeys(source, head, head.revision));
    return { path, db, head, source, scanResult };
  }

  /**
   * Compares the hashes of the file and the server at each revision that both have.
   * @returns the number of revisions compared
   */
  async function compareHashes(snapshot: OpenSnapshot, revisions: readonly bigint[]): Promise<number> {
    let compared = 0;
    for (const revision of revisions) {
      const server = await etcd.hash(revision);
      // After a compaction at N, a server may return the hash for N that it computed before the compaction.
      if (server === undefined || server.compactRevision < (snapshot.head.compactRevision || -1n)) continue;
      const { compactRevision } = server;
      expect(await fileHash(snapshot, revision, compactRevision), `${snapshot.path}: R=${revision} C=${compactRevision}`).toBe(server.hash);
      if (revision === snapshot.head.revision)
        expect(await snapshot.scanResult.hashKv(compactRevision, new AbortController().signal), `C=${compactRevision}`).toBe(server.hash);
      compared += 1;
    }
    return compared;
  }

  async function compareStates({ source, head }: OpenSnapshot, revisions: readonly bigint[]): Promise<void> {
    for (const revision of revisions) {
      const server = await etcd.range(revision);
      expect(await countKeys(source, head, revision)).toBe(server.length);
      const found: string[] = [];
      for await (const batch of liveRecords(source, head, revision))
        found.push(
          ...batch
            .map(({ value }) => parseKeyValue(value))
            .map(({ key, createRevision, modRevision, version, lease, value }) =>
              [key.toString('hex'), createRevision, modRevision, version, lease, value.toString('base64').slice(0, 60)].join(' '),
            ),
        );
      expect(found.sort()).toEqual(server.map(describeRecord).sort());
    }
  }

  function sampleRevisions(from: bigint, to: bigint, step = 9n): bigint[] {
    const all: bigint[] = [];
    for (let at = from; at < to; at += step) all.push(at);
    return [...all, to - 1n, to];
  }

  test('HashKV, states and continuity match at many revisions of a mixed history that was never compacted', async () => {
    const { revision } = before.head;
    expect(revision).toBe(await etcd.revision());
    expect(before.head.compactRevision).toBe(0n);
    expect(await compareHashes(before, sampleRevisions(2n, revision))).toBeGreaterThan(12);
    expect(await fileHash(empty, 1n, -1n)).toBe(emptyHash);
    expect(await countKeys(empty.source, empty.head, 1n)).toBe(0);
    await compareStates(before, [1n, 50n, revision]);
    expect(await checkContinuity(before.source, 0n)).toBeGreaterThan(140);
  });

  test('`snapshot status` shows the same hash, revision, size and number of keys; `hashkv` the same hash', async () => {
    const tool = program(minor === '3.4' ? 'etcdctl' : 'etcdutl', minor);
    const status = JSON.parse(await run(tool, ['snapshot', 'status', before.path, '-w', 'json'])) as Record<string, number>;
    const { hash, entries } = await computeStatus(before.db);
    const { revision } = before.head;
    expect(status).toMatchObject({
      hash,
      revision: Number(revision),
      totalKey: minor < '3.6' ? entries : await countKeys(before.source, before.head, revision),
      totalSize: before.db.length,
    });
    if (minor < '3.6') return;
    for (const hashRevision of [revision, revision - 7n]) {
      // etcdutl opens the file for writing, so it gets a copy.
      const copy = join(directory, `${minor}-hashkv.db`);
      copyFileSync(before.path, copy);
      const output = JSON.parse(await run(tool, ['hashkv', copy, '--rev', String(hashRevision), '-w', 'json'])) as Record<string, number>;
      const compactRevision = BigInt(output['compactRevision'] ?? output['compact_revision'] ?? -1);
      expect(output['hash']).toBe(await fileHash(before, hashRevision, compactRevision));
    }
  });

  test('leases with 63-bit IDs, a revoked lease and the members match the server', async () => {
    const [kept, revoked] = [2n ** 62n + 12_345n, 2n ** 53n + 1n];
    await etcd.grant(kept, 5000);
    await etcd.grant(revoked, 6000);
    await etcd.put('leased', Buffer.from('stays'), kept);
    for (const name of ['gone/1', 'gone/2', 'gone/3']) await etcd.put(name, Buffer.from('goes'), revoked);
    await etcd.revoke(revoked);
    const snapshot = await takeSnapshot();
    expect(await Array.fromAsync(readLeaseIds(snapshot.db))).toEqual([kept]);
    await compareStates(snapshot, [snapshot.head.revision]);
    const status = await cluster.members[0]!.status();
    const { peer, endpoint } = cluster.members[0]!;
    expect(await readStoredMembers(snapshot.db)).toEqual({
      members: [{ id: status.memberId, name: 'm1', peerUrls: [peer], clientUrls: [endpoint], isLearner: false }],
      removed: [],
    });
    expect(await compareHashes(snapshot, sampleRevisions(snapshot.head.revision - 8n, snapshot.head.revision, 1n))).toBeGreaterThan(8);
    expect(await checkContinuity(snapshot.source, 0n)).toBeGreaterThan(140);
  });

  test('hashes match after a compaction exactly at a tombstone, also for a snapshot taken before the compaction', async () => {
    await etcd.put('victim', Buffer.from('x'));
    const tombstone = await etcd.remove('victim');
    await etcd.mixed(60);
    const older = await takeSnapshot();
    await etcd.compact(tombstone, true);
    const { revision } = older.head;
    expect(await compareHashes(older, sampleRevisions(tombstone, revision))).toBeGreaterThan(5);
    const compacted = await takeSnapshot();
    expect(compacted.head).toMatchObject({ compactRevision: tombstone, compactionFinished: tombstone, revision });
    expect(await compareHashes(compacted, sampleRevisions(tombstone, revision))).toBeGreaterThan(5);
    await compareStates(compacted, [tombstone, tombstone + 3n, revision]);
    expect(await checkContinuity(compacted.source, tombstone)).toBeGreaterThan(50);
    await expect(countKeys(compacted.source, compacted.head, tombstone - 1n)).rejects.toMatchObject({ code: 'revision-compacted' });
    // Compact again, partway and after more writes, so that the older file has records above its own compact revision.
    const middle = tombstone + (revision - tombstone) / 2n;
    await etcd.mixed(10);
    await etcd.compact(middle, true);
    for (const snapshot of [older, compacted])
      expect(await compareHashes(snapshot, sampleRevisions(middle, revision, 3n))).toBeGreaterThan(4);
  });

  test('a snapshot taken during a compaction matches the server', async () => {
    let midCompaction: OpenSnapshot;
    let revision: bigint;
    // On a busy host, the compaction may finish before the snapshot starts.
    do {
      await etcd.mixed(250);
      revision = await etcd.revision();
      await etcd.compact(revision - 20n, false);
      midCompaction = await takeSnapshot();
    } while (midCompaction.head.compactionFinished === revision - 20n);
    expect(midCompaction.head.compactRevision).toBe(revision - 20n);
    expect(await compareHashes(midCompaction, sampleRevisions(revision - 20n, revision, 3n))).toBeGreaterThan(5);
    await compareStates(midCompaction, [revision - 20n, revision]);
    await checkContinuity(midCompaction.source, revision - 20n);
  });

  test('a store without live keys matches the server', async () => {
    await etcd.call('KV/DeleteRange', encode([1, Buffer.alloc(1)], [2, Buffer.alloc(1)]));
    await etcd.compact((await etcd.revision()) - 1n, true);
    const nothing = await takeSnapshot();
    const { revision } = nothing.head;
    expect(await countKeys(nothing.source, nothing.head, revision)).toBe(0);
    expect(await compareHashes(nothing, [revision])).toBe(1);
    expect(await checkContinuity(nothing.source, nothing.head.compactRevision)).toBeGreaterThan(0);
  });

  // 3.4.23 cannot bump revisions.
  test.each(minor === '3.4' ? [] : [1_000_000_000])(
    'a cluster restored with its revision bumped by %i matches the server, before it starts and after writes',
    async (by) => {
      const dataDir = join(directory, `${minor}-raised`);
      const bumpFlags = ['--bump-revision', String(by), '--mark-compacted'];
      await run(program('etcdutl', minor), ['snapshot', 'restore', before.path, '--data-dir', dataDir, ...bumpFlags]);
      const bumped = before.head.revision + BigInt(by);
      // Work on a copy, so that etcd finds its file unchanged.
      const path = join(directory, `${minor}-raised.db`);
      copyFileSync(join(dataDir, 'member/snap/db'), path);
      const file = await open(path);
      expect(file.head).toMatchObject({ revision: bumped, compactRevision: bumped, compactionFinished: 0n });
      expect(await checkContinuity(file.source, bumped)).toBeGreaterThan(140);
      // The bump marker remains as the live key "", which no range request returns.
      const keys = await countKeys(before.source, before.head, before.head.revision);
      expect(await countKeys(file.source, file.head, bumped)).toBe(keys + 1);

      await using restored = await startCluster({ minor, dataDir, flags: ['--force-new-cluster'] });
      const server = writer(restored, seeded(9));
      const first = await server.hash(bumped);
      if (first !== undefined) expect(await fileHash(file, bumped, first.compactRevision)).toBe(first.hash);
      await server.mixed(30);
      const later = join(directory, `${minor}-raised-later.db`);
      await restored.etcdctl(['snapshot', 'save', later]);
      const after = await open(later);
      expect(after.head).toMatchObject({ compactRevision: bumped, revision: await server.revision() });
      const { hash, compactRevision } = (await server.hash(after.head.revision))!;
      expect(compactRevision).toBe(bumped);
      expect(await fileHash(after, after.head.revision, bumped)).toBe(hash);
      expect(await countKeys(after.source, after.head, after.head.revision)).toBe((await server.range(after.head.revision)).length + 1);
      await checkContinuity(after.source, bumped);
    },
  );

  test('users and roles are read by name', async () => {
    await cluster.etcdctl(['user', 'add', 'root:secret-of-root', '--interactive=false']);
    await cluster.etcdctl(['role', 'add', 'reader']);
    await cluster.etcdctl(['role', 'grant-permission', 'reader', 'read', 'dir/', '--prefix']);
    await cluster.etcdctl(['user', 'grant-role', 'root', 'reader']);
    const { db } = await takeSnapshot();
    expect(await readAuth(db)).toEqual({ enabled: false, users: ['root'], roles: ['reader'] });
  });
});
