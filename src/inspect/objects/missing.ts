/** Counts the Kubernetes objects of an earlier revision that the cluster lacks now. */
import { locationOfKey } from '../../kubernetes/resources.ts';
import { getOrCreate } from '../../util/values.ts';
import { differences, type DiffSide, noDifferences, type SideKey } from '../diff.ts';
import type { KeyRange } from '../types.ts';
import { isSkippedOnApply } from './apply.ts';
import { readObject } from './reader.ts';

export interface MissingKind {
  readonly kind: string;
  count: number;
  /** The first names. */
  readonly names: string[];
}

export interface MissingObjects {
  readonly missing: ReadonlyMap<string, MissingKind>;
  /** The number of objects that exist, and have been written since. A namespace does not count. */
  readonly changed: number;
}

interface MissingQuery {
  readonly before: DiffSide;
  /** Of the same history. Undefined if all objects count as missing. */
  readonly now: DiffSide | undefined;
  readonly ranges: readonly KeyRange[];
  /** Leaves out what a manifest of a whole namespace omits. */
  readonly onlyNeeded: boolean;
  readonly signal: AbortSignal;
}

const MAX_NAMES = 5;
const NO_KEYS: DiffSide = { async *keys() {} };

export async function listMissingObjects({ before, now = NO_KEYS, ranges, onlyNeeded, signal }: MissingQuery): Promise<MissingObjects> {
  const missing = new Map<string, MissingKind>();
  let changed = 0;
  const compare = (old: SideKey, next: SideKey) => (old.modRevision === next.modRevision ? 'same' : 'changed');
  for (const range of ranges)
    for await (const difference of differences(before, now, { range, sameHistory: true, compare, counts: noDifferences(), signal })) {
      if (difference.kind === 'added') continue;
      const { key } = difference;
      const object = readObject(await difference.before.value(signal));
      if (onlyNeeded && object !== undefined && isSkippedOnApply(object)) continue;
      const kind = object?.kind ?? locationOfKey(key)?.kind ?? 'unknown';
      if (difference.kind === 'changed') {
        // Kubernetes creates the default service account of every new namespace.
        const isAutomatic = kind === 'Namespace' || (kind === 'ServiceAccount' && object?.name === 'default');
        if (!isAutomatic) changed += 1;
        continue;
      }
      const row = getOrCreate(missing, kind, () => ({ kind, count: 0, names: [] }));
      row.count += 1;
      if (row.names.length < MAX_NAMES) row.names.push(key.toString().split('/').at(-1)!);
    }
  return { missing, changed };
}
