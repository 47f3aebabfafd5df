import type { StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { Remark } from '../../store/types.ts';

type Tools = Pick<JobContext, 'logger' | 'signal'>;

export interface DeletedObjects {
  /** Whether deleted objects remain, as locked objects or as old versions. True if that is unknown. */
  readonly stay: boolean;
  readonly remark?: Remark;
}

/** Checks whether a store retains deleted objects. */
export async function deletedObjects(store: StoreConfig, { logger, signal }: Tools): Promise<DeletedObjects> {
  if (store.type === 'local') return { stay: false };
  if (store.type === 'azure') {
    const { deletedBlobs } = await import('../../store/azure/keeps-deleted.ts');
    return deletedBlobs(store, { logger }, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      logger.debug({ store: store.name, error }, 'cannot determine whether the container retains deleted blobs');
      return { stay: true };
    });
  }
  const { askBucket } = await import('./buckets.ts');
  const { versions, lock } = await askBucket(store, { logger, signal });
  return { stay: lock !== 'off' || versions === 'kept' || versions === 'unknown' };
}
