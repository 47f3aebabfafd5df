// @programs etcd-3.4 etcd-3.7
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { check } from '../../../src/boltdb/check.ts';
import { buildDatabaseAt } from '../../../src/changes/build-database.ts';
import { RevisionChain } from '../../../src/changes/recorder/revision-chain.ts';
import { encodeEnd, completeEntries } from '../../../src/changes/segments/frames.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { watchMember } from '../../../src/etcd/client/watch.ts';
import { hashKv } from '../../../src/mvcc/hash-kv.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { openRecords } from '../../../src/mvcc/records.ts';
import { inMemory } from '../../support/database/bolt-file.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'etcd-warden-changes-'));
afterAll(() => rmSync(directory, { recursive: true }));

test.each(['3.4', '3.7'] as const)(
  'a database built from the change log has the HashKV of the live cluster at every revision, on etcd %s',
  async (minor) => {
    await using cluster = await startCluster({ minor, members: 1 });
    const [endpoint = ''] = cluster.endpoints;
    const access = cluster.access();
    await cluster.fill({ keys: 50, valueBytes: 100 });
    await cluster.etcdctl(['snapshot', 'save', join(directory, `${minor}.db`)]);
    const snapshot = readFileSync(join(directory, `${minor}.db`));
    const base = await openBolt(inMemory(snapshot.subarray(0, snapshot.length - 32)));
    const { revision: from } = await readHead(base);
    const status = await withMember(access, endpoint, (client) => client.status());
    const lease = /lease (\w+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))![1]!;
    await cluster.etcdctl(['put', 'a', '1']);
    await cluster.etcdctl(['put', 'b', 'with a lease', `--lease=${lease}`]);
    await cluster.etcdctl(['txn'], { input: '\nput c 1\nput a 2\ndel b\nput d 5\n\n\n' });
    await cluster.etcdctl(['del', 'a', '--prefix']);
    await cluster.etcdctl(['put', 'a', '3']);
    const { revision: to } = await withMember(access, endpoint, (client) => client.status());
    const chain = new RevisionChain(status.clusterId, from);
    const entries: Buffer[] = [];
    let records = 0;
    await watchMember(access, {
      endpoint,
      from: from + 1n,
      signal: AbortSignal.timeout(60_000),
      progressIntervalMs: 10_000,
      onResponse(response) {
        const batch = chain.take(response);
        expect(batch.broken).toBeUndefined();
        entries.push(...batch.entries);
        records += batch.records;
        return batch.last >= to ? 'stop' : undefined;
      },
    });
    const segment = Buffer.concat([...entries, encodeEnd(to, records)]);
    for (let target = from + 1n; target <= to; target += 1n) {
      const path = join(directory, `${minor}-${target}`);
      const bytes = Buffer.alloc(snapshot.length * 2);
      const length = await buildDatabaseAt({
        base,
        from,
        to: target,
        blocks: completeEntries(
          (async function* () {
            yield segment;
          })(),
          'segment',
        ),
        sink: { write: (offset, page) => void page.copy(bytes, offset) },
        signal: AbortSignal.timeout(60_000),
      });
      const built = bytes.subarray(0, length);
      await check(inMemory(built));
      const db = await openBolt(inMemory(built));
      const head = await readHead(db);
      const live = await withMember(access, endpoint, (client) => client.hashKv(target, { timeoutMs: 5000 }));
      expect(head.revision).toBe(target);
      writeFileSync(path, built);
      expect(await hashKv(await openRecords(db), { revision: target, compactRevision: -1n })).toBe(live.hash);
    }
  },
);
