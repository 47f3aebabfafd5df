/** Reads the member list that is stored in a member's database. No etcd API exposes it. */
import { openBolt } from '../../boltdb/bolt.ts';
import { type Meta, readMetas } from '../../boltdb/meta.ts';
import { BUCKET_FLAG, HEADER_LENGTH, LEAF } from '../../boltdb/page.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { isAuthEnabled } from '../../mvcc/auth.ts';
import { readStoredMembers, type StoredMembership } from '../../mvcc/members.ts';
import type { MemberClient } from '../client/member-client.ts';

export interface StoredList extends StoredMembership {
  readonly auth: boolean;
}

export interface StreamOptions {
  readonly signal: AbortSignal;
  /** Bytes per second; 0 = unlimited. */
  readonly maxRate: number;
  readonly onProgress: (bytes: number, totalBytes: number) => void;
}

/** @throws WardenError `not-bolt`, `bolt-damaged`, `not-etcd` */
export async function readStoredList(file: RandomAccess, signal: AbortSignal): Promise<StoredList> {
  const db = await openBolt(file, signal);
  return { ...(await readStoredMembers(db, signal)), auth: await isAuthEnabled(db, signal) };
}

/** Streams a snapshot from the member, and cancels it as soon as the lists have arrived. */
export async function streamStoredList(
  client: Pick<MemberClient, 'endpoint' | 'snapshot'>,
  { signal, maxRate, onProgress }: StreamOptions,
): Promise<StoredList> {
  let pages: StreamedPages | undefined;
  let received = 0;
  // The meta pages come first.
  let awaited = 0;
  for await (const batch of client.snapshot({ signal, maxRate })) {
    for (const { blob, remaining } of batch) {
      pages ??= new StreamedPages(blob.length + remaining);
      received += blob.length;
      await pages.add(blob);
    }
    if (pages === undefined) continue;
    onProgress(Math.min(received, pages.size), pages.size);
    if (!pages.has(awaited)) continue;
    const found = await readStoredList(pages, signal).catch(missingPage);
    if (typeof found === 'object') return found;
    awaited = found;
  }
  throw new WardenError('snapshot-cut', `the snapshot from ${client.endpoint} ended after ${received} bytes, before the member list`);
}

function missingPage(error: unknown): number {
  if (error instanceof PageMissing) return error.page;
  throw error;
}

// Keeps the few pages of a streamed database that lead to the member lists: pages with buckets, and pages whose first
// key is a member ID. So a single pass without a file is enough, although the stream delivers the pages in numerical
// order.

/** Both meta pages, for pages of up to 64 KiB. */
const HEAD_BYTES = 128 * 1024;
/** A member takes about 200 bytes. */
const MAX_BYTES = 32 * 2 ** 20;

/** The stream has not reached this page yet, or the page was not kept. */
class PageMissing extends Error {
  readonly page: number;

  constructor(page: number) {
    super(`page ${page} was not kept`);
    this.page = page;
  }
}

class StreamedPages implements RandomAccess {
  readonly size: number;
  readonly #kept = new Map<number, Buffer>();
  #meta: Meta | undefined;
  /** The bytes that do not fill a page yet. */
  #rest: Buffer = Buffer.alloc(0);
  #next = 0;
  /** Pages before this one belong to a run whose first page was kept. */
  #runEnd = 0;

  /** @param size the database size in bytes */
  constructor(size: number) {
    this.size = size;
  }

  /**
   * @param bytes the next bytes of the stream; the caller may reuse the buffer
   * @throws WardenError `not-bolt`, or `failed` if there are too many pages to keep
   */
  async add(bytes: Buffer): Promise<void> {
    if (this.#meta !== undefined) return this.#split(this.#meta.pageSize, bytes);
    const head = (this.#rest = Buffer.concat([this.#rest, bytes]));
    if (head.length < Math.min(HEAD_BYTES, this.size)) return;
    const file = { size: head.length, read: (at: number, length: number) => Promise.resolve(head.subarray(at, at + length)) };
    this.#meta = (await readMetas(file)).current;
    this.#rest = Buffer.alloc(0);
    return this.#split(this.#meta.pageSize, head);
  }

  has(page: number): boolean {
    return this.#kept.has(page);
  }

  /** Rejects with {@link PageMissing}. */
  async read(offset: number, length: number): Promise<Buffer> {
    const pageSize = this.#meta?.pageSize ?? HEAD_BYTES;
    const first = Math.floor(offset / pageSize);
    const pages: Buffer[] = [];
    for (let id = first; id * pageSize < offset + length; id += 1) {
      const page = this.#kept.get(id);
      if (page === undefined) throw new PageMissing(id);
      pages.push(page);
    }
    const start = offset - first * pageSize;
    return (pages.length === 1 ? pages[0]! : Buffer.concat(pages)).subarray(start, start + length);
  }

  #split(pageSize: number, bytes: Buffer): void {
    let at = 0;
    if (this.#rest.length > 0) {
      at = Math.min(pageSize - this.#rest.length, bytes.length);
      this.#rest = Buffer.concat([this.#rest, bytes.subarray(0, at)]);
      if (this.#rest.length < pageSize) return;
      this.#take(this.#rest);
    }
    for (; at + pageSize <= bytes.length; at += pageSize) this.#take(bytes.subarray(at, at + pageSize));
    this.#rest = Buffer.from(bytes.subarray(at));
  }

  #take(page: Buffer): void {
    const id = this.#next;
    this.#next += 1;
    if (id >= this.#runEnd) {
      if (!leadsToMembers(page, id, this.#meta!)) return;
      // The overflow count is not trusted, because it is stale in a free page.
      this.#runEnd = id + 1 + (id < 2 ? 0 : Math.min(this.#meta!.order.u32(page, 12), MAX_BYTES / page.length));
    }
    if ((this.#kept.size + 1) * page.length > MAX_BYTES)
      throw new WardenError('failed', `the member lists take up more than ${MAX_BYTES} bytes of the database`);
    this.#kept.set(id, Buffer.from(page));
  }
}

function leadsToMembers(page: Buffer, id: number, { order, root }: Meta): boolean {
  if (id < 2 || BigInt(id) === root) return true;
  // Large values continue on overflow pages, which have no header and can contain any bytes.
  if (order.id(page, 0) !== id || order.u16(page, 10) === 0) return false;
  const isLeaf = order.u16(page, 8) === LEAF;
  if (isLeaf && (order.u32(page, HEADER_LENGTH) & BUCKET_FLAG) !== 0) return true;
  const keyAt = HEADER_LENGTH + order.u32(page, HEADER_LENGTH + (isLeaf ? 4 : 0));
  const keyLength = order.u32(page, HEADER_LENGTH + (isLeaf ? 8 : 4));
  return keyLength <= 16 && keyAt + keyLength <= page.length && /^[0-9a-f]+$/.test(page.toString('latin1', keyAt, keyAt + keyLength));
}
