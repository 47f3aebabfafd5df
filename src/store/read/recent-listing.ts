/** A restore lists the store, then its cluster, then that cluster's change log. Each listing contains the next one. */
import { validPrefix } from '../keys.ts';
import type { ListOptions, ObjectInfo, Store } from '../types.ts';

/** Whatever follows a prompt or a download must list the store again. */
const MAX_AGE_MS = 2_000;
/** This many objects take about 5 MiB. */
const MAX_OBJECTS = 20_000;

interface Listing {
  readonly prefix: string;
  readonly startMs: number;
  readonly objects: readonly ObjectInfo[];
  /** The listing may lack the directories of this name. */
  readonly unneeded: string | undefined;
}

/**
 * Answers a listing from a complete one of a shorter prefix that has just been made. It misses what was written since,
 * so it is only for commands that delete nothing, and that write only after their last listing.
 */
export function withRecentListing(store: Store): Store {
  if (store.kind === 'local') return store;
  let recent: Listing | undefined;

  function findRecent(prefix: string): ObjectInfo[] | undefined {
    if (recent === undefined) return undefined;
    const isFresh = performance.now() - recent.startMs <= MAX_AGE_MS;
    const isNarrower = prefix !== recent.prefix && prefix.startsWith(recent.prefix);
    const isCovered = recent.unneeded === undefined || !prefix.includes(recent.unneeded);
    return isFresh && isNarrower && isCovered ? recent.objects.filter(({ key }) => key.startsWith(prefix)) : undefined;
  }

  async function* listEntirely(prefix: string, options: ListOptions): AsyncGenerator<ObjectInfo, void> {
    options.signal.throwIfAborted();
    const known = findRecent(validPrefix(prefix));
    if (known !== undefined) return yield* known;
    recent = undefined;
    const startMs = performance.now();
    const objects: ObjectInfo[] = [];
    for await (const info of store.list(prefix, options)) {
      if (objects.length <= MAX_OBJECTS) objects.push(info);
      yield info;
    }
    if (objects.length <= MAX_OBJECTS) recent = { prefix, startMs, objects, unneeded: options.unneeded };
  }

  return {
    ...store,
    list: (prefix, options) => (options.startAfter === undefined ? listEntirely(prefix, options) : store.list(prefix, options)),
  };
}
