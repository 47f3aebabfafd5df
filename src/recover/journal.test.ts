import { expect, test } from 'vitest';
import { effectiveRunOf } from './decide/progress.ts';
import { upgradeJournal } from './journal.ts';

const other = { name: 'n2', peerUrls: ['https://n2:2380'], state: 'responds' };

/** A journal of format version 1 has no mode. */
function releasedJournal(fields: object) {
  return upgradeJournal({ schema: 1, state: 'running', ...fields } as never);
}

const rebuildAfter = (done: string[], members = [other]) => releasedJournal({ done, rebuild: { clusters: [{ members }] } });

test('a released journal that only waited for other members is ignored by later commands', () => {
  expect(effectiveRunOf(rebuildAfter([]))).toBeUndefined();
});

test('a released journal counts the step that was due as begun', () => {
  expect(effectiveRunOf(rebuildAfter(['stop-others']))).toMatchObject({ mode: 'rebuild', mayHaveServed: false });
  expect(effectiveRunOf(rebuildAfter([], []))).toBeDefined();
  expect(rebuildAfter(['stop-others', 'stop-etcd', 'restore', 'configure', 'check'])).toMatchObject({ mayHaveServed: true });
  expect(effectiveRunOf(releasedJournal({ done: [], joining: { host: 'n1' } }))).toMatchObject({ mode: 'join' });
});
