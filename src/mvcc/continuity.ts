/**
 * Checks that the change history of a database is continuous, because the file structure does not reveal a missing
 * change.
 *
 * Above the compact revision, revisions have no gaps, and the changes within each revision are numbered from 0. For
 * each key, version v follows v-1 with the same create revision, version 1 follows nothing or a deletion, and a
 * deletion follows an existing key. At or below the compact revision, a key has one record, or several during a
 * compaction. Those records are checked only individually, and as the base for later changes.
 */
import { digestKey } from './key-table.ts';
import { historyBroken } from './errors.ts';
import { createKeyFold, type FoldRules } from './key-fold.ts';
import { type KeyValue, parseKeyValue } from './key-value.ts';
import { isTombstone, mainOf, subOf } from './revision.ts';
import type { RecordSource } from './records.ts';
import type { DigestOptions } from './state.ts';

/**
 * Reads all records, in two passes if the database was compacted. Error messages never show keys, which may be
 * secrets.
 * @param compactRevision scheduled or finished; 0n when nothing was compacted
 * @returns the number of records
 * @throws WardenError `history-broken`, `not-etcd`
 */
export async function checkContinuity(source: RecordSource, compactRevision: bigint, options: DigestOptions = {}): Promise<number> {
  const { seed = 0, digest = digestKey, signal, scratch, limitBytes } = options;
  const out = new Uint32Array(2);
  const fold = createKeyFold(versionChainRules(compactRevision), { scratch, limitBytes });

  /**
   * Relative to the compact revision, revisions are small numbers, even after a restore that bumped them. Older
   * revisions can be more than 2^53 away and are rounded, so different revisions may compare equal, but equal revisions
   * never compare different.
   */
  function relative(revision: bigint): number {
    return Number(revision - compactRevision);
  }

  function push({ key, createRevision, version }: KeyValue, main: bigint, tombstone: boolean): void {
    digest(key, seed, out);
    fold.push(out[0]!, out[1]!, relative(main), tombstone ? 0 : relative(createRevision), tombstone ? 0 : Number(version));
  }

  try {
    const follows = createSequenceCheck(compactRevision);
    let count = 0;
    for await (const batch of source.records({ signal })) {
      for (const { key, value } of batch) {
        const [main, tombstone, record] = [mainOf(key), isTombstone(key), parseKeyValue(value)];
        const problem = follows(main, subOf(key)) ?? recordProblem(record, main, tombstone, value.length === 0 && main <= compactRevision);
        if (problem !== undefined) throw broken(main, problem);
        count += 1;
        if (main > compactRevision) push(record, main, tombstone);
      }
      await fold.settle();
    }
    // The second pass finds the predecessor of each key's first change above the compact revision. Only those keys are tracked.
    if (compactRevision > 0n) {
      bases: for await (const batch of source.records({ signal })) {
        for (const { key, value } of batch) {
          const main = mainOf(key);
          if (main > compactRevision) break bases;
          push(parseKeyValue(value), main, isTombstone(key));
        }
        await fold.settle();
      }
    }
    await fold.finish();
    return count;
  } finally {
    await fold.close();
  }
}

/**
 * Checks a single record.
 * @param allowBumpMarker allows the empty value that `--bump-revision` leaves at the compact revision
 * @returns the problem, or undefined
 */
export function recordProblem(record: KeyValue, main: bigint, tombstone: boolean, allowBumpMarker: boolean): string | undefined {
  const { key, createRevision, modRevision, version, value, lease } = record;
  if (allowBumpMarker && !tombstone) return undefined;
  if (key.length === 0) return 'it has no key';
  if (tombstone) {
    const bare = createRevision === 0n && modRevision === 0n && version === 0n && lease === 0n && value.length === 0;
    return bare ? undefined : 'it is a deletion, but has more than a key';
  }
  if (modRevision !== main) return `its value has mod revision ${modRevision}`;
  if (createRevision < 1n || createRevision > modRevision) return `its key cannot have been created at revision ${createRevision}`;
  if (version < 1n || (version === 1n) !== (createRevision === modRevision))
    return `it is version ${version} of a key that was created at revision ${createRevision}`;
  return undefined;
}

/** Returns a function that checks whether each record may follow the one before it. */
function createSequenceCheck(compactRevision: bigint): (main: bigint, sub: bigint) => string | undefined {
  // The first write to an empty store has revision 2.
  const start = compactRevision > 1n ? compactRevision : 1n;
  let [main, sub] = [-1n, 0n];
  return (nextMain, nextSub) => {
    const [before, beforeSub] = [main, sub];
    [main, sub] = [nextMain, nextSub];
    if (main <= compactRevision) {
      return main > before || (main === before && sub > beforeSub) ? undefined : 'there are two records of this change';
    }
    const since = before > start ? before : start;
    if (sub === 0n ? main === since + 1n : main === before && sub === beforeSub + 1n) return undefined;
    if (main === before) return `its change ${sub} follows change ${beforeSub}`;
    return main === since + 1n ? `its first change is ${sub}` : `the previous revision is ${since}`;
  };
}

/**
 * Columns per key: the first change above the compact revision, and the latest change so far. After the second pass,
 * LAST holds the predecessor of the first change.
 */
const FIRST_MAIN = 0;
const FIRST_CREATE = 1;
const FIRST_VERSION = 2;
const LAST_CREATE = 3;
const LAST_VERSION = 4;
const BASE_SEEN = 5;
const COLUMNS = 6;

/** Version 0 means a deletion, or a key without any record. */
function versionChainRules(compactRevision: bigint): FoldRules {
  function checkLink(main: number, create: number, version: number, beforeCreate: number, beforeVersion: number): void {
    const revision = compactRevision + BigInt(main);
    if (version === 0 && beforeVersion === 0) throw broken(revision, 'it deletes a key that does not exist');
    if (version === 0) return;
    if (version === 1 ? beforeVersion !== 0 : version !== beforeVersion + 1)
      throw broken(revision, `version ${version} of its key follows ${beforeVersion === 0 ? 'nothing' : `version ${beforeVersion}`}`);
    if (version > 1 && create !== beforeCreate) {
      const created = [create, beforeCreate].map((each) => compactRevision + BigInt(each));
      throw broken(revision, `its key was created at revision ${created[0]}, but the previous version at ${created[1]}`);
    }
  }
  return {
    columns: COLUMNS,
    apply(table, high, low, main, create, version) {
      const slot = main > 0 ? table.claim(high, low) : table.find(high, low);
      if (slot === -1) return;
      const { values } = table;
      const at = slot * COLUMNS;
      if (main <= 0) values[at + BASE_SEEN] = 1;
      else if (values[at + FIRST_MAIN] === 0) {
        values[at + FIRST_MAIN] = main;
        values[at + FIRST_CREATE] = create;
        values[at + FIRST_VERSION] = version;
      } else checkLink(main, create, version, values[at + LAST_CREATE]!, values[at + LAST_VERSION]!);
      values[at + LAST_CREATE] = create;
      values[at + LAST_VERSION] = version;
    },
    finish({ values, slots }) {
      for (let at = 0; at < slots * COLUMNS; at += COLUMNS) {
        const main = values[at + FIRST_MAIN]!;
        if (main === 0) continue;
        const base = values[at + BASE_SEEN] === 1 ? values[at + LAST_VERSION]! : 0;
        checkLink(main, values[at + FIRST_CREATE]!, values[at + FIRST_VERSION]!, values[at + LAST_CREATE]!, base);
      }
    },
  };
}

function broken(revision: bigint, reason: string): Error {
  return historyBroken(`the change at revision ${revision} is invalid: ${reason}`);
}
