import { describe, expect, test } from 'vitest';
import type { RecordingState } from './folder.ts';
import { chooseStart, type Known } from './start.ts';

const NOW_MS = 1_000_000;
const state: RecordingState = {
  clusterId: 'aa',
  lineage: 'L',
  recorded: 150n,
  term: 2n,
  index: 900n,
  authRevision: 1n,
  need: undefined,
};
const known: Known = {
  clusterId: 'aa',
  revision: 200n,
  generation: 'same',
  backup: { lineage: 'L', revision: 100n, timeMs: 500_000 },
  rows: [{ first: 101n, last: 160n }],
  state,
  broken: undefined,
  nowMs: NOW_MS,
};
const waiting: RecordingState = { ...state, lineage: undefined, need: { reason: 'compacted', sinceMs: 600_000, from: 121n } };

describe('a recorder starts', () => {
  test('after the last recorded change, or after the newest backup', () => {
    expect(chooseStart(known)).toEqual({ lineage: 'L', last: 160n, need: undefined, adopt: undefined });
    expect(chooseStart({ ...known, rows: [], state: undefined })).toMatchObject({ lineage: 'L', last: 100n });
  });

  test('immediately without a backup, and requests one', () => {
    expect(chooseStart({ ...known, generation: 'first', backup: undefined, rows: [], state: undefined })).toEqual({
      lineage: undefined,
      last: 200n,
      need: { reason: 'no-backup', sinceMs: NOW_MS, from: 201n },
      adopt: undefined,
    });
  });

  test('from its saved state while no store responds', () => {
    const blind = { ...known, generation: undefined, backup: undefined, rows: [] };
    expect(chooseStart(blind)).toMatchObject({ lineage: 'L', last: 150n });
    expect(() => chooseStart({ ...blind, state: undefined })).toThrow(expect.objectContaining({ code: 'store-unavailable' }));
  });

  test('after compacted changes, and requests a backup only if none holds them', () => {
    const broken = { reason: 'compacted', last: 160n, next: 180n } as const;
    expect(chooseStart({ ...known, broken })).toMatchObject({ lineage: undefined, last: 179n, need: { reason: 'compacted', from: 180n } });
    const backup = { ...known.backup!, revision: 185n };
    expect(chooseStart({ ...known, backup, broken })).toMatchObject({ lineage: 'L', last: 179n, need: undefined });
  });

  test('a new history, although the old backups have higher revisions', () => {
    const broken = { reason: 'other-history', last: 160n, next: 0n } as const;
    const start = chooseStart({ ...known, revision: 50n, generation: 'new', backup: undefined, broken });
    expect(start).toMatchObject({ lineage: undefined, last: 50n, need: { reason: 'other-history' } });
  });

  test('where it stopped while it waits for a backup, and assigns the changes to the lineage of that backup', () => {
    expect(chooseStart({ ...known, state: waiting })).toEqual({ lineage: undefined, last: 150n, need: waiting.need, adopt: undefined });
    const backup = { lineage: 'M', revision: 120n, timeMs: 700_000 };
    expect(chooseStart({ ...known, backup, rows: [], state: waiting })).toEqual({ lineage: 'M', last: 150n, need: undefined, adopt: 'M' });
  });

  test('with a backup request after the local directory was full', () => {
    const broken = { reason: 'folder-full', last: 160n, next: 161n } as const;
    expect(chooseStart({ ...known, broken })).toMatchObject({ lineage: 'L', last: 160n, need: { reason: 'folder-full' } });
    // Without a backup, the changes that fill the directory are useless.
    expect(chooseStart({ ...known, state: waiting, broken })).toMatchObject({ lineage: undefined, last: 200n });
  });
});
