import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { afterAll, beforeEach, describe, expect, test } from 'vitest';
import { askSoleOwner } from '../../../test/support/backups/clearance.ts';
import { GENERATION_ONE, GENERATION_TWO, seededBytes } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../../test/support/stores/round-trips.ts';
import { trustedSigner, untrustedSigner } from '../../../test/support/backups/signing-keys.ts';
import type { Signer } from '../../format/signatures.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import type { Store } from '../../store/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { encodeHeader, encodeRecord, encodeTime, type SegmentEntry } from './frames.ts';
import { joinSegments } from '../join/join.ts';
import { prefetchSegments, readSegments } from './read-segments.ts';
import { readStoredChanges, segmentKey } from './segments.ts';
import { SegmentWriter, readSignedDigest } from './signature.ts';

const directory = mkdtempSync(join(tmpdir(), 'changes-signature-'));
afterAll(() => rmSync(directory, { recursive: true }));
const { signal } = new AbortController();
const random = seededBytes(3);
const trust = { keys: new Set([trustedSigner.publicKey]), except: [] };
const START = Date.parse('2026-11-22T00:00:00.000Z');

let store: MemoryStore;
beforeEach(() => (store = memoryStore('a')));

async function seed(first: number, last: number, signer?: Signer, cluster = 'prod'): Promise<string> {
  const parts: Buffer[] = [];
  const writer = new SegmentWriter({ write: (part) => void parts.push(Buffer.from(part)) }, signer);
  const range = { generationId: GENERATION_ONE, first: BigInt(first), last: BigInt(last), encrypted: false };
  await writer.write(encodeHeader({ schema: 1, tool: 'x', cluster, clusterId: 'a', lineage: GENERATION_ONE, first: String(first) }));
  for (let main = BigInt(first); main <= last; main += 1n)
    await writer.write(
      Buffer.concat([
        encodeRecord(encodeRevision({ main, sub: 0n, tombstone: false }), Buffer.from('v')),
        encodeTime(START + Number(main), main),
      ]),
    );
  await writer.end(BigInt(last), last - first + 1);
  const key = segmentKey('prod', range, random);
  store.objects.set(key, { body: zstdCompressSync(Buffer.concat(parts)), modified: new Date(START + last * 60_000) });
  return key;
}

async function read(checked = true): Promise<SegmentEntry['kind'][]> {
  const { segments } = await readStoredChanges([store], 'prod', signal);
  const kinds: SegmentEntry['kind'][] = [];
  for await (const { kind } of readSegments(segments, {
    stores: [store],
    identities: undefined,
    signal,
    trust: checked ? trust : undefined,
  }))
    kinds.push(kind);
  return kinds;
}

describe('change log segments', () => {
  test('signed by a trusted key can be read, and older releases skip the signature', async () => {
    await seed(1, 2, trustedSigner);
    expect(await read()).toEqual(['header', 'record', 'time', 'record', 'time', 'signature', 'end']);
  });

  test.each([
    ['without a signature', async () => seed(1, 2)],
    ['signed by an untrusted key', async () => seed(1, 2, untrustedSigner)],
    ['of a different cluster', async () => seed(1, 2, trustedSigner, 'test')],
    ['whose name claims more revisions', async () => rename(await seed(1, 2, trustedSigner), '2-', '9-')],
    ['whose name claims a later start', async () => rename(await seed(1, 9, trustedSigner), '1-', '2-')],
    ['of a different history', async () => rename(await seed(1, 2, trustedSigner), GENERATION_ONE, GENERATION_TWO)],
    [
      'with a modified value',
      async () => edit(await seed(1, 2, trustedSigner), (plain) => Buffer.from(plain.toString('latin1').replace('v', 'w'), 'latin1')),
    ],
    [
      'with a change after the signature',
      async () =>
        edit(await seed(1, 2, trustedSigner), (plain) => Buffer.concat([plain.subarray(0, -21), encodeTime(1, 1n), plain.subarray(-21)])),
    ],
  ])('%s are refused before the first change is used', async (_, prepare) => {
    await prepare();
    expect(await read(false)).toContain('record');
    await expect(read()).rejects.toMatchObject({ code: 'not-signed' });
  });

  test('that are modified between two reads are detected', async () => {
    const key = await seed(1, 2, trustedSigner);
    const { body, modified } = store.objects.get(key)!;
    const { stream } = store;
    let reads = 0;
    store.stream = (...call) => {
      if ((reads += 1) === 2) edit(key, (plain) => Buffer.from(plain.toString('latin1').replace('v', 'w'), 'latin1'));
      return stream(...call);
    };
    await expect(read()).rejects.toMatchObject({ code: 'changed-meanwhile' });
    store.objects.set(key, { body, modified });
  });
});

describe('signed segments in a bucket', () => {
  const REVISIONS = Array.from({ length: 180 }, (_, index) => index + 1);
  let keys: string[];
  let revisionsRead: number[];
  beforeEach(async () => {
    keys = await Promise.all(REVISIONS.map((revision) => seed(revision, revision, trustedSigner)));
    revisionsRead = [];
  });

  async function readFrom(...stores: Store[]): Promise<void> {
    const { segments } = await readStoredChanges(stores, 'prod', signal);
    for await (const entry of readSegments(segments, { stores, identities: undefined, signal, trust }))
      if (entry.kind === 'time') revisionsRead.push(Number(entry.revision));
  }

  test('are read in order, with one request each', async () => {
    const trips = new RoundTrips();
    await readFrom(trips.through(store));
    expect(revisionsRead).toEqual(REVISIONS);
    expect(trips.requests).toBe(1 + REVISIONS.length);
  });

  test('take few consecutive round trips', async () => {
    const trips = new RoundTrips();
    const stores = [trips.through(store)];
    const { segments } = await readStoredChanges([store], 'prod', signal);
    expect(await Array.fromAsync(prefetchSegments(segments, { stores, signal }))).toHaveLength(REVISIONS.length);
    expect(trips.consecutive).toBeLessThanOrEqual(8);
  });

  test('are read up to one that fails, and beyond it from another copy', async () => {
    const failing: Store = { ...store, kind: 's3', get: (key, options) => store.get(key === keys[100] ? 'gone' : key, options) };
    await expect(readFrom(failing)).rejects.toMatchObject({ code: 'changes-damaged' });
    expect(revisionsRead.splice(0)).toEqual(REVISIONS.slice(0, 100));
    await readFrom(failing, { ...store, name: 'b' });
    expect(revisionsRead).toEqual(REVISIONS);
  });
});

describe('joined segments', () => {
  const join12 = (signer?: Signer) =>
    joinSegments(store, 'prod', {
      askOwner: askSoleOwner,
      directory,
      recipients: [],
      signer,
      trust,
      logger: silentLogger,
      signal,
      now: new Date(START + 86_400_000),
    });

  test('are signed if all parts are', async () => {
    for (let first = 1; first <= 91; first += 10) await seed(first, first + 9, trustedSigner);
    expect(await join12(trustedSigner)).toMatchObject({ written: 1, removed: 10 });
    const { segments } = await readStoredChanges([store], 'prod', signal);
    expect(await readSignedDigest(store, segments[0]!, trust.keys, { signal })).toBeDefined();
  });

  test('never vouch for unsigned parts, and never lose signatures', async () => {
    for (let first = 1; first <= 91; first += 10) await seed(first, first + 9, first === 41 ? undefined : trustedSigner);
    expect(await join12(trustedSigner)).toMatchObject({ written: 0, removed: 0 });
    store.objects.clear();
    for (let first = 1; first <= 91; first += 10) await seed(first, first + 9, trustedSigner);
    expect(await join12()).toMatchObject({ written: 0, removed: 0 });
  });

  test('are not replaced by a larger unsigned segment', async () => {
    await seed(1, 5, trustedSigner);
    await seed(1, 9, untrustedSigner);
    expect(await join12(trustedSigner)).toMatchObject({ removed: 0 });
    await seed(1, 10, trustedSigner);
    expect(await join12(trustedSigner)).toMatchObject({ removed: 2 });
  });
});

function rename(key: string, from: string, to: string): void {
  const object = store.objects.get(key)!;
  store.objects.delete(key);
  store.objects.set(key.replace(from, to), object);
}

function edit(key: string, change: (plain: Buffer) => Buffer): void {
  const { body, modified } = store.objects.get(key)!;
  store.objects.set(key, { body: zstdCompressSync(change(zstdDecompressSync(body))), modified });
}
