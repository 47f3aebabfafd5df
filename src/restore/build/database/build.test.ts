import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../../test/support/database/bolt-file.ts';
import { restoreContext, snapshotSource, FULL_CONTENT } from '../../../../test/support/restore/database-source.ts';
import { compacted, naiveHashKv, randomHistory, rawOf, stateAt } from '../../../../test/support/database/history.ts';
import { sampleManifest } from '../../../../test/support/backups/manifests.ts';
import { seeded } from '../../../../test/support/random.ts';
import { openBolt } from '../../../boltdb/bolt.ts';
import { check } from '../../../boltdb/check.ts';
import type { ProgressEvent } from '../../../context.ts';
import { readHead } from '../../../mvcc/head.ts';
import { readStoredMembers } from '../../../mvcc/members.ts';
import { encodeRevision } from '../../../mvcc/revision.ts';
import { newCluster, parseInitialCluster } from '../identity.ts';
import type { BuiltDatabase, Content, EtcdMinor } from '../types.ts';
import { buildDatabase } from './build.ts';
import { measureDatabase } from './measure.ts';
import { bumpedRevision } from './revision-bump.ts';

const directory = mkdtempSync(join(tmpdir(), 'etcd-warden-database-'));
afterAll(() => rmSync(directory, { recursive: true }));

const CLUSTER = newCluster(parseInitialCluster('m2=http://10.0.0.2:2380,m1=http://10.0.0.1:2380,m3=http://[2001:db8::3]:2380'), 'token');
const history = randomHistory({ random: seeded(9), steps: 80, keys: 9, compaction: 'finished' });

interface Extra {
  readonly meta?: Readonly<Record<string, Buffer>>;
  readonly alarm?: readonly Buffer[];
  readonly cluster?: Readonly<Record<string, string>>;
  readonly bigEndian?: boolean;
  readonly auth?: boolean;
}

/** Returns a snapshot of the history, with its trailer. */
function snapshot({ meta = {}, alarm = [], cluster = {}, bigEndian = false, auth = true }: Extra = {}): Buffer {
  const mark = encodeRevision({ main: history.compactRevision, sub: 0n, tombstone: false });
  const { bytes } = boltFile(
    {
      key: history.records.map(({ key, value }) => [key, value] as const),
      meta: Object.entries({ finishedCompactRev: mark, scheduledCompactRev: mark, consistent_index: Buffer.alloc(8, 1), ...meta }),
      members: [['8e9e05c52164694d', '{"id":10276657743932975437,"peerURLs":["http://old:2380"],"name":"old"}']],
      members_removed: [['abc', 'removed']],
      alarm: alarm.map((key) => [key, ''] as const),
      auth: [['authEnabled', Buffer.from([Number(auth)])]],
      cluster: Object.entries(cluster),
      lease: [],
    },
    { bigEndian, freelist: 'stored' },
  );
  return Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]);
}

let number = 0;

interface BuildOptions {
  readonly content?: Content;
  readonly minor?: EtcdMinor;
  readonly acceptSuspect?: boolean;
  readonly source?: Parameters<typeof snapshotSource>[1];
  readonly signal?: AbortSignal;
  readonly scratchDirectory?: string;
  readonly progress?: (event: ProgressEvent) => void;
}

/** Builds in a separate directory, and expects a failure to leave that directory empty. */
async function build(
  file: Buffer,
  options: BuildOptions = {},
): Promise<{ readonly built: BuiltDatabase; readonly bytes: Buffer; readonly path: string }> {
  const { content = FULL_CONTENT, minor = '3.6', acceptSuspect = false, source, signal } = options;
  const own = mkdtempSync(join(directory, `${(number += 1)}-`));
  const path = join(own, 'db');
  const request = {
    source: snapshotSource(file, source),
    path,
    cluster: CLUSTER,
    content,
    minor,
    acceptSuspect,
    scratchDirectory: options.scratchDirectory ?? join(own, 'scratch'),
  };
  try {
    const built = await buildDatabase(request, { ...restoreContext(signal), progress: options.progress ?? (() => undefined) });
    return { built, bytes: readFileSync(path), path };
  } catch (error) {
    expect(readdirSync(own, { recursive: true }).filter((name) => name !== 'scratch')).toEqual([]);
    throw error;
  }
}

async function metaOf(bytes: Buffer): Promise<Record<string, string>> {
  const meta: Record<string, string> = {};
  for await (const { key, value } of (await (await openBolt(inMemory(bytes))).bucket('meta'))!.entries())
    meta[key.toString()] = value.toString('hex');
  return meta;
}

const alarmOf = (type: 1 | 2): Buffer => Buffer.from([0x08, 0x05, 0x10, type]);

describe('prefixes that match no key', () => {
  const bare = [Buffer.from('no-such')];
  const known = [Buffer.from('key-')];

  test('are refused if nothing is left to restore, with a hint that keys usually start with a slash', async () => {
    await expect(build(snapshot(), { content: { ...FULL_CONTENT, only: bare } })).rejects.toMatchObject({
      code: 'refused',
      message: 'no key is left to restore: none starts with no-such',
      hint: expect.stringContaining('try --only /no-such'),
    });
  });

  test('are reported if other keys remain', async () => {
    const only = await build(snapshot(), { content: { ...FULL_CONTENT, only: [...known, ...bare] } });
    expect(only.built.unmatched).toEqual(bare);
    const without = await build(snapshot(), { content: { ...FULL_CONTENT, without: bare } });
    expect(without.built.unmatched).toEqual(bare);
    expect(without.built.keyCount).toBe(only.built.keyCount);
    expect((await build(snapshot(), { content: { ...FULL_CONTENT, only: known } })).built.unmatched).toEqual([]);
  });
});

test('a database can be rewritten even if the state directory is read-only, as in some containers', async () => {
  const { built } = await build(snapshot(), { content: { ...FULL_CONTENT, defragmented: true }, scratchDirectory: '/dev/null/none' });
  expect(built.keyCount).toBeGreaterThan(0);
});

describe('a built database', () => {
  test.each([
    ['copied', FULL_CONTENT],
    ['rewritten', { ...FULL_CONTENT, defragmented: true }],
  ])('contains only the new members, and the position of the new raft log: %s', async (_, content) => {
    const { built, bytes, path } = await build(snapshot({ alarm: [alarmOf(1)], cluster: { clusterVersion: '3.6.0', downgrade: '{}' } }), {
      content,
    });
    expect(statSync(path).mode & 0o777).toBe(0o600);
    expect(bytes.length).toBe(built.bytes);
    await check(inMemory(bytes));
    const db = await openBolt(inMemory(bytes));
    const { members, removed } = await readStoredMembers(db);
    expect(
      members.map(({ id, name, peerUrls, isLearner }) => ({ id, name, peerUrls, isLearner })).toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    ).toEqual(CLUSTER.members.map(({ id, name, peerUrls }) => ({ id, name, peerUrls, isLearner: false })));
    expect(removed).toEqual([]);
    expect(await readHead(db)).toMatchObject({ alarms: [], consistentIndex: 3n, term: 1n });
    expect(Buffer.from((await metaOf(bytes))['confState']!, 'hex').toString()).toBe(
      `{"voters":[${CLUSTER.members.map(({ id }) => id).join(',')}],"auto_leave":false}`,
    );
    expect(built).toMatchObject({
      droppedAlarms: 1,
      revision: history.revision,
      compactRevision: history.compactRevision,
      builder: 'native',
    });
    expect(built.hash).toBe(naiveHashKv(history.records, history.revision, history.compactRevision));
    expect(built.keyCount).toBe(stateAt(history.changes, history.revision).size);
    expect(await (await db.bucket('cluster'))!.get(Buffer.from('downgrade'))).toBeUndefined();
    expect((await (await db.bucket('auth'))!.get(Buffer.from('authEnabled')))!).toEqual(Buffer.from([1]));
  });

  test.each<[string, boolean, Partial<Content>, bigint]>([
    ['without authentication starts its raft log again', false, { bump: 'auto' }, 3n],
    ['without a bump starts its raft log again', true, { bump: 'none' }, 3n],
    ['with authentication starts its raft log above the old one', true, { bump: 'auto' }, 1_000_000_000_003n],
    ['that is rewritten does so too', true, { bump: { by: 2_000_000_000n }, defragmented: true }, 2_000_000_000_003n],
    ['can keep its raft index', true, { keepsRaftIndex: true }, 700n],
  ])('%s', async (_, auth, changes, index) => {
    const file = snapshot({ auth, meta: { consistent_index: Buffer.from('00000000000002bc', 'hex') } });
    const { built, bytes } = await build(file, { content: { ...FULL_CONTENT, ...changes } });
    expect([(await readHead(await openBolt(inMemory(bytes)))).consistentIndex, built.logOffset]).toEqual([index, index - 3n]);
  });

  test.each([true, false])('gives the other pods of a StatefulSet the same raft log (authentication: %s)', async (auth) => {
    const first = await build(snapshot({ auth }), { content: { ...FULL_CONTENT, bump: 'auto' } });
    const received = Buffer.concat([first.bytes, createHash('sha256').update(first.bytes).digest()]);
    const other = await build(received, { content: { ...FULL_CONTENT, keepsRaftIndex: true } });
    expect(other.built.logOffset).toBe(first.built.logOffset);
    expect(await metaOf(other.bytes)).toEqual(await metaOf(first.bytes));
  });

  test('for etcd 3.4 has no term and no confState', async () => {
    const meta = await metaOf((await build(snapshot(), { minor: '3.4' })).bytes);
    expect(Object.keys(meta).toSorted()).toEqual(['consistent_index', 'finishedCompactRev', 'scheduledCompactRev']);
  });

  test('property: has the hash of the reference implementation after a revision bump or at an older revision', async () => {
    const target = history.revision + 1_000_000n;
    const bumped = await build(snapshot(), { content: { ...FULL_CONTENT, bump: { by: 1_000_000n } } });
    expect(bumped.built).toMatchObject({ revision: target, compactRevision: target, raisedFrom: history.revision });
    expect(bumped.built.hash).toBe(naiveHashKv(history.records, target, target));
    for (let revision = history.compactRevision; revision <= history.revision; revision += 41n) {
      const { built } = await build(snapshot(), { content: { ...FULL_CONTENT, revision } });
      const records = compacted(history.changes, history.compactRevision)
        .filter(({ main }) => main <= revision)
        .map(rawOf);
      expect(built.hash, `revision ${revision}`).toBe(naiveHashKv(records, revision, history.compactRevision));
      expect(built.keyCount).toBe(stateAt(history.changes, revision).size);
      expect(built.revision).toBe(revision);
    }
  });

  test('property: contains only the selected keys, at any revision', async () => {
    for (const revision of [undefined, history.revision - 3n]) {
      const content = { ...FULL_CONTENT, revision, only: [Buffer.from('key-x')], without: [Buffer.from('key-xxxx')] };
      const { built, bytes } = await build(snapshot(), { content, source: { encrypted: true } });
      const at = revision ?? history.revision;
      const kept = [...stateAt(history.changes, at).values()].filter(({ key }) => key.startsWith('key-x') && !key.startsWith('key-xxxx'));
      const records = kept.map(rawOf).toSorted((a, b) => Buffer.compare(a.key, b.key));
      expect(built).toMatchObject({ revision: at, compactRevision: at, keyCount: kept.length, hash: naiveHashKv(records, at, at) });
      expect(built.leftOutKeys).toBe(stateAt(history.changes, at).size - kept.length);
      expect(await readHead(await openBolt(inMemory(bytes)))).toMatchObject({ revision: at, compactRevision: at });
    }
  });

  test('is identical if the first copy was abandoned midway', async () => {
    const file = snapshot();
    for (const content of [FULL_CONTENT, { ...FULL_CONTENT, defragmented: true }]) {
      const [whole, again] = [await build(file, { content }), await build(file, { content, source: { restarts: 1 } })];
      expect(again.bytes.equals(whole.bytes)).toBe(true);
    }
  });

  test('has the same stats when measured, and is repaired if another tool left the old members in it', async () => {
    const { built, path } = await build(snapshot());
    const { revision, compactRevision, hash, keyCount, kubernetes, bytes } = built;
    expect(await measureDatabase(path, CLUSTER, restoreContext())).toEqual({
      revision,
      compactRevision,
      hash,
      keyCount,
      kubernetes,
      bytes,
    });
    const file = snapshot({ alarm: [alarmOf(1)] });
    writeFileSync(path, file.subarray(0, file.length - 32));
    expect(await measureDatabase(path, CLUSTER, restoreContext())).toMatchObject({ revision, hash });
    const db = await openBolt(inMemory(readFileSync(path)));
    expect((await readStoredMembers(db)).members.map(({ name }) => name).toSorted()).toEqual(['m1', 'm2', 'm3']);
    expect((await readHead(db)).alarms).toEqual([]);
  });
});

describe('the build fails and leaves no files', () => {
  const proof = { revision: String(history.revision), compactRevision: String(history.compactRevision), hash: 0, members: ['a'] };
  let damaged: Buffer;
  beforeAll(() => {
    damaged = snapshot();
    // Overwrites a value of the last record, which only the members' proof could detect.
    damaged.fill(0xff, 1024 * 4, 1024 * 4 + 4);
  });

  const refusal = (reason: RegExp): object => ({ code: 'refused', message: expect.stringMatching(reason) });

  test.each<readonly [string, () => Buffer, BuildOptions, object]>([
    ['for a damaged page', () => damaged, {}, { code: 'bolt-damaged' }],
    [
      'if the members reported a different hash',
      snapshot,
      { source: { proof } },
      { code: 'verification-failed', message: expect.stringMatching(/members? ?.*reported 0|a reported 0/) },
    ],
    ['for a snapshot of a corrupt member', () => snapshot({ alarm: [alarmOf(2)] }), {}, refusal(/CORRUPT alarm of member 5/)],
    [
      'for an etcd that is older than the storage version',
      () => snapshot({ meta: { storageVersion: Buffer.from('3.7.0') } }),
      {},
      refusal(/storage version is 3.7.0/),
    ],
    [
      'for an etcd that is older than the cluster version',
      () => snapshot({ cluster: { clusterVersion: '3.6.0' } }),
      { minor: '3.5' },
      refusal(/cluster version is 3.6.0/),
    ],
    ['for etcd 3.4 and a 3.5 schema', () => snapshot({ meta: { term: Buffer.alloc(8, 1) } }), { minor: '3.4' }, refusal(/schema is 3.5.0/)],
    [
      'for a snapshot from an unknown, newer etcd',
      () => snapshot({ meta: { storageVersion: Buffer.from('3.9.0') } }),
      { minor: '3.7' },
      { code: 'newer-schema' },
    ],
    [
      'for a compacted revision',
      snapshot,
      { content: { ...FULL_CONTENT, revision: history.compactRevision - 1n } },
      { code: 'revision-compacted' },
    ],
    ['for a future revision', snapshot, { content: { ...FULL_CONTENT, revision: history.revision + 1n } }, { code: 'revision-future' }],
    [
      'for a bump beyond the highest etcd revision',
      snapshot,
      { content: { ...FULL_CONTENT, bump: { by: 2n ** 63n - 1n } } },
      refusal(/beyond 9223372036854775807/),
    ],
    ['for a copy with a different byte order', () => snapshot({ bigEndian: true }), {}, refusal(/big-endian host/)],
  ])('%s', async (_, file, options, expected) => {
    await expect(build(file(), options)).rejects.toMatchObject(expected);
  });

  test('if the manifest does not match the database', async () => {
    const matching = {
      revision: String(history.revision),
      compactRevision: String(history.compactRevision),
      keyCount: stateAt(history.changes, history.revision).size,
    };
    for (const [changed, message] of [
      [{ revision: '99999' }, 'revision of snapshot.db is \\d+, but its manifest says 99999'],
      [{ compactRevision: '0' }, 'compact revision of snapshot.db is \\d+, but its manifest says 0'],
      [{ keyCount: 99_999 }, 'number of keys of snapshot.db is \\d+, but its manifest says 99999'],
    ] as const)
      await expect(build(snapshot(), { source: { manifest: sampleManifest({ ...matching, ...changed }) } })).rejects.toMatchObject({
        code: 'verification-failed',
        message: expect.stringMatching(message) as string,
      });
    await build(snapshot(), { source: { manifest: sampleManifest(matching) } });
  });

  test('if it is interrupted midway', async () => {
    const abort = new AbortController();
    const source = { onBlock: () => abort.abort(new Error('stopped')) };
    for (const content of [FULL_CONTENT, { ...FULL_CONTENT, defragmented: true }])
      await expect(build(Buffer.concat([snapshot(), Buffer.alloc(200_000)]), { signal: abort.signal, source, content })).rejects.toThrow(
        'stopped',
      );
  });

  test('if the file already exists, which stays unchanged', async () => {
    const { path, built } = await build(snapshot());
    const request = {
      source: snapshotSource(snapshot()),
      path,
      cluster: CLUSTER,
      content: FULL_CONTENT,
      minor: '3.6',
      acceptSuspect: false,
      scratchDirectory: directory,
    } as const;
    await expect(buildDatabase(request, restoreContext())).rejects.toMatchObject({ code: 'disk-failed' });
    expect(statSync(path).size).toBe(built.bytes);
  });

  test('except for a cluster with a corrupt member, if other members confirmed the backup', async () => {
    const hash = naiveHashKv(history.records, history.revision, history.compactRevision);
    const proof = { revision: String(history.revision), compactRevision: String(history.compactRevision), hash, members: ['m1'] };
    expect((await build(snapshot({ alarm: [alarmOf(2)] }), { source: { proof } })).built.droppedAlarms).toBe(1);
  });

  test('except for a corrupt member with --accept-suspect, or a different byte order with --defragmented', async () => {
    expect((await build(snapshot({ alarm: [alarmOf(2)] }), { acceptSuspect: true })).built.droppedAlarms).toBe(1);
    const { built } = await build(snapshot({ bigEndian: true }), { content: { ...FULL_CONTENT, defragmented: true } });
    expect(built.hash).toBe(naiveHashKv(history.records, history.revision, history.compactRevision));
  });
});

describe('the revision bump', () => {
  test('depends on the bump option and on Kubernetes keys, and must be at least 1', () => {
    const bumped = (bump: Content['bump'], kubernetes = false): bigint | undefined =>
      bumpedRevision(5n, { ...FULL_CONTENT, bump }, kubernetes);
    expect(bumped('none', true)).toBeUndefined();
    expect(bumped('auto')).toBe(1_000_000_005n);
    expect(bumped('if-kubernetes')).toBeUndefined();
    expect(bumped('if-kubernetes', true)).toBe(1_000_000_005n);
    expect(bumped({ by: 3n })).toBe(8n);
    expect(() => bumped({ by: 0n })).toThrow(expect.objectContaining({ code: 'usage' }));
    expect(bumped({ by: 2n ** 63n - 6n })).toBe(2n ** 63n - 1n);
  });
});

test('the progress of a rewrite counts the bytes of the database, not its records', async () => {
  const [file, events] = [snapshot(), [] as ProgressEvent[]];
  await build(file, { content: { ...FULL_CONTENT, defragmented: true }, progress: (event) => void events.push(event) });
  const last = events.findLast(({ step, bytes }) => step === 'build' && bytes !== undefined);
  expect(last?.totalBytes).toBe(file.length - 32);
});
