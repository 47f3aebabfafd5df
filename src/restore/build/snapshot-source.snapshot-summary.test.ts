import { expect, test } from 'vitest';
import { boltFile, type BucketContents } from '../../../test/support/database/bolt-file.ts';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import { RoundTrips } from '../../../test/support/stores/round-trips.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { summarizeSnapshot, type SnapshotSummary } from './snapshot-source.ts';

const { signal } = new AbortController();

function records(keys: readonly string[]): (readonly [Buffer, Buffer])[] {
  return keys.map((key, index) => {
    const main = BigInt(index + 2);
    return [encodeRevision({ main, sub: 0n, tombstone: false }), encode([1, key], [2, main], [3, main], [4, 1n])] as const;
  });
}

async function summarize(
  keys: readonly string[],
  more: BucketContents = {},
): Promise<SnapshotSummary & { readonly reads: number; readonly roundTrips: number }> {
  const { bytes } = boltFile({ meta: [], alarm: [], key: records(keys), ...more }, { fanout: 4, inlineBytes: 0 });
  const trips = new RoundTrips();
  const file: RandomAccess = {
    size: bytes.length,
    read: (offset, length) => trips.run(async () => bytes.subarray(offset, offset + length)),
  };
  return { ...(await summarizeSnapshot(file, signal)), reads: trips.requests, roundTrips: trips.consecutive };
}

const plain = Array.from({ length: 120 }, (_, index) => `/app/${index}`);

test('a few pages show whether a Kubernetes API server wrote the snapshot, wherever its keys are', async () => {
  expect((await summarize(plain)).kubernetes).toBe(false);
  expect((await summarize([])).kubernetes).toBe(false);
  expect((await summarize(['/registry/pods/default/a', ...plain])).kubernetes).toBe(true);
  expect((await summarize([...plain, 'compact_rev_key'])).kubernetes).toBe(true);
  expect((await summarize(plain.map((key, index) => (index > 50 && index < 80 ? `/registry${key}` : key)))).kubernetes).toBe(true);
  expect((await summarize(['/registrypods', 'compact_rev_key2'])).kubernetes).toBe(false);
});

test('the summary does not read the entire file', async () => {
  const few = (await summarize(plain)).reads;
  const many = (await summarize(Array.from({ length: 900 }, (_, index) => `/app/${index}`))).reads;
  expect(many).toBeLessThan(few * 2);
});

test('the samples do not wait for each other', async () => {
  const { reads, roundTrips } = await summarize(Array.from({ length: 900 }, (_, index) => `/app/${index}`));
  expect(roundTrips).toBeLessThan(reads / 2);
});

test('the summary includes the alarms, the authentication state and the revision', async () => {
  const { head, auth } = await summarize(plain, { auth: [['authEnabled', Buffer.from([1])]], alarm: [[encode([1, 7n], [2, 2n]), '']] });
  expect(head).toMatchObject({ revision: 121n, alarms: [{ type: 'CORRUPT' }] });
  expect(auth).toBe(true);
  expect((await summarize(plain, { auth: [['authEnabled', Buffer.from([0])]] })).auth).toBe(false);
});
