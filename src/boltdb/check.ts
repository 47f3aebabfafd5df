/**
 * Checks the structure of a database: everything that `bbolt check` covers (tx_check.go), and more (strict.ts). Values and free
 * pages have no checksum, so corruption there cannot be detected.
 */
import { type Bolt, openBolt } from './bolt.ts';
import { rootTree } from './bucket-header.ts';
import { Damage, damaged } from './errors.ts';
import type { Meta } from './meta.ts';
import { HEADER_LENGTH } from './page.ts';
import type { RandomAccess } from './random-access.ts';
import { type Claims, createClaims, findTreeDamage, type TreeVisitor } from './walk.ts';

const META = 0x04;

export interface CheckOptions {
  readonly signal?: AbortSignal | undefined;
  /** Creates a visitor, which must claim the pages of any leaves that it skips. */
  readonly visitor?: ((claims: Claims) => TreeVisitor) | undefined;
}

/**
 * @throws WardenError `bolt-damaged` for the first problem, with page, bucket and reason; `not-bolt`
 */
export async function check(database: RandomAccess | Bolt, options: CheckOptions = {}): Promise<void> {
  for await (const damage of findDamage(database, options)) throw damage;
}

/** Yields all problems, but does not descend into a damaged page. @throws WardenError `not-bolt` */
export async function* findDamage(database: RandomAccess | Bolt, options: CheckOptions = {}): AsyncGenerator<Damage> {
  const { signal, visitor } = options;
  let bolt: Bolt;
  try {
    bolt = 'meta' in database ? database : await openBolt(database, signal);
  } catch (error) {
    if (!(error instanceof Damage)) throw error;
    yield error;
    return;
  }
  yield* findMetaDamage(bolt, signal);

  const pages = Number(bolt.meta.highWater);
  const claims = createClaims(pages);
  claims.claim(0, 2);
  const free = createClaims(pages);
  const listed = yield* findFreelistDamage(bolt, claims, free, signal);
  let complete = true;
  for await (const damage of findTreeDamage(rootTree(bolt.file, bolt.meta), visitor?.(claims) ?? {}, { claims, signal })) {
    complete = false;
    yield damage;
  }
  if (!listed) return; // without a stored freelist, every unused page is free
  for (let id = 2; id < pages; id += 1) {
    if (claims.has(id) && free.has(id)) yield damaged({ id }, 'it is in use, but listed as free');
    // The walk skips pages below a damaged one, so they may be in use.
    if (complete && !claims.has(id) && !free.has(id)) yield damaged({ id }, 'it is neither in use nor listed as free');
  }
}

/** Checks the page headers of the meta pages, which their own checksums do not cover. */
async function* findMetaDamage({ file, metas }: Bolt, signal?: AbortSignal): AsyncGenerator<Damage> {
  const { pageSize, order } = metas.current;
  for (const [id, meta] of metas.pages.entries()) {
    if (meta === undefined) {
      yield damaged({ id }, 'it is not a valid meta page');
      continue;
    }
    const header = await file.read(id * pageSize, 16, signal);
    if (order.id(header, 0) !== id) yield damaged({ id }, `its header has page ID ${order.u64(header, 0)}`);
    const flags = order.u16(header, 8);
    if (flags !== META) yield damaged({ id }, `its flags are 0x${flags.toString(16)}, but a meta page has 0x4`);
    if (meta.flags !== 0) yield damaged({ id }, `the flags of the database are 0x${meta.flags.toString(16)}, but bbolt sets none`);
  }
}

/** Reads the stored freelist into `free`. @returns whether there is an intact freelist */
async function* findFreelistDamage(
  bolt: Bolt,
  claims: Claims,
  free: Claims,
  signal?: AbortSignal,
): AsyncGenerator<Damage, boolean, undefined> {
  const { file, meta } = bolt;
  try {
    const list = await readFreelist(file, meta, signal);
    if (list === undefined) return false;
    const { id } = list;
    claims.claim(id, list.pages);
    for await (const ids of list.ids(signal)) {
      for (const each of ids) {
        if (each < 2 || each >= Number(meta.highWater))
          yield damaged({ id }, `it lists page ${each} as free, which the database does not have`);
        else if (free.claim(each, 1) !== undefined) yield damaged({ id }, `it lists page ${each} as free twice`);
      }
    }
  } catch (error) {
    if (!(error instanceof Damage)) throw error;
    yield error;
    return false;
  }
  return true;
}

// The stored freelist (internal/common/page.go, `FreelistPageIds`): u64 page IDs after the header. If the count in the
// header is 0xffff, the first u64 is the real count. On Linux, etcd stores no freelist, and all pages outside the trees
// are free.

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
async function readFreelist(file: RandomAccess, meta: Meta, signal?: AbortSignal): Promise<Freelist | undefined> {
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
