/** Opens a snapshot file: as etcdctl saves it, or compressed, zipped or encrypted. */
import { createReadStream, type Stats } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isAge } from '../archive/age/age.ts';
import { decodeBytes } from '../archive/decode.ts';
import { diskError } from '../archive/disk-errors.ts';
import { checkedAccess, withFile } from '../archive/file-access.ts';
import { gunzip, isGzip, isZip, readZip, unzip } from '../archive/unpack.ts';
import { type OpenArchive, openPath } from '../archive/open.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { unfinishedNote } from '../boltdb/errors.ts';
import { METAS_LENGTH, readMetas } from '../boltdb/meta.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { usageError, WardenError } from '../errors.ts';
import { readHead } from '../mvcc/head.ts';
import type { Scratch } from '../mvcc/scratch.ts';
import { isDenied } from '../util/permission.ts';
import { command, quote } from '../util/quote.ts';
import { succeeds } from '../util/waiting.ts';
import { downloadHint, isAddress, looksLikeSnapshot } from './foreign-snapshots.ts';
import { foreignKind } from './other-file-types.ts';
import { inspectScratch } from './scratch.ts';
import type { OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

type FileOptions = Pick<OpenSnapshotOptions, 'identities' | 'signal' | 'scratchDirectory' | 'note' | 'progress'> & {
  /** Holds the contents of a zip or gzip file. Default: an unencrypted file in the scratch directory. */
  readonly scratch?: Scratch;
};

/** The path of the database within an etcd data directory. */
const DATABASE = 'member/snap/db';
const MAX_CHECKED_FILES = 10;

/** Enough to recognize every kind of file, and to read the title of an error page. */
const START_LENGTH = 4096;

/** @throws WardenError `nothing-found`, `usage`, `not-bolt`, `bolt-damaged`, `key-missing`, `verification-failed`, `disk-failed`, `disk-full` */
export async function openSnapshotFile(path: string, options: FileOptions): Promise<OpenedSnapshot> {
  await requireFile(path);
  const file = await withoutGzip(await openAnyFile(path, options), path, options);
  try {
    await requireMetaPage(file, path, options.signal);
    await openBolt(file, options.signal, path);
    return { name: path, file, backup: undefined, store: undefined, close: () => file.close() };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** @throws WardenError `nothing-found`, `usage`, `disk-failed` */
export async function requireFile(path: string): Promise<Stats> {
  if (isAddress(path))
    throw usageError(
      'a snapshot must be a file on this host, not a URL',
      `${downloadHint(path)}, and pass its path. For a backup of etcd-warden, name its store with --from`,
    );
  const found = await stat(path).catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw await diskError(error, 'open', path, 0);
    throw new WardenError('nothing-found', `the file ${path} does not exist`, {
      hint: 'for a backup in a store, pass the backup ID and name the store with --from',
    });
  });
  if (found.isDirectory()) throw usageError(`${path} is a directory, not a snapshot`, await findHintForDirectory(path));
  if (!found.isFile()) throw usageError(`${path} is not a regular file`, 'save the snapshot to a file first');
  return found;
}

/** Names only a file that opens as an etcd database. Snapshots come first: `member` may be stale, or a backup of etcd 2. */
async function findHintForDirectory(path: string): Promise<string> {
  const snapshots = await listSnapshotFiles(path);
  for (const file of snapshots.slice(0, MAX_CHECKED_FILES))
    if (await isEtcdDatabase(file)) return `use the snapshot ${quote(file)}${snapshots.length > 1 ? `, or ${listHint(path)}` : ''}`;
  const database = join(path, DATABASE);
  await stat(database).catch(async (error: unknown) => {
    if (isDenied(error)) throw await diskError(error, 'read', path, 0);
  });
  if (!(await isEtcdDatabase(database))) return listHint(path);
  const useDatabase = `this is an etcd data directory: stop the member, then use ${quote(database)}`;
  return snapshots.length === 0 ? useDatabase : `${listHint(path)}. Also, ${useDatabase}`;
}

function listHint(path: string): string {
  return `list the backups in this directory: \`${command('etcd-warden', 'list', '--from', path)}\``;
}

/** Returns the files that look like snapshots by their names, the newest first. */
async function listSnapshotFiles(directory: string): Promise<string[]> {
  const files: { readonly path: string; readonly mtimeMs: number }[] = [];
  for (const name of await readdir(directory).catch(() => [])) {
    const path = join(directory, name);
    const stats = await stat(path).catch(() => undefined);
    if (stats?.isFile() === true && looksLikeSnapshot({ key: name, size: stats.size })) files.push({ path, mtimeMs: stats.mtimeMs });
  }
  return files.sort((a, b) => b.mtimeMs - a.mtimeMs).map(({ path }) => path);
}

function isEtcdDatabase(path: string): Promise<boolean> {
  return succeeds(withFile(path, async (file) => readHead(await openBolt(file))));
}

async function openAnyFile(path: string, options: FileOptions): Promise<OpenArchive> {
  const { signal, progress } = options;
  const start = await readFileStart(path);
  if (isZip(start)) {
    const entry = await readZip(path);
    const plain = counted(unzip(path, entry, signal), (bytes) =>
      progress?.({ step: 'read', message: `unpacking ${path}`, bytes, totalBytes: entry.plainBytes }),
    );
    const scratch = options.scratch ?? inspectScratch(options.scratchDirectory, { encrypted: false });
    return { ...(await unpack(path, plain, scratch, signal)), encrypted: false, compressed: false };
  }
  const kind = isGzip(start) ? undefined : foreignKind(path, start);
  if (kind !== undefined)
    throw new WardenError('not-bolt', `${path} is ${kind.what}, not an etcd 3 snapshot${unfinishedNote(path)}`, { hint: kind.hint });
  try {
    return await openPath(path, options);
  } catch (error) {
    if (!(error instanceof WardenError && error.code === 'not-seekable')) throw error;
  }
  const totalBytes = (await stat(path)).size;
  const stored = counted(readAll(path, signal), (bytes) =>
    progress?.({ step: 'read', message: `decompressing ${path}, which has no seek table`, bytes, totalBytes }),
  );
  const encrypted = isAge(start);
  const scratch = inspectScratch(options.scratchDirectory, { encrypted });
  return {
    ...(await unpack(path, decodeBytes(stored, path, { ...options, mayBeForeign: true }), scratch, signal)),
    encrypted,
    compressed: true,
  };
}

/** gzip is the innermost layer, as after `gzip | age`. Returns other files unchanged. */
async function withoutGzip(file: OpenArchive, path: string, options: FileOptions): Promise<OpenArchive> {
  const { signal, progress } = options;
  const { encrypted } = file;
  let isReturned = false;
  try {
    isReturned = !isGzip(await file.read(0, Math.min(START_LENGTH, file.size), signal));
    if (isReturned) return file;
    const plain = counted(gunzip(file, path, signal), (bytes) => progress?.({ step: 'read', message: `decompressing ${path}`, bytes }));
    const given = encrypted ? undefined : options.scratch;
    const scratch = given ?? inspectScratch(options.scratchDirectory, { encrypted });
    return { ...(await unpack(path, plain, scratch, signal)), encrypted, compressed: false };
  } finally {
    if (!isReturned) await file.close();
  }
}

function readFileStart(path: string): Promise<Buffer> {
  return withFile(path, (file) => file.read(0, Math.min(START_LENGTH, file.size)));
}

/** Checks that the decoded content starts like a database. Errors name the compressed or encrypted file that contains it. */
async function requireMetaPage(file: RandomAccess, path: string, signal: AbortSignal): Promise<void> {
  const kind = foreignKind('', await file.read(0, Math.min(START_LENGTH, file.size), signal));
  if (kind !== undefined) {
    const content = file.size === 0 ? 'an empty file' : kind.what;
    throw new WardenError('not-bolt', `${path} contains ${content}, not an etcd 3 snapshot`, { hint: kind.hint });
  }
  try {
    await readMetas(file, signal);
  } catch (error) {
    if (!(error instanceof WardenError && error.code === 'not-bolt')) throw error;
    throw new WardenError('not-bolt', `${path} is not an etcd snapshot: ${error.message}${unfinishedNote(path)}`, {
      hint: error.hint,
      cause: error,
    });
  }
}

/** Writes the decoded bytes to a scratch file, because the format can only be read sequentially. */
async function unpack(
  path: string,
  plain: AsyncIterable<Buffer>,
  scratch: Scratch,
  signal: AbortSignal,
): Promise<RandomAccess & { close(): Promise<void> }> {
  const file = await scratch.create();
  try {
    for await (const chunk of plain) {
      const completesStart = file.size < METAS_LENGTH && file.size + chunk.length >= METAS_LENGTH;
      await file.append(chunk);
      if (completesStart) await requireKnownStart(file, path, signal);
    }
  } catch (error) {
    await file.close();
    throw error;
  }
  const access = checkedAccess(path, file.size, async (offset, length, readSignal) => {
    (readSignal ?? signal).throwIfAborted();
    return file.read(offset, length);
  });
  return { ...access, close: () => file.close() };
}

/** A few kilobytes can unpack to gigabytes, so a file that is no snapshot is refused before the rest is unpacked. */
async function requireKnownStart(start: RandomAccess, path: string, signal: AbortSignal): Promise<void> {
  if (!isGzip(await start.read(0, START_LENGTH))) await requireMetaPage(start, path, signal);
}

async function* readAll(path: string, signal: AbortSignal): AsyncGenerator<Buffer, void, undefined> {
  try {
    yield* createReadStream(path, { highWaterMark: 2 ** 20, signal }) as AsyncIterable<Buffer>;
  } catch (error) {
    signal.throwIfAborted();
    throw await diskError(error, 'read', path, 0);
  }
}

async function* counted(chunks: AsyncIterable<Buffer>, report: (bytes: number) => void): AsyncGenerator<Buffer, void, undefined> {
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    report(bytes);
    yield chunk;
  }
}
