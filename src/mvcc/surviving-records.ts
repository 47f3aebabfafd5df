/** Reads the records that are left in a damaged database, and finds the holes between them. */
import type { Bolt, SurvivingPage } from '../boltdb/bolt.ts';
import { recordProblem } from './continuity.ts';
import { notEtcd } from './errors.ts';
import { type KeyValue, parseKeyValue } from './key-value.ts';
import type { RawRecord, RecordSource } from './records.ts';
import { encodeRevision, isRevision, isTombstone, mainOf, subOf } from './revision.ts';

/** A range of revisions in which records are missing. */
export interface Hole {
  readonly from: bigint;
  /** Undefined if no record follows. */
  readonly to: bigint | undefined;
  /** An estimate from the size of the other pages. */
  readonly records: number;
}

export interface SurvivingRecords extends RecordSource {
  /** Complete after a pass over all records. */
  holes(): readonly Hole[];
}

export interface SurvivalRules {
  /** Above it, revisions have no gaps. */
  readonly compactRevision: bigint;
  /** Rejects a put that looks intact. */
  readonly isWrong?: (record: KeyValue) => boolean;
}

/** bbolt fills a branch of 4 KiB with about this many revisions. */
const CHILDREN_PER_BRANCH = 110;

/** @throws WardenError `bolt-damaged`, `not-etcd` if the root bucket is unusable */
export async function openSurvivingRecords(db: Bolt, rules: SurvivalRules, signal: AbortSignal): Promise<SurvivingRecords> {
  const bucket = await db.bucket('key', signal);
  if (bucket === undefined) throw notEtcd('bucket "key" is missing');
  let finder = new HoleFinder(rules);
  return {
    holes: () => finder.holes(),
    async *records({ from = 0n } = {}) {
      finder = new HoleFinder(rules);
      const start = from > 0n ? encodeRevision({ main: from, sub: 0n, tombstone: false }) : undefined;
      for await (const page of bucket.survivingPages(start, signal)) {
        const records = finder.take(page).filter(({ key }) => mainOf(key) >= from);
        if (records.length > 0) yield records;
      }
    },
  };
}

/** @returns undefined unless the record is as etcd writes it */
export function parseIntactRecord({ key, value }: RawRecord): KeyValue | undefined {
  if (!isRevision(key)) return undefined;
  try {
    const record = parseKeyValue(value);
    return recordProblem(record, mainOf(key), isTombstone(key), value.length === 0) === undefined ? record : undefined;
  } catch {
    return undefined;
  }
}

interface OpenHole {
  readonly from: bigint;
  to: bigint | undefined;
  /** The depth of each lost page. */
  readonly depths: number[];
  dropped: number;
}

class HoleFinder {
  readonly #rules: SurvivalRules;
  readonly #holes: OpenHole[] = [];
  #open: OpenHole | undefined;
  #last = { main: 1n, sub: 0n };
  #seen = { leaves: 0, records: 0, depth: 0 };
  #revisions = 0;

  constructor(rules: SurvivalRules) {
    this.#rules = rules;
  }

  /** @returns the records of the page that can be trusted */
  take({ entries, range, depth }: SurvivingPage): RawRecord[] {
    const parsed = entries?.map(parseIntactRecord);
    // One broken record shows that the page is torn, and the records before it may end in old bytes too.
    if (entries === undefined || parsed!.includes(undefined)) {
      this.#openHole(range.lower !== undefined && isRevision(range.lower) ? mainOf(range.lower) : this.#last.main).depths.push(depth);
      return [];
    }
    this.#seen = { leaves: this.#seen.leaves + 1, records: this.#seen.records + entries.length, depth };
    return entries.filter(({ key }, i) => {
      const isWrong = !isTombstone(key) && this.#rules.isWrong?.(parsed![i]!) === true;
      this.#advance(mainOf(key), subOf(key), isWrong);
      return !isWrong;
    });
  }

  holes(): Hole[] {
    const { leaves, records, depth: leafDepth } = this.#seen;
    return this.#holes.map(({ from, to, depths, dropped }) => {
      const lostLeaves = depths.reduce((sum, depth) => sum + CHILDREN_PER_BRANCH ** Math.max(0, leafDepth - depth), 0);
      // A transaction writes several records in one revision.
      const span = to === undefined ? Infinity : Math.ceil(((Number(to - from) + 1) * records) / Math.max(1, this.#revisions));
      const estimate = depths.length + dropped === 0 ? span : dropped + Math.ceil((lostLeaves * records) / Math.max(1, leaves));
      return { from, to, records: Math.min(span, estimate) };
    });
  }

  #advance(main: bigint, sub: bigint, isWrong: boolean): void {
    const { compactRevision } = this.#rules;
    const last = this.#last;
    const isNext = sub === 0n ? main === last.main + 1n || main === compactRevision + 1n : main === last.main && sub === last.sub + 1n;
    // An old version of a page fits its parent, but lacks the records that were added later.
    if (main > compactRevision && !isNext) this.#openHole(last.main);
    if (main !== last.main) this.#revisions += 1;
    this.#last = { main, sub };
    if (isWrong) this.#openHole(main).dropped += 1;
    else if (this.#open !== undefined) {
      this.#open.to = sub === 0n && main > this.#open.from ? main - 1n : main;
      this.#open = undefined;
    }
  }

  #openHole(from: bigint): OpenHole {
    if (this.#open === undefined) this.#holes.push((this.#open = { from, to: undefined, depths: [], dropped: 0 }));
    return this.#open;
  }
}
