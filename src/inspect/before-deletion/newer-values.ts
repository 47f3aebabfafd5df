/** Finds the missing keys whose last value is newer than a backup. */
import { keyText } from '../../etcd/kv/keys-client.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { type Change, MAX_CHANGES } from '../put/plan.ts';
import type { KeyDirectory } from '../types.ts';
import type { DeletedKey } from './deleted-keys.ts';
import { groupDeletions } from './deletion-groups.ts';
import { KeySearch } from './key-search.ts';
import { type LastValuesRequest, readLastValues } from './last-values.ts';
import { type Past, type StoredPast, withBackupKeys } from './past.ts';

export interface NewerValuesQuery {
  /** Its `backup` is the one that would be written. */
  readonly stored: StoredPast;
  readonly directory: KeyDirectory;
  /** The keys of the backup that the cluster lacks. */
  readonly added: readonly Change[];
  readonly own: (key: Buffer) => boolean;
  readonly scratch: Scratch;
  readonly signal: AbortSignal;
}

export interface NewerValues {
  readonly keys: number;
  readonly example: Buffer;
  /** The revision at which the deletion of the added keys began. Undefined if the newest deletion is all of it. */
  readonly from: bigint | undefined;
}

/** A key that the backup lacks counts too, if it had no lease and was lost with the added keys. */
export async function findNewerValues(past: Past, query: NewerValuesQuery): Promise<NewerValues | undefined> {
  const { stored, own, signal } = query;
  const revision = BigInt(stored.backup.manifest.revision);
  const added = new Map(query.added.map((change) => [keyText(change.entry.key), change]));
  const filter = { from: revision + 1n, includesLeased: true };
  const search = await KeySearch.start(past.live, { ranges: [stored.range], own, last: undefined }, signal);
  if (!search.deleted.isFull) await search.readStored(past, filter, signal);
  const isAdded = ({ key }: DeletedKey): boolean => added.has(keyText(key));
  const deleted = search.deleted.choose(filter).keys.filter((each) => each.put.lease === 0n || isAdded(each));
  const loss = lossOf(deleted, isAdded);
  if (loss === undefined) return undefined;
  const written = loss.keys.filter(({ put }) => put.main > revision);
  const isSameSize = ({ key, put }: DeletedKey): boolean => added.get(keyText(key))?.revision.valueBytes === put.valueBytes;
  const differing = written.filter((each) => !isSameSize(each));
  const newer = [...differing, ...(await findChanged(past, written.filter(isSameSize).slice(0, MAX_CHANGES), added, query))];
  if (newer.length === 0) return undefined;
  return { keys: newer.length, example: newer[0]!.key, from: loss.from === deleted[0]!.by ? undefined : loss.from };
}

interface Loss {
  /** The added keys, and the others that existed when those were deleted. A queue's other jobs do not belong to it. */
  readonly keys: readonly DeletedKey[];
  /** The first revision to undo. */
  readonly from: bigint;
}

/** @param deleted newest first */
export function lossOf(deleted: readonly DeletedKey[], isAdded: (deleted: DeletedKey) => boolean): Loss | undefined {
  const [newest, oldest] = [deleted.find(isAdded)?.by, deleted.findLast(isAdded)?.by];
  if (newest === undefined || oldest === undefined) return undefined;
  const began = oldest === newest ? oldest : groupDeletions(deleted).find(({ first }) => first <= oldest)!.first;
  const keys = deleted.filter((each) => isAdded(each) || (each.by >= began && each.put.createRevision < newest));
  // What was deleted before the deletion of a whole range is more likely finished work than a part of the accident.
  const endsWithRange = deleted.filter(({ by }) => by === newest).length > 1;
  return { keys, from: endsWithRange ? newest : began };
}

/** Clients often write the same value again. */
async function findChanged(
  past: Past,
  keys: readonly DeletedKey[],
  added: ReadonlyMap<string, Change>,
  { stored, directory, scratch, signal }: NewerValuesQuery,
): Promise<DeletedKey[]> {
  const withBackup: LastValuesRequest['withBackup'] = (backup, read) =>
    withBackupKeys(backup, stored, (opened) => read(opened.directory), signal);
  const values = await readLastValues(keys, { past, range: stored.range, scratch, withBackup, skipsTerminating: false, signal });
  const changed: DeletedKey[] = [];
  try {
    for (const deleted of keys) {
      const { entry, revision } = added.get(keyText(deleted.key))!;
      const last = (await values.find(deleted.key, signal))!;
      const value = await values.value(last, last.revisions[0]!, signal);
      if (!value.equals(await directory.value(entry, revision, signal))) changed.push(deleted);
    }
    return changed;
  } finally {
    await values.close();
  }
}
