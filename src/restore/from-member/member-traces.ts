/**
 * Finds the members of a cluster in a data directory whose database is damaged or missing. `initial-cluster` is no
 * substitute: it lacks every member that joined later, and on the first node of kubeadm that is all of them.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { findMemberDirectory } from '../../data-dir/moved-away.ts';
import { withFile } from '../../archive/file-access.ts';
import { type Bolt, openEachMeta } from '../../boltdb/bolt.ts';
import { type DataPaths, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { readMetaBucket } from '../../mvcc/head.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { appliedIn } from './inspect.ts';
import { findLostLogEnd } from './log-end.ts';
import { readMembership } from './log-membership.ts';
import { readRaftLog } from './raft-log.ts';
import { type MembersAtIndex, readSnapMembers } from './snap-members.ts';

const BEFORE_FIRST_ENTRY: MembersAtIndex = { members: [], index: 0 };

export interface TracedMembers {
  /** Empty if no file names them. */
  readonly members: readonly StoredMember[];
  /** False if a part of the raft log is lost, so that later changes can be missing. */
  readonly isCurrent: boolean;
}

/** @throws only when the signal aborts */
export async function traceMembers(paths: DataPaths, signal: AbortSignal): Promise<TracedMembers> {
  const snapDirectory = join(findMemberDirectory(paths.dataDir), 'snap');
  const inDatabase = await readFromAnyTree(join(snapDirectory, 'db'), signal).catch(() => undefined);
  const base = inDatabase ?? (await readNewestSnap(snapDirectory, signal)) ?? BEFORE_FIRST_ENTRY;
  const afterLog = await applyLog(base, walDirectoryOf(paths), signal).catch(() => undefined);
  signal.throwIfAborted();
  return afterLog ?? { members: base.members, isCurrent: false };
}

/** The members have a bucket of their own, which survives most damage. */
function readFromAnyTree(database: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
  return withFile(database, async (file) => {
    for (const tree of await openEachMeta(file, signal)) {
      const found = await readFromTree(tree, signal).catch(() => undefined);
      if (found !== undefined && found.members.length > 0) return found;
    }
    return undefined;
  });
}

async function readFromTree(tree: Bolt, signal: AbortSignal): Promise<MembersAtIndex> {
  const { members } = await readStoredMembers(tree, signal);
  return { members, index: appliedIn(await readMetaBucket(tree, signal)) };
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

/** @returns undefined if the log does not continue the base */
async function applyLog(base: MembersAtIndex, walDirectory: string, signal: AbortSignal): Promise<TracedMembers | undefined> {
  const log = await readRaftLog(walDirectory, base.index, signal);
  if (typeof log === 'string') return undefined;
  const continuesBase = base.index + log.entries.length === log.last.index;
  if (!continuesBase) return undefined;
  const { members } = await readMembership(log, base.members, signal);
  const lostEnd = await findLostLogEnd(log, signal);
  return { members, isCurrent: log.flaw?.kind !== 'damaged' && lostEnd === undefined };
}
