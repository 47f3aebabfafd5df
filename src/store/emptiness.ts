import type { Config } from '../config/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { withStores } from './stores.ts';

const LISTING_TIMEOUT_MS = 5000;

/** Never rejects: a store that cannot be listed in time does not count as empty. */
export function probeIsEmpty(config: Config, name: string, signal: AbortSignal): Promise<boolean> {
  const probe = (limited: AbortSignal): Promise<boolean> =>
    withStores(config, [name], silentLogger, async ([store]) => {
      for await (const _ of store!.list('', { signal: limited })) return false;
      return true;
    });
  return raceTimeout(LISTING_TIMEOUT_MS, signal, probe).catch(() => false);
}
