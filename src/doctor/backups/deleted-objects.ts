import type { StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { StoreNote } from '../../store/types.ts';

type Dependencies = Pick<JobContext, 'logger' | 'signal'>;

export interface DeletedObjects {
  /** Whether deleted objects remain, as locked objects or as old versions. True if that is unknown. */
  readonly stay: boolean;
  readonly note?: StoreNote;
}

export async function checkDeletedObjects(store: StoreConfig, { logger, signal }: Dependencies): Promise<DeletedObjects> {
  if (store.type === 'local') return { stay: false };
  if (store.type === 'azure') {
    const { probeDeletedBlobs } = await import('../../store/azure/deleted-blobs.ts');
    return probeDeletedBlobs(store, { logger }, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      logger.debug({ store: store.name, error }, 'cannot determine whether the container retains deleted blobs');
      return { stay: true };
    });
  }
  const { queryBucket } = await import('./buckets.ts');
  const { versions, lock } = await queryBucket(store, { logger, signal });
  return { stay: lock !== 'off' || versions === 'kept' || versions === 'unknown' };
}
