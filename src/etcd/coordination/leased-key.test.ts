import { expect, test } from 'vitest';
import { manualClock } from '../../../test/support/manual-clock.ts';
import { describeHolder, LeasedKey } from './leased-key.ts';

test('a holder is described without its random suffixes', () => {
  const since = '2026-11-22T10:00:00.000Z';
  for (const holder of ['vm pid 123456 1dac37 896fe7', 'vm pid 123456 1dac37', 'vm pid 123456'])
    expect(describeHolder({ holder, purpose: 'backup of a', since })).toBe(`vm pid 123456 (backup of a) since ${since}`);
});

test('a holder is alive if its renewals make every poll show the same TTL', async () => {
  const clock = manualClock();
  const client = {
    async run(what: string) {
      clock.advance(5_000);
      return what.startsWith('reading') ? { lease: 7n } : 2;
    },
  };
  const key = new LeasedKey(client as never, '/lock', { holder: 'vm pid 1', purpose: 'a test', since: '' }, { ttlSeconds: 3 });
  expect(await key.isHolderAlive(undefined)).toBe(true);
});
