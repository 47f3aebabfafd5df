import { isAccepted } from './generations/states.ts';
import { beforeEach, describe, expect, test } from 'vitest';
import { keyOfManifest, seedBackup } from '../../test/support/backups/backups.ts';
import { sampleManifest, seededBytes, sampleRestore } from '../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import { encodeManifest } from '../format/manifest.ts';
import type { Signer } from '../format/signatures.ts';
import type { Manifest } from '../format/types.ts';
import { writeGenerationFact, writeCheck, type FactContext } from './facts.ts';
import { chooseBackup } from '../restore/choose-backup.ts';
import { drillsOn } from '../verify/drill-summary.ts';
import { readStoreIdentity } from './store-identity.ts';
import { findBackup } from './find.ts';
import { readCatalog } from './load.ts';
import { otherRestoreChoiceOf } from './restore-latest.ts';
import { signObjects } from './sign-existing.ts';
import { digestOf } from './scan.ts';
import type { Backup, Catalog, Trust } from './types.ts';
import { requireSignedMarks } from './unsigned-marks.ts';

const { signal } = new AbortController();
const random = seededBytes(5);
const trust: Trust = { keys: new Set([trustedSigner.publicKey]), except: [] };

let stores: MemoryStore[];
let [old, newest]: Manifest[] = [];
beforeEach(() => {
  stores = [memoryStore('a'), memoryStore('b')];
  old = backup('2026-11-20T10:00:00.000Z', trustedSigner);
  newest = backup('2026-11-22T10:00:00.000Z', trustedSigner, { revision: '99' });
});

function backup(time: string, signer: Signer | undefined, fields: Parameters<typeof sampleManifest>[0] = {}): Manifest {
  const manifest = seedBackup(stores, { time, ...fields });
  for (const { objects } of stores)
    objects.set(keyOfManifest(manifest), { body: encodeManifest(manifest, signer), modified: new Date(time) });
  return manifest;
}

const facts = (signer?: Signer, time = '2026-11-23T10:00:00.000Z'): FactContext => ({
  tool: 'x',
  now: new Date(time),
  random,
  signal,
  signer,
});

async function read(only: readonly MemoryStore[] = stores, given = trust): Promise<Catalog> {
  return readCatalog(only, 'prod', { signal, trust: given });
}

async function found(id: string): Promise<Backup> {
  return findBackup(await read(), id);
}

describe('with trusted keys', () => {
  test("a different cluster's backup with an edited manifest is ignored and reported", async () => {
    const text = encodeManifest(
      sampleManifest({ cluster: 'test', time: '2026-11-23T10:00:00.000Z', revision: '100', stores: ['a', 'b'] }),
      trustedSigner,
    ).toString();
    const forged = sampleManifest({ time: '2026-11-23T10:00:00.000Z', revision: '100' });
    for (const { objects } of stores)
      objects.set(keyOfManifest(forged), { body: Buffer.from(text.replace('"test"', '"prod"')), modified: new Date() });
    expect((await readCatalog(stores, 'prod', { signal })).backups).toHaveLength(3);
    const catalog = await read();
    expect(findBackup(catalog, 'latest').id).toBe(newest!.id);
    expect(catalog.anomalies).toMatchObject([{ kind: 'not-signed', key: keyOfManifest(forged) }, { store: 'b' }]);
    expect(() => findBackup(catalog, forged.id)).toThrow(expect.objectContaining({ code: 'not-signed' }));
    expect(findBackup(await read(stores, { ...trust, except: [forged.id] }), forged.id).id).toBe(forged.id);
  });

  test('an untrusted key does not count, several trusted keys do, and nothing is checked without trusted keys', async () => {
    const foreign = backup('2026-11-23T10:00:00.000Z', untrustedSigner, { revision: '100' });
    expect((await read()).backups).toHaveLength(2);
    const both = await read(stores, { ...trust, keys: new Set([trustedSigner.publicKey, untrustedSigner.publicKey]) });
    expect(findBackup(both, 'latest').id).toBe(foreign.id);
    expect((await readCatalog(stores, 'prod', { signal })).backups).toHaveLength(3);
  });

  test('an unsigned manifest on one store does not affect the signed manifests', async () => {
    const changed = { ...newest!, keyCount: 1 };
    stores[0]!.objects.set(keyOfManifest(changed), { body: encodeManifest(changed), modified: new Date() });
    expect(await found('latest')).toMatchObject({
      id: newest!.id,
      manifest: { keyCount: 12 },
      copies: [{ verified: false }, { verified: true }],
    });
    // Add a second manifest for the same backup, under a different object key.
    const second = { ...old!, revision: '1000' };
    for (const { objects } of stores) objects.set(keyOfManifest(second), { body: encodeManifest(second), modified: new Date() });
    expect(await found(old!.id)).toMatchObject({ state: 'complete', manifest: { revision: '41' } });
  });

  test('only facts that make a backup more trusted or removable need a signature', async () => {
    const { id } = newest!;
    const failed = { kind: 'verify', id, store: 'a', level: 'stored', outcome: 'failed' } as const;
    await writeCheck([stores[0]!], 'prod', failed, facts(undefined, '2026-11-22T11:00:00.000Z'));
    await writeCheck([stores[0]!], 'prod', { ...failed, outcome: 'ok' }, facts(undefined, '2026-11-22T12:00:00.000Z'));
    expect((await found(id)).copies[0]!.verified).toBe(false);
    await writeCheck([stores[0]!], 'prod', { ...failed, outcome: 'ok' }, facts(trustedSigner, '2026-11-22T13:00:00.000Z'));
    expect((await found(id)).copies[0]!.verified).toBe(true);

    await writeCheck(stores, 'prod', { kind: 'hold', id, reason: 'x' }, facts(undefined, '2026-11-22T11:00:00.000Z'));
    await writeCheck(stores, 'prod', { kind: 'release', id }, facts(untrustedSigner, '2026-11-22T12:00:00.000Z'));
    expect((await found(id)).held).toBe('x');
    await writeCheck(stores, 'prod', { kind: 'release', id }, facts(trustedSigner, '2026-11-22T13:00:00.000Z'));
    expect((await found(id)).held).toBeUndefined();

    const drill = { kind: 'drill', id, store: 'a', outcome: 'ok', drill: { level: 'offline' } } as const;
    await writeCheck(stores, 'prod', drill, facts());
    expect((await found(id)).drills).toEqual([]);
  });

  describe.each(['suspect', 'verify'] as const)('a %s record against the newest backup', (kind) => {
    async function discredit(signer: Signer | undefined, time?: string): Promise<void> {
      const { id } = newest!;
      for (const store of stores) {
        const failure = { kind: 'verify', id, store: store.name, level: 'stored', outcome: 'failed' } as const;
        await writeCheck([store], 'prod', kind === 'suspect' ? { kind, id, reason: 'x' } : failure, facts(signer, time));
      }
    }

    test('refuses `latest` without a trusted signature, and names both backups', async () => {
      await discredit(untrustedSigner);
      for (const reference of ['latest', '2026-11-23'])
        await expect(found(reference)).rejects.toThrow(`${newest!.id} is newer than ${old!.id}`);
      expect(otherRestoreChoiceOf(await read(), await found(newest!.id))?.message).toContain('would refuse');
      expect((await found('2026-11-21')).id).toBe(old!.id);
      expect(findBackup(await readCatalog(stores, 'prod', { signal }), 'latest').id).toBe(old!.id);
    });

    test('does not decide beside a signed record', async () => {
      await discredit(undefined);
      await discredit(trustedSigner, '2026-11-23T09:00:00.000Z');
      expect((await found('latest')).id).toBe(old!.id);
    });

    test('does not decide if the change log or a later backup has its data', async () => {
      await discredit(undefined);
      const catalog = await read();
      expect(() => requireSignedMarks(catalog, { id: old!.id, revision: '98' })).toThrow(newest!.id);
      expect(() => requireSignedMarks(catalog, { id: old!.id, revision: '99' })).not.toThrow();
      const later = backup('2026-11-24T10:00:00.000Z', trustedSigner, { revision: '100' });
      expect((await found('latest')).id).toBe(later.id);
    });
  });

  test.each([
    { by: 'no key', signer: undefined, name: 's3', counts: [false, false] },
    { by: 'no key', signer: undefined, name: 'a', counts: [true, false] },
    { by: 'another key', signer: untrustedSigner, name: 'a', counts: [true, false] },
    { by: 'a trusted key', signer: trustedSigner, name: 's3', counts: [true, true] },
  ])('a failed drill of the store $name, signed by $by, counts with and without its backup: $counts', async ({ signer, name, counts }) => {
    const source = await readStoreIdentity(stores[0]!, 'prod', signal);
    await writeCheck([stores[0]!], 'prod', { kind: 'drill', id: old!.id, store: name, source, outcome: 'failed' }, facts(signer));
    const withBackup = drillsOn(await read(), 'a');
    for (const { objects } of stores) objects.delete(keyOfManifest(old!));
    const summaries = [withBackup, drillsOn(await read(), 'a')];
    expect(summaries.map(({ failed }) => failed !== undefined)).toEqual(counts);
    expect(summaries.map(({ disregardedMs }) => disregardedMs === undefined)).toEqual(counts);
  });

  test('only signed acceptances for the same cluster accept a generation', async () => {
    backup('2026-11-23T10:00:00.000Z', trustedSigner, { lineage: 'zyxwvtsrqpnmkjhg', clusterId: 'ab' });
    const accept = { kind: 'acceptance', generationId: 'zyxwvtsrqpnmkjhg', clusterId: 'ab', backup: undefined, reason: undefined } as const;
    const accepted = async (): Promise<boolean> => isAccepted((await read()).generations.at(-1)!);
    await writeGenerationFact(stores, 'prod', accept, facts());
    await writeGenerationFact(stores, 'test', accept, facts(trustedSigner));
    for (const { objects } of stores)
      for (const [key, object] of objects) if (key.startsWith('test/')) objects.set(key.replace('test/', 'prod/'), object);
    expect(await accepted()).toBe(false);
    await writeGenerationFact(stores, 'prod', accept, facts(trustedSigner));
    expect(await accepted()).toBe(true);
    // A restore on a host without the signing key still causes a warning at the next restore.
    await writeGenerationFact(
      stores,
      'prod',
      { kind: 'restore', sourceGenerationId: accept.generationId, clusterId: 'ab', record: sampleRestore({ clusterId: 'ab' }) },
      facts(),
    );
    expect(await read()).toMatchObject({ facts: [{ kind: 'acceptance' }], everyRestore: [{ kind: 'restore' }, { kind: 'restore' }] });
  });

  describe('that are inherited for a store which the default file lacks', () => {
    const inherited: Trust = { ...trust, hostFile: 'inherited', isForOtherStores: true };

    test('a newer unsigned backup sends no restore to an older one', async () => {
      const unsigned = backup('2026-11-23T10:00:00.000Z', undefined, { revision: '100' });
      const catalog = await read(stores, inherited);
      const now = new Date('2026-11-25');
      const refusal = `${unsigned.id} is newer than ${newest!.id}`;
      for (const reference of ['latest', '2026-11-24']) {
        expect(() => findBackup(catalog, reference)).toThrow(refusal);
        expect(() => chooseBackup(catalog, { reference }, now)).toThrow(refusal);
      }
      expect(otherRestoreChoiceOf(catalog, findBackup(catalog, newest!.id))?.message).toContain('would refuse');
      expect(findBackup(catalog, '2026-11-22').id).toBe(newest!.id);
      expect(chooseBackup(catalog, { at: '2026-11-23T09:00Z' }, now).backup.id).toBe(newest!.id);
      expect(findBackup(await read(stores, { ...inherited, except: [unsigned.id] }), unsigned.id).id).toBe(unsigned.id);
    });

    test('an older unsigned backup refuses nothing', async () => {
      backup('2026-11-21T10:00:00.000Z', undefined);
      expect(findBackup(await read(stores, inherited), 'latest').id).toBe(newest!.id);
    });

    test('a generation that was accepted without a signature stays accepted', async () => {
      backup('2026-11-23T10:00:00.000Z', trustedSigner, { lineage: 'zyxwvtsrqpnmkjhg', clusterId: 'ab' });
      const generation = { generationId: 'zyxwvtsrqpnmkjhg', clusterId: 'ab' };
      await writeGenerationFact(stores, 'prod', { kind: 'acceptance', ...generation, backup: undefined, reason: undefined }, facts());
      expect(isAccepted((await read(stores, inherited)).generations.at(-1)!)).toBe(true);
    });
  });

  test('a signed list of objects accepts older backups with their checks, byte for byte', async () => {
    const older = backup('2026-10-01T10:00:00.000Z', undefined);
    const { body } = stores[0]!.objects.get(keyOfManifest(older))!;
    await signObjects(stores, older, [digestOf(body)], facts(untrustedSigner));
    expect((await read()).backups).toHaveLength(2);
    await signObjects(stores, older, [digestOf(body)], facts(trustedSigner));
    expect(await found(older.id)).toMatchObject({ state: 'complete' });
    const changed = { ...older, label: 'other' };
    for (const { objects } of stores) objects.set(keyOfManifest(older), { body: encodeManifest(changed), modified: new Date() });
    expect((await read()).backups).toHaveLength(2);
  });
});
