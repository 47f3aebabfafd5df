import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { keyOfData } from '../../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { encodedSnapshot, seedSnapshot, type EncodedSnapshot } from '../../../test/support/database/encoded-snapshot.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { Backup } from '../../catalog/types.ts';
import type { Config } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import type { DatabaseSink } from './types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import type { ProgressEvent } from '../../context.ts';
import { sourceOfBackup, openFileSource } from './snapshot-source.ts';

const { signal } = new AbortController();
let directory = '';
let events: ProgressEvent[];
let snapshot: EncodedSnapshot;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'restore-source-'));
  snapshot = await encodedSnapshot();
});
afterAll(() => rmSync(directory, { recursive: true }));
beforeEach(() => void (events = []));

const context = {
  config: {
    get stateDir() {
      return directory;
    },
  } as Config,
  signal,
  logger: silentLogger,
  progress: (event: ProgressEvent) => void events.push(event),
};

interface RecordingSink extends DatabaseSink {
  readonly bytes: () => Buffer;
  readonly restarts: () => number;
}

function sink(write?: () => void): RecordingSink {
  let blocks: Buffer[] = [];
  let restarts = 0;
  return {
    write: async (block) => {
      write?.();
      // The caller reuses the block, so copy it.
      blocks.push(Buffer.from(block));
      await Promise.resolve();
    },
    restart: () => {
      blocks = [];
      restarts += 1;
      return Promise.resolve();
    },
    bytes: () => Buffer.concat(blocks),
    restarts: () => restarts,
  };
}

function database(): Buffer {
  return snapshot.plain.subarray(0, -32);
}

async function seeded(...names: string[]): Promise<{ stores: MemoryStore[]; manifest: Manifest; backup: Backup }> {
  const stores = names.map((name) => memoryStore(name));
  const manifest = seedSnapshot(stores, snapshot);
  const { backups } = await readCatalog(stores, 'prod', { signal });
  return { stores, manifest, backup: backups[0]! };
}

function damage(store: MemoryStore, manifest: Manifest): void {
  const { body, modified } = store.objects.get(keyOfData(manifest))!;
  const bad = Buffer.from(body);
  bad[bad.length >> 1]! ^= 1;
  store.objects.set(keyOfData(manifest), { body: bad, modified });
}

describe('a backup', () => {
  test('is read as the plain database without its trailer, and checked against the manifest', async () => {
    const { stores, backup, manifest } = await seeded('local');
    const source = sourceOfBackup(backup, stores, undefined, context);
    expect(source).toMatchObject({
      name: manifest.id,
      identity: manifest.plain.databaseSha256,
      databaseBytes: database().length,
      encrypted: false,
    });
    const into = sink();
    expect(await source.readInto(into, signal)).toEqual({
      databaseBytes: database().length,
      databaseSha256: manifest.plain.databaseSha256,
      compared: true,
      store: 'local',
    });
    expect(into.bytes()).toEqual(database());
    await source.close();
  });

  test('falls back to the next store if a copy is damaged, and discards what was read so far', async () => {
    const { stores, backup, manifest } = await seeded('local', 'second');
    damage(stores[0]!, manifest);
    const into = sink();
    expect(await sourceOfBackup(backup, stores, undefined, context).readInto(into, signal)).toMatchObject({
      store: 'second',
      skipped: [expect.stringMatching(/^the copy on local could not be used: ./)],
    });
    expect(into.bytes()).toEqual(database());
    expect(into.restarts()).toBe(1);
    expect(events.filter(({ finished }) => finished)).toEqual([
      expect.objectContaining({ step: 'read', message: expect.stringContaining(`reading ${manifest.id} from second instead`) }),
    ]);
  });

  test("has its stored bytes checked against the manifest if the members' proof exists, and its plain bytes otherwise", async () => {
    const { stores, manifest, backup } = await seeded('local');
    const read = (changed: Partial<Manifest>, proof = backup.proof): Promise<unknown> =>
      sourceOfBackup({ ...backup, proof, manifest: { ...manifest, ...changed } }, stores, undefined, context).readInto(sink(), signal);
    const other = '0'.repeat(64);
    const [wrongStored, wrongPlain] = [{ stored: { ...manifest.stored, sha256: other } }, { plain: { ...manifest.plain, sha256: other } }];
    const refusal = (what: string): object => ({
      code: 'verification-failed',
      message: expect.stringMatching(`^no copy of ${manifest.id} can be read: local: ${what}`) as string,
    });
    await expect(read(wrongStored)).rejects.toMatchObject(refusal(`stored bytes of .*SHA-256 .*${other} was written`));
    await expect(read({ plain: { ...manifest.plain, bytes: manifest.plain.bytes + 1 } })).rejects.toMatchObject(
      refusal('content of .* were written'),
    );
    await expect(read(wrongPlain)).resolves.toBeDefined();
    // The plain bytes are checked if there is no proof, or if the proof is not comparable.
    const later = { ...backup.proof!, revision: String(BigInt(manifest.revision) + 1n) };
    await expect(read(wrongPlain, later)).rejects.toMatchObject(refusal(`content of .*SHA-256 .*${other} was written`));
    const unproved = { ...backup, proof: undefined, manifest: { ...manifest, ...wrongPlain } };
    await expect(sourceOfBackup(unproved, stores, undefined, context).readInto(sink(), signal)).rejects.toMatchObject(
      refusal('content of'),
    );
    await expect(read(wrongStored, later)).resolves.toBeDefined();
  });

  test('fails with the error of the last copy if all copies are bad, and is read only from the specified store', async () => {
    const { stores, backup, manifest } = await seeded('local', 'second');
    damage(stores[0]!, manifest);
    await expect(sourceOfBackup(backup, stores, undefined, context, { store: 'local' }).readInto(sink(), signal)).rejects.toMatchObject({
      code: 'verification-failed',
    });
    stores[1]!.fail('stream', new WardenError('store-unavailable', 'no route'));
    await expect(sourceOfBackup(backup, stores, undefined, context).readInto(sink(), signal)).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(/local: .*; second: no route$/) as string,
    });
    await expect(sourceOfBackup(backup, [], undefined, context).readInto(sink(), signal)).rejects.toMatchObject({ code: 'nothing-found' });
  });

  test('is not read from another store when the disk is full', async () => {
    const { stores, backup } = await seeded('local', 'second');
    const full = new WardenError('disk-full', 'no space left');
    const into = sink(() => {
      throw full;
    });
    await expect(sourceOfBackup(backup, stores, undefined, context).readInto(into, signal)).rejects.toBe(full);
    const throwingSink: DatabaseSink = {
      write: () => {
        throw full;
      },
      restart: () => Promise.reject(new Error('restart must not be called')),
    };
    await expect(sourceOfBackup(backup, stores, undefined, context).readInto(throwingSink, signal)).rejects.toBe(full);
  });

  test('that is longer than its manifest states delivers no excess bytes before it is rejected', async () => {
    const { stores, backup } = await seeded('local');
    const shorter = { ...backup, manifest: { ...backup.manifest, plain: { ...backup.manifest.plain, bytes: 4096 + 32 } } };
    const into = sink();
    await expect(sourceOfBackup(shorter, stores, undefined, context).readInto(into, signal)).rejects.toMatchObject({
      code: 'verification-failed',
    });
    expect(into.bytes()).toEqual(database().subarray(0, 4096));
  });

  test('stops reading when the caller aborts', async () => {
    const { stores, backup } = await seeded('local', 'second');
    await expect(
      sourceOfBackup(backup, stores, undefined, context).readInto(sink(), AbortSignal.abort(new Error('enough'))),
    ).rejects.toThrow('enough');
  });

  test('is not read from another store if the decryption key is wrong or missing', async () => {
    const identity = await generateIdentity();
    const stores = [memoryStore('local'), memoryStore('second')];
    seedSnapshot(stores, await encodedSnapshot({ recipients: [await identityToRecipient(identity)] }));
    const { backups } = await readCatalog(stores, 'prod', { signal });
    for (const identities of [undefined, [await generateIdentity()]]) {
      const source = sourceOfBackup(backups[0]!, stores, identities, context);
      expect(source.encrypted).toBe(true);
      await expect(source.readInto(sink(), signal)).rejects.toMatchObject({ code: 'key-missing' });
    }
    expect(stores[1]!.calls.filter((call) => call.startsWith('stream'))).toEqual([]);
    const into = sink();
    await sourceOfBackup(backups[0]!, stores, [identity], context).readInto(into, signal);
    expect(into.bytes()).toEqual(database());
  });
});

describe('a file', () => {
  function write(name: string, bytes: Buffer): string {
    const path = join(directory, name);
    writeFileSync(path, bytes);
    return path;
  }
  const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

  test('is identified by the hash of its database, with a trailer, without one, or compressed', async () => {
    for (const [name, bytes, trailer] of [
      ['a.db', snapshot.plain, true],
      ['b.db', database(), false],
      ['c.db.zst', snapshot.stored, true],
    ] as const) {
      const source = await openFileSource(write(name, bytes), undefined, context);
      expect(source).toMatchObject({
        identity: sha256(database()),
        databaseBytes: database().length,
        trailer,
        kubernetes: false,
        backup: undefined,
      });
      const into = sink();
      expect(await source.readInto(into, signal)).toMatchObject({
        databaseSha256: sha256(database()),
        compared: trailer,
        store: undefined,
      });
      expect(into.bytes()).toEqual(database());
      await source.close();
    }
  });

  test('that was damaged after it was written is detected, with and without a trailer', async () => {
    const torn = Buffer.from(snapshot.plain);
    torn[torn.length - 1]! ^= 1;
    const source = await openFileSource(write('torn.db', torn), undefined, context);
    await expect(source.readInto(sink(), signal)).rejects.toMatchObject({ code: 'snapshot-hash-mismatch' });
    await source.close();
    // As with etcdutl, the user can skip the check. The identity is the hash of the data, so it is the same on every host.
    const bad = Buffer.concat([snapshot.plain, Buffer.from('\n')]);
    for (const bytes of [torn, bad, snapshot.plain.subarray(0, -7)]) {
      const skipped = await openFileSource(write('skipped.db', bytes), undefined, context, { skipHashCheck: true });
      expect(skipped).toMatchObject({ trailer: false, identity: sha256(database()) });
      const into = sink();
      expect(await skipped.readInto(into, signal)).toMatchObject({ compared: false });
      expect(into.bytes()).toEqual(database());
      await skipped.close();
    }
    const path = write('live.db', database());
    const live = await openFileSource(path, undefined, context);
    const changed = Buffer.from(database());
    changed[changed.length - 1]! ^= 1;
    writeFileSync(path, changed);
    await expect(live.readInto(sink(), signal)).rejects.toMatchObject({ code: 'changed-meanwhile' });
    await live.close();
    await expect(openFileSource(write('cut.db', snapshot.plain.subarray(0, -7)), undefined, context)).rejects.toMatchObject({
      code: 'snapshot-wrong-length',
    });
  });
});
