/**
 * Finds keys in a snapshot that has no key index. Each query builds a temporary index of the requested keys in one
 * sequential pass over the file, so that memory stays bounded and a compressed file is decoded only once.
 */
import type { RandomAccess } from '../boltdb/random-access.ts';
import { WardenError } from '../errors.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { buildKeyIndex } from './index/build.ts';
import type { IndexSubject } from './index/format.ts';
import { readKeyIndex } from './index/reader.ts';
import { onlyKey } from './range.ts';
import { streamSnapshot } from './stream.ts';
import type { InspectProgress, KeyDirectory, KeyRange, OpenedSnapshot } from './types.ts';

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
