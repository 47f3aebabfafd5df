/** Reads the history of the running cluster from a snapshot in a scratch file. etcd streams it from disk, and keeps accepting writes. */
import { createHash } from 'node:crypto';
import { writeSnapshotStream } from '../../archive/snapshot-receiver.ts';
import { WardenError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import type { ScratchFile } from '../../mvcc/scratch.ts';
import { scanDirectory } from '../key-directory.ts';
import { readRevisionRange } from '../revisions.ts';
import type { OpenedSnapshot } from '../types.ts';
import type { LiveHistory, LiveHistoryRequest } from './types.ts';

const NAME = 'the history of etcd';
const BLOCK_BYTES = 2 ** 20;
/** Values are read in file order, so one read of this size serves many small ones. */
const WINDOW_BYTES = 32 * 1024;

/** @throws WardenError the error of the last member, if none sends a snapshot that has this revision */
export async function streamHistory(revision: bigint, request: LiveHistoryRequest): Promise<LiveHistory> {
  const { view, member, signal } = request;
  let failure: unknown = new WardenError('unreachable', 'no member can send a snapshot');
  for (const { status, suspect } of chooseMembers(view, member)) {
    if (suspect !== undefined) continue;
    try {
      return await streamFrom(status.endpoint, revision, request);
    } catch (error) {
      signal.throwIfAborted();
      failure = error;
    }
  }
  throw failure;
}

async function streamFrom(endpoint: string, revision: bigint, request: LiveHistoryRequest): Promise<LiveHistory> {
  const { range, scratch, progress, signal } = request;
  const file = await scratch.create();
  try {
    await receive(endpoint, file, request);
    const snapshot = snapshotOf(file);
    const held = await readRevisionRange(snapshot, signal);
    if (held.last < revision) throw new WardenError('revision-future', `${endpoint} lags behind revision ${revision}`);
    const directory = scanDirectory(snapshot, { scratch, progress: (event) => progress({ ...event, message: `searching ${NAME}` }) });
    directory.expect?.(range);
    async function close(): Promise<void> {
      await Promise.all([directory.close(), file.close()]);
    }
    return { held, directory: { ...directory, close } };
  } catch (error) {
    await file.close();
    throw error;
  }
}

async function receive(endpoint: string, file: ScratchFile, { access, maxRate, progress, signal }: LiveHistoryRequest): Promise<void> {
  const writer = new BlockWriter(file);
  const onProgress = (bytes: number, totalBytes: number): void =>
    progress({ step: 'history', message: `reading ${NAME}`, bytes, totalBytes });
  await withMember(access, endpoint, async (client) => {
    // A follower has then applied all writes that were acknowledged.
    await client.linearizableRead(signal);
    await writeSnapshotStream(client.snapshot({ signal, maxRate }), writer, { signal, onProgress });
  });
  await writer.flush();
}

/** etcd sends 32 KiB at a time, which is too little for a write. */
class BlockWriter {
  readonly #file: ScratchFile;
  readonly #hash = createHash('sha256');
  readonly #block = Buffer.allocUnsafe(BLOCK_BYTES);
  #length = 0;

  constructor(file: ScratchFile) {
    this.#file = file;
  }

  async write(bytes: Buffer): Promise<void> {
    this.#hash.update(bytes);
    for (let at = 0; at < bytes.length;) {
      const copied = bytes.copy(this.#block, this.#length, at);
      at += copied;
      this.#length += copied;
      if (this.#length === BLOCK_BYTES) await this.flush();
    }
  }

  digest(): Buffer {
    return this.#hash.copy().digest();
  }

  async flush(): Promise<void> {
    await this.#file.append(this.#block.subarray(0, this.#length));
    this.#length = 0;
  }
}

function snapshotOf(file: ScratchFile): OpenedSnapshot {
  const close = (): Promise<void> => Promise.resolve();
  let window: { readonly offset: number; readonly bytes: Buffer } = { offset: 0, bytes: Buffer.alloc(0) };
  async function read(offset: number, length: number): Promise<Buffer> {
    if (length >= WINDOW_BYTES || offset + WINDOW_BYTES > file.size) return file.read(offset, length);
    const isInWindow = window.offset <= offset && offset + length <= window.offset + window.bytes.length;
    if (!isInWindow) window = { offset, bytes: await file.read(offset, WINDOW_BYTES) };
    return window.bytes.subarray(offset - window.offset, offset - window.offset + length);
  }
  return {
    name: NAME,
    backup: undefined,
    store: undefined,
    file: { size: file.size, read, encrypted: true, compressed: false, close },
    close,
  };
}
