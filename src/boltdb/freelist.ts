/**
 * The stored freelist (internal/common/page.go, `FreelistPageIds`): u64 page IDs after the header. If the count in the
 * header is 0xffff, the first u64 is the real count. On Linux, etcd stores no freelist, and all pages outside the trees
 * are free.
 */
import { damaged } from './errors.ts';
import type { Meta } from './meta.ts';
import { HEADER_LENGTH } from './page.ts';
import type { RandomAccess } from './random-access.ts';

const FREELIST = 0x10;
const COUNT_OVERFLOW = 0xffff;
const ID_LENGTH = 8;

/** Page IDs are read in chunks, because an 8 GiB database can have 2 million free pages. */
const CHUNK_LENGTH = 64 * 1024;

export interface Freelist {
  readonly id: number;
  readonly pages: number;
  ids(signal?: AbortSignal): AsyncGenerator<readonly number[]>;
}

/** @returns undefined when no freelist is stored. @throws WardenError `bolt-damaged` */
export async function readFreelist(file: RandomAccess, meta: Meta, signal?: AbortSignal): Promise<Freelist | undefined> {
  const { order, pageSize } = meta;
  if (meta.freelist === undefined) return undefined;
  const [id, highWater] = [Number(meta.freelist), Number(meta.highWater)];
  if (id < 2 || id >= highWater) throw damaged({ id }, `it cannot be the freelist, which must start on a page from 2 to ${highWater - 1}`);
  const header = Buffer.from(await file.read(id * pageSize, HEADER_LENGTH + ID_LENGTH, signal));
  if (order.id(header, 0) !== id) throw damaged({ id }, `its header has page ID ${order.u64(header, 0)}`);
  const flags = order.u16(header, 8);
  if (flags !== FREELIST) throw damaged({ id }, `its flags are 0x${flags.toString(16)}, but a freelist page has 0x10`);
  const pages = order.u32(header, 12) + 1;
  if (id + pages > highWater) throw damaged({ id }, `it declares ${pages - 1} more pages, but the database ends at page ${highWater}`);
  const countOverflows = order.u16(header, 10) === COUNT_OVERFLOW;
  const count = countOverflows ? order.id(header, HEADER_LENGTH) : order.u16(header, 10);
  const start = HEADER_LENGTH + (countOverflows ? ID_LENGTH : 0);
  if (start + count * ID_LENGTH > pages * pageSize) throw damaged({ id }, `${count} free pages do not fit into ${pages * pageSize} bytes`);
  return {
    id,
    pages,
    async *ids(inner) {
      const end = id * pageSize + start + count * ID_LENGTH;
      for (let at = id * pageSize + start; at < end; at += CHUNK_LENGTH) {
        const bytes = await file.read(at, Math.min(CHUNK_LENGTH, end - at), inner);
        yield Array.from({ length: bytes.length / ID_LENGTH }, (_, i) => order.id(bytes, i * ID_LENGTH));
      }
    },
  };
}
