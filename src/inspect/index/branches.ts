/**
 * Stores the children of all branch pages, including free pages that used to be branches. For an 8 GiB file these lists
 * can take gigabytes, so they spill to a scratch file, and only their offsets stay in memory.
 */
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { partitionPoint } from '../../util/values.ts';

/** The number of children kept in memory: enough for a 1 GiB database without free pages. */
const BUFFERED_CHILDREN = 2 ** 18;

const WORD_BYTES = 4;

export class Branches {
  readonly #scratch: Scratch;
  readonly #buffer: Uint32Array;
  #used = 0;
  #file: ScratchFile | undefined;
  /** Page IDs in ascending order. `#starts` holds the index of each page's first child, followed by the total. */
  #ids = new Uint32Array(1024);
  #starts = new Float64Array(1025);
  #count = 0;

  constructor(scratch: Scratch, capacity = BUFFERED_CHILDREN) {
    this.#scratch = scratch;
    this.#buffer = new Uint32Array(capacity);
  }

  /**
   * Must be called in ascending order of page IDs.
   * @returns a promise only if the buffer is full, which keeps the common case fast
   */
  add(id: number, count: number, childAt: (index: number) => number): undefined | Promise<void> {
    if (this.#count === this.#ids.length) this.#grow();
    this.#ids[this.#count] = id;
    this.#count += 1;
    this.#starts[this.#count] = this.#starts[this.#count - 1]! + count;
    return this.#append(0, count, childAt);
  }

  async readChildren(id: number): Promise<Uint32Array> {
    const index = this.#find(id);
    if (index === undefined) return new Uint32Array();
    const [from, to] = [this.#starts[index]!, this.#starts[index + 1]!];
    const written = (this.#file?.size ?? 0) / WORD_BYTES;
    const children = new Uint32Array(to - from);
    const inFile = Math.max(0, Math.min(to, written) - from);
    if (inFile > 0) {
      const bytes = await this.#file!.read(from * WORD_BYTES, inFile * WORD_BYTES);
      for (let i = 0; i < inFile; i += 1) children[i] = bytes.readUInt32LE(i * WORD_BYTES);
    }
    if (to > written) children.set(this.#buffer.subarray(from + inFile - written, to - written), inFile);
    return children;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  #append(from: number, count: number, childAt: (index: number) => number): undefined | Promise<void> {
    const end = Math.min(count, from + this.#buffer.length - this.#used);
    for (let i = from; i < end; i += 1) this.#buffer[this.#used + i - from] = childAt(i);
    this.#used += end - from;
    return end === count ? undefined : this.#spill().then(() => this.#append(end, count, childAt));
  }

  async #spill(): Promise<void> {
    this.#file ??= await this.#scratch.create();
    const bytes = Buffer.allocUnsafeSlow(this.#used * WORD_BYTES);
    for (let i = 0; i < this.#used; i += 1) bytes.writeUInt32LE(this.#buffer[i]!, i * WORD_BYTES);
    await this.#file.append(bytes);
    this.#used = 0;
  }

  #find(id: number): number | undefined {
    const at = partitionPoint(this.#count, (index) => this.#ids[index]! < id);
    return at < this.#count && this.#ids[at] === id ? at : undefined;
  }

  #grow(): void {
    const [ids, starts] = [this.#ids, this.#starts];
    this.#ids = new Uint32Array(2 * ids.length);
    this.#ids.set(ids);
    this.#starts = new Float64Array(2 * ids.length + 1);
    this.#starts.set(starts);
  }
}
