import { describe, expect, test } from 'vitest';
import { boltFile } from '../../../test/support/database/bolt-file.ts';
import { seeded } from '../../../test/support/random.ts';
import { randomHistory, recordsOf, type Change } from '../../../test/support/database/records.ts';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import { type Bucket, openBolt } from '../../boltdb/bolt.ts';
import { MAX_FINGERPRINTS } from '../../format/history-comparison.ts';
import { compareFingerprints, compareManifests, takeFingerprints } from './fingerprints.ts';

const { signal } = new AbortController();
const salt = 'prod cdf818194e3a8c32';
const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map((name) => Buffer.from(name));

async function bucketOf(changes: readonly Change[]): Promise<Bucket> {
  const { bytes } = boltFile({ key: recordsOf(changes) });
  const file = { size: bytes.length, read: async (offset: number, length: number) => bytes.subarray(offset, offset + length) };
  return (await (await openBolt(file)).bucket('key'))!;
}

/** Returns the records that remain after a compaction. */
function compacted(changes: readonly Change[], at: bigint): Change[] {
  const newest = new Map(changes.filter(({ main }) => main <= at).map((change) => [change.key.toString(), change]));
  return changes.filter((change) => change.main > at || (newest.get(change.key.toString()) === change && !change.tombstone));
}

const historyOf = (seed: number, transactions: number): Change[] => randomHistory(seeded(seed), { keys, transactions });
const head = (revision: number, compactRevision = 0) => ({ revision: BigInt(revision), compactRevision: BigInt(compactRevision) });

describe('record fingerprints', () => {
  test('a later snapshot of the same etcd continues the history, compacted or not', async () => {
    const history = historyOf(1, 300);
    const until = (revision: bigint) => history.filter(({ main }) => main <= revision);
    const fingerprints = await takeFingerprints(await bucketOf(until(201n)), head(201), { salt, signal });
    const compare = async (changes: readonly Change[], compactRevision = 0) =>
      (await compareFingerprints(fingerprints, await bucketOf(changes), head(301, compactRevision), { salt, signal })).kind;
    expect(await compare(history)).toBe('same');
    expect(await compare(compacted(history, 150n), 150)).toBe('same');
  });

  test('a different etcd differs, even if both histories start the same', async () => {
    const history = historyOf(1, 300);
    const fingerprints = await takeFingerprints(await bucketOf(history), head(301), { salt, signal });
    expect((await compareFingerprints(fingerprints, await bucketOf(historyOf(2, 400)), head(401), { salt, signal })).kind).toBe('other');
    const diverged = [...history.filter(({ main }) => main <= 290n), ...historyOf(3, 400).filter(({ main }) => main > 290n)];
    expect(await compareFingerprints(fingerprints, await bucketOf(diverged), head(401), { salt, signal })).toEqual({
      kind: 'other',
      reason: expect.stringMatching(/^the records of revision 29[1-9]|30[01] are not the same$/),
    });
  });

  test('the result is unknown when no old record is left', async () => {
    const history = historyOf(1, 50);
    const fingerprints = await takeFingerprints(await bucketOf(history), head(51), { salt, signal });
    const later = historyOf(1, 400).filter(({ main }) => main > 300n);
    expect((await compareFingerprints(fingerprints, await bucketOf(later), head(401, 300), { salt, signal })).kind).toBe('unknown');
  });

  test('a missing record that was never compacted is a difference', async () => {
    const history = historyOf(1, 50);
    const fingerprints = await takeFingerprints(await bucketOf(history), head(51), { salt, signal });
    const gap = history.filter(({ main }) => main !== 51n);
    expect((await compareFingerprints(fingerprints, await bucketOf(gap), head(51), { salt, signal })).kind).toBe('other');
  });

  test('the snapshot of a lagging member has the same history', async () => {
    const history = historyOf(1, 100);
    const fingerprints = await takeFingerprints(await bucketOf(history), head(101), { salt, signal });
    const behind = await bucketOf(history.filter(({ main }) => main <= 90n));
    expect((await compareFingerprints(fingerprints, behind, head(90), { salt, signal })).kind).toBe('same');
  });

  test('fit into a manifest even with the largest revisions, and include the requested record', async () => {
    const changes = historyOf(1, 3).map((change) => ({ ...change, main: change.main + 2n ** 62n + 2n ** 40n - 9n }));
    const revision = 2n ** 62n + 2n ** 40n - 5n;
    const fingerprints = await takeFingerprints(await bucketOf(changes), { revision }, { salt, also: [changes[0]!.main], signal });
    expect(fingerprints.length).toBeLessThanOrEqual(MAX_FINGERPRINTS);
    expect(fingerprints[0]).toMatch(new RegExp(`^${changes[0]!.main}\\.0:[0-9a-f]{4}$`));
  });

  test('two manifests with the same cluster ID can be compared without their databases', async () => {
    const history = historyOf(1, 120);
    const manifest = async (revision: number, changes = history, clusterId = 'cdf818194e3a8c32') => {
      const until = changes.filter(({ main }) => main <= BigInt(revision));
      const records = await takeFingerprints(await bucketOf(until), head(revision), { salt, signal });
      return sampleManifest({ clusterId, history: { relation: 'first', raftIndex: '9', records } });
    };
    expect(compareManifests(await manifest(101), await manifest(103)).kind).toBe('same');
    expect(compareManifests(await manifest(101), await manifest(103, historyOf(2, 120))).kind).toBe('other');
    expect(compareManifests(await manifest(101), await manifest(103, history, 'b')).kind).toBe('unknown');
    expect(compareManifests(await manifest(101), sampleManifest()).kind).toBe('unknown');
  });
});
