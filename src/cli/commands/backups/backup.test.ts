import { describe, expect, test } from 'vitest';
import type { PruneLine, PruneResult } from '../../../backup/cleanup/prune.ts';
import { exitCodeOf } from './backup.ts';

const line = { store: 'a', id: 'x', action: 'remove', reasons: [], outcome: 'removed' } as const satisfies PruneLine;
const pruned = (changes: Partial<PruneResult>): PruneResult => ({
  cluster: 'main',
  dryRun: false,
  lines: [line],
  skipped: [],
  remarks: [],
  ...changes,
});

describe('the exit code of a backup', () => {
  test.each([
    ['complete', 0],
    ['partial', 3],
    ['skipped', 0],
  ] as const)('%s: %i', (outcome, code) => {
    expect(exitCodeOf({ outcome }, undefined)).toBe(code);
  });

  test('is 13 for a suspect backup, even if it is partial', () => {
    expect(exitCodeOf({ outcome: 'partial', suspect: 'CORRUPT' }, undefined)).toBe(13);
  });

  test.each([
    ['succeeded', pruned({}), 0],
    ['could not remove a backup', pruned({ lines: [{ ...line, outcome: 'failed' }] }), 3],
    ['could not list a store', pruned({ skipped: [{ store: 'b', message: 'down' }] }), 3],
    ['threw', new Error('no'), 3],
  ])('--prune %s', (_what, prune, code) => {
    expect(exitCodeOf({ outcome: 'complete' }, prune)).toBe(code);
  });
});
