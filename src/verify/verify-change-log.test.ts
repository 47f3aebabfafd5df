import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Encrypter, generateHybridIdentity, generateIdentity, identityToRecipient } from 'age-encryption';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { keyOfData } from '../../test/support/backups/backups.ts';
import { GENERATION_ONE } from '../../test/support/backups/manifests.ts';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import { twoStores } from '../../test/support/backups/two-stores.ts';
import type { MemoryStore } from '../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../test/support/stores/round-trips.ts';
import { copySegments } from '../backup/transfer/copy-segments.ts';
import { readChangesAndBases } from '../changes/cluster-changes.ts';
import { type UploadOptions, Uploads } from '../changes/recorder/uploads.ts';
import { encodeHeader, encodeRecord, encodeTime } from '../changes/segments/frames.ts';
import { listSegments, type Segment } from '../changes/segments/segments.ts';
import { promisedWindow } from '../changes/store-bases.ts';
import { WardenError } from '../errors.ts';
import { encodeRevision } from '../mvcc/revision.ts';
import { withHiddenObjects } from '../store/hidden-objects.ts';
import type { Store, Versions } from '../store/types.ts';
import { verifyChangeLog } from './verify-change-log.ts';
import { verifySegment } from './verify-segment.ts';
import { fixedGate } from '../../test/support/backups/fixed-gate.ts';
import { openGate } from '../catalog/encryption-gate.ts';
import { withoutBan } from '../catalog/plain-data.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'verify-changes-'))));
afterEach(() => rmSync(directory, { recursive: true }));

/** Two stores with a backup at revision 100, and a segment for each of the revisions 101 to 103. */
async function recorded(options: Partial<UploadOptions> = {}) {
  const setup = twoStores(directory, { disk: { keepLast: 1 }, bucket: { keepLast: 1 } }, { keepMs: 86_400_000 });
  const { disk, bucket, context, state } = setup;
  const stores = [disk, bucket];
  setup.backUp(0, stores, { compactRevision: '100' });
  for (const store of stores) store.now = context.now();
  const uploads = new Uploads({ ...context, cluster: 'prod', directory, stores, gate: fixedGate(), ...options });
  for (const main of [101n, 102n, 103n]) {
    const header = encodeHeader({ schema: 1, tool: 'test', cluster: 'prod', clusterId: '1', lineage: GENERATION_ONE, first: String(main) });
    const record = encodeRecord(encodeRevision({ main, sub: 0n, tombstone: false }), Buffer.from('value'));
    writeFileSync(join(directory, 'local'), Buffer.concat([header, record, encodeTime(state.nowMs, main)]));
    await uploads.encode(join(directory, 'local'));
  }
  await uploads.send();
  const segments = await listSegments(disk, 'prod', context);
  const list = async () => readChangesAndBases(stores, await setup.read(), context);
  return {
    ...setup,
    stores,
    segments,
    middle: segments[1]!,
    intactBody: disk.objects.get(segments[1]?.key ?? '')?.body ?? Buffer.alloc(0),
    verify: async (includesKnownDamage = true) =>
      verifyChangeLog(stores, await setup.read(), { level: 'proved', identities: undefined, verified: [], includesKnownDamage }, context),
    copyTo: async (to: MemoryStore, sources: readonly Store[] = stores) => {
      const { catalog, changes } = await list();
      const gate = await openGate({ settings: setup.cluster, catalog, stores, acceptsPlainData: true }, context);
      return copySegments({ catalog: withoutBan(catalog), changes, sources, to, gate }, context);
    },
    async lastRevision() {
      const { catalog, changes } = await list();
      return promisedWindow(catalog, changes!, state.nowMs)?.last.revision;
    },
  };
}

function overwrite(store: MemoryStore, { key }: Pick<Segment, 'key'>, body: Buffer): void {
  store.objects.set(key, { body, modified: store.now });
}

function cut(store: MemoryStore, segment: Segment): void {
  overwrite(store, segment, store.objects.get(segment.key)!.body.subarray(0, -30));
}

const OK = { outcome: 'ok' };

describe('verifying the change log', () => {
  test('ends the recovery window before a segment that is damaged everywhere, until a copy is put back', async () => {
    const it = await recorded();
    for (const store of it.stores) cut(store, it.middle);
    const failed = { outcome: 'failed', segments: 3, damaged: [{ key: it.middle.key, first: '102' }] };
    expect(await it.verify()).toMatchObject([failed, failed]);
    expect(await it.lastRevision()).toBe(101n);
    overwrite(it.disk, it.middle, it.intactBody);
    expect(await it.verify()).toMatchObject([OK, failed]);
    expect(await it.lastRevision()).toBe(103n);
  });

  test('does not hide the original of an overwritten segment from --include-deleted', async () => {
    const { bucket, middle, segments, context, verify } = await recorded();
    cut(bucket, middle);
    await verify();
    const versions: Versions = {
      async *list() {
        yield { key: middle.key, size: middle.bytes, modified: bucket.now, version: '1', state: 'old', digest: undefined };
      },
      isLocked: async () => true,
    };
    expect(await listSegments(withHiddenObjects({ ...bucket, versions }), 'prod', context)).toEqual(segments);
  });

  test('reports damage to the daemon once', async () => {
    const it = await recorded();
    cut(it.disk, it.middle);
    expect(await it.verify(false)).toMatchObject([{ outcome: 'failed' }, OK]);
    expect(await it.verify(false)).toMatchObject([OK, OK]);
  });

  test('finds a deleted segment, and one with the content of another', async () => {
    const it = await recorded();
    it.disk.objects.delete(it.middle.key);
    overwrite(it.bucket, it.segments[0]!, it.intactBody);
    expect(await it.verify()).toMatchObject([
      { outcome: 'failed', reason: expect.stringContaining('revisions 102 to 102 are missing') },
      { outcome: 'failed', reason: expect.stringContaining('it starts at revision 102') },
    ]);
  });

  test('reads the base backup, and after a damaged one the next', async () => {
    const it = await recorded();
    const first = it.manifests[0]!;
    const second = it.backUp(1, it.stores, { revision: '102', compactRevision: '102' });
    overwrite(it.disk, { key: keyOfData(first) }, Buffer.alloc(first.stored.bytes));
    expect(await it.verify()).toMatchObject([
      {
        outcome: 'failed',
        bases: [
          { id: first.id, outcome: 'failed' },
          { id: second.id, ...OK },
        ],
      },
      { ...OK, bases: [{ id: first.id }] },
    ]);
  });

  test('marks nothing in a store that cannot be read', async () => {
    const it = await recorded();
    it.bucket.fail('stream', new WardenError('store-unavailable', 'no route'));
    expect(await it.verify()).toMatchObject([OK, { outcome: 'inconclusive', code: 'store-unavailable' }]);
    expect(await listSegments(it.bucket, 'prod', it.context)).toEqual(it.segments);
  });

  test('leaves no mark behind when retention removes the damaged segment', async () => {
    const it = await recorded();
    cut(it.disk, it.middle);
    await it.verify();
    await it.prune();
    expect(it.disk.objects.has(it.middle.key)).toBe(true);
    for (let count = 0; count < 12; count += 1) it.backUp(6);
    await it.prune();
    expect(await listSegments(it.disk, 'prod', it.context)).toEqual([]);
  });
});

test('a segment that was encoded before the cluster had a key reaches the stores encrypted, and intact', async () => {
  const identity = await generateIdentity();
  const closed = { ...fixedGate(), admitPlainData: () => Promise.reject(new WardenError('refused', 'no key')) };
  const { segments, stores, disk, context } = await recorded({ gate: closed });
  expect(segments).toEqual([]);
  const uploads = new Uploads({ ...context, cluster: 'prod', directory, stores, gate: fixedGate([await identityToRecipient(identity)]) });
  await uploads.recover();
  await uploads.send();
  for (const store of stores) {
    const stored = await listSegments(store, 'prod', context);
    expect(stored).toMatchObject([101n, 102n, 103n].map((last) => ({ last, encrypted: true })));
    for (const segment of stored)
      expect(await verifySegment(segment, disk, { identities: [identity] }, context)).toEqual({ kind: 'intact' });
  }
  expect(uploads.queued).toEqual([]);
});

describe('verifying a segment', () => {
  test('without the identity finds every truncation, and every changed byte of the payload', async () => {
    const { disk, middle, intactBody, context } = await recorded({
      gate: fixedGate([await identityToRecipient(await generateIdentity())]),
    });
    expect(await verifySegment(middle, disk, {}, context)).toEqual({ kind: 'encrypted', hasChecksum: true });
    const payloadAt = intactBody.indexOf('\n', intactBody.indexOf('\n--- ') + 1);
    for (const [at, byte] of intactBody.entries()) {
      const changed = at > payloadAt ? [Buffer.from(intactBody.with(at, byte ^ 1))] : [];
      for (const body of [intactBody.subarray(0, at), ...changed]) {
        overwrite(disk, middle, body);
        expect(await verifySegment(middle, disk, {}, context), `byte ${at}`).toMatchObject({ kind: 'damaged' });
      }
    }
  });

  test.each([generateIdentity, generateHybridIdentity])(
    'decrypts it, and does not take a wrong identity for damage (%#)',
    async (generate) => {
      const identity = await generate();
      const { disk, middle, context } = await recorded({ gate: fixedGate([await identityToRecipient(identity)]) });
      expect(await verifySegment(middle, disk, { identities: [identity] }, context)).toEqual({ kind: 'intact' });
      expect(await verifySegment(middle, disk, { identities: [await generate()] }, context)).toMatchObject({ kind: 'encrypted' });
    },
  );

  test('says that an encrypted segment without a checksum needs the identity', async () => {
    const recipient = await identityToRecipient(await generateIdentity());
    const it = await recorded({ gate: fixedGate([recipient]) });
    const encrypter = new Encrypter();
    encrypter.addRecipient(recipient);
    overwrite(it.disk, it.middle, Buffer.from(await encrypter.encrypt('changes')));
    expect(await it.verify()).toMatchObject([{ ...OK, level: 'stored', reason: expect.stringContaining('only with the identity') }, OK]);
  });

  test('shows that each segment is signed with the key of its time', async () => {
    const signers = [untrustedSigner, trustedSigner, trustedSigner];
    const { disk, segments, context } = await recorded({ loadSigner: () => signers.shift() });
    const trust = { keys: new Set([trustedSigner.publicKey]), except: [] };
    const verdicts = await Promise.all(segments.map((segment) => verifySegment(segment, disk, { trust }, context)));
    expect(verdicts.map(({ kind }) => kind)).toEqual(['unsigned', 'intact', 'intact']);
  });
});

describe('copying segments', () => {
  test('replaces damaged and deleted segments', async () => {
    const it = await recorded();
    cut(it.disk, it.middle);
    it.disk.objects.delete(it.segments[0]!.key);
    await it.verify();
    expect(await it.copyTo(it.disk)).toMatchObject({ outcome: 'copied', segments: 2 });
    expect(await listSegments(it.disk, 'prod', it.context)).toEqual(it.segments);
    expect(await it.copyTo(it.disk)).toBeUndefined();
  });

  test('stores the copy under a new name if the damaged one is locked', async () => {
    const it = await recorded();
    cut(it.bucket, it.middle);
    it.bucket.lock(it.middle.key);
    await it.verify();
    expect(await it.copyTo(it.bucket)).toMatchObject({ outcome: 'copied', segments: 1 });
    expect(await it.verify()).toMatchObject([OK, OK]);
  });

  test('marks a damaged source instead of copying it', async () => {
    const it = await recorded();
    it.disk.objects.delete(it.middle.key);
    cut(it.bucket, it.middle);
    expect(await it.copyTo(it.disk)).toMatchObject({ outcome: 'failed', segments: 0 });
    expect(await it.lastRevision()).toBe(101n);
  });

  test('reads the segments of a bucket once, and in one round trip', async () => {
    const it = await recorded();
    for (const { key } of it.segments) it.disk.objects.delete(key);
    it.state.nowMs += 60_000;
    const trips = new RoundTrips();
    expect(await it.copyTo(it.disk, [trips.through(it.bucket)])).toMatchObject({ outcome: 'copied', segments: 3 });
    expect(trips).toMatchObject({ requests: 3, consecutive: 1 });
    expect(it.disk.objects.get(it.middle.key)!.body).toEqual(it.intactBody);
  });

  test('does not copy a damaged segment that it has read ahead', async () => {
    const it = await recorded();
    for (const { key } of it.segments.slice(0, 2)) it.disk.objects.delete(key);
    cut(it.bucket, it.middle);
    expect(await it.copyTo(it.disk, [new RoundTrips().through(it.bucket)])).toMatchObject({ outcome: 'failed', segments: 1 });
    expect(await it.lastRevision()).toBe(101n);
  });

  test('leaves the newest segment to the recorder for a minute', async () => {
    const it = await recorded();
    it.bucket.objects.delete(it.segments[2]!.key);
    expect(await it.copyTo(it.bucket)).toBeUndefined();
    it.state.nowMs += 60_000;
    expect(await it.copyTo(it.bucket)).toMatchObject({ segments: 1 });
  });
});

test('the daily verification skips the segments that only a lock keeps', async () => {
  const { backUp, stores, verify } = await recorded();
  for (const compactRevision of ['101', '102']) backUp(1, stores, { compactRevision });
  for (let count = 0; count < 4; count++) backUp(8, stores, { revision: '102', compactRevision: '102', marks: [] });
  expect((await verify(false)).map(({ segments }) => segments)).toEqual([1, 1]);
  expect((await verify(true)).map(({ segments }) => segments)).toEqual([3, 3]);
});
