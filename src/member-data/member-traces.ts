/**
 * Finds the members of a cluster in a data directory whose database is damaged or missing. `initial-cluster` is no
 * substitute: it lacks every member that joined later, and on the first node of kubeadm that is all of them.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { openEachMeta } from '../boltdb/bolt.ts';
import { type DataPaths, walDirectoryOf } from '../local-data/data-dir.ts';
import { readStoredMembers, type StoredMember } from '../mvcc/members.ts';
import { readMembership } from './log-membership.ts';
import { readRaftLog } from './raft-log.ts';
import { type MembersAtIndex, readSnapMembers } from './snap-members.ts';

const BEFORE_FIRST_ENTRY: MembersAtIndex = { members: [], index: 0 };

/**
 * @returns an empty list if no file names them. If the raft log is damaged too, the list can be out of date.
 * @throws only when the signal aborts
 */
export async function traceMembers(paths: DataPaths, signal: AbortSignal): Promise<readonly StoredMember[]> {
  const snapDirectory = join(paths.dataDir, 'member', 'snap');
  const inDatabase = await readFromAnyTree(join(snapDirectory, 'db'), signal).catch(() => []);
  if (inDatabase.length > 0) return inDatabase;

  const base = (await readNewestSnap(snapDirectory, signal)) ?? BEFORE_FIRST_ENTRY;
  const members = await applyLog(base, walDirectoryOf(paths), signal).catch(() => base.members);
  signal.throwIfAborted();
  return members;
}

/** The members have a bucket of their own, which survives most damage. */
function readFromAnyTree(database: string, signal: AbortSignal): Promise<readonly StoredMember[]> {
  return withFile(database, async (file) => {
    for (const tree of await openEachMeta(file, signal)) {
      const stored = await readStoredMembers(tree, signal).catch(() => undefined);
      if (stored !== undefined) return stored.members;
    }
    return [];
  });
}

async function readNewestSnap(directory: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
  const names = await readdir(directory).catch(() => []);
  const oldestFirst = names.filter((name) => name.endsWith('.snap')).toSorted();
  for (const name of oldestFirst.toReversed()) {
    const found = await readSnapMembers(join(directory, name), signal).catch(() => undefined);
    if (found !== undefined && found.members.length > 0) return found;
  }
  return undefined;
}

async function applyLog(base: MembersAtIndex, walDirectory: string, signal: AbortSignal): Promise<readonly StoredMember[]> {
  const log = await readRaftLog(walDirectory, base.index, signal);
  const continuesBase = typeof log !== 'string' && log.first === base.index + 1;
  if (!continuesBase) return base.members;
  const { members } = await readMembership(log, base.members, signal);
  return members;
}
