import { expect, test } from 'vitest';
import { judge } from '../../../tools/soak/ledger.ts';

const period = { stores: ['disk', 'bucket'], fromMs: 5, toMs: 50, everyMs: 10 };

test('the soak test reports a missing backup on a store that was healthy during the slot, and excuses a store that was not', () => {
  const backups = [
    { timeMs: 11, stores: ['disk', 'bucket'] },
    { timeMs: 20, stores: ['disk'] },
    { timeMs: 39, stores: ['bucket'] },
  ];
  const harms = [{ store: 'bucket', fromMs: 22, toMs: 25 }];
  expect(judge({ ...period, harms, backups })).toEqual([
    { store: 'disk', owed: 4, missing: [30, 40] },
    { store: 'bucket', owed: 3, missing: [40] },
  ]);
});

test('an outage that ends exactly when a slot starts does not excuse that slot', () => {
  const harms = [{ store: 'disk', fromMs: 10, toMs: 20 }];
  expect(judge({ ...period, harms, backups: [] })[0]).toEqual({ store: 'disk', owed: 3, missing: [20, 30, 40] });
});
