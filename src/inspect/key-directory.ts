/** Opens the keys of a snapshot through its key index, or by reading the whole file. */
import { createReadStream } from 'node:fs';
import { decodeBytes, decodeStream } from '../archive/decode.ts';
import { createSweeper } from '../archive/free-memory.ts';
import type { OpenOptions } from '../archive/open.ts';
import { ScratchCache } from '../archive/scratch-cache.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { blame } from '../boltdb/errors.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { verifyHint } from '../catalog/copies.ts';
import { WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { readHead } from '../mvcc/head.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { release } from '../store/release-buffer.ts';
import { command } from '../util/quote.ts';
import { buildKeyIndex } from './index/build.ts';
import type { IndexSubject } from './index/format.ts';
import { isIndexSigned, openKeyIndex, readKeyIndex } from './index/reader.ts';
import { onlyKey } from './range.ts';
import { inspectScratch } from './scratch.ts';
import type { InspectProgress, KeyDirectory, KeyRange, OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

/**
 * The caller closes the key directory before the snapshot.
 * @returns `indexed` if a lookup reads only a few blocks instead of the whole file
 */
export async function openKeyDirectory(
  snapshot: OpenedSnapshot,
  options: Omit<OpenSnapshotOptions, 'catalog' | 'stores' | 'store'>,
): Promise<{ readonly directory: KeyDirectory; readonly indexed: boolean }> {
  const { identities, signal, note } = options;
  const scratch = inspectScratch(options.scratchDirectory, { encrypted: snapshot.file.encrypted });
  const cache = snapshot.file.compressed ? new ScratchCache(snapshot.file, scratch) : undefined;
  try {
    const directory = await openKeyIndex(snapshot, { identities, signal }, cache);
    if (directory !== undefined) {
      const isIndexUnsigned = options.signedObjects !== undefined && !(await isIndexSigned(snapshot, options.signedObjects, signal));
      if (isIndexUnsigned)
        note?.(
          `the key index of ${snapshot.name} has no trusted signature, so keys may be missing from this result; \`${command('etcd-warden', 'verify', snapshot.name, '--repair-index')}\` rebuilds the index`,
        );
      return { directory: directoryOf(snapshot, directory, cache), indexed: true };
    }
  } catch (error) {
    // Without the private key, the snapshot itself is unreadable too.
    signal.throwIfAborted();
    if (!(error instanceof WardenError) || error.code === 'key-missing') throw error;
    const hint = error.code === 'index-invalid' && error.hint !== undefined ? ` (${error.hint})` : '';
    note?.(`${error.message}; reading the whole file instead${hint}`);
  }
  await checkRevision(snapshot, signal);
  const directory = scanDirectory(snapshot, { scratch, identities, progress: options.progress, values: cache });
  return { directory: directoryOf(snapshot, directory, cache), indexed: false };
}

/** Names the snapshot in errors, and closes the cache too. */
function directoryOf({ name, backup }: OpenedSnapshot, directory: KeyDirectory, cache: ScratchCache | undefined): KeyDirectory {
  function fail(error: unknown): never {
    throw blame(error, name, backup && 'use another backup: `etcd-warden list` shows all backups');
  }
  return {
    isRemote: directory.isRemote,
    expect: (range) => directory.expect?.(range),
    async *entries(range, signal) {
      try {
        yield* directory.entries(range, signal);
      } catch (error) {
        fail(error);
      }
    },
    find: (key, signal) => directory.find(key, signal).catch(fail),
    value: (entry, revision, signal) => directory.value(entry, revision, signal).catch(fail),
    async close() {
      await Promise.all([directory.close(), cache?.close()]);
    },
  };
}

/**
 * Detects an older object stored under the name of this backup. A key index makes this check unnecessary, because it
 * contains the hash of its snapshot.
 * @throws WardenError `verification-failed`
 */
async function checkRevision({ backup, name, file }: OpenedSnapshot, signal: AbortSignal): Promise<void> {
  if (backup === undefined) return;
  const { revision } = await readHead(await openBolt(file, signal), signal);
  if (String(revision) === backup.manifest.revision) return;
  const message = `${name} ends at revision ${revision}, but its manifest records ${backup.manifest.revision}`;
  throw new WardenError('verification-failed', message, { hint: verifyHint(name) });
}

// Finds keys in a snapshot that has no key index. Each query builds a temporary index of the requested keys in one
// sequential pass over the file, so that memory stays bounded and a compressed file is decoded only once.

export interface ScanOptions {
  readonly scratch: Scratch;
  readonly identities?: readonly string[] | undefined;
  readonly progress?: InspectProgress | undefined;
  /** Reads the values. Default: the snapshot's file. */
  readonly values?: RandomAccess | undefined;
  /** Set by tests. */
  readonly runLength?: number | undefined;
}

/** Reads nothing until the first query. */
export function scanDirectory(snapshot: OpenedSnapshot, options: ScanOptions): KeyDirectory {
  const { file, name } = snapshot;
  const { scratch, identities, runLength, progress, values = file } = options;
  // The index is never stored, so its subject need not be real.
  const subject: IndexSubject = { id: 'scan', sha256: '0'.repeat(64), plainBytes: file.size };
  const indexes: { readonly directory: KeyDirectory; readonly sink: ScratchFile; readonly range: KeyRange }[] = [];
  let expected: KeyRange | undefined;

  async function ensureIndex(requested: KeyRange, signal: AbortSignal): Promise<KeyDirectory> {
    const known = indexes.find((index) => contains(index.range, requested));
    if (known !== undefined) return known.directory;
    const range = expected !== undefined && contains(expected, requested) ? expected : requested;
    const sink = await scratch.create();
    try {
      await buildKeyIndex({
        subject,
        file,
        stream: () => streamSnapshot(snapshot, { identities, signal }),
        sink: { write: (bytes) => sink.append(bytes) },
        scratch,
        range,
        runLength,
        signal,
        onProgress: (bytes) => progress?.({ step: 'scan', message: `no key index: reading all of ${name}`, bytes, totalBytes: file.size }),
      });
      const index = { size: sink.size, read: (offset: number, length: number) => sink.read(offset, length), close: () => sink.close() };
      const directory = await readKeyIndex({ index, snapshot: values, subject, signal });
      indexes.push({ directory, sink, range });
      return directory;
    } catch (error) {
      await sink.close();
      throw error;
    }
  }

  return {
    isRemote: file.isRemote,
    expect: (range) => void (expected = range),
    async *entries(range, signal) {
      yield* (await ensureIndex(range, signal)).entries(range, signal);
    },
    async find(key, signal) {
      const directory = await ensureIndex(onlyKey(key), signal);
      return directory.find(key, signal);
    },
    async value(entry, revision, signal) {
      // Any index can read a value, because the revision contains its file offset.
      const [index] = indexes;
      if (index === undefined) throw new Error('the key directory is closed');
      try {
        return await index.directory.value(entry, revision, signal);
      } catch (error) {
        if (!(error instanceof WardenError) || error.code !== 'index-invalid') throw error;
        throw new WardenError('changed-meanwhile', `${name} changed while etcd-warden was reading it`, { cause: error });
      }
    },
    async close() {
      for (const { sink } of indexes.splice(0)) await sink.close();
    },
  };
}

function contains(outer: KeyRange, inner: KeyRange): boolean {
  const fromStart = outer.from === undefined || (inner.from !== undefined && Buffer.compare(outer.from, inner.from) <= 0);
  return fromStart && (outer.to === undefined || (inner.to !== undefined && Buffer.compare(inner.to, outer.to) <= 0));
}

// Streams an entire snapshot. A compressed snapshot is decoded as a stream, because reading it frame by frame needs more memory.

const CHUNK_BYTES = 2 ** 20;

/** Yields the decoded bytes. Each buffer is valid until the next one is requested. */
export async function* streamSnapshot(snapshot: OpenedSnapshot, options: OpenOptions): AsyncGenerator<Buffer, void, undefined> {
  const { file, backup } = snapshot;
  const sweep = createSweeper();
  let at = 0;
  if (file.compressed) {
    try {
      for await (const bytes of streamDecoded(snapshot, options)) {
        yield bytes;
        at += bytes.length;
        sweep(bytes.length);
      }
      return;
    } catch (error) {
      options.signal.throwIfAborted();
      // For a backup, file.read fails over to another copy.
      if (backup === undefined) throw error;
    }
  }
  for (; at < file.size; at += CHUNK_BYTES) {
    const bytes = await file.read(at, Math.min(CHUNK_BYTES, file.size - at), options.signal);
    yield bytes;
    sweep(CHUNK_BYTES);
    // Only an uncompressed file returns buffers that are not shared.
    if (!file.compressed) release(bytes);
  }
}

function streamDecoded({ backup, store, name }: OpenedSnapshot, options: OpenOptions): AsyncIterable<Buffer> {
  if (backup === undefined || store === undefined)
    return decodeBytes(createReadStream(name, { signal: options.signal }), name, { ...options, mayBeForeign: true });
  return decodeStream(store, dataKey(backup.cluster, backup.id, backup.manifest.stored.encryption), options);
}
