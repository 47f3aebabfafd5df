import { expect, test } from 'vitest';
import { bindingRunOf } from './decide/progress.ts';
import { withMode } from './journal.ts';

const other = { name: 'n2', peerUrls: ['https://n2:2380'], state: 'responds' };

/** A journal of format version 1 has no mode. */
function releasedJournal(fields: object) {
  return withMode({ schema: 1, state: 'running', ...fields } as never);
}

const rebuildAfter = (done: string[], members = [other]) => releasedJournal({ done, rebuild: { clusters: [{ members }] } });

test('a released journal that only waited for other members binds no one', () => {
  expect(bindingRunOf(rebuildAfter([]))).toBeUndefined();
});

test('a released journal counts the step that was due as begun', () => {
  expect(bindingRunOf(rebuildAfter(['stop-others']))).toMatchObject({ mode: 'rebuild', mayHaveServed: false });
  expect(bindingRunOf(rebuildAfter([], []))).toBeDefined();
  expect(rebuildAfter(['stop-others', 'stop-etcd', 'restore', 'configure', 'check'])).toMatchObject({ mayHaveServed: true });
  expect(bindingRunOf(releasedJournal({ done: [], joining: { host: 'n1' } }))).toMatchObject({ mode: 'join' });
});
