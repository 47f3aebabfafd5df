import { generateIdentity, identityToRecipient } from 'age-encryption';
import { tmpdir } from 'node:os';
import { describe, expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedCheck } from '../../test/support/backups/backups.ts';
import type { ManifestFields } from '../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { seeded } from '../../test/support/random.ts';
import { encodedSnapshot, seedSnapshot, type EncodedSnapshot } from '../../test/support/database/encoded-snapshot.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Config } from '../config/types.ts';
import { encodeManifest } from '../format/manifest.ts';
import { silentLogger } from '../telemetry/logger.ts';
import type { VerifyLevel } from './reread.ts';
import { verifyCopy, type VerifyLine } from './verify.ts';

const { signal } = new AbortController();
const context = {
  config: { stateDir: tmpdir(), clusters: {}, stores: {} } as Config,
  signal,
  logger: silentLogger,
  progress: () => {},
  now: () => new Date('2026-11-22T12:00:00.000Z'),
};
const snapshot = await encodedSnapshot();

interface Scenario {
  readonly of?: EncodedSnapshot;
  /** Changes the stored object. */
  readonly damage?: (body: Buffer) => Buffer | void;
  readonly fields?: ManifestFields;
  readonly store?: MemoryStore;
  readonly identities?: readonly string[];
  readonly level?: VerifyLevel;
}

async function verify({
  of: source = snapshot,
  damage,
  fields = {},
  store = memoryStore('local'),
  identities,
  level = 'proved',
}: Scenario = {}): Promise<VerifyLine> {
  const manifest = seedSnapshot([store], source, fields);
  const key = keyOfData(manifest);
  const body = store.objects.get(key)!.body;
  const after = damage?.(body) ?? body;
  store.objects.set(key, { body: after, modified: new Date(manifest.time) });
  const { backups } = await readCatalog([store], 'prod', { signal });
  return verifyCopy(backups[0]!, store, level, identities, context);
}

describe('proving a stored backup again', () => {
  test('succeeds if structure, records and the hash of a member match', async () => {
    expect(await verify()).toMatchObject({ level: 'proved', outcome: 'ok', keyCount: snapshot.fields.keyCount });
    expect(await verify()).not.toHaveProperty('reason');
  });

  test('reports both hashes if a member reported a different one', async () => {
    const proof = { ...snapshot.fields.proof!, hash: 1 };
    const line = await verify({ fields: { proof } });
    expect(line).toMatchObject({ level: 'proved', outcome: 'failed', code: 'verification-failed' });
    expect(line.reason).toMatch(new RegExp(`HashKV of prod/.* is ${snapshot.fields.proof!.hash}, but m2 reported 1$`));
  });

  test('reaches only the content level without a hash from a member, and reports why', async () => {
    const unproved = { code: 'permission-denied', reason: 'the user lacks the role root' };
    expect(await verify({ fields: { proof: undefined, unproved } })).toMatchObject({
      level: 'content',
      outcome: 'ok',
      code: 'unproved',
      reason: expect.stringMatching(/^structure and records are intact, but .*: the user lacks the role root$/),
    });
  });

  test('never proves a file with a newer schema', async () => {
    const source = await encodedSnapshot({ storageVersion: '3.9.0' });
    const proof = { ...source.fields.proof!, hash: 1 };
    expect(await verify({ of: source, fields: { proof } })).toMatchObject({
      level: 'content',
      outcome: 'ok',
      code: 'newer-schema',
      reason: expect.stringMatching(/^cannot check the proof: it was written by etcd 3\.9/),
    });
    expect(await verify({ of: await encodedSnapshot({ storageVersion: '3.7.0' }) })).toMatchObject({ level: 'proved', outcome: 'ok' });
  });

  test('also uses a proof that was recorded after the backup', async () => {
    const store = memoryStore('local');
    const { id } = seedSnapshot([store], snapshot, { proof: undefined });
    const check = { id, kind: 'verify', level: 'proved', outcome: 'ok' } as const;
    seedCheck([store], { ...check, proof: { ...snapshot.fields.proof!, hash: 2 } });
    expect(await verify({ store, fields: { proof: undefined } })).toMatchObject({ level: 'proved', outcome: 'failed' });
    seedCheck([store], { ...check, time: '2026-11-22T11:30:00.000Z', proof: snapshot.fields.proof! });
    expect(await verify({ store, fields: { proof: undefined } })).toMatchObject({ level: 'proved', outcome: 'ok' });
  });

  test('does not compare a hash for a different revision, and the copy stays valid', async () => {
    const proof = { ...snapshot.fields.proof!, revision: '1' };
    expect(await verify({ fields: { proof } })).toMatchObject({
      level: 'content',
      outcome: 'ok',
      code: 'unproved',
      reason: expect.stringContaining('with compact revision'),
    });
  });

  test.each<[string, ManifestFields, RegExp]>([
    ['a different revision', { revision: '999', proof: undefined }, /has revision \d+, but its manifest records 999$/],
    ['a different number of keys', { keyCount: 999 }, /has \d+ keys, but its manifest records 999$/],
    ['a different hash after a bump', { scan: { kubernetes: false, mayHavePatroni: false, bumpedHash: 1 } }, /contradict scan.bumpedHash/],
    ['a wrong answer about Patroni', { scan: { kubernetes: false, mayHavePatroni: true } }, /contradict scan.mayHavePatroni/],
  ])('reports a manifest with %s', async (_what, fields, reason) => {
    expect(await verify({ fields })).toMatchObject({
      outcome: 'failed',
      code: 'verification-failed',
      reason: expect.stringMatching(reason),
    });
  });

  test('detects a damaged page, although every SHA-256 matches', async () => {
    const source = await encodedSnapshot({ damage: (database) => void database.writeUInt32LE(0xffffff, 3 * 1024 + 16 + 8) });
    for (const level of ['stored', 'content'] as const) expect(await verify({ of: source, level })).toMatchObject({ outcome: 'ok', level });
    expect(await verify({ of: source })).toMatchObject({
      level: 'proved',
      outcome: 'failed',
      code: 'bolt-damaged',
      reason: expect.stringMatching(/page 3\b/),
    });
  });

  test('detects any flipped bit in a record, although every SHA-256 matches', async () => {
    const random = seeded(5);
    const { key, value } = snapshot.history.records.findLast((record) => record.value.length > 20)!;
    for (let round = 0; round < 12; round += 1) {
      const source = await encodedSnapshot({
        damage: (database) => {
          const at = database.indexOf(Buffer.concat([key, value])) + random.below(key.length + value.length);
          database[at]! ^= 1 << random.below(8);
        },
      });
      expect(await verify({ of: source })).toMatchObject({ level: 'proved', outcome: 'failed' });
    }
  });
});

describe('a modified object', () => {
  const frameHeader = 3;
  const last = snapshot.stored.length - 1;
  const flip =
    (at: number) =>
    (body: Buffer): void => {
      body[at]! ^= 0x10;
    };

  test.each<[string, (body: Buffer) => Buffer | void]>([
    ['is detected if it is truncated by one byte', (body) => body.subarray(0, -1)],
    ['is detected if it is truncated to half its size', (body) => body.subarray(0, body.length / 2)],
    ['is detected if it is truncated to zero bytes', (body) => body.subarray(0, 0)],
    ['is detected if bytes are appended', (body) => Buffer.concat([body, Buffer.from('more')])],
    ['is detected if a bit is flipped in a frame header', flip(frameHeader)],
    ['is detected if a bit is flipped in the middle of a frame', flip(200)],
    ['is detected if a bit is flipped in the seek table', flip(last - 12)],
    ['is detected if a bit is flipped in the footer', flip(last)],
  ])('%s', async (_how, damage) => {
    for (const level of ['stored', 'content', 'proved'] as const) {
      const line = await verify({ damage, level });
      expect(line).toMatchObject({ outcome: 'failed', level });
      expect(line.reason).toBeTruthy();
    }
  });

  test('is reported with the damaged frame at the content level, and with the hashes at the proved level', async () => {
    expect((await verify({ damage: flip(200), level: 'content' })).reason).toMatch(/^frame 0 is damaged/);
    expect((await verify({ damage: flip(200) })).reason).toMatch(/^stored bytes of prod\/.* SHA-256 .* was written/);
  });

  test('is detected if an older version replaced it', async () => {
    const older = await encodedSnapshot({ seed: 4 });
    expect(await verify({ damage: () => Buffer.from(older.stored) })).toMatchObject({
      outcome: 'failed',
      reason: expect.stringMatching(/^stored bytes of prod\/.*: .* (was|were) written$/),
    });
  });

  test('is reported if it is missing', async () => {
    const store = memoryStore('local');
    const manifest = seedSnapshot([store], snapshot);
    store.objects.delete(keyOfData(manifest));
    const { backups } = await readCatalog([store], 'prod', { signal });
    expect(await verifyCopy(backups[0]!, store, 'proved', undefined, context)).toMatchObject({ outcome: 'failed', code: 'object-missing' });
  });

  test('is reported if the manifest belongs to a different backup', async () => {
    const store = memoryStore('local');
    const other = await encodedSnapshot({ seed: 4 });
    const manifest = seedSnapshot([store], snapshot);
    store.objects.set(keyOfManifest(manifest), {
      body: encodeManifest({ ...manifest, ...other.fields, revision: manifest.revision } as typeof manifest),
      modified: new Date(0),
    });
    const { backups } = await readCatalog([store], 'prod', { signal });
    expect(await verifyCopy(backups[0]!, store, 'proved', undefined, context)).toMatchObject({
      outcome: 'failed',
      code: 'verification-failed',
    });
  });

  test('makes the backup unverified, but a store failure does not', async () => {
    const store = memoryStore('local');
    expect(await verify({ store, damage: flip(200) })).toMatchObject({ outcome: 'failed' });
    const { backups } = await readCatalog([store], 'prod', { signal });
    expect(backups[0]).toMatchObject({ state: 'damaged', copies: [{ verified: false, check: { outcome: 'failed', level: 'content' } }] });
    const down = memoryStore('local');
    down.fail('stream', new Error('ECONNRESET'));
    expect(await verify({ store: down })).toMatchObject({ outcome: 'inconclusive', code: 'failed' });
    expect((await readCatalog([down], 'prod', { signal })).backups[0]).toMatchObject({ state: 'complete', copies: [{ verified: true }] });
  });
});

describe('a repaired copy', () => {
  const unproved = { code: 'lagging', reason: 'it lagged' };

  async function reverify(store: MemoryStore, hour: number): Promise<{ readonly line: VerifyLine; readonly state: string | undefined }> {
    const read = async () => (await readCatalog([store], 'prod', { signal })).backups[0]!;
    const now = (): Date => new Date(`2026-11-22T${hour}:00:00.000Z`);
    const line = await verifyCopy(await read(), store, 'proved', undefined, { ...context, now });
    return { line, state: (await read()).state };
  }

  test.each<[string, (store: MemoryStore, key: string) => void]>([
    ['lost', (store, key) => store.objects.delete(key)],
    ['flipped', (store, key) => void (store.objects.get(key)!.body[200]! ^= 0x10)],
  ])('counts again after a successful check (before: %s), even without a proof', async (_how, corrupt) => {
    const store = memoryStore('local');
    const key = keyOfData(seedSnapshot([store], snapshot, { proof: undefined, unproved }));
    corrupt(store, key);
    expect(await reverify(store, 13)).toMatchObject({ line: { outcome: 'failed', level: 'proved' }, state: 'damaged' });
    store.objects.set(key, { body: Buffer.from(snapshot.stored), modified: new Date() });
    expect(await reverify(store, 14)).toMatchObject({ line: { outcome: 'ok', level: 'content' }, state: 'complete' });
  });

  test('does not count after a check of its stored bytes, if its content was damaged', async () => {
    const source = await encodedSnapshot({ damage: (database) => void database.writeUInt32LE(0xffffff, 3 * 1024 + 16 + 8) });
    const store = memoryStore('local');
    const { id } = seedSnapshot([store], source, { proof: undefined, unproved });
    expect(await reverify(store, 13)).toMatchObject({ line: { outcome: 'failed' }, state: 'damaged' });
    seedCheck([store], { id, kind: 'verify', level: 'content', outcome: 'ok', time: '2026-11-22T15:00:00.000Z' });
    expect((await readCatalog([store], 'prod', { signal })).backups[0]).toMatchObject({ state: 'damaged' });
  });
});

describe('content that has been verified once', () => {
  // Only a hash of the content can notice this.
  const fields = { plain: { ...snapshot.fields.plain!, sha256: '0'.repeat(64) } };

  test.each(['content', 'proved'] as const)('is not rehashed at the level %s, because the stored bytes are unchanged', async (level) => {
    const store = memoryStore('local');
    expect(await verify({ store, fields, level })).toMatchObject({ outcome: 'failed', reason: expect.stringContaining('content of') });
    const { id } = seedSnapshot([store], snapshot, fields);
    seedCheck([store], { id, kind: 'verify', level: 'content', outcome: 'ok' });
    expect(await verify({ store, fields, level })).toMatchObject({ level, outcome: 'ok' });
    const flipped = await verify({ store, fields, level, damage: (body) => void (body[200]! ^= 1) });
    expect(flipped).toMatchObject({ outcome: 'failed' });
  });

  test('is rehashed if only its stored bytes were checked', async () => {
    const store = memoryStore('local');
    const { id } = seedSnapshot([store], snapshot, fields);
    seedCheck([store], { id, kind: 'verify', level: 'stored', outcome: 'ok' });
    expect(await verify({ store, fields })).toMatchObject({ outcome: 'failed' });
  });
});

describe('a store that changes during a check', () => {
  /** Replaces the object once it has been read completely. */
  function changing(replace: (body: Buffer) => Buffer | undefined): MemoryStore {
    const store = memoryStore('local');
    const { stream } = store;
    store.stream = async function* (key, options) {
      yield* stream.call(store, key, options);
      const next = replace(Buffer.from(store.objects.get(key)!.body));
      if (next === undefined) store.objects.delete(key);
      else store.objects.set(key, { body: next, modified: new Date(0) });
    };
    return store;
  }

  test.each<[string, (body: Buffer) => Buffer | undefined]>([
    ['replaced with different bytes of the same length', (body) => body.fill(body[9]! ^ 1, 9, 10)],
    ['replaced with a longer object', (body) => Buffer.concat([Buffer.alloc(1), body])],
    ['deleted', () => undefined],
  ])('is reported, and the copy does not count as damaged: %s', async (_how, replace) => {
    expect(await verify({ store: changing(replace) })).toMatchObject({
      outcome: 'inconclusive',
      code: 'changed-meanwhile',
      reason: expect.stringContaining('changed while it was read'),
    });
  });
});

describe('proving an encrypted backup', () => {
  test('works with the identity; without it, only the stored bytes are compared', async () => {
    const identity = await generateIdentity();
    const source = await encodedSnapshot({ recipients: [await identityToRecipient(identity)] });
    expect(await verify({ of: source, identities: [identity] })).toMatchObject({ level: 'proved', outcome: 'ok' });
    expect(await verify({ of: source })).toMatchObject({ level: 'stored', outcome: 'ok', reason: expect.stringContaining('no identity') });
    const truncated = await verify({ of: source, identities: [identity], damage: (body) => body.subarray(0, -3) });
    expect(truncated).toMatchObject({ level: 'proved', outcome: 'failed' });
    const flipped = await verify({ of: source, identities: [identity], damage: (body) => void (body[body.length - 40]! ^= 1) });
    expect(flipped).toMatchObject({ level: 'proved', outcome: 'failed' });
  });
});
