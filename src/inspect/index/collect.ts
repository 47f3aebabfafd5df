/**
 * Collects the records for a key index while the integrity scan examines them, so that a new backup is not read twice.
 * They are sorted later, when the scan has freed its memory.
 *
 * Collecting never delays or fails the snapshot stream. If anything goes wrong, the collector gives up, and the index is
 * built from the backup.
 */
import { ELEMENT_LENGTH, HEADER_LENGTH } from '../../boltdb/page.ts';
import type { LeafLocation } from '../../mvcc/integrity-scan/leaf-reader.ts';
import type { IntegrityScanResult, ReportedTree } from '../../mvcc/integrity-scan/types.ts';
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { release } from '../../store/release-buffer.ts';
import { noFields, readFields } from './record-fields.ts';
import { addItem, createRun, type ItemLocation, type Run } from './sort-run.ts';

const CHUNK_BYTES = 2 ** 18;

/** If this many chunks wait for the scratch disk, it is too slow for the stream. */
const MAX_UNWRITTEN_CHUNKS = 32;

/** Includes the records of free pages. */
export interface CollectedRecords {
  readonly tree: ReportedTree;
  /** Yields complete items (sort-run.ts) in file order. Each buffer is valid until the next one. */
  chunks(): AsyncIterable<Buffer>;
  readonly bytes: number;
}

export class RecordCollector {
  readonly #scratch: Scratch;
  readonly #maxBytes: number;
  readonly #chunkBytes: number;
  readonly #fields = noFields();
  readonly #location: ItemLocation = { keyAt: 0, recordAt: 0, recordEnd: 0, page: 0, base: 0 };
  /** Undefined once the collector has given up or is closed. */
  #chunk: Run | undefined;
  #spare: Run[] = [];
  #file: ScratchFile | undefined;
  readonly #lengths: number[] = [];
  #unwritten = 0;
  /** Never rejects. */
  #writing: Promise<void> = Promise.resolve();

  /**
   * @param maxBytes limits the scratch file, which may share its disk with the spool
   * @param chunkBytes set by tests
   */
  constructor(scratch: Scratch, maxBytes: number, chunkBytes = CHUNK_BYTES) {
    this.#maxBytes = maxBytes;
    this.#scratch = scratch;
    this.#chunkBytes = chunkBytes;
    this.#chunk = createRun(chunkBytes);
  }

  /** The `onLeaf` of an integrity scan, which has checked the element table. */
  readonly addLeaf = (page: number, { bytes, view, start, littleEndian }: LeafLocation): void => {
    const location = this.#location;
    location.page = page;
    location.base = -start;
    const tableEnd = start + HEADER_LENGTH + view.getUint16(start + 10, littleEndian) * ELEMENT_LENGTH;
    for (let at = start + HEADER_LENGTH; at < tableEnd && this.#chunk !== undefined; at += ELEMENT_LENGTH) {
      location.keyAt = at + view.getUint32(at + 4, littleEndian);
      location.recordAt = location.keyAt + view.getUint32(at + 8, littleEndian);
      location.recordEnd = location.recordAt + view.getUint32(at + 12, littleEndian);
      if (!readFields(bytes, location.recordAt, location.recordEnd, this.#fields)) this.#giveUp();
      else if (!addItem(this.#chunk, bytes, location, this.#fields)) this.#addToNextChunk(this.#chunk, bytes);
    }
  };

  /**
   * Call this before the scan is closed.
   * @returns undefined if any record of the tree is missing. The result is valid until `close`.
   */
  async finish({ reportedTree }: Pick<IntegrityScanResult, 'reportedTree'>): Promise<CollectedRecords | undefined> {
    await this.#writing;
    this.#spare = [];
    const [last, file, lengths] = [this.#chunk, this.#file, this.#lengths];
    if (last === undefined || reportedTree === undefined) return undefined;
    return {
      tree: reportedTree(),
      bytes: (file?.size ?? 0) + last.used,
      async *chunks() {
        let at = 0;
        for (const length of lengths) {
          const bytes = await file!.read(at, length);
          yield bytes;
          release(bytes);
          at += length;
        }
        yield last.bytes.subarray(0, last.used);
      },
    };
  }

  /** Never throws. */
  async close(): Promise<void> {
    this.#giveUp();
    await this.#writing;
  }

  /** Releases the file at once, because the spool may need its space. */
  #giveUp(): void {
    this.#chunk = undefined;
    this.#writing = this.#writing.then(async () => {
      await this.#file?.close().catch(() => undefined); // the file is unlinked, and its content is no longer needed
      this.#file = undefined;
    });
  }

  #addToNextChunk(full: Run, leaf: Buffer): void {
    const next = this.#spare.pop() ?? createRun(this.#chunkBytes);
    const isAdded = this.#unwritten < MAX_UNWRITTEN_CHUNKS && addItem(next, leaf, this.#location, this.#fields);
    if (!isAdded) return this.#giveUp();
    this.#chunk = next;
    this.#unwritten += 1;
    this.#writing = this.#writing.then(() => this.#write(full));
  }

  async #write(chunk: Run): Promise<void> {
    if (this.#chunk === undefined) return;
    if ((this.#file?.size ?? 0) + chunk.used > this.#maxBytes) return this.#giveUp();
    try {
      this.#file ??= await this.#scratch.create();
      await this.#file.append(chunk.bytes.subarray(0, chunk.used));
    } catch {
      // Building the index from the backup reports the error, if that needs the scratch disk too.
      return this.#giveUp();
    }
    this.#lengths.push(chunk.used);
    this.#unwritten -= 1;
    chunk.count = chunk.used = 0;
    this.#spare.push(chunk);
  }
}
