import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { boltFile, inMemory } from '../../test/support/database/bolt-file.ts';
import { clusterConfig, daemonConfig, recordingLogger } from '../../test/support/daemon-fakes.ts';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { seeded } from '../../test/support/random.ts';
import { randomHistory, recordsOf, type Change } from '../../test/support/database/records.ts';
import { Disk } from '../../tools/soak/disk.ts';
import { createArchiveWriter } from '../archive/archive-writer.ts';
import { openObject } from '../archive/open.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Backup } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { dataKey, indexKey, manifestKey } from '../format/object-keys.ts';
import { encodeManifest } from '../format/manifest.ts';
import type { Manifest } from '../format/types.ts';
import { openKeyIndex } from '../inspect/index/reader.ts';
import type { KeyDirectory, OpenedSnapshot } from '../inspect/types.ts';
import { openLocalStore } from '../store/local/store.ts';
import { copyIndex, indexNewest, indexPublished, repairIndex } from './key-index.ts';

const IDENTITY = await generateIdentity();
const RECIPIENT = await identityToRecipient(IDENTITY);
const signal = new AbortController().signal;

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'index-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

interface TestBackup {
  readonly manifest: Manifest;
  readonly changes: readonly Change[];
  readonly plain: Buffer;
  readonly stores: readonly MemoryStore[];
}

/** Creates a complete backup on the stores `local` and `s3`, without an index. */
async function backup(options: { encrypted?: boolean; time?: string; stores?: readonly MemoryStore[] } = {}): Promise<TestBackup> {
  const stores = options.stores ?? [memoryStore('local'), memoryStore('s3')];
  const keys = Array.from({ length: 30 }, (_, i) => Buffer.from(`/registry/pods/p${i}`));
  const changes = randomHistory(seeded(3), { keys, transactions: 100 });
  const database = boltFile({ key: recordsOf(changes), meta: [['consistent_index', Buffer.alloc(8, 1)]] }, { inlineBytes: 0 }).bytes;
  const plain = Buffer.concat([database, createHash('sha256').update(database).digest()]);
  const spoolPath = join(directory, `data-${options.time ?? ''}`);
  const writer = await createArchiveWriter({
    spoolPath,
    maxPlainBytes: plain.length,
    recipients: options.encrypted === true ? [RECIPIENT] : [],
    signal,
  });
  await writer.write(plain);
  const encoded = await writer.finish();
  const body = readFileSync(spoolPath);
  await writer.abort();
  const manifest = sampleManifest({
    ...(options.time === undefined ? {} : { time: options.time }),
    stores: stores.map(({ name }) => name),
    plain: { bytes: plain.length, sha256: encoded.plainSha256, databaseSha256: 'b'.repeat(64) },
    stored: {
      bytes: body.length,
      sha256: encoded.storedSha256,
      crc32: encoded.storedCrc32,
      compression: 'zstd-seekable',
      encryption: encoded.encryption,
    },
  });
  for (const store of stores) {
    await store.put(dataKey('prod', manifest.id, encoded.encryption), body, { signal });
    await store.put(manifestKey('prod', manifest.id, manifest.revision), encodeManifest(manifest), { signal });
  }
  return { manifest, changes, plain, stores };
}

function contextFor(recipients: readonly string[] = []): JobContext & { logged(part: string): boolean; steps: string[] } {
  const { logger, logged } = recordingLogger();
  const steps: string[] = [];
  const config = daemonConfig(directory, [clusterConfig({ encryption: { recipients, identity: undefined } })]);
  return { config, signal, logger, logged, steps, now: () => new Date(), progress: ({ step }) => void steps.push(step) };
}

async function readBackup({ manifest, stores }: TestBackup): Promise<Backup> {
  const { backups } = await readCatalog(stores, 'prod', { signal });
  return backups.find(({ id }) => id === manifest.id)!;
}

async function openDirectoryOn(fixture: TestBackup, store: MemoryStore, identities?: readonly string[]): Promise<KeyDirectory | undefined> {
  const file = await openObject(store, dataKey('prod', fixture.manifest.id, fixture.manifest.stored.encryption), { signal, identities });
  const snapshot: OpenedSnapshot = { name: fixture.manifest.id, file, backup: await readBackup(fixture), store, close: () => file.close() };
  return openKeyIndex(snapshot, { identities, signal });
}

/** Whether the index on a store returns the newest value of a key. */
async function findsNewestValue(fixture: TestBackup, store: MemoryStore, identities?: readonly string[]): Promise<boolean> {
  const directory = await openDirectoryOn(fixture, store, identities);
  const wanted = fixture.changes.findLast(({ tombstone }) => !tombstone)!;
  const entry = await directory?.find(wanted.key, signal);
  const revision = entry?.revisions.find(({ main, sub }) => main === wanted.main && sub === wanted.sub);
  return revision !== undefined && (await directory!.value(entry!, revision, signal)).equals(wanted.value);
}

function has(store: MemoryStore, { manifest }: TestBackup): boolean {
  return store.objects.has(indexKey('prod', manifest.id, manifest.stored.encryption));
}

describe('the index of a published backup', () => {
  test('leaves nothing on the mount point of a disk that has been unmounted, and reaches the other store', async () => {
    const disk = new Disk(join(directory, 'disk'));
    const store = openLocalStore({ type: 'local', name: 'disk', path: disk.path }, { stateDir: directory });
    const { manifest, plain, stores } = await backup();
    await store.put(manifestKey('prod', manifest.id, manifest.revision), encodeManifest(manifest), { signal });
    disk.unmount();
    const lines = await indexPublished(manifest, inMemory(plain), [store, stores[1]!], [], contextFor());
    expect(lines).toMatchObject([{ store: 'disk', error: { code: 'store-missing' } }, { outcome: 'built' }]);
    expect(disk.listHiddenFiles()).toEqual([]);
  });

  test.each([false, true])('is on every store, without temporary files (encrypted: %s)', async (encrypted) => {
    const fixture = await backup({ encrypted });
    const context = contextFor();
    const lines = await indexPublished(fixture.manifest, inMemory(fixture.plain), fixture.stores, encrypted ? [RECIPIENT] : [], context);
    expect(lines).toEqual(
      fixture.stores.map(({ name }) => ({ id: fixture.manifest.id, store: name, outcome: 'built', bytes: lines[0]!.bytes })),
    );
    for (const store of fixture.stores) expect(await findsNewestValue(fixture, store, encrypted ? [IDENTITY] : undefined)).toBe(true);
    expect(context.steps).toContain('index');
    expect(readdirSync(join(directory, 'spool'))).toEqual([]);
    if (encrypted) {
      const key = indexKey('prod', fixture.manifest.id, 'age');
      expect(fixture.stores[0]!.objects.get(key)!.body.toString('latin1', 0, 21)).toBe('age-encryption.org/v1');
      await expect(openDirectoryOn(fixture, fixture.stores[0]!, undefined)).rejects.toMatchObject({ code: 'key-missing' });
    }
  });

  test('is stored even if another store rejects it', async () => {
    const fixture = await backup();
    const [local, s3] = fixture.stores as [MemoryStore, MemoryStore];
    local.fail('upload', new WardenError('store-denied', 'no'), '.index.');
    const context = contextFor();
    const lines = await indexPublished(fixture.manifest, inMemory(fixture.plain), fixture.stores, [], context);
    expect(lines).toMatchObject([
      { store: 'local', outcome: 'failed', error: { code: 'store-denied' } },
      { store: 's3', outcome: 'built' },
    ]);
    expect(has(s3, fixture)).toBe(true);
    expect(context.logged('failed to upload the key index')).toBe(true);
  });

  test('reports a failed build for each store, and does not throw', async () => {
    const fixture = await backup({ encrypted: true });
    const damaged = Buffer.from(fixture.plain);
    damaged.fill(0xff, 3 * 1024, 20 * 1024);
    for (const [file, recipients, code] of [
      [fixture.plain, [], 'refused'],
      [damaged, [RECIPIENT], 'bolt-damaged'],
    ] as const) {
      const lines = await indexPublished(fixture.manifest, inMemory(file), fixture.stores, recipients, contextFor());
      expect(lines.map(({ outcome, error }) => [outcome, error?.code])).toEqual([
        ['failed', code],
        ['failed', code],
      ]);
    }
    expect(readdirSync(join(directory, 'spool'))).toEqual([]);
  });
});

describe('missing indexes', () => {
  test('are built for the newest backups, from a store that has them', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')];
    const fixture = [];
    for (const hour of [10, 11, 12, 13]) fixture.push(await backup({ stores, time: `2026-11-22T${hour}:00:00.123Z` }));
    const lines = await indexNewest(stores, clusterConfig(), undefined, contextFor());
    expect(lines.map(({ id, store, outcome }) => [id, store, outcome])).toEqual(
      fixture
        .slice(1)
        .toReversed()
        .flatMap(({ manifest: { id } }) => [
          [id, 'local', 'built'],
          [id, 's3', 'built'],
        ]),
    );
    expect(await findsNewestValue(fixture[3]!, stores[1]!)).toBe(true);
    expect(has(stores[0]!, fixture[0]!)).toBe(false);
    expect(await indexNewest(stores, clusterConfig(), undefined, contextFor())).toEqual([]);
  });

  test('are reported in store order, whichever store responds first', async () => {
    const fixture = await backup();
    const [slow, quick] = fixture.stores as [MemoryStore, MemoryStore];
    const { head } = slow;
    slow.head = async (...call) => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      return head(...call);
    };
    const lines = await indexNewest(fixture.stores, clusterConfig(), undefined, contextFor());
    expect(lines.map(({ store }) => store)).toEqual([slow.name, quick.name]);
  });

  test('are copied from another store, which needs no identity', async () => {
    const fixture = await backup({ encrypted: true });
    const [local, s3] = fixture.stores as [MemoryStore, MemoryStore];
    await indexPublished(fixture.manifest, inMemory(fixture.plain), [s3], [RECIPIENT], contextFor());
    const lines = await indexNewest(
      fixture.stores,
      clusterConfig({ encryption: { recipients: [RECIPIENT], identity: undefined } }),
      undefined,
      contextFor(),
    );
    expect(lines).toMatchObject([{ store: 'local', outcome: 'copied' }]);
    expect(await findsNewestValue(fixture, local, [IDENTITY])).toBe(true);
    expect(await copyIndex(fixture.manifest, s3, local, contextFor())).toMatchObject({ outcome: 'present' });
  });

  test('are built for the reachable stores if another store fails', async () => {
    const fixture = await backup();
    const [local, s3] = fixture.stores as [MemoryStore, MemoryStore];
    s3.fail('head', new WardenError('store-unavailable', 'no route'));
    const lines = await indexNewest(fixture.stores, clusterConfig(), undefined, contextFor());
    expect(lines.map(({ store, outcome, error }) => [store, outcome, error?.code])).toEqual([
      ['s3', 'failed', 'store-unavailable'],
      ['local', 'built', undefined],
    ]);
    expect(has(local, fixture)).toBe(true);
  });

  test('of an encrypted backup cannot be built without an identity, which the result reports', async () => {
    const fixture = await backup({ encrypted: true });
    const cluster = clusterConfig({ encryption: { recipients: [RECIPIENT], identity: undefined } });
    expect(await indexNewest(fixture.stores, cluster, undefined, contextFor())).toMatchObject([
      { store: 'local', outcome: 'failed', error: { code: 'key-missing' } },
      { store: 's3', outcome: 'failed', error: { code: 'key-missing' } },
    ]);
    expect(await indexNewest(fixture.stores, cluster, [IDENTITY], contextFor([RECIPIENT]))).toMatchObject([
      { outcome: 'built' },
      { outcome: 'built' },
    ]);
    expect(await findsNewestValue(fixture, fixture.stores[1]!, [IDENTITY])).toBe(true);
  });

  test('of a suspect backup are not built', async () => {
    const fixture = await backup();
    const suspect = { ...fixture.manifest, suspect: 'CORRUPT' };
    for (const store of fixture.stores) {
      const key = manifestKey('prod', suspect.id, suspect.revision);
      store.objects.set(key, { body: encodeManifest(suspect), modified: store.now });
    }
    expect(await indexNewest(fixture.stores, clusterConfig(), undefined, contextFor())).toEqual([]);
  });

  test('are built if the copy fails', async () => {
    const fixture = await backup();
    const [local, s3] = fixture.stores as [MemoryStore, MemoryStore];
    await indexPublished(fixture.manifest, inMemory(fixture.plain), [s3], [], contextFor());
    s3.fail('stream', new WardenError('store-unavailable', 'gone'), '.index.');
    const context = contextFor();
    expect(await indexNewest(fixture.stores, clusterConfig(), undefined, context)).toMatchObject([{ store: 'local', outcome: 'built' }]);
    expect(context.logged('failed to copy the key index')).toBe(true);
    expect(await findsNewestValue(fixture, local)).toBe(true);
  });
});

describe('repairing an index', () => {
  test('replaces a damaged index', async () => {
    const fixture = await backup();
    const [local] = fixture.stores as [MemoryStore];
    await indexPublished(fixture.manifest, inMemory(fixture.plain), fixture.stores, [], contextFor());
    const key = indexKey('prod', fixture.manifest.id, 'none');
    const body = Buffer.from(local.objects.get(key)!.body);
    body[20]! ^= 0xff;
    local.objects.set(key, { body, modified: local.now });
    await expect(findsNewestValue(fixture, local)).rejects.toMatchObject({
      code: 'index-invalid',
      hint: expect.stringContaining(`verify ${fixture.manifest.id} --repair-index`),
    });
    expect(await repairIndex(await readBackup(fixture), local, undefined, contextFor())).toMatchObject({
      store: 'local',
      outcome: 'built',
    });
    expect(await findsNewestValue(fixture, local)).toBe(true);
  });

  test('detects and replaces a truncated index, and the index of a different backup', async () => {
    const stores = [memoryStore('local')];
    const one = await backup({ stores, time: '2026-11-22T10:00:00.123Z' });
    const other = await backup({ stores, time: '2026-11-22T11:00:00.123Z' });
    const [local] = stores as [MemoryStore];
    for (const fixture of [one, other]) await indexPublished(fixture.manifest, inMemory(fixture.plain), stores, [], contextFor());
    const key = indexKey('prod', one.manifest.id, 'none');
    local.objects.set(key, local.objects.get(indexKey('prod', other.manifest.id, 'none'))!);
    await expect(openDirectoryOn(one, local)).rejects.toMatchObject({
      code: 'index-invalid',
      message: `the key index of ${one.manifest.id} is unusable: it belongs to a different backup, ${other.manifest.id}`,
    });
    const { body } = local.objects.get(key)!;
    for (const length of [0, 5, 40, body.length - 1]) {
      local.objects.set(key, { body: body.subarray(0, length), modified: local.now });
      await expect(openDirectoryOn(one, local)).rejects.toMatchObject({ code: 'index-invalid' });
    }
    await repairIndex(await readBackup(one), local, undefined, contextFor());
    expect(await findsNewestValue(one, local)).toBe(true);
  });

  test('is refused without a key, without recipients, and if the store deletes nothing', async () => {
    const fixture = await backup({ encrypted: true });
    const [local] = fixture.stores as [MemoryStore];
    const known = await readBackup(fixture);
    await expect(repairIndex(known, local, undefined, contextFor([RECIPIENT]))).rejects.toMatchObject({ code: 'key-missing' });
    await expect(repairIndex(known, local, [IDENTITY], contextFor())).rejects.toMatchObject({ code: 'refused' });
    await indexPublished(fixture.manifest, inMemory(fixture.plain), [local], [RECIPIENT], contextFor());
    local.lock(indexKey('prod', fixture.manifest.id, 'age'), new Date('2027-01-01T00:00:00.000Z'));
    await expect(repairIndex(known, local, [IDENTITY], contextFor([RECIPIENT]))).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('until 2027-01-01T00:00:00.000Z: object lock'),
    });
  });

  test('is refused if the data does not match the manifest', async () => {
    const fixture = await backup();
    const [local] = fixture.stores as [MemoryStore];
    const known = await readBackup(fixture);
    const wrong = { ...known, manifest: { ...known.manifest, plain: { ...known.manifest.plain, sha256: 'd'.repeat(64) } } };
    await expect(repairIndex(wrong, local, undefined, contextFor())).rejects.toMatchObject({ code: 'verification-failed' });
    expect(has(local, fixture)).toBe(false);
  });
});
