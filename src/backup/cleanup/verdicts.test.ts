import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, expect, test } from 'vitest';
import { keyOfData } from '../../../test/support/backups/backups.ts';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import { twoStores } from '../../../test/support/backups/two-stores.ts';
import { createHeader } from '../../archive/age/age.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { findRecipientMismatch } from '../identity-check.ts';
import { pruneCluster } from './prune.ts';
import { previewVerdicts } from './verdicts.ts';

const directory = mkdtempSync(join(tmpdir(), 'last-readable-'));
afterAll(() => rmSync(directory, { recursive: true }));

const [OLD, NEW] = [await generateIdentity(), await generateIdentity()];
const PLAIN = undefined;

async function encryptionOf(identity: string | undefined, recipient = NEW): Promise<ClusterConfig['encryption']> {
  return {
    recipients: [await identityToRecipient(recipient)],
    identity: identity === undefined ? undefined : { origin: 'test', read: () => identity },
  };
}

/** Stores one backup for each key, oldest first. Both stores keep one backup. */
async function takenWith(keys: readonly (string | undefined)[], identity: string | undefined) {
  const setup = twoStores(directory, { disk: { keepLast: 1 }, bucket: { keepLast: 1 } });
  const stores = [setup.disk, setup.bucket];
  for (const key of keys) {
    const body = key === PLAIN ? Buffer.from('plain') : (await createHeader([await identityToRecipient(key)])).header;
    const sha256 = createHash('sha256').update(body).digest('hex');
    const stored = { ...sampleManifest().stored, bytes: body.length, sha256, encryption: key === PLAIN ? 'none' : 'age' } as const;
    const manifest = setup.backUp(1, stores, { stored });
    for (const store of stores) store.objects.set(keyOfData(manifest), { body, modified: new Date(manifest.time) });
  }
  const cluster = { ...setup.cluster, encryption: await encryptionOf(identity) };
  const context = { ...setup.context, config: { ...setup.context.config, clusters: { prod: cluster } } };
  const prune = async (): Promise<number[]> => {
    await pruneCluster(stores, 'prod', cluster.retention, { dryRun: false }, context);
    expect(setup.on(setup.bucket)).toEqual(setup.on(setup.disk));
    return setup.on(setup.disk);
  };
  return { ...setup, stores, cluster, prune };
}

test.each([
  ['half a rotation keeps the last backup of the old key', [OLD, OLD, NEW, NEW], OLD, [1, 3]],
  ['a wrong first recipient keeps the last plain backup', [PLAIN, PLAIN, NEW, NEW], OLD, [1, 3]],
  ['a finished rotation keeps nothing more', [OLD, OLD, NEW, NEW], `${OLD}\n${NEW}`, [3]],
  ['an identity that decrypts nothing keeps nothing more', [NEW, NEW, NEW], OLD, [2]],
  ['a host without an identity keeps nothing more', [OLD, OLD, NEW, NEW], undefined, [3]],
])('%s', async (_, keys, identity, kept) => {
  expect(await (await takenWith(keys, identity)).prune()).toEqual(kept);
});

test.each([
  ['stay if the recipients do not match', OLD, [0, 1, 2]],
  ['are pruned if the recipients match', NEW, [2]],
])('backups whose header cannot be read %s', async (_, identity, kept) => {
  const { stores, prune } = await takenWith([OLD, NEW, NEW], identity);
  for (const store of stores) {
    const get = store.get.bind(store);
    store.get = (key, options) => (key.endsWith('.age') ? Promise.reject(new WardenError('store-denied', 'no')) : get(key, options));
  }
  expect(await prune()).toEqual(kept);
});

test('a listing shows why that backup stays', async () => {
  const { stores, cluster, context, read } = await takenWith([OLD, NEW], OLD);
  const verdicts = await previewVerdicts(
    { catalog: await read(), stores, cluster, signal: context.signal },
    cluster.retention,
    context.now(),
    undefined,
  );
  expect(verdicts[0]).toMatchObject({ action: 'keep', reasons: ['the last backup that this host can decrypt'] });
});

test('an identity must belong to one of the recipients', async () => {
  expect(await findRecipientMismatch({ encryption: await encryptionOf(OLD) })).toContain('belongs to none of the recipients');
  for (const identity of [NEW, `${OLD}\n${NEW}`, undefined])
    expect(await findRecipientMismatch({ encryption: await encryptionOf(identity) })).toBeUndefined();
});
