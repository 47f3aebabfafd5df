import { describe, expect, test } from 'vitest';
import { backupResult, inventoryResult } from '../../../../test/support/daemon-fakes.ts';
import type { BackupInventory } from '../../../backup/inventory/inventory.ts';
import { NOTHING_STORED, withBackup, withInventory, withListingError } from './stored-backups.ts';

const DENIED = { code: 'store-denied', message: 'no' } as const;
const KNOWN = withInventory(NOTHING_STORED, inventoryResult(2_000), false);

describe('a new backup', () => {
  const backup = inventoryResult(3_000).newest!;

  test('is the newest complete one only if all stores have it', () => {
    expect(withBackup(KNOWN, backupResult(), backup).newestComplete).toBe(backup);
    const partial = withBackup(KNOWN, backupResult({ outcome: 'partial' }), backup);
    expect(partial).toMatchObject({ newest: { timeMs: 3_000 }, newestComplete: { timeMs: 2_000 } });
  });

  test('clears a disagreement only if it has compared the members', () => {
    const before = { ...KNOWN, disagreement: { members: ['m3'], reason: 'other data' } };
    const proof = { revision: '42', compactRevision: '1', hash: 7, members: ['m2'], tookMs: 1, bytes: 1 };
    expect(withBackup(before, backupResult(), backup).disagreement).toEqual(before.disagreement);
    expect(withBackup(before, backupResult({ proof }), backup).disagreement).toBeUndefined();
  });
});

describe('a known backup that the inventory lacks', () => {
  const stores = [
    { store: 'local', newestVerifiedMs: 1_000, missing: 0 },
    { store: 's3', newestVerifiedMs: undefined, missing: 0, error: DENIED },
  ];
  const newestMsAfter = (part: Partial<BackupInventory>, isOutdated = false): number | undefined =>
    withInventory(KNOWN, inventoryResult(1_000, part), isOutdated).newest?.timeMs;

  test('is forgotten if all stores were listed', () => {
    expect(newestMsAfter({})).toBe(1_000);
  });

  test('stays if it ended during the listing, or a store was not listed', () => {
    expect(newestMsAfter({}, true)).toBe(2_000);
    expect(newestMsAfter({ stores })).toBe(2_000);
  });

  test('is forgotten if a listed store has lost backups since it was taken', () => {
    const lossAt = (foundMs: number) => [{ store: 'local', foundMs }] as unknown as NonNullable<BackupInventory['losses']>;
    expect(newestMsAfter({ stores, losses: lossAt(2_500) })).toBe(1_000);
    expect(newestMsAfter({ stores, losses: lossAt(1_500) })).toBe(2_000);
  });
});

test('a failed listing marks each store of the last inventory, or explains why there is none', () => {
  expect(withListingError(KNOWN, DENIED).inventory?.stores).toMatchObject([{ store: 'local', error: DENIED }]);
  expect(withListingError(NOTHING_STORED, DENIED).listingError).toEqual(DENIED);
});
