/**
 * Keeps the branch pages that pass by in file order, for the walk of the tree. Re-reading one would decode an entire
 * frame, and an 8 GiB database has a branch in nearly every frame. A branch that is not kept is still re-read, so a
 * scratch disk that fails or lags only ends the caching.
 */
import type { Scratch, ScratchFile } from '../scratch.ts';

/** With one buffer per branch, the amount of external memory would trigger V8's garbage collector. */
const SLAB_BYTES = 2 ** 18;
/** Enough for a database of 1 to 2 GiB. Later slabs go to a scratch file. */
const HELD_SLABS = 32;
const MAX_UNWRITTEN_SLABS = 16;
/** Several times what an 8 GiB database needs. Free pages can hold any number of old branches. */
const MAX_BRANCHES = 2 ** 17;

export class BranchCache {
  readonly #scratch: Scratch;
  readonly #heldSlabs: number;
  readonly #branches = new Map<number, { readonly slab: number; readonly at: number; readonly length: number }>();
  /** Each slab, or its offset in the file. */
  #slabs: (Buffer | number)[] = [];
  #slab: Buffer = Buffer.alloc(0);
  #used = 0;
  #unwritten = 0;
  #file: ScratchFile | undefined;
  #hasFailed = false;
  /** Never rejects. */
  #writing: Promise<void> = Promise.resolve();

  /** @param heldSlabs set by tests */
  constructor(scratch: Scratch, heldSlabs = HELD_SLABS) {
    this.#scratch = scratch;
    this.#heldSlabs = heldSlabs;
  }

  /** @param bytes the used bytes of the page, which are copied */
  add(page: number, bytes: Buffer): void {
    if (this.#branches.size === MAX_BRANCHES) return;
    if (this.#used + bytes.length > this.#slab.length) {
      if (this.#unwritten === MAX_UNWRITTEN_SLABS) return;
      if (this.#slabs.length > this.#heldSlabs) this.#spill(this.#slabs.length - 1, this.#slab);
      this.#slab = Buffer.alloc(Math.max(SLAB_BYTES, bytes.length));
      this.#slabs.push(this.#slab);
      this.#used = 0;
    }
    this.#branches.set(page, { slab: this.#slabs.length - 1, at: this.#used, length: bytes.length });
    this.#used += bytes.copy(this.#slab, this.#used);
  }

  /** @throws WardenError from the scratch file */
  async read(page: number): Promise<Buffer | undefined> {
    const branch = this.#branches.get(page);
    if (branch === undefined) return undefined;
    const { at, length } = branch;
    const slab = this.#slabs[branch.slab]!;
    return typeof slab === 'number' ? await this.#file!.read(slab + at, length) : slab.subarray(at, at + length);
  }

  async close(): Promise<void> {
    this.#branches.clear();
    await this.#writing;
    this.#slabs = [];
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }

  /** A slab that cannot be written stays in memory, and counts as unwritten. */
  #spill(index: number, slab: Buffer): void {
    this.#unwritten += 1;
    this.#writing = this.#writing.then(async () => {
      if (this.#hasFailed) return;
      try {
        this.#file ??= await this.#scratch.create();
        const offset = this.#file.size;
        await this.#file.append(slab);
        this.#slabs[index] = offset;
        this.#unwritten -= 1;
      } catch {
        this.#hasFailed = true;
      }
    });
  }
}
