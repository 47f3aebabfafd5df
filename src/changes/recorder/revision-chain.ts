/**
 * Turns watch responses into records, and proves that none is missing. Every etcd revision has at least one event, so
 * the revisions must be contiguous.
 */
import type { WatchResponse, WatchEvent } from '../../etcd/transport/watch-parser.ts';
import { encodeKeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { encodeEarlier, encodeRecord, type FirstRecord, MAX_REPLAYED_REVISIONS, PREFIX, Tail, TAIL_REVISIONS } from '../segments/frames.ts';

/** Why the contiguous range of revisions ended after `last`. */
export interface Break {
  readonly reason:
    /** Events were lost: `next` arrived instead of the revision after `last`. */
    | 'jump'
    /** etcd has compacted the revisions after `last`. The watch can restart at `next`. */
    | 'compacted'
    /** This is a different cluster, or the cluster was rolled back to an earlier state. */
    | 'other-history'
    /** The local directory has reached its size limit. */
    | 'folder-full';
  readonly last: bigint;
  readonly next: bigint;
  /** At revision `next`, the member has a different change than the change log. */
  readonly differs?: boolean;
}

export interface ChainBatch {
  /** Segment entries up to a complete revision. Empty if no revision is complete yet. */
  readonly entries: readonly Buffer[];
  readonly records: number;
  readonly last: bigint;
  readonly leases: readonly bigint[];
  readonly broken: Break | undefined;
  /** The watch requested compacted revisions. The caller must start a new watch. */
  readonly restartWatch?: boolean;
}

export class RevisionChain {
  readonly #clusterId: bigint;
  #last: bigint;
  /** The revision being received. This and the following fields track the response that is still incomplete. */
  #revision: bigint;
  #sub = 0n;
  #entries: Buffer[] = [];
  #records = 0;
  readonly #leases = new Set<bigint>();
  readonly #tail: Tail;
  /** The first record of each revision that is not committed to the tail yet. */
  #firsts: FirstRecord[] = [];
  /** The last already recorded revision that a new watch has replayed. Undefined once new revisions have arrived. */
  #compared: bigint | undefined = 0n;
  /** Revisions before this one are compacted. */
  #oldest = 1n;
  #hasMatch = false;

  /**
   * @param last the newest revision that is already recorded
   * @param tail the last changes in the change log
   */
  constructor(clusterId: bigint, last: bigint, tail = new Tail('')) {
    this.#clusterId = clusterId;
    this.#last = last;
    this.#revision = last;
    this.#tail = tail;
  }

  /** The revision at which a watch must start to show that the cluster still has the recorded changes. */
  get from(): bigint {
    const wanted = this.#tail.firstAfter(this.#last - MAX_REPLAYED_REVISIONS) ?? this.#last - BigInt(TAIL_REVISIONS) + 1n;
    const from = wanted > this.#oldest ? wanted : this.#oldest;
    if (from <= this.#last) return from;
    // A watch that starts after the newest revision gets no progress notification from etcd until the next change.
    return this.#oldest <= this.#last + 1n ? this.#last : this.#last + 1n;
  }

  get last(): bigint {
    return this.#last;
  }

  /** Whether a replayed change was the same as a known one. */
  get hasMatch(): boolean {
    return this.#hasMatch;
  }

  /** Call this before starting a new watch. The previous watch may have stopped in the middle of a revision. */
  restart(): void {
    this.#clear();
    this.#compared = 0n;
  }

  /** Consumes a watch response. Any data that is kept is copied. */
  take(response: WatchResponse): ChainBatch {
    const { clusterId, revision, canceled, compactRevision, created, events, fragment } = response;
    if (clusterId !== this.#clusterId || (revision < this.#last && !canceled && !created))
      return this.#end({ reason: 'other-history', last: this.#last, next: revision });
    if (canceled && compactRevision > 0n && compactRevision <= this.#last + 1n) {
      this.#tail.forget(compactRevision);
      this.#oldest = compactRevision + 1n;
      return { ...this.#nothing(), restartWatch: true };
    }
    if (canceled && compactRevision > 0n) return this.#end({ reason: 'compacted', last: this.#last, next: compactRevision });
    for (const event of events) {
      const broken = this.#event(event);
      if (broken !== undefined) return this.#end(broken);
    }
    // A revision can continue in the next fragment.
    return fragment ? this.#nothing() : this.#complete();
  }

  #event({ deleted, record }: WatchEvent): Break | undefined {
    const { key, modRevision, lease } = parseKeyValue(record);
    if (modRevision <= this.#last) return this.#compare(modRevision, { deleted, record });
    if (this.#compared !== undefined) {
      // Readers of the change log compare these fingerprints with what they have read so far.
      const earlier = this.#tail.records;
      if (earlier.length > 0) this.#entries.push(encodeEarlier(earlier));
      this.#compared = undefined;
    }
    if (modRevision !== this.#revision) {
      if (modRevision !== this.#revision + 1n) return { reason: 'jump', last: this.#revision, next: modRevision };
      this.#revision = modRevision;
      this.#sub = 0n;
    }
    const revision = encodeRevision({ main: modRevision, sub: this.#sub, tombstone: deleted });
    const entry = encodeRecord(revision, deleted ? encodeKeyValue({ ...EMPTY, key }) : record);
    this.#entries.push(entry);
    if (this.#sub === 0n) this.#firsts.push({ main: modRevision, key: revision, value: entry.subarray(PREFIX + revision.length) });
    this.#records += 1;
    this.#sub += 1n;
    if (lease !== 0n) this.#leases.add(lease);
    return undefined;
  }

  /** Old etcd releases can send events twice, so each revision is compared only once. */
  #compare(main: bigint, event: WatchEvent): Break | undefined {
    // etcd may have only part of the revision at which it compacted.
    if (this.#compared === undefined || main <= this.#compared || main < this.#oldest) return undefined;
    this.#compared = main;
    const first = firstRecordOf(event);
    if (this.#tail.contradicts(first)) return { reason: 'other-history', last: this.#last, next: main, differs: true };
    this.#hasMatch ||= this.#tail.has(main);
    this.#tail.add([first]);
    return undefined;
  }

  #complete(): ChainBatch {
    const batch = { entries: this.#entries, records: this.#records, last: this.#revision, leases: [...this.#leases], broken: undefined };
    this.#last = this.#revision;
    this.#tail.add(this.#firsts);
    this.#clear();
    return batch;
  }

  #nothing(): ChainBatch {
    return { entries: [], records: 0, last: this.#last, leases: [], broken: undefined };
  }

  #end(broken: Break): ChainBatch {
    this.#clear();
    return { ...this.#nothing(), broken };
  }

  #clear(): void {
    this.#revision = this.#last;
    this.#sub = 0n;
    this.#entries = [];
    this.#records = 0;
    this.#firsts = [];
    this.#leases.clear();
  }
}

/** Returns the record that etcd's database has for this event, if it is the first of its revision. */
export function firstRecordOf({ deleted, record }: WatchEvent): FirstRecord {
  const { key, modRevision: main } = parseKeyValue(record);
  const value = deleted ? encodeKeyValue({ ...EMPTY, key }) : Buffer.from(record);
  return { main, key: encodeRevision({ main, sub: 0n, tombstone: deleted }), value };
}

const EMPTY = { createRevision: 0n, modRevision: 0n, version: 0n, value: Buffer.alloc(0), lease: 0n, unknown: [] } as const;
