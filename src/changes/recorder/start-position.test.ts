import { describe, expect, test } from 'vitest';
import type { RecordingState } from '../recorder-state.ts';
import { chooseStart, type StartInputs } from './start-position.ts';

const NOW_MS = 1_000_000;
const state: RecordingState = {
  clusterId: 'aa',
  generationId: 'L',
  recorded: 150n,
  term: 2n,
  index: 900n,
  authRevision: 1n,
  need: undefined,
};
const inputs: StartInputs = {
  clusterId: 'aa',
  revision: 200n,
  generation: 'same',
  backup: { generationId: 'L', revision: 100n, timeMs: 500_000 },
  ranges: [{ first: 101n, last: 160n }],
  state,
  broken: undefined,
  nowMs: NOW_MS,
};
const waiting: RecordingState = { ...state, generationId: undefined, need: { reason: 'compacted', sinceMs: 600_000, from: 121n } };

describe('a recorder starts', () => {
  test('after the last recorded change, or after the newest backup', () => {
    expect(chooseStart(inputs)).toEqual({ generationId: 'L', last: 160n, need: undefined, adopt: undefined });
    expect(chooseStart({ ...inputs, ranges: [], state: undefined })).toMatchObject({ generationId: 'L', last: 100n });
  });

  test('immediately without a backup, and requests one', () => {
    expect(chooseStart({ ...inputs, generation: 'first', backup: undefined, ranges: [], state: undefined })).toEqual({
      generationId: undefined,
      last: 200n,
      need: { reason: 'no-backup', sinceMs: NOW_MS, from: 201n },
      adopt: undefined,
    });
  });

  test('from its saved state while no store responds', () => {
    const withoutStores = { ...inputs, generation: undefined, backup: undefined, ranges: [] };
    expect(chooseStart(withoutStores)).toMatchObject({ generationId: 'L', last: 150n });
    expect(() => chooseStart({ ...withoutStores, state: undefined })).toThrow(expect.objectContaining({ code: 'store-unavailable' }));
  });

  test('after compacted changes, and requests a backup only if none holds them', () => {
    const broken = { reason: 'compacted', last: 160n, next: 180n } as const;
    expect(chooseStart({ ...inputs, broken })).toMatchObject({
      generationId: undefined,
      last: 179n,
      need: { reason: 'compacted', from: 180n },
    });
    const backup = { ...inputs.backup!, revision: 185n };
    expect(chooseStart({ ...inputs, backup, broken })).toMatchObject({ generationId: 'L', last: 179n, need: undefined });
  });

  test('a new history, although the old backups have higher revisions', () => {
    const broken = { reason: 'other-history', last: 160n, next: 0n } as const;
    const start = chooseStart({ ...inputs, revision: 50n, generation: 'new', backup: undefined, broken });
    expect(start).toMatchObject({ generationId: undefined, last: 50n, need: { reason: 'other-history' } });
  });

  test('where it stopped while it waits for a backup, and assigns the changes to the generation of that backup', () => {
    expect(chooseStart({ ...inputs, state: waiting })).toEqual({
      generationId: undefined,
      last: 150n,
      need: waiting.need,
      adopt: undefined,
    });
    const backup = { generationId: 'M', revision: 120n, timeMs: 700_000 };
    expect(chooseStart({ ...inputs, backup, ranges: [], state: waiting })).toEqual({
      generationId: 'M',
      last: 150n,
      need: undefined,
      adopt: 'M',
    });
  });

  test('with a backup request after the local directory was full', () => {
    const broken = { reason: 'folder-full', last: 160n, next: 161n } as const;
    expect(chooseStart({ ...inputs, broken })).toMatchObject({ generationId: 'L', last: 160n, need: { reason: 'folder-full' } });
    // Without a backup, the changes that fill the directory are useless.
    expect(chooseStart({ ...inputs, state: waiting, broken })).toMatchObject({ generationId: undefined, last: 200n });
  });
});
