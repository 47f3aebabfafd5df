import { expect, test } from 'vitest';
import { evaluateSlots } from '../../../tools/soak/ledger.ts';

const period = { stores: ['disk', 'bucket'], fromMs: 5, toMs: 50, everyMs: 10 };

test('the soak test reports a missing backup on a store that was healthy during the slot, and excuses a store that was not', () => {
  const backups = [
    { timeMs: 11, stores: ['disk', 'bucket'] },
    { timeMs: 20, stores: ['disk'] },
    { timeMs: 39, stores: ['bucket'] },
  ];
  const outages = [{ store: 'bucket', fromMs: 22, toMs: 25 }];
  expect(evaluateSlots({ ...period, outages, backups })).toEqual([
    { store: 'disk', expected: 4, missing: [30, 40] },
    { store: 'bucket', expected: 3, missing: [40] },
  ]);
});

test('an outage that ends exactly when a slot starts does not excuse that slot', () => {
  const outages = [{ store: 'disk', fromMs: 10, toMs: 20 }];
  expect(evaluateSlots({ ...period, outages, backups: [] })[0]).toEqual({ store: 'disk', expected: 3, missing: [20, 30, 40] });
});

test('a backup that is running when a slot starts serves that slot, but none that passes entirely before it ends', () => {
  const ledger = { ...period, outages: [], backups: [{ timeMs: 18, publishedMs: 22, stores: ['disk'] }] };
  expect(evaluateSlots(ledger)[0]?.missing).toEqual([30, 40]);
  expect(evaluateSlots({ ...ledger, backups: [{ timeMs: 18, publishedMs: 32, stores: ['disk'] }] })[0]?.missing).toEqual([20, 40]);
});
