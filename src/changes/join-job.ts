/** The job that joins the change log segments of a cluster in each of its stores. */
import { identityFor } from '../archive/identity.ts';
import { signerIfReadable, trustOf } from '../catalog/signing.ts';
import type { ClusterConfig, StoreConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { withStores } from '../store/stores.ts';
import type { Remark } from '../store/types.ts';
import { changesFolder } from './folder.ts';
import { type JoinResult, joinSegments } from './join.ts';
import { trimPlainCopies } from './plain-copies.ts';

export interface JoinedStore extends JoinResult {
  readonly remark?: Remark;
}

/**
 * @param deletedObjects reports whether a store retains deleted objects. Nothing is joined in such a store, because
 *   everything would be stored twice
 */
export async function joinChanges(
  cluster: ClusterConfig,
  deletedObjects: (store: StoreConfig, context: JobContext) => Promise<{ readonly stay: boolean; readonly remark?: Remark }>,
  context: JobContext,
): Promise<JoinedStore[]> {
  const { config, logger, signal, progress, now } = context;
  const { name, changes, encryption } = cluster;
  if (changes.keepMs === undefined) return [];
  const folder = changesFolder(config, cluster);
  const identities = await identityFor(cluster);
  const signing = { signer: signerIfReadable(cluster, logger), trust: trustOf(cluster) };
  const options = { folder, identities, recipients: encryption.recipients, ...signing, logger, signal, now: now() };
  const results = await withStores(config, changes.stores, logger, async (stores) => {
    const done: JoinedStore[] = [];
    for (const store of stores) {
      try {
        const { stay, remark } = await deletedObjects(config.stores[store.name]!, context);
        if (stay) continue;
        progress({ step: 'join', message: 'joining change log segments', subject: store.name });
        done.push({ ...(await joinSegments(store, name, options)), ...(remark === undefined ? {} : { remark }) });
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ store: store.name, error: asError(error) }, 'cannot join change log segments');
      }
    }
    return done;
  });
  await trimPlainCopies(folder, now().getTime());
  return results;
}
