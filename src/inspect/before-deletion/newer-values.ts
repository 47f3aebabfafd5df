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

/** A key that the backup lacks counts too, unless it had a lease. */
export async function findNewerValues(past: Past, query: NewerValuesQuery): Promise<NewerValues | undefined> {
  const { stored, own, signal } = query;
  const revision = BigInt(stored.backup.manifest.revision);
  const added = new Map(query.added.map((change) => [keyText(change.entry.key), change]));
  const filter = { from: revision + 1n, includesLeased: true };
  const search = await KeySearch.start(past.live, { ranges: [stored.range], own, last: undefined }, signal);
  if (!search.deleted.isFull) await search.readStored(past, filter, signal);
  const deleted = search.deleted.choose(filter).keys.filter(({ key, put }) => put.lease === 0n || added.has(keyText(key)));
  const written = deleted.filter(({ put }) => put.main > revision);
  const isSameSize = ({ key, put }: DeletedKey): boolean => added.get(keyText(key))?.revision.valueBytes === put.valueBytes;
  const differing = written.filter((each) => !isSameSize(each));
  const newer = [...differing, ...(await findChanged(past, written.filter(isSameSize).slice(0, MAX_CHANGES), added, query))];
  if (newer.length === 0) return undefined;
  const began = deleted.findLast(({ key }) => added.has(keyText(key)))?.by ?? newer.at(-1)!.by;
  const from = groupDeletions(deleted).find(({ first }) => first <= began)!.first;
  return { keys: newer.length, example: newer[0]!.key, from: from === deleted[0]!.by ? undefined : from };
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
