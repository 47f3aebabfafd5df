import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { IMPORTED_GENERATION } from '../format/ids.ts';
import { findBackup } from './find.ts';
import { readCatalog } from './load.ts';

const { signal } = new AbortController();
const store = memoryStore('local');
const nine = seedBackup([store], { time: '2026-11-22T09:00:00.000Z', revision: '900' });
const ten = seedBackup([store], { time: '2026-11-22T10:00:00.040Z', revision: '5', lineage: GENERATION_TWO });
const damaged = seedBackup([store], { time: '2026-11-22T11:00:00.000Z', revision: '901' });
seedCheck([store], { id: damaged.id, kind: 'verify', outcome: 'failed' });
const catalog = await readCatalog([store], 'prod', { signal });

describe('finding a backup', () => {
  test('a backup is found by its ID or by a unique ID prefix', () => {
    expect(findBackup(catalog, nine.id).id).toBe(nine.id);
    expect(findBackup(catalog, '20261122T09').id).toBe(nine.id);
    expect(findBackup(catalog, damaged.id).id).toBe(damaged.id);
  });

  test('if a mark excludes every backup, the error names the newest one and its mark', () => {
    const superseded = { ...catalog, backups: catalog.backups.map((backup) => ({ ...backup, supersededBy: 'b0b' })) };
    expect(() => findBackup(superseded, 'latest')).toThrow(new RegExp(`is ${ten.id}, but .* superseded`));
    expect(() => findBackup(superseded, '2026-11-22T09:30')).toThrow(`or earlier is ${nine.id}, but`);
  });

  test('a misspelled latest is recognized', () => {
    expect(() => findBackup(catalog, 'lastest')).toThrow('did you mean latest?');
    expect(() => findBackup(catalog, '20251122')).not.toThrow('did you mean');
  });

  test('an ambiguous prefix is refused, and the error lists the candidates', () => {
    expect(() => findBackup(catalog, '20261122')).toThrow(
      expect.objectContaining({ code: 'ambiguous', hint: `specify one of ${nine.id}, ${ten.id}, ${damaged.id}` }),
    );
  });

  test('the error lists only the first few of many candidates', async () => {
    const many = memoryStore('local');
    for (let minute = 10; minute < 18; minute += 1) seedBackup([many], { time: `2026-11-22T10:${minute}:00.000Z` });
    const crowded = await readCatalog([many], 'prod', { signal });
    expect(() => findBackup(crowded, '2026')).toThrow(expect.objectContaining({ hint: expect.stringMatching(/ and 3 more$/) as string }));
  });

  test('latest is the newest undamaged backup by time, not by revision', () => {
    expect(findBackup(catalog, 'latest').id).toBe(ten.id);
  });

  test('latest skips imported backups if there are others; a time does not', async () => {
    const mixed = memoryStore('local');
    const imported = seedBackup([mixed], { time: '2026-11-22T09:30:00.000Z', lineage: IMPORTED_GENERATION });
    expect(findBackup(await readCatalog([mixed], 'prod', { signal }), 'latest').id).toBe(imported.id);
    const own = seedBackup([mixed], { time: '2026-11-22T09:00:00.000Z' });
    const both = await readCatalog([mixed], 'prod', { signal });
    expect(findBackup(both, 'latest').id).toBe(own.id);
    expect(findBackup(both, '2026-11-22T10:00').id).toBe(imported.id);
  });

  test.each([
    ['2026-11-22T09:30', nine.id],
    ['2026-11-22 09:30:00', nine.id],
    ['2026-11-22T10:00', ten.id],
    ['2026-11-22T10:00:00', ten.id],
    ['2026-11-22T10:00:00.040', ten.id],
    ['2026-11-22T10:00:00.039Z', nine.id],
    ['2026-11-22T10:00:00.0', nine.id],
    ['2026-11-22T12:00+02:00', ten.id],
    ['2026-11-22 12:00:00 +0200 EET', ten.id],
    ['2026-11-22 12:00:00+02', ten.id],
    ['2026-11-22 10:00:00.039999999 +0000 UTC', nine.id],
    ['2026-11-22t10:00:00,041z', ten.id],
    ['2026-11-22', ten.id],
    ['2027-01-01', ten.id],
  ])('%s finds the newest backup that started by then', (reference, id) => {
    expect(findBackup(catalog, reference).id).toBe(id);
  });

  test.each(['', 'newest', '2026-11-22T08:59', '2026-13-01', '20251122T100000123Z-k3f9qa'])('%j finds nothing', (reference) => {
    expect(() => findBackup(catalog, reference)).toThrow(expect.objectContaining({ code: 'nothing-found' }));
  });

  test('latest is a suspect backup only if there is no other', async () => {
    const doubtful = memoryStore('local');
    const suspect = seedBackup([doubtful], { suspect: 'x' });
    expect(findBackup(await readCatalog([doubtful], 'prod', { signal }), 'latest').id).toBe(suspect.id);
  });

  test('the error for an empty catalog names unreachable stores', async () => {
    const [empty, broken] = [memoryStore('local'), memoryStore('s3')];
    broken.fail('list', new Error('timeout'));
    const nothing = await readCatalog([empty, broken], 'prod', { signal });
    expect(() => findBackup(nothing, 'latest')).toThrow(
      expect.objectContaining({
        message: 's3 cannot be listed; in the other stores, there is no backup of prod',
        hint: 'these stores cannot be read: s3 (timeout)',
      }),
    );
  });
});
