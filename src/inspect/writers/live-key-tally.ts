/** Estimates from the live keys who wrote how much: etcd counts the writes to each key since its creation. */
import { type LiveLimits, type LiveScanResult, readLiveData } from '../../etcd/kv/live-data.ts';
import type { LiveRangeBounds } from '../../etcd/kv/live-range.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import { Groups, PREFIX_DEPTH, prefixOf } from '../summary.ts';
import { type Levels, type Origin, originOf, Origins } from './origin.ts';

export interface LiveKeyCounts {
  readonly keys: number;
  readonly bytes: number;
  /** The number of writes since each key was created. */
  readonly writes: number;
  /** An estimate that assumes every write to a key was as large as the last one. */
  readonly writtenBytes: number;
}

export interface LiveKeyRow extends LiveKeyCounts {
  /** All writes to a key are attributed to the client that wrote it last. Undefined for the row that merges many small origins. */
  readonly origin: Origin | undefined;
}

export interface LiveKeySummary {
  /** Sorted by written bytes, largest first. */
  readonly rows: readonly LiveKeyRow[];
  readonly total: LiveKeyCounts;
}

const NONE: LiveKeyCounts = { keys: 0, bytes: 0, writes: 0, writtenBytes: 0 };

export class LiveKeyTally {
  readonly #origins: Origins;
  readonly #groups = new Groups(NONE, ({ writtenBytes }) => writtenBytes);

  constructor(levels: Levels) {
    this.#origins = new Origins(levels);
  }

  /** @param keys the number of keys that this sampled key represents */
  take({ key, value, version }: KeyValue, keys = 1): void {
    const bytes = (key.length + value.length) * keys;
    const versions = Number(version);
    this.#groups.add(this.#origins.of(key, value).name, { keys, bytes, writes: versions * keys, writtenBytes: versions * bytes });
  }

  addAll(other: LiveKeyTally): void {
    for (const { name, counts } of other.#groups.result().groups) this.#groups.add(name, counts);
  }

  result(): LiveKeySummary {
    const { groups, total } = this.#groups.result();
    return {
      rows: groups.map(({ name, counts }) => ({ origin: name === undefined ? undefined : originOf(name), ...rounded(counts) })),
      total: rounded(total),
    };
  }
}

/** Rounds the counts, because a sample can represent a fractional number of keys. */
function rounded({ keys, bytes, writes, writtenBytes }: LiveKeyCounts): LiveKeyCounts {
  return { keys: Math.round(keys), bytes: Math.round(bytes), writes: Math.round(writes), writtenBytes: Math.round(writtenBytes) };
}

export interface ReadLiveKeysOptions {
  readonly levels: Levels;
  /** The limits apply to all ranges together. */
  readonly limits: LiveLimits;
  readonly ranges: readonly LiveRangeBounds[];
}

/**
 * Tallies the live keys of one member.
 * @throws WardenError `permission-denied`, or the reason why the member does not respond
 */
export async function tallyLiveKeys(
  access: ClusterAccess,
  endpoint: string,
  { levels, limits, ranges }: ReadLiveKeysOptions,
  signal: AbortSignal,
): Promise<{ readonly tally: LiveKeyTally; readonly amount: LiveScanResult }> {
  const deadlineMs = performance.now() + limits.maxMs;
  const all = new LiveKeyTally(levels);
  let amount: LiveScanResult = { keys: 0, bytes: 0, whole: true, missed: 0 };
  for (const bounds of ranges) {
    let own = all;
    const reading = {
      prefixOf: (key: Buffer) => prefixOf(key, Math.min(PREFIX_DEPTH, levels.depth), levels.separator),
      begin: () => {
        own = new LiveKeyTally(levels);
        return (...found: Parameters<LiveKeyTally['take']>) => own.take(...found);
      },
      limits: { ...limits, maxMs: Math.max(0, deadlineMs - performance.now()) },
      bounds,
    };
    const { keys, bytes, whole, missed } = await readLiveData(access, endpoint, reading, signal);
    all.addAll(own);
    amount = { keys: amount.keys + keys, bytes: amount.bytes + bytes, whole: amount.whole && whole, missed: amount.missed + missed };
  }
  return { tally: all, amount };
}
