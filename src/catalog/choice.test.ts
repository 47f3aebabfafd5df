import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { IMPORTED_GENERATION } from '../format/ids.ts';
import {
  backupsFor,
  countsFor,
  defectOf,
  excludingMarkOf,
  isRestorableFrom,
  latestToVerify,
  type Mark,
  MARK_NAMES,
  MARKS,
  newestFor,
  NO,
  type Purpose,
  PURPOSES,
} from './choice.ts';
import { readCatalog } from './load.ts';
import type { Backup } from './types.ts';

const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
const { id } = seedBackup([disk, bucket]);
seedCheck([bucket], { id, kind: 'verify', store: 'bucket', outcome: 'failed' });
const catalog = await readCatalog([disk, bucket], 'prod', { signal: new AbortController().signal });
const good = catalog.backups[0]!;

const unverified: Backup = { ...good, id: 'unverified', copies: good.copies.map((copy) => ({ ...copy, verified: false })) };
const superseded: Backup = { ...good, id: 'superseded', supersededBy: 'b2' };
const MARKED: Readonly<Record<Mark, Backup>> = {
  imported: { ...good, id: 'imported', generationId: IMPORTED_GENERATION },
  clone: { ...superseded, id: 'clone', clone: true },
  superseded,
  suspect: { ...unverified, id: 'suspect', suspect: 'its hash differs' },
  emptied: { ...good, id: 'emptied', emptiedAfter: id },
  lagging: { ...good, id: 'lagging', behind: id },
  damaged: { ...unverified, id: 'damaged', state: 'damaged' },
  unverified,
};
const PURPOSE_NAMES = Object.keys(PURPOSES) as Purpose[];

describe('the table', () => {
  test('a backup without a mark counts for every purpose', () => {
    expect(PURPOSE_NAMES.filter((purpose) => !countsFor(purpose, good))).toEqual([]);
  });

  test.each(MARK_NAMES)('a restore passes over a backup that is %s, and names that mark', (mark) => {
    expect(excludingMarkOf('restore', MARKED[mark])).toBe(mark);
    expect(defectOf(MARKED[mark])).toBe(MARKS[mark].describe(MARKED[mark]));
  });

  test.each(MARK_NAMES)('no purpose claims to tolerate %s while it excludes a mark that follows from it', (mark) => {
    const tolerant = PURPOSE_NAMES.filter((purpose) => PURPOSES[purpose].marks[mark] !== NO);
    expect(PURPOSE_NAMES.filter((purpose) => countsFor(purpose, MARKED[mark]))).toEqual(tolerant);
  });
});

describe('the newest backup for a purpose', () => {
  test('is the last one that counts and matches', () => {
    const backups = [good, MARKED.lagging, MARKED.emptied];
    expect(newestFor('restore', backups)).toBe(good);
    expect(newestFor('raft-base', backups)).toBe(MARKED.lagging);
    expect(newestFor('raft-base', backups, (backup) => backup.id === id)).toBe(good);
    expect(newestFor('restore', [MARKED.emptied])).toBeUndefined();
  });

  test('is a last resort only if nothing else counts', () => {
    expect(newestFor('read-latest', [good, unverified])).toBe(good);
    expect(newestFor('read-latest', [unverified, MARKED.suspect, MARKED.damaged])).toBe(MARKED.suspect);
  });
});

test('a list for a purpose keeps its order, and includes last resorts', () => {
  expect(backupsFor('read-latest', [unverified, MARKED.imported, good])).toEqual([unverified, good]);
});

test('a backup is restorable only from a store with a verified copy', () => {
  expect(['disk', 'bucket', 'other'].filter((store) => isRestorableFrom(store, good))).toEqual(['disk']);
});

test('verifying a lagging backup includes the one that a restore would use', () => {
  expect(latestToVerify([good, unverified, MARKED.lagging])).toEqual([good, MARKED.lagging]);
  expect(latestToVerify([good, MARKED.damaged, MARKED.imported])).toEqual([MARKED.damaged]);
});
