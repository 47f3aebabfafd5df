/** Puts the gate before the stores of a plain backup. A store may join the backup at any time, so each call passes it. */
import type { Gate } from '../../../catalog/encryption-gate.ts';
import type { Store } from '../../../store/types.ts';

/** Returns the stores themselves if the backup is encrypted. */
export function gatedStores(stores: readonly Store[], gate: Gate): readonly Store[] {
  return gate.recipients.length > 0 ? stores : stores.map((store) => gatedStore(store, gate));
}

function gatedStore(store: Store, gate: Gate): Store {
  const { prepareSpoolDirectory } = store;
  return {
    ...store,
    // Some stores collect their notes while they are in use.
    get remarks() {
      return store.remarks ?? [];
    },
    async check(neededBytes, options) {
      // The gate comes first, because a full store would lose backups for one that it then does not get.
      await gate.admitPlainData(store, options.signal);
      await store.check(neededBytes, options);
    },
    async upload(key, source, options) {
      await gate.admitPlainData(store, options.signal);
      return store.upload(key, source, options);
    },
    ...(prepareSpoolDirectory && {
      async prepareSpoolDirectory(options) {
        await gate.admitPlainData(store, options.signal);
        await prepareSpoolDirectory(options);
      },
    }),
  };
}
