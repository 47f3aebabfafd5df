/** The job that joins the change log segments of a cluster in each of its stores. */
import { loadIdentities } from '../../archive/age/identity.ts';
import { readGate } from '../../catalog/encryption-gate.ts';
import { loadSignerIfReadable, trustOf } from '../../catalog/signing.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { withStores } from '../../store/stores.ts';
import type { StoreNote } from '../../store/types.ts';
import { changesDirectory, listOtherDirectories } from '../local-directory.ts';
import { type JoinOptions, type JoinResult, joinSegments } from './join.ts';
import { trimPlainCopies } from './plaintext-copies.ts';

export interface JoinedStore extends JoinResult {
  /** A note about the store. */
  readonly remark?: StoreNote;
}

/**
 * @param deletedObjects reports whether a store retains deleted objects. Nothing is joined in such a store, because
 *   everything would be stored twice
 */
export async function joinChanges(
  cluster: ClusterConfig,
  deletedObjects: (store: StoreConfig, context: JobContext) => Promise<{ readonly stay: boolean; readonly note?: StoreNote }>,
  askOwner: JoinOptions['askOwner'],
  context: JobContext,
): Promise<JoinedStore[]> {
  const { config, logger, signal, progress, now } = context;
  const { name, backup, changes } = cluster;
  if (changes.keepMs === undefined) return [];
  const directory = changesDirectory(config, cluster);
  const identities = await loadIdentities(cluster);
  const signing = { signer: loadSignerIfReadable(cluster, logger), trust: trustOf(cluster) };
  const gate = await withStores(config, backup.stores, logger, (stores) => readGate(name, cluster, stores, context));
  const { recipients } = gate;
  const options = { directory, identities, recipients, ...signing, askOwner, logger, signal, now: now() };
  const results = await withStores(config, changes.stores, logger, async (stores) => {
    const done: JoinedStore[] = [];
    for (const store of stores.filter(({ isAppendOnly }) => isAppendOnly !== true)) {
      try {
        const { stay, note } = await deletedObjects(config.stores[store.name]!, context);
        if (stay) continue;
        if (recipients.length === 0) await gate.admitPlainData(store, signal);
        progress({ step: 'join', message: 'joining change log segments', subject: store.name });
        done.push({ ...(await joinSegments(store, name, options)), ...(note === undefined ? {} : { remark: note }) });
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ store: store.name, error: asError(error) }, 'cannot join change log segments');
      }
    }
    return done;
  });
  // The plaintext of an earlier configuration must expire too.
  for (const each of [directory, ...(await listOtherDirectories(config, cluster))]) await trimPlainCopies(each, now().getTime());
  return results;
}
