/**
 * Stores data that does not fit in memory. The caller provides the implementation (archive/scratch.ts), because code in
 * this directory never touches a disk.
 */
export interface Scratch {
  /** Creates an empty file that no other process can open. */
  create(): Promise<ScratchFile>;
}

export interface ScratchFile {
  readonly size: number;
  /** The caller may reuse `bytes` when this resolves, and may append more before then. */
  append(bytes: Buffer): Promise<void>;
  /** Reads exactly `length` bytes into a new buffer. */
  read(offset: number, length: number): Promise<Buffer>;
  /** The bytes by which the file can still grow. */
  readFreeBytes?(): Promise<number>;
  close(): Promise<void>;
}
