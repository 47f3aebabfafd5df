import { createHash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { MemberClient } from '../../etcd/client/member-client.ts';
import type { SnapshotMessage } from '../../etcd/types.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import type { Store } from '../../store/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { boltFile } from '../../../test/support/database/bolt-file.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { ProgressEvent } from '../../context.ts';
import { memberFailureOf, receiveSnapshot, type ReceiveOptions } from './snapshot.ts';

let directory = '';
beforeEach(async () => (directory = await mkdtemp(join(tmpdir(), 'attempt-'))));
afterEach(() => rm(directory, { recursive: true }));

const signal = new AbortController().signal;
/** The key `k` with the value `v`, created at this revision. */
const record = (revision: number): readonly [Buffer, Buffer] => [
  encodeRevision({ main: BigInt(revision), sub: 0n, tombstone: false }),
  Buffer.from([0x0a, 1, 0x6b, 0x10, 7, 0x18, revision, 0x20, revision - 6, 0x2a, 1, 0x76]),
];
const {
  bytes: database,
  pageSize,
  kinds,
} = boltFile({
  key: Array.from({ length: 20 }, (_, i) => record(7 + i)),
  meta: [['finishedCompactRev', encodeRevision({ main: 6n, sub: 0n, tombstone: false })]],
});

/** A member whose snapshot is this database. */
function memberWith(bytes: Buffer): MemberClient {
  return {
    async *snapshot(): AsyncGenerator<readonly SnapshotMessage[]> {
      const trailer = createHash('sha256').update(bytes).digest();
      yield [
        { blob: bytes, remaining: 0, version: undefined },
        { blob: trailer, remaining: 0, version: undefined },
      ];
    },
  } as unknown as MemberClient;
}

function optionsFor(changes: Partial<ReceiveOptions>): ReceiveOptions {
  return {
    client: memberWith(database),
    member: 'm1',
    key: 'prod/x.db.zst',
    spoolDirectory: directory,
    spoolName: 'spool',
    stores: [],
    recipients: [],
    expectedBytes: database.length,
    maxRate: 0,
    requireSpace: async () => {},
    progress: () => {},
    logger: silentLogger,
    signal,
    ...changes,
  };
}

/** A slow store. `report` reports upload progress, and `finish` completes the upload. */
function slowStore(name: string): { readonly store: Store; report: (bytes: number) => void; finish: () => void } {
  const done = Promise.withResolvers<void>();
  const inner = memoryStore(name);
  let onProgress: ((bytes: number) => void) | undefined;
  return {
    store: {
      ...inner,
      async upload(key, source, options) {
        onProgress = options.onProgress;
        onProgress?.(10);
        await done.promise;
        return inner.upload(key, source, options);
      },
    },
    report: (bytes) => onProgress?.(bytes),
    finish: () => done.resolve(),
  };
}

test('an upload that continues after the stream has ended reports its progress', async () => {
  const events: ProgressEvent[] = [];
  const slow = slowStore('s3');
  const attempt = await receiveSnapshot(optionsFor({ stores: [slow.store], progress: (event) => events.push(event) }));
  expect(events.map(({ step }) => step)).not.toContain('upload');
  const left = attempt.encoded.storedBytes - 10;
  slow.report(30);
  expect(events.at(-1)).toEqual({
    step: 'upload',
    message: 'uploading the remaining data to s3',
    bytes: 20,
    totalBytes: left,
    subject: 's3',
  });
  slow.report(40); // too soon after the last report
  expect(events.at(-1)).toMatchObject({ bytes: 20 });
  slow.finish();
  await attempt.scan(false);
  expect(await Promise.all(attempt.uploads)).toMatchObject([{ store: 's3', outcome: 'stored' }]);
  await attempt.dispose();
});

test('a snapshot becomes visible in a store only after the whole file was scanned', async () => {
  const store = memoryStore('s3');
  const received = await receiveSnapshot(optionsFor({ stores: [store] }));
  expect(received.head.revision).toBe(26n);
  expect(await Array.fromAsync(store.list('', { signal }))).toEqual([]);
  const attempt = await received.scan(false);
  expect(attempt.scanResult).toMatchObject({ keyCount: 1, recordCount: 20, head: { revision: 26n } });
  expect(await Promise.all(attempt.uploads)).toMatchObject([{ outcome: 'stored' }]);
  await attempt.dispose();
});

test('a damaged snapshot counts as a member failure, and is kept if no other member is left', async () => {
  const bytes = Buffer.from(database);
  const [firstLeaf] = [...kinds.keys()];
  bytes[firstLeaf! * pageSize + 16 + 7] = 0xff; // its first record overflows the page; the head needs only the last leaf
  const uploads = memoryStore('s3');
  const refused = await receiveSnapshot(optionsFor({ client: memberWith(bytes), stores: [uploads] }));
  const error: unknown = await refused.scan(false).catch((thrown: unknown) => thrown);
  expect(memberFailureOf(error)).toMatchObject({ code: 'bolt-damaged' });
  await refused.dispose();
  expect(await Array.fromAsync(uploads.list('', { signal }))).toEqual([]);
  const attempt = await (await receiveSnapshot(optionsFor({ client: memberWith(bytes), stores: [uploads] }))).scan(true);
  expect(attempt.scanResult).toMatchObject({ failure: { code: 'bolt-damaged' } });
  expect(await Promise.all(attempt.uploads)).toMatchObject([{ outcome: 'stored' }]);
  await attempt.dispose();
});
