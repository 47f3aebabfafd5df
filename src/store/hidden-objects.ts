/**
 * Finds the objects that a delete or an overwrite has hidden in a store with versioning. etcd-warden never overwrites an
 * object, so its oldest version is the one that etcd-warden wrote.
 */
import { refused, WardenError } from '../errors.ts';
import { DAMAGE_MARK_SUFFIX } from '../format/object-keys.ts';
import { compareKeys } from './keys.ts';
import type { ObjectInfo, ObjectVersion, Store, Versions } from './types.ts';

/** This many objects take about 200 MB. */
const MAX_OBJECTS = 500_000;
/** A retried upload can leave two versions, whose digests differ with server-side encryption. */
const RETRY_PERIOD_MS = 60 * 60_000;

/**
 * Returns the original of each object. It is hidden unless its state is `current`.
 * @throws WardenError `refused` for too many objects, and the errors of the store
 */
export async function readOriginals(versions: Versions, prefix: string, signal: AbortSignal): Promise<Map<string, ObjectVersion>> {
  const originals = new Map<string, ObjectVersion>();
  for await (const older of versions.list(prefix, { signal })) {
    const newer = originals.get(older.key);
    if (newer === undefined || !isSameContent(newer, older) || (newer.state === 'soft-deleted' && older.state !== 'soft-deleted'))
      originals.set(older.key, older);
    if (originals.size > MAX_OBJECTS)
      throw refused(`the store has versions of more than ${MAX_OBJECTS} objects`, 'name a cluster with --cluster');
  }
  return originals;
}

function isSameContent(a: ObjectVersion, b: ObjectVersion): boolean {
  return a.size === b.size && (a.digest === b.digest || Math.abs(a.modified.getTime() - b.modified.getTime()) < RETRY_PERIOD_MS);
}

/** Shows a store as it was before objects were deleted or overwritten. This needs only read access. */
export function withHiddenObjects(store: Store): Store {
  const { versions } = store;
  if (versions === undefined) return store;
  /** By the first segment of the key, which is the cluster. */
  const listings = new Map<string, Promise<Map<string, ObjectVersion>>>();
  const hiddenIn = (path: string, signal: AbortSignal): Promise<Map<string, ObjectVersion>> => {
    const prefix = listings.has('') ? '' : path.slice(0, path.indexOf('/') + 1);
    let listing = listings.get(prefix);
    if (listing === undefined) {
      listing = readOriginals(versions, prefix, signal).then((all) => new Map([...all].filter(([, { state }]) => state === 'old')));
      listings.set(prefix, listing);
      listing.catch(() => listings.delete(prefix));
    }
    return listing;
  };
  const find = async (key: string, signal: AbortSignal): Promise<ObjectVersion | undefined> => (await hiddenIn(key, signal)).get(key);
  const infoOf = ({ key, size, modified }: ObjectInfo): ObjectInfo => ({ key, size, modified });
  return {
    ...store,
    get: async (key, options) => store.get(key, { ...options, version: (await find(key, options.signal))?.version }),
    async *stream(key, options) {
      yield* store.stream(key, { ...options, version: (await find(key, options.signal))?.version });
    },
    async head(key, options) {
      const hidden = await find(key, options.signal);
      return hidden === undefined ? store.head(key, options) : infoOf(hidden);
    },
    async *list(prefix, options) {
      const hidden = await hiddenIn(prefix, options.signal);
      const visible = (await Array.fromAsync(store.list(prefix, options))).filter(({ key }) => !hidden.has(key));
      const added = [...hidden.values()].filter(({ key }) => key.startsWith(prefix) && compareKeys(key, options.startAfter ?? '') > 0);
      // A damage mark may be about what overwrote a segment, and must not hide the original.
      const originals = [...visible, ...added.map(infoOf)].filter(({ key }) => !key.endsWith(DAMAGE_MARK_SUFFIX));
      yield* originals.sort((a, b) => compareKeys(a.key, b.key));
    },
    // Retention would count the hidden backups, and remove visible ones in their favor.
    delete: () => Promise.reject(new WardenError('refused', `nothing is deleted from ${store.location} with --include-deleted`)),
  };
}
