/** Reads the users and roles of a member's data: those of its database, with the changes that are only in its raft log. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { asDataDir } from '../../data-dir/moved-away.ts';
import { hex } from '../../etcd/ids.ts';
import type { DiskLogins, Logins } from '../../mvcc/login-types.ts';
import { Message } from '../../mvcc/protobuf.ts';
import { applyEntry } from './entry-logins.ts';
import { type DataDirectory, inspectMemberData, lastPoint } from './inspect.ts';
import { readEntries } from './raft-log.ts';

/** @returns undefined if the database does not show them */
export async function readLoginsWithLog({ summary, log }: DataDirectory, signal: AbortSignal): Promise<Logins | undefined> {
  let { logins } = summary;
  if (logins === undefined || log === undefined) return logins;
  try {
    for await (const { bytes } of readEntries(log, {}, signal)) logins = applyEntry(logins, new Message(bytes));
  } catch {
    // A running etcd may have removed the file. The entries before it still count.
    signal.throwIfAborted();
  }
  return logins;
}

/**
 * @returns undefined if the data cannot be read
 * @throws only when the signal aborts
 */
export async function readDiskLogins({ dataDir, walDir }: DataPaths, signal: AbortSignal): Promise<DiskLogins | undefined> {
  try {
    return await asDataDir(dataDir, async (path) => {
      const disk = await inspectMemberData(path, walDir, signal);
      const logins = await readLoginsWithLog(disk, signal);
      return logins && { name: dataDir, logins, clusterId: disk.log && hex(disk.log.clusterId), raftIndex: lastPoint(disk).index };
    });
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
