import { expect, test } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import { runCampaign } from './leader-election.ts';
import { holdLock } from './coordination.ts';
import type { LeasedKey } from './leased-key.ts';

const TTL_SECONDS = 0.3;
const PERIOD_MS = 100;

/** A key whose first renewal times out. `wasLate` reports whether the next renewal came too late. */
function keyWithOneTimeout(): { readonly key: LeasedKey; readonly wasLate: Promise<boolean> } {
  const { promise: wasLate, resolve } = Promise.withResolvers<boolean>();
  let renewals = 0;
  const key = {
    alive: true,
    acquire: () => Promise.resolve({ outcome: 'held' }),
    async renew() {
      renewals += 1;
      if (renewals > 1) {
        resolve(false);
        return 'renewed';
      }
      await new Promise((done) => setTimeout(done, PERIOD_MS));
      // This timer starts after the one for the next renewal, so a pause of the process cannot make it fire first.
      setImmediate(() => setTimeout(() => resolve(true), PERIOD_MS / 2));
      return 'unclear';
    },
    release: () => Promise.resolve(),
  };
  return { key: key as unknown as LeasedKey, wasLate };
}

test('after a renewal times out, the lock and the leadership are renewed before their leases expire', async () => {
  const [locked, elected] = [keyWithOneTimeout(), keyWithOneTimeout()];
  const lock = holdLock(locked.key, TTL_SECONDS, silentLogger);
  const campaign = runCampaign(elected.key, TTL_SECONDS, silentLogger);
  expect(await Promise.all([locked.wasLate, elected.wasLate])).toEqual([false, false]);
  await Promise.all([lock.release(), campaign.resign()]);
});
