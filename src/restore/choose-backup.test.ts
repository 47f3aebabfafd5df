import { describe, expect, test } from 'vitest';
import { keyOfManifest, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_TWO, type ManifestFields } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { trustedSigner } from '../../test/support/backups/signing-keys.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { IMPORTED_GENERATION } from '../format/ids.ts';
import { encodeManifest } from '../format/manifest.ts';
import type { StoredCheck, Manifest } from '../format/types.ts';
import { chooseBackup, olderBackupsHint, type BackupSelector, type ChosenBackup } from './choose-backup.ts';

const { signal } = new AbortController();
const NOW = new Date('2026-11-22T20:30:00.000Z');
const at = (hour: number): string => `2026-11-22T${String(hour).padStart(2, '0')}:00:02.000Z`;

interface Fixture {
  readonly catalog: Catalog;
  readonly backups: readonly Manifest[];
  choose(selector: BackupSelector): ChosenBackup;
}

/** Seeds one backup per argument, oldest first, each with its check result if given. */
async function createFixture(
  ...all: readonly (ManifestFields & { readonly check?: Partial<StoredCheck> & Pick<StoredCheck, 'kind'> })[]
): Promise<Fixture> {
  const store = memoryStore('local');
  const backups = all.map(({ check, ...fields }) => {
    const manifest = seedBackup([store], fields);
    if (check !== undefined) seedCheck([store], { id: manifest.id, ...check });
    return manifest;
  });
  const catalog = await readCatalog([store], 'prod', { signal });
  return { catalog, backups, choose: (selector) => chooseBackup(catalog, selector, NOW) };
}

const failed = { kind: 'verify', outcome: 'failed', reason: 'page 7 is torn' } as const;
const eight = { time: at(8), compactRevision: '100', revision: '800' };
const nine = { time: at(9), compactRevision: '500', revision: '900' };
const ten = { time: at(10), compactRevision: '950', revision: '1000' };

describe('choosing the backup to restore', () => {
  test('--latest and `latest` choose the newest verified backup, and explain why newer backups are not used', async () => {
    const { choose, backups } = await createFixture(
      eight,
      nine,
      { ...ten, check: failed },
      { time: at(11), suspect: 'CORRUPT was active' },
    );
    for (const selector of [{ latest: true }, { reference: 'latest' }]) {
      const chosen = choose(selector);
      expect(chosen.backup.id).toBe(backups[1]!.id);
      expect(chosen.notes).toEqual([
        `${backups[2]!.id} is newer, but its verification failed: page 7 is torn`,
        `${backups[3]!.id} is newer, but it is suspect: CORRUPT was active`,
      ]);
      expect(olderBackupsHint(chosen.older)).toBe(
        `rerun the command with the ID of an older backup instead of --latest or this ID: ${backups[0]!.id} (${at(8)}, revision 800)`,
      );
    }
  });

  test('a note reports a newer backup whose manifest was modified in one store', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')];
    const good = seedBackup(stores, eight);
    const changed = seedBackup(stores, nine);
    stores[1]!.objects.set(keyOfManifest(changed), { body: encodeManifest({ ...changed, label: 'x' }), modified: NOW });
    const { backup, notes } = chooseBackup(await readCatalog(stores, 'prod', { signal }), { latest: true }, NOW);
    expect(backup.id).toBe(good.id);
    expect(notes).toEqual([`${changed.id} is newer, but its manifest differs between the stores`]);
  });

  test('newer backups without a trusted signature are reported, because the key may have been missing for days', async () => {
    const store = memoryStore('local');
    const signed = seedBackup([store], eight);
    store.objects.set(keyOfManifest(signed), { body: encodeManifest(signed, trustedSigner), modified: NOW });
    const { id } = seedBackup([store], ten);
    const catalog = await readCatalog([store], 'prod', { signal, trust: { keys: new Set([trustedSigner.publicKey]), except: [] } });
    for (const selector of [{ latest: true }, { at: '2026-11-22T11:00' }])
      expect(chooseBackup(catalog, selector, NOW)).toMatchObject({
        backup: { id: signed.id },
        notes: expect.arrayContaining([expect.stringContaining(`${id} is newer, but no trusted key has signed it`)]),
      });
    expect(chooseBackup(catalog, { at: '2026-11-22T09:00' }, NOW).notes.join()).not.toContain(id);
  });

  test('an empty store fails with nothing-found for every kind of selector', async () => {
    const { choose } = await createFixture();
    for (const selector of [{ latest: true }, { reference: 'latest' }, { at: '2026-11-22' }, { revision: 5n }, { reference: '20261122' }])
      expect(() => choose(selector)).toThrow(expect.objectContaining({ code: 'nothing-found' }));
  });

  test('without a verified backup, the error names the newest complete backup', async () => {
    const { choose, backups } = await createFixture(eight, { ...nine, check: failed });
    const { choose: alone } = await createFixture({ ...nine, check: failed });
    expect(choose({ latest: true }).backup.id).toBe(backups[0]!.id);
    expect(() => alone({ latest: true })).toThrow(
      expect.objectContaining({
        code: 'nothing-found',
        message: expect.stringContaining('its verification failed: page 7 is torn') as string,
      }),
    );
  });

  test('an imported backup is used only when its ID is specified', async () => {
    const { choose, backups } = await createFixture(eight, { ...nine, lineage: IMPORTED_GENERATION });
    expect(choose({ latest: true }).backup.id).toBe(backups[0]!.id);
    expect(choose({ at: '2026-11-22T12:00' }).backup.id).toBe(backups[0]!.id);
    const named = choose({ reference: backups[1]!.id });
    expect(named).toMatchObject({
      backup: { id: backups[1]!.id },
      notes: [`${backups[1]!.id} is used because you specified it, although it was imported`],
    });
  });

  test('a refusal names the imported backup that it has passed over', async () => {
    const imported = { ...eight, lineage: IMPORTED_GENERATION };
    const mixed = await createFixture(imported, nine);
    const alone = await createFixture(imported);
    expect(() => mixed.choose({ at: '2026-11-22T08:30' })).toThrow(`${mixed.backups[0]!.id}, but it was imported`);
    for (const selector of [{ at: '2026-11-22T08:30' }, { at: 'now' }, { latest: true }])
      expect(() => alone.choose(selector)).toThrow(`${alone.backups[0]!.id}, but it was imported`);
    expect(() => mixed.choose({ at: '2026-11-21' })).toThrow(`the oldest backup was taken at ${mixed.backups[0]!.time}`);
  });

  test('a note reports that the backup is from an earlier generation', async () => {
    const { choose, backups } = await createFixture(eight, { ...nine, lineage: GENERATION_TWO });
    expect(choose({ reference: backups[0]!.id }).notes).toEqual([
      `${backups[0]!.id} is from an earlier generation of this cluster than the newest backup, ${backups[1]!.id}`,
    ]);
  });

  test('exactly one selector is required', async () => {
    const { choose } = await createFixture(eight);
    for (const selector of [{}, { reference: '2026', latest: true }, { latest: true, at: '2026-11-22' }])
      expect(() => choose(selector)).toThrow(expect.objectContaining({ code: 'usage' }));
  });

  test('a note names stores that cannot be read', async () => {
    const { catalog } = await createFixture(eight);
    const unreachable = [{ store: 's3', error: new WardenError('store-unavailable', 'no route') }];
    expect(chooseBackup({ ...catalog, unreachable }, { latest: true }, NOW).notes).toEqual([
      'store s3 may contain newer backups, but cannot be read: no route',
    ]);
    expect(() => chooseBackup({ ...catalog, backups: [], unreachable }, { latest: true }, NOW)).toThrow(
      expect.objectContaining({ hint: 'these stores cannot be read: s3 (no route)' }),
    );
  });
});

describe('choosing by time', () => {
  test('picks the newest backup that is not after the time, and reports the gap', async () => {
    const { choose, backups } = await createFixture(eight, nine, ten);
    const chosen = choose({ at: '2026-11-22T09:40' });
    expect(chosen.backup.id).toBe(backups[1]!.id);
    expect(chosen.requested).toEqual({ time: '2026-11-22T09:40:00.000Z', gapMs: 39 * 60_000 + 58_000 });
    expect(chosen.notes[0]).toContain(`${backups[1]!.id} was started 39m58s before 2026-11-22T09:40:00.000Z`);
    expect(choose({ reference: '2026-11-22T09:40' })).toEqual(chosen);
  });

  test('a backup that started a few seconds later may contain the damage, so it is only mentioned in a note', async () => {
    const { choose, backups } = await createFixture(eight, nine);
    const chosen = choose({ at: '2026-11-22T09:00' });
    expect(chosen.backup.id).toBe(backups[0]!.id);
    expect(chosen.notes[1]).toBe(`${backups[1]!.id} was started 2s after 2026-11-22T09:00:00.000Z: specify its ID to use it`);
  });

  test('a time given instead of an ID selects the backup that was scheduled for that time', async () => {
    const { choose, backups } = await createFixture(eight, nine);
    expect(choose({ reference: '2026-11-22T09:00' })).toMatchObject({
      backup: { id: backups[1]!.id },
      requested: { gapMs: 0 },
      notes: [`${backups[1]!.id} was started 2s after 2026-11-22T09:00:00.000Z, and contains the changes up to its start`],
    });
  });

  test('a note offers a later backup that contains the history in between', async () => {
    const { choose, backups } = await createFixture(eight, nine, ten);
    expect(choose({ at: '2026-11-22T08:30' }).notes[1]).toBe(
      `${backups[1]!.id} contains every revision from 800 to 900: \`etcd-warden restore ${backups[1]!.id} --revision N\` restores one of them`,
    );
    // The 10:00 backup is compacted at revision 950.
    expect(choose({ at: '2026-11-22T09:30' }).notes).toHaveLength(1);
  });

  test('for a time before the first backup, the error reports when that backup was taken', async () => {
    const { choose, backups } = await createFixture(eight);
    expect(() => choose({ at: '2026-11-22T07:59' })).toThrow(
      expect.objectContaining({
        code: 'nothing-found',
        message: expect.stringContaining(at(8)),
        hint: expect.stringContaining(backups[0]!.id) as string,
      }),
    );
  });

  test('a day that is not over means now', async () => {
    const { choose } = await createFixture(eight);
    expect(choose({ at: '2026-11-22' })).toMatchObject({
      requested: { time: NOW.toISOString() },
      notes: [expect.stringContaining('was started')],
    });
  });

  test('an invalid time is a usage error', async () => {
    const { choose } = await createFixture(eight);
    expect(() => choose({ at: 'yesterday' })).toThrow(expect.objectContaining({ code: 'usage' }));
  });
});

describe('choosing by revision', () => {
  test('picks the newest verified backup that contains the revision', async () => {
    const { choose, backups } = await createFixture(eight, nine, ten);
    expect(choose({ revision: 700n })).toMatchObject({ backup: { id: backups[1]!.id }, revision: 700n });
    expect(choose({ revision: 500n }).backup.id).toBe(backups[1]!.id);
    expect(choose({ revision: 499n }).backup.id).toBe(backups[0]!.id);
    expect(choose({ revision: 800n, reference: backups[1]!.id }).revision).toBe(800n);
  });

  test("a backup's last revision is the same as no revision, so that both create the same cluster", async () => {
    const { choose } = await createFixture(eight);
    expect(choose({ revision: 800n }).revision).toBeUndefined();
  });

  test('a revision that no backup contains is refused, and the hint lists the available ranges', async () => {
    const { choose, backups } = await createFixture(eight, nine, ten);
    expect(() => choose({ revision: 99n })).toThrow(
      expect.objectContaining({ code: 'revision-compacted', hint: 'the verified backups contain revisions 100 to 900, 950 to 1000' }),
    );
    expect(() => choose({ revision: 2000n })).toThrow(expect.objectContaining({ code: 'revision-future' }));
    expect(() => choose({ reference: backups[2]!.id, revision: 940n })).toThrow(
      expect.objectContaining({ code: 'revision-compacted', hint: expect.stringContaining('contains revisions 950 to 1000') as string }),
    );
    expect(() => choose({ latest: true, revision: 1001n })).toThrow(expect.objectContaining({ code: 'revision-future' }));
  });

  test('a revision that only a suspect backup contains is refused, and the hint names that backup', async () => {
    const { choose, backups } = await createFixture({ ...eight, suspect: 'CORRUPT was active' }, ten);
    expect(() => choose({ revision: 200n })).toThrow(
      expect.objectContaining({
        hint: `${backups[0]!.id} contains it, but it is suspect: CORRUPT was active: \`etcd-warden restore ${backups[0]!.id} --revision 200\``,
      }),
    );
  });

  test('a revision that two generations contain is taken from the newer generation, and a note names the other backup', async () => {
    const { choose, backups } = await createFixture(eight, { ...nine, lineage: GENERATION_TWO });
    const chosen = choose({ revision: 700n });
    expect(chosen.backup.id).toBe(backups[1]!.id);
    expect(chosen.notes[0]).toContain(`revision 700 is also in ${backups[0]!.id}`);
  });

  test('a history that was never compacted reaches back to the empty key space', async () => {
    const { choose, backups } = await createFixture({ time: at(8), compactRevision: '0', revision: '5' });
    expect(choose({ revision: 1n })).toMatchObject({ backup: { id: backups[0]!.id }, revision: 1n });
  });
});
