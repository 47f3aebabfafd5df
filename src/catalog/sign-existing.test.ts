import { expect, test } from 'vitest';
import { keyOfManifest, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_TWO, seededBytes } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import { FACT_MAX_BYTES, MAX_OBJECTS } from '../format/facts.ts';
import { encodeManifest } from '../format/manifest.ts';
import { writeGenerationFact } from './facts.ts';
import { readCatalog } from './load.ts';
import { findUnsigned, signBackup, signGenerations, signObjects } from './sign-existing.ts';

const { signal } = new AbortController();
const facts = { tool: 'x', now: new Date('2026-11-23T10:00:00.000Z'), random: seededBytes(1), signal, signer: trustedSigner };
const trust = { keys: new Set([trustedSigner.publicKey]), except: [] };

test('signs manifests with their checks, and signs earlier acceptances', async () => {
  const stores = [memoryStore('a'), memoryStore('b')];
  const first = seedBackup(stores, { time: '2026-11-01T10:00:00.000Z' });
  const second = seedBackup(stores, { time: '2026-11-02T10:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'ab' });
  // There are more checks than one fact can list, so the newest are signed.
  for (let day = 1; day <= MAX_OBJECTS + 5; day += 1)
    seedCheck(stores, { id: first.id, kind: 'verify', level: 'content', time: new Date(Date.UTC(2026, 10, 1, day)).toISOString() });
  await writeGenerationFact(
    stores,
    'prod',
    { kind: 'acceptance', generationId: GENERATION_TWO, clusterId: 'ab', backup: undefined, reason: undefined },
    { ...facts, signer: undefined },
  );
  const before = await readCatalog(stores, 'prod', { signal });
  const unsigned = await findUnsigned(stores, 'prod', trustedSigner, undefined, signal);
  expect(unsigned.backups.map(({ backup, trusted }) => [backup.id, trusted])).toEqual([
    [first.id, false],
    [second.id, false],
  ]);
  for (const each of unsigned.backups) await signBackup(stores, each, facts);
  await signGenerations(stores, 'prod', unsigned, facts);
  for (const { body } of stores[0]!.objects.values())
    if (body.includes('"objects"')) expect(body.length).toBeLessThanOrEqual(FACT_MAX_BYTES);
  const after = await readCatalog(stores, 'prod', { signal, trust });
  expect(after.generations).toEqual(before.generations);
  expect(after.backups[0]!.copies.map(({ intactMs }) => intactMs)).toEqual(before.backups[0]!.copies.map(({ intactMs }) => intactMs));
  expect((await findUnsigned(stores, 'prod', trustedSigner, trust, signal)).backups).toEqual([]);
});

test('a new key also signs the objects other than manifests that the old key had signed', async () => {
  const store = memoryStore('a');
  const backup = seedBackup([store]);
  const index = 'e'.repeat(64);
  await signObjects([store], backup, [index], { ...facts, signer: untrustedSigner });
  expect((await readCatalog([store], 'prod', { signal, trust })).signedObjects).toEqual(new Set());
  for (const each of (await findUnsigned([store], 'prod', trustedSigner, undefined, signal)).backups)
    await signBackup([store], each, facts);
  expect((await readCatalog([store], 'prod', { signal, trust })).signedObjects).toContain(index);
});

test('reports which backups another trusted key has signed, and omits backups with conflicting manifests', async () => {
  const [a, b] = [memoryStore('a'), memoryStore('b')];
  const old = seedBackup([a, b], { time: '2026-11-01T10:00:00.000Z' });
  for (const { objects } of [a, b]) objects.set(keyOfManifest(old), { body: encodeManifest(old, untrustedSigner), modified: new Date() });
  const conflicting = seedBackup([a, b], { time: '2026-11-02T10:00:00.000Z' });
  b.objects.set(keyOfManifest(conflicting), { body: encodeManifest({ ...conflicting, label: 'forged' }), modified: new Date() });
  const both = { keys: new Set([trustedSigner.publicKey, untrustedSigner.publicKey]), except: [] };
  expect((await findUnsigned([a, b], 'prod', trustedSigner, both, signal)).backups).toMatchObject([
    { backup: { id: old.id }, trusted: true, objects: [expect.any(String)] },
    { backup: { id: conflicting.id }, trusted: false, objects: undefined },
  ]);
});
