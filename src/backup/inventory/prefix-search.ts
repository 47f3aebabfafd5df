/** Finds the prefixes of a store that have clusters below them, without listing all the data of other applications. */
import { isWatchablePrefix } from '../../config/store-prefix.ts';
import { parseKey, RUNS_DIRECTORY } from '../../format/object-keys.ts';

/** A directory is abandoned after this many consecutive objects that are not ours. That takes ten requests. */
const MAX_FOREIGN_OBJECTS = 10_000;
/** A cluster is listed again later. A request that skips its other objects pays off after this many. */
const MAX_CLUSTER_OBJECTS = 1_000;

export class PrefixSearch {
  readonly prefixes = new Set<string>();
  /** Directories that were not searched to their end. */
  readonly skipped = new Set<string>();
  /** The directory of the last cluster, with a trailing slash. */
  #cluster = '';
  /** The deepest directory that contains all foreign objects since that cluster. */
  #common: string[] = [];
  #count = 0;

  /**
   * Takes the keys that belong to no cluster at the top of the store, in listing order.
   * @returns a directory whose remaining objects need not be listed
   */
  observe(key: string): string | undefined {
    if (this.#cluster !== '' && key.startsWith(this.#cluster))
      return (this.#count += 1) < MAX_CLUSTER_OBJECTS ? undefined : this.#cluster.slice(0, -1);
    const segments = key.split('/');
    // The record of runs of a prefix has no cluster below it.
    if (segments.at(-4) === RUNS_DIRECTORY) return segments.slice(0, -3).join('/');
    // Backups are directly in the directory of their cluster, and checks are two levels deeper.
    for (const at of [segments.length - 2, segments.length - 4]) {
      const parsed = at > 0 ? parseKey(segments.slice(at).join('/')) : undefined;
      const prefix = parsed === undefined || parsed.type === 'changes' ? '' : segments.slice(0, at).join('/');
      if (!isWatchablePrefix(prefix)) continue;
      this.prefixes.add(prefix);
      [this.#cluster, this.#common, this.#count] = [`${prefix}/${segments[at]}/`, [], 0];
      return undefined;
    }
    return this.#observeForeign(segments.slice(0, -1));
  }

  #observeForeign(directories: string[]): string | undefined {
    const differs = this.#common.findIndex((name, index) => name !== directories[index]);
    if (differs === 0 || this.#common.length === 0) [this.#common, this.#count] = [directories, 0];
    else if (differs !== -1) this.#common.length = differs;
    if ((this.#count += 1) < MAX_FOREIGN_OBJECTS) return undefined;
    const directory = this.#common.join('/');
    this.#count = 0;
    // Where there is one cluster, there may be more.
    if (this.#cluster.startsWith(`${directory}/`)) {
      this.#common = [];
      return undefined;
    }
    for (const earlier of this.skipped) if (earlier.startsWith(`${directory}/`)) this.skipped.delete(earlier);
    this.skipped.add(directory);
    return directory;
  }
}
