import { describe, expect, test } from 'vitest';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import type { WatchResponse } from '../../etcd/transport/watch-parser.ts';
import { encodeKeyValue } from '../../mvcc/key-value.ts';
import { RevisionChain, type ChainBatch } from './revision-chain.ts';
import { readEntries, type SegmentEntry, Tail } from '../segments/frames.ts';

const salt = saltOf({ cluster: 'prod', clusterId: '1' });

function response(revisions: readonly number[], value: string, part: Partial<WatchResponse> = {}): WatchResponse {
  const events = revisions.map((revision) => ({
    deleted: false,
    record: encodeKeyValue({
      key: Buffer.from(`key ${revision}`),
      createRevision: BigInt(revision),
      modRevision: BigInt(revision),
      version: 1n,
      value: Buffer.from(value),
      lease: 0n,
      unknown: [],
    }),
  }));
  const newest = BigInt(revisions.at(-1) ?? 0);
  return {
    clusterId: 1n,
    revision: newest,
    created: false,
    canceled: false,
    cancelReason: '',
    compactRevision: 0n,
    fragment: false,
    ...part,
    events,
  } as WatchResponse;
}

/** Returns a change log up to revision 20 that another process resumes. */
function resumed(): { readonly chain: RevisionChain; readonly tail: Tail } {
  const before = new Tail(salt);
  const recorded = new RevisionChain(1n, 10n, before);
  recorded.take(response([11, 12, 13, 14, 15, 16, 17, 18, 19, 20], 'first'));
  const tail = new Tail(salt, before.records);
  return { chain: new RevisionChain(1n, 20n, tail), tail };
}

async function entriesOf({ entries }: ChainBatch): Promise<SegmentEntry[]> {
  async function* blocks(): AsyncGenerator<Buffer> {
    yield Buffer.concat(entries);
  }
  const found: SegmentEntry[] = [];
  await (async () => {
    for await (const entry of readEntries(blocks(), 'test')) found.push(entry);
  })().catch(() => undefined); // The end entry is missing.
  return found;
}

describe('a resumed recording', () => {
  test('requests the last recorded changes again, and records only the new ones', async () => {
    const { chain } = resumed();
    expect(chain.from).toBe(13n);
    const batch = chain.take(response([13, 14, 15, 16, 17, 18, 19, 20, 21], 'first'));
    expect(batch).toMatchObject({ broken: undefined, last: 21n, records: 1 });
    const [earlier] = await entriesOf(batch);
    expect(earlier).toMatchObject({ kind: 'earlier', records: { length: 8 } });
  });

  test('stops if the cluster has different changes at the same revisions', () => {
    const { chain } = resumed();
    const { broken, records } = chain.take(response([13, 14, 15, 16, 17, 18, 19, 20, 21], 'second'));
    expect(broken).toEqual({ reason: 'other-history', last: 20n, next: 13n, differs: true });
    expect(records).toBe(0);
  });

  test('stops if only the last revision differs', () => {
    const { chain } = resumed();
    chain.take(response([13, 14, 15, 16, 17, 18, 19], 'first', { revision: 30n }));
    expect(chain.take(response([20, 21], 'second')).broken).toMatchObject({ next: 20n, differs: true });
  });

  test('starts later if etcd has compacted some of the recorded revisions', () => {
    const { chain } = resumed();
    const compacted = response([], '', { canceled: true, compactRevision: 17n, revision: 25n });
    expect(chain.take(compacted)).toMatchObject({ restartWatch: true, broken: undefined });
    expect(chain.from).toBe(18n);
    expect(chain.take(response([], '', { canceled: true, compactRevision: 21n, revision: 25n }))).toMatchObject({ restartWatch: true });
    expect(chain.from).toBe(21n);
    expect(chain.take(response([], '', { canceled: true, compactRevision: 24n, revision: 25n })).broken).toMatchObject({
      reason: 'compacted',
      next: 24n,
    });
  });

  test('starts at the last revision if all earlier ones are compacted, and does not compare it because etcd may have only part of it', () => {
    const { chain } = resumed();
    chain.take(response([], '', { canceled: true, compactRevision: 20n, revision: 20n }));
    expect(chain.from).toBe(20n);
    expect(chain.take(response([20, 21], 'second'))).toMatchObject({ broken: undefined, last: 21n, records: 1 });
  });

  test('without fingerprints, records those of the cluster so that readers can compare', async () => {
    const chain = new RevisionChain(1n, 20n, new Tail(salt));
    expect(chain.from).toBe(13n);
    const batch = chain.take(response([13, 14, 15, 16, 17, 18, 19, 20, 21], 'any'));
    expect((await entriesOf(batch))[0]).toMatchObject({ kind: 'earlier', records: { length: 8 } });
  });
});
