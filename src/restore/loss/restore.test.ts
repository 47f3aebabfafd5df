import { expect, test } from 'vitest';
import type { PreparedRestore } from '../prepare/prepare.ts';
import { fixedSourceOf } from './restore.ts';
import { laterWritesOf } from './stored.ts';

const NOW = new Date('2026-11-22T10:00:00Z');
const backup = { id: 'ID', asOfMs: Date.parse('2026-11-22T08:00:00Z') };

function lostRowOf(chosen: object, revision?: bigint): string {
  const prepared = { request: { source: { backup }, content: { revision } }, chosen } as unknown as PreparedRestore;
  return laterWritesOf({ source: fixedSourceOf({}, prepared), dropsLog: false, only: [], without: [] }, NOW).message;
}

test('the lost writes count from the restored revision, not from its base backup', () => {
  expect(lostRowOf({})).toBe('all writes of the last 2h, if there were any');
  expect(lostRowOf({ recoveryPoint: { revision: 7n }, reachedMs: NOW.getTime() - 300_000 })).toBe(
    'all writes of the last 5m, if there were any',
  );
  expect(lostRowOf({}, 3n)).toBe('all writes after revision 3, if there were any');
});
