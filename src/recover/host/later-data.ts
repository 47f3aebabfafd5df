/** Between two runs, an operator may have started the new member, or restored other data. A journal does not show that. */
import { newestBackupOf } from '../../changes/newest-point.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { readAttempts } from '../../platform/attempts/read.ts';
import { inspectMemberData } from '../../restore/from-member/inspect.ts';
import { readDiskCopy } from '../../restore/loss/copies.ts';
import { listStoredData, readStoredCopies } from '../../restore/loss/stored.ts';
import type { DataCopy } from '../../restore/loss/compare.ts';
import type { RecoverContext } from '../context.ts';
import { listsOnly } from '../decide/join.ts';
import { withRecords } from '../history.ts';
import type { SavedJournal } from '../journal.ts';
import { locateOldData } from './old-data.ts';

/** Returns the data in the member's directory if it is neither the old data nor that of the run's cluster. */
export async function readForeignData(journal: SavedJournal, { signal }: RecoverContext): Promise<DataCopy[]> {
  const content = await identifyContent(journal);
  const isDetached = content === 'new' && journal.mode === 'join' && (await isOnlyMember(journal, signal));
  return content === 'foreign' || isDetached ? [await readDiskCopy(journal.member, signal)] : [];
}

async function isOnlyMember({ member }: SavedJournal, signal: AbortSignal): Promise<boolean> {
  const disk = await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined);
  signal.throwIfAborted();
  return listsOnly(member.name, disk?.summary.members ?? []);
}

/** Returns what is given up if a run is taken back that has not opened its member to clients. */
export async function readUnexpectedData(journal: SavedJournal, context: RecoverContext): Promise<DataCopy[]> {
  return [...(await readUnexpectedDisk(journal, context)), ...(await readUnexpectedBackup(journal, context))];
}

/** The daemon backs up a new member that an operator has started. After the take-back, that backup no longer counts. */
async function readUnexpectedBackup({ successor }: SavedJournal, { inputs, signal }: RecoverContext): Promise<DataCopy[]> {
  const { catalog } = inputs;
  if (catalog === undefined || successor === undefined) return [];
  const backup = newestBackupOf(catalog, successor);
  if (backup === undefined) return [];
  return readStoredCopies(await listStoredData(catalog, inputs, signal), [backup], signal);
}

async function readUnexpectedDisk(journal: SavedJournal, context: RecoverContext): Promise<DataCopy[]> {
  const content = await identifyContent(journal);
  if (content === 'old') return [];
  const disk = await readDiskCopy(journal.member, context.signal);
  const builtAt = content === 'new' && journal.mode === 'rebuild' ? journal.restoreRecord?.revision : undefined;
  if (builtAt !== undefined && (await hasNoClientWrite(disk, BigInt(builtAt), context))) return [];
  return [disk];
}

/** `old`: the directory has the data that the run found, or none. */
async function identifyContent(journal: SavedJournal): Promise<'old' | 'new' | 'foreign'> {
  const { member, successor } = journal;
  const { current } = await readAttempts(member);
  if (current === undefined) return 'old';
  if (successor !== undefined && current.clusterId === successor) return 'new';
  return member.hasData && (await locateOldData(journal)) === undefined ? 'old' : 'foreign';
}

/** @returns false if that cannot be shown */
async function hasNoClientWrite({ history, records }: DataCopy, after: bigint, { cluster, signal }: RecoverContext): Promise<boolean> {
  if (records.kind !== 'database' || history.unapplied !== 0) return false;
  const isOwn = ownKeys(cluster.keyPrefix);
  const from = encodeRevision({ main: after + 1n, sub: 0n, tombstone: false });
  const isUnused = await withRecords(records.path, signal, async (bucket) => {
    for await (const batch of bucket.batches({ from, signal })) {
      if (batch.some(({ value }) => !isOwn(keyOf(value)))) return false;
    }
    return true;
  });
  return isUnused === true;
}
