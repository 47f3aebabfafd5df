// @programs age etcd etcd-3.5 zstd
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { writeSnapshotStream } from '../../../src/archive/snapshot-receiver.ts';
import { openPath, openFinishedSpool } from '../../../src/archive/open.ts';
import { createArchiveWriter, type ArchiveSummary, type FinishedSpool } from '../../../src/archive/archive-writer.ts';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { type Head, readHead } from '../../../src/mvcc/head.ts';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run, until } from '../../support/processes.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();
const directory = temporaryDirectory('snapshots');
const keyFile = join(directory, 'key.txt');
afterAll(() => removeDirectory(directory));

interface ArchivedSnapshot {
  readonly stats: ArchiveSummary;
  readonly sealed: FinishedSpool;
  readonly head: Head;
  readonly databaseBytes: number;
  readonly databaseSha256: string;
}

/**
 * Runs the hot path of one backup: streams, checks and archives the snapshot, then reads the revision from the file
 * while writes continue.
 */
async function archiveSnapshot(cluster: Cluster, name: string, recipients: readonly string[]): Promise<ArchivedSnapshot> {
  const client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
  try {
    const archiveWriter = await createArchiveWriter({ spoolPath: join(directory, name), maxPlainBytes: 2 ** 28, recipients, signal });
    const intake = await writeSnapshotStream(client.snapshot({ signal }), archiveWriter, { signal });
    const stats = await archiveWriter.finish();
    const open = await openFinishedSpool(archiveWriter.finishedSpool());
    const db = await openBolt(open);
    expect(db.length + 32).toBe(stats.plainBytes);
    const head = await readHead(db);
    await open.close();
    return { stats, sealed: archiveWriter.finishedSpool(), head, ...intake };
  } finally {
    client.close();
  }
}

/** Returns what etcd's own `snapshot status` reports for a plain file. */
async function snapshotStatus(minor: EtcdMinor, path: string): Promise<{ revision: bigint; totalSize: number }> {
  const tool = minor === '3.4' ? program('etcdctl', minor) : program('etcdutl', minor);
  const status = JSON.parse(await run(tool, ['snapshot', 'status', path, '-w', 'json'])) as { revision: number; totalSize: number };
  return { revision: BigInt(status.revision), totalSize: status.totalSize };
}

describe.each(minorsUnderTest())('snapshots of etcd %s', (minor) => {
  test('regression #844: under continuous writes, the reported revision is the one in the file, which age, zstd and etcdutl can recover manually', async () => {
    await run(program('age-keygen'), ['-o', join(directory, `${minor}.txt`)]);
    writeFileSync(keyFile, readFileSync(join(directory, `${minor}.txt`)));
    const recipient = (await run(program('age-keygen'), ['-y', keyFile])).trim();
    await using cluster = await startCluster({ minor });
    await cluster.fill({ keys: 3000, valueBytes: 2000 });
    await cluster.etcdctl(['compact', '20']);
    const writer = cluster.writer({ perSecond: 400 });
    const leader = await cluster.leader();
    const revisions: bigint[] = [];
    for (const [round, recipients] of [[], [recipient], []].entries()) {
      const before = (await leader.status()).revision;
      const snapshot = await archiveSnapshot(cluster, `${minor}-${round}.db.zst${recipients.length > 0 ? '.age' : ''}`, recipients);
      const after = (await leader.status()).revision;
      expect(snapshot.head.revision).toBeGreaterThanOrEqual(before);
      expect(snapshot.head.revision).toBeLessThanOrEqual(after);
      expect(snapshot.head.compactRevision).toBe(20n);
      expect(snapshot.head.alarms).toEqual([]);
      revisions.push(snapshot.head.revision);

      const path = snapshot.sealed.path.replace(/\.age$/u, '');
      if (recipients.length > 0) await run(program('age'), ['-d', '-i', keyFile, '-o', path, snapshot.sealed.path]);
      await run(program('zstd'), ['-q', '-d', path]);
      const plain = path.replace(/\.zst$/u, '');
      expect(await snapshotStatus(minor, plain)).toEqual({ revision: snapshot.head.revision, totalSize: snapshot.databaseBytes });
      const tool = minor === '3.4' ? program('etcdctl', minor) : program('etcdutl', minor);
      await run(tool, ['snapshot', 'restore', plain, '--data-dir', join(directory, `${minor}-${round}.restored`)]); // This verifies the trailer.
      expect(readFileSync(plain).subarray(-32).toString('hex')).toBe(snapshot.databaseSha256);
      const open = await openPath(plain, { signal });
      expect(await readHead(await openBolt(open))).toEqual(snapshot.head);
      await open.close();
    }
    expect((await writer.stop()).failed).toBe(0);
    expect(revisions[2]).toBeGreaterThan(revisions[0]!);
  });

  test('an empty cluster, zero-byte values, binary keys and a 1.4 MiB value are handled', async () => {
    await using cluster = await startCluster({ minor });
    const etcdSchema = minor === '3.4' || minor === '3.5' ? minor : '3.6+';
    let empty!: ArchivedSnapshot;
    let tries = 0;
    // etcd writes the storage version some time after startup.
    await until(
      async () => (empty = await archiveSnapshot(cluster, `${minor}-empty-${tries++}`, [])).head.etcdSchema === etcdSchema,
      () => `the schema is ${empty.head.etcdSchema}`,
    );
    expect(empty.head).toMatchObject({ revision: 1n, compactRevision: 0n, etcdSchema });
    expect(empty.head.consistentIndex ?? 1n).toBeGreaterThan(0n); // 3.4 writes none before the first put.
    expect(empty.head.term === undefined).toBe(minor === '3.4');
    await cluster.etcdctl(['put', '--', 'zero', '']);
    await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, Buffer.from([0xff, 0x00, 0xe2])], [2, Buffer.from('x')]), {
      timeoutMs: 5000,
    });
    await cluster.etcdctl(['put', 'large'], { input: Buffer.alloc(1_400_000, 'v') });
    const { head } = await archiveSnapshot(cluster, `${minor}-odd`, []);
    expect(head.revision).toBe((await (await cluster.leader()).status()).revision);
    expect(head.revision).toBe(4n);
  });

  test('the NOSPACE alarm is read from the file, with the member that raised it', async () => {
    await using cluster = await startCluster({ minor });
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    const { head } = await archiveSnapshot(cluster, `${minor}-alarm`, []);
    expect(head.alarms).toEqual([{ memberId: (await cluster.members[0]!.status()).memberId, type: 'NOSPACE' }]);
  });

  test('a store that was compacted to its last revision and emptied keeps its revision', async () => {
    await using cluster = await startCluster({ minor });
    await cluster.fill({ keys: 50, valueBytes: 10 });
    await cluster.etcdctl(['del', '', '--prefix']);
    const revision = (await (await cluster.leader()).status()).revision;
    await cluster.etcdctl(['compact', '--physical', String(revision)]);
    const { head } = await archiveSnapshot(cluster, `${minor}-compacted`, []);
    expect(head).toMatchObject({ revision, compactRevision: revision });
  });
});
