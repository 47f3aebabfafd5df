/** Narrows a large range down to the keys that may change. It reads the cluster in pages, while a plan sends a request per key. */
import { WardenError } from '../../errors.ts';
import { keyText, type LiveKey } from '../../etcd/kv/keys-client.ts';
import { differences, type DiffSide, noDifferences, type SideKey } from '../diff.ts';
import type { KeyRange } from '../types.ts';

/** Fewer keys are read one by one in a fraction of a second. */
const MIN_KEYS = 1_000;
/** The plan requests the live values beyond this size again. */
const MAX_KEPT_BYTES = 32 * 2 ** 20;

export interface NarrowingRequest {
  readonly backup: DiffSide;
  readonly live: DiffSide;
  readonly range: KeyRange;
  readonly own: ((key: Buffer) => boolean) | undefined;
  readonly maxChanges: number;
  readonly signal: AbortSignal;
}

/** The state of a key in the cluster. `unread`: it exists, but its value was not kept. */
export type LiveState = LiveKey | 'absent' | 'unread';

/** The keys are encoded by {@link keyText}. All others of the backup have the same value and lease in the cluster. */
export type DifferingKeys = ReadonlyMap<string, LiveState>;

export type Narrowing =
  | { readonly kind: 'narrowed'; readonly keys: DifferingKeys }
  | { readonly kind: 'too-many' }
  /** The plan must read every key. */
  | { readonly kind: 'unknown' };

export async function findDifferingKeys(request: NarrowingRequest): Promise<Narrowing> {
  if (!(await hasManyKeys(request))) return { kind: 'unknown' };
  try {
    return await compareRange(request);
  } catch (error) {
    // Reads of single keys need neither a permission for the whole range, nor a revision that stays.
    const isOnlyForRanges = error instanceof WardenError && (error.code === 'permission-denied' || error.code === 'revision-compacted');
    if (isOnlyForRanges) return { kind: 'unknown' };
    throw error;
  }
}

async function hasManyKeys({ backup, range, signal }: NarrowingRequest): Promise<boolean> {
  let keys = 0;
  for await (const _ of backup.keys(range, signal)) {
    keys += 1;
    if (keys >= MIN_KEYS) return true;
  }
  return false;
}

async function compareRange({ backup, live, range, own, maxChanges, signal }: NarrowingRequest): Promise<Narrowing> {
  const keys = new Map<string, LiveState>();
  let changes = 0;
  let keptBytes = 0;
  async function keep({ createRevision, modRevision, lease, value: readValue }: SideKey): Promise<LiveState> {
    if (keptBytes >= MAX_KEPT_BYTES) return 'unread';
    // The value is part of a larger buffer, which must not stay in memory.
    const value = Buffer.from(await readValue(signal));
    keptBytes += value.length;
    return { createRevision, modRevision, lease, value };
  }

  const options = { range, own, sameHistory: false, counts: noDifferences(), signal };
  for await (const { key, before, after } of differences(backup, live, options)) {
    if (before === undefined) continue;
    keys.set(keyText(key), after === undefined ? 'absent' : await keep(after));
    // A key with another lease may still have the same value.
    if (after === undefined || after.lease === before.lease) changes += 1;
    if (changes > maxChanges) return { kind: 'too-many' };
    const otherLeases = keys.size - changes;
    if (otherLeases > maxChanges) return { kind: 'unknown' };
  }
  return { kind: 'narrowed', keys };
}
