import { describe, expect, test } from 'vitest';
import { boltFile, type Entries, inMemory } from '../../test/support/database/bolt-file.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { type Head, readHead, releaseOf } from './head.ts';
import { encodeRevision, parseRevision } from './revision.ts';

function revision(main: number, sub = 0, tombstone = false): Buffer {
  return encodeRevision({ main: BigInt(main), sub: BigInt(sub), tombstone });
}

function integer(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(value);
  return bytes;
}

async function headOf(buckets: Record<string, Entries>): Promise<Head> {
  return readHead(await openBolt(inMemory(boltFile(buckets).bytes)));
}

const records: Entries = Array.from({ length: 40 }, (_, i) => [revision(i + 2), 'record'] as const);

describe('head', () => {
  test('an empty store is at revision 1 and was never compacted', async () => {
    expect(await headOf({ key: [], meta: [['consistent_index', integer(4n)]] })).toEqual({
      revision: 1n,
      compactRevision: 0n,
      compactionFinished: 0n,
      consistentIndex: 4n,
      term: undefined,
      storageVersion: undefined,
      etcdSchema: '3.4',
      alarms: [],
    });
  });

  test('the revision is that of the last record, even if it is a tombstone', async () => {
    expect((await headOf({ key: records, meta: [] })).revision).toBe(41n);
    expect((await headOf({ key: [...records, [revision(99, 3, true), '']], meta: [] })).revision).toBe(99n);
  });

  test('a scheduled compaction counts, and can be the current revision', async () => {
    const meta: Entries = [
      ['finishedCompactRev', revision(20)],
      ['scheduledCompactRev', revision(30)],
    ];
    expect(await headOf({ key: records, meta })).toMatchObject({ revision: 41n, compactRevision: 30n });
    expect(await headOf({ key: [], meta })).toMatchObject({ revision: 30n, compactRevision: 30n });
    // A restore that bumped the revision marks everything before it compacted.
    expect(await headOf({ key: records, meta: [['finishedCompactRev', revision(1_000_000_041)]] })).toMatchObject({
      revision: 1_000_000_041n,
    });
  });

  test('a finished compaction without a record near it counts as a revision bump', async () => {
    const finished = async (main: number): Promise<bigint> =>
      (await headOf({ key: records, meta: [['finishedCompactRev', revision(main)]] })).compactionFinished;
    expect(await finished(20)).toBe(20n);
    expect(await finished(41 + 65_535)).toBe(65_576n);
    expect(await finished(41 + 65_536)).toBe(0n);
    // Writes continued after the bump.
    const later: Entries = [...records, [revision(1_000_000_050), '']];
    expect(await headOf({ key: later, meta: [['finishedCompactRev', revision(1_000_000_041)]] })).toMatchObject({
      compactRevision: 1_000_000_041n,
      compactionFinished: 0n,
    });
  });

  test('the schema follows from the content of the file', async () => {
    expect((await headOf({ key: [], meta: [['term', integer(7n)]] })).etcdSchema).toBe('3.5');
    expect((await headOf({ key: [], meta: [['confState', '{}']] })).etcdSchema).toBe('3.5');
    expect(
      await headOf({
        key: [],
        meta: [
          ['term', integer(7n)],
          ['storageVersion', '3.6.0'],
        ],
      }),
    ).toMatchObject({ etcdSchema: '3.6+', storageVersion: '3.6.0', term: 7n });
    const young = { key: [], meta: [['term', integer(7n)]] } satisfies Record<string, Entries>;
    expect(releaseOf(await headOf(young))).toBe('3.5');
    expect(releaseOf(await headOf({ ...young, cluster: [['clusterVersion', '3.6.0']] }))).toBe('3.6.0');
  });

  test('alarms have exact IDs beyond 2^53', async () => {
    const nospace = Buffer.from('08ffffffffffffffffff011001', 'hex');
    const corrupt = Buffer.from('08051002', 'hex');
    expect(
      (
        await headOf({
          key: [],
          meta: [],
          alarm: [
            [nospace, ''],
            [corrupt, ''],
          ],
        })
      ).alarms,
    ).toEqual([
      { memberId: 5n, type: 'CORRUPT' },
      { memberId: 2n ** 64n - 1n, type: 'NOSPACE' },
    ]);
  });

  test('errors name the entry that etcd cannot have written', async () => {
    await expect(headOf({ key: [] })).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringContaining('bucket "meta" is missing') as string,
    });
    await expect(headOf({ meta: [] })).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/bucket "key" is missing/),
    });
    await expect(headOf({ key: [['hello', 'x']], meta: [] })).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/the last record \(5 bytes\) is not a revision$/),
    });
    await expect(headOf({ key: [], meta: [['scheduledCompactRev', 'x']] })).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/scheduledCompactRev \(1 bytes\) is not a revision$/),
    });
    await expect(headOf({ key: [], meta: [['term', 'x']] })).rejects.toThrow(/term has 1 bytes/);
    await expect(headOf({ key: [], meta: [], alarm: [['x', '']] })).rejects.toThrow(/bucket alarm/);
  });
});

describe('revisions', () => {
  test('sort in the order of changes when encoded, and can be parsed back', () => {
    const all = [revision(2), revision(2, 1), revision(2, 1, true), revision(256), revision(2 ** 40)];
    expect([...all].sort(Buffer.compare)).toEqual(all);
    expect(parseRevision(revision(7, 3, true))).toEqual({ main: 7n, sub: 3n, tombstone: true });
    expect(parseRevision(revision(2 ** 52))).toEqual({ main: 2n ** 52n, sub: 0n, tombstone: false });
  });

  test('parse as undefined from invalid bytes', () => {
    const wrongMark = Buffer.concat([revision(7), Buffer.from('x')]);
    const noSeparator = revision(7).fill(0, 8, 9);
    const negative = Buffer.from(revision(7)).fill(0xff, 0, 1);
    for (const bad of [Buffer.alloc(0), Buffer.alloc(16), Buffer.alloc(19), wrongMark, noSeparator, negative])
      expect(parseRevision(bad)).toBeUndefined();
  });
});

describe('alarms', () => {
  const alarmOf = async (hex: string): Promise<unknown> =>
    (await headOf({ key: [], meta: [], alarm: [[Buffer.from(hex, 'hex'), '']] })).alarms[0];

  test('keep unknown types; absent fields are zero', async () => {
    expect(await alarmOf('1009')).toEqual({ memberId: 0n, type: 'unknown' });
  });

  test.each(['08', '0880', '1801', '08ffffffffffffffffffff01', '08ffffffffffffffffff7f'])('with the bytes %s are refused', async (hex) => {
    await expect(alarmOf(hex)).rejects.toMatchObject({ code: 'not-etcd' });
  });
});
