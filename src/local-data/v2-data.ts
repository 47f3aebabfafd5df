/** Detects data of the v2 API. etcd up to 3.5 keeps it outside the database: in its newest .snap file, and in the WAL. */
import { createReadStream } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type DataPaths, walDirectoryOf } from './data-dir.ts';

/** The keys of clients are below /1, and the members below /0. A .snap file has the tree as JSON. */
const IN_SNAPSHOT = /"Path":"\/1\//;
/** A v2 request has its method in field 2, and its path in field 3 (etcdserverpb.Request). */
const IN_WAL = new RegExp(`${String.fromCharCode(0x12)}(?:.PUT|.POST)${String.fromCharCode(0x1a)}.{1,2}/1/`, 's');
const OVERLAP = 16;

/** Also true if clients have deleted all of it since etcd's last snapshot. */
export async function hasV2Data(paths: DataPaths, signal: AbortSignal): Promise<boolean> {
  const list = async (directory: string, suffix: string): Promise<string[]> =>
    (await readdir(directory).catch((): string[] => [])).toSorted().flatMap((name) => (name.endsWith(suffix) ? join(directory, name) : []));
  const snapshot = (await list(join(paths.dataDir, 'member', 'snap'), '.snap')).at(-1);
  if (snapshot !== undefined && (await contains(snapshot, IN_SNAPSHOT, signal))) return true;
  for (const path of await list(walDirectoryOf(paths), '.wal')) if (await contains(path, IN_WAL, signal)) return true;
  return false;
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
