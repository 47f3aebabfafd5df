import { resolve } from 'node:path';
import type { LocalStoreConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import type { Store } from '../types.ts';

/**
 * A store that this job must not access because its disk is unresponsive: the job would block in uninterruptible sleep.
 * Every call fails immediately.
 */
export function closedStore({ name, path }: LocalStoreConfig, reason: string): Store {
  const refuse = (): never => {
    throw new WardenError('store-unavailable', reason, {
      hint: 'check the disk or the file server, and the kernel log; this store is used again when the disk responds',
    });
  };
  const refuseLater = async (): Promise<never> => Promise.resolve().then(refuse);
  const refuseAll = async function* (): AsyncGenerator<never> {
    yield await refuseLater();
  };
  return {
    name,
    kind: 'local',
    location: resolve(path),
    spoolDirectory: undefined,
    check: refuseLater,
    put: refuseLater,
    upload: refuseLater,
    get: refuseLater,
    stream: refuseAll,
    head: refuseLater,
    list: refuseAll,
    delete: refuseLater,
    sweep: refuseLater,
    close: () => Promise.resolve(),
  };
}
