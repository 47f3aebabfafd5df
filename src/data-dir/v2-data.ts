/** Detects data of the v2 API. etcd up to 3.5 keeps it outside the database: in its newest .snap file, and in the WAL. */
import { createReadStream } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { readBytes, readFields, readUint64, skipValue } from '../mvcc/protobuf.ts';
import { indexInName } from './damage.ts';
import { type DataPaths, walDirectoryOf } from './data-dir.ts';
import { ENTRY, readLogFile } from './wal.ts';

/** The keys of clients are below /1, and the members below /0. A .snap file has the tree as JSON. */
const IN_SNAPSHOT = /"Path":"\/1\//;
/** A v2 request has its method in field 2, and its path in field 3 (etcdserverpb.Request). */
const IN_WAL = new RegExp(`${String.fromCharCode(0x12)}(?:.PUT|.POST)${String.fromCharCode(0x1a)}.{1,2}/1/`, 's');
/** etcd 3.6 also rejects the users and roles below /2. Its check does not see names that start with an underscore. */
const REJECTED_IN_SNAPSHOT = /"Path":"\/(?:1|2\/(?:users|roles))\/[^_]/;
/** The methods of v2 requests, as field 2 after the ID. The only ones that etcd 3.6 accepts are PUTs below /0. */
const REJECTED_REQUEST = new RegExp(
  `^${String.fromCharCode(0x08)}.{1,10}?${String.fromCharCode(0x12)}.(POST|DELETE|QGET|SYNC|PUT(?!..\\/0\\/))`,
  's',
);
const REQUEST_HEAD_BYTES = 32;
const OVERLAP = 32;

/** Also true if clients have deleted all of it since etcd's last snapshot. */
export async function hasV2Data(paths: DataPaths, signal: AbortSignal): Promise<boolean> {
  const list = (directory: string, suffix: string): Promise<string[]> => listFiles(directory, suffix).catch(() => []);
  const snapshot = (await list(join(paths.dataDir, 'member', 'snap'), '.snap')).at(-1);
  if (snapshot !== undefined && (await contains(snapshot, IN_SNAPSHOT, signal))) return true;
  for (const path of await list(walDirectoryOf(paths), '.wal')) if (await contains(path, IN_WAL, signal)) return true;
  return false;
}

/** `keys` are in the newest raft snapshot, and the others in the WAL after it. `/health` of etcd 3.4 makes v2 `reads`. */
export type V2Leftovers = 'keys' | 'writes' | 'reads' | 'none';

/**
 * Finds what would keep etcd 3.6 from starting on these files.
 * @throws if this user cannot read them
 */
export async function findV2Leftovers(paths: DataPaths, signal: AbortSignal): Promise<V2Leftovers> {
  const snapshot = (await listFiles(join(paths.dataDir, 'member', 'snap'), '.snap')).at(-1);
  if (snapshot !== undefined && (await contains(snapshot, REJECTED_IN_SNAPSHOT, signal))) return 'keys';
  const snapshotIndex = indexInName(snapshot ?? '');
  const wal = await listFiles(walDirectoryOf(paths), '.wal');
  const first = wal.findLastIndex((path) => indexInName(path) <= snapshotIndex);
  const methods = new Set<string>();
  for (const path of wal.slice(Math.max(0, first)))
    await withFile(path, (file) =>
      readLogFile(file, { before: undefined, isLast: true, signal }, ({ type, data }) => {
        const method = type === ENTRY ? rejectedMethodOf(data, snapshotIndex) : undefined;
        if (method !== undefined) methods.add(method);
      }),
    );
  if (methods.size === 0) return 'none';
  return methods.size === 1 && methods.has('QGET') ? 'reads' : 'writes';
}

/** A raftpb.Entry has its index in field 3, and the request in field 4. */
function rejectedMethodOf(entry: Buffer, snapshotIndex: bigint): string | undefined {
  let index = 0n;
  let request = '';
  readFields({ bytes: entry, at: 0, what: 'a raft entry' }, (field, tag, cursor) => {
    if (field === 3) index = readUint64(cursor);
    else if (field === 4) request = readBytes(cursor).toString('latin1', 0, REQUEST_HEAD_BYTES);
    else skipValue(cursor, tag);
  });
  return index > snapshotIndex ? REJECTED_REQUEST.exec(request)?.[1] : undefined;
}

async function listFiles(directory: string, suffix: string): Promise<string[]> {
  const names = (await readdir(directory)).filter((name) => name.endsWith(suffix));
  return names.toSorted().map((name) => join(directory, name));
}

/** This also reads past damaged records. A running etcd may delete the file. */
async function contains(path: string, pattern: RegExp, signal: AbortSignal): Promise<boolean> {
  let tail = '';
  try {
    for await (const chunk of createReadStream(path, { encoding: 'latin1', signal }) as AsyncIterable<string>) {
      if (pattern.test(tail + chunk)) return true;
      tail = chunk.slice(-OVERLAP);
    }
  } catch {
    signal.throwIfAborted();
  }
  return false;
}
