import { WardenError } from '../errors.ts';

/** A store is out of space. A full disk under another directory has the same code, but deleting backups cannot free up space there. */
export class StoreFull extends WardenError {
  /** Undefined if the disk does not report its free space. */
  readonly missingBytes: number | undefined;
  /** Set if the disk has free space that the store must not use. It says how much, and why. */
  readonly limit: string | undefined;

  constructor(
    message: string,
    missingBytes: number | undefined,
    options: { readonly hint?: string; readonly cause?: unknown; readonly limit?: string } = {},
  ) {
    super('disk-full', message, options);
    this.missingBytes = missingBytes;
    this.limit = options.limit;
  }
}
