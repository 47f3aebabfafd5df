/**
 * Signs segments and verifies their signatures. The signature is the second to last entry, and covers all bytes before
 * it: the header (cluster, generation and first revision) and every change. A segment is a contiguous range of revisions,
 * so removing or moving a revision is detected.
 */
import { createHash, type Hash } from 'node:crypto';
import { decodeStream } from '../../archive/decode.ts';
import type { OpenOptions } from '../../archive/open.ts';
import type { ArchiveWriter } from '../../archive/archive-writer.ts';
import { WardenError } from '../../errors.ts';
import { signedBy, type Signer } from '../../format/signatures.ts';
import { mainOf } from '../../mvcc/revision.ts';
import type { Store } from '../../store/types.ts';
import { encodeEnd, encodeSignature, entryAt, PREFIX, revisionLengthAt, type SegmentHeader, completeEntries } from './frames.ts';
import type { Segment } from './segments.ts';

export class SegmentWriter {
  readonly #archiveWriter: Pick<ArchiveWriter, 'write'>;
  readonly #signer: Signer | undefined;
  readonly #hash: Hash | undefined;

  constructor(archiveWriter: Pick<ArchiveWriter, 'write'>, signer: Signer | undefined) {
    this.#archiveWriter = archiveWriter;
    this.#signer = signer;
    this.#hash = signer && createHash('sha512');
  }

  /** Behaves like `write` of the archive writer. */
  write(part: Buffer): void | Promise<void> {
    this.#hash?.update(part);
    return this.#archiveWriter.write(part);
  }

  /** Writes the signature and the end entry. */
  end(last: bigint, records: number): void | Promise<void> {
    const end = encodeEnd(last, records);
    if (this.#signer === undefined) return this.#archiveWriter.write(end);
    return this.#archiveWriter.write(Buffer.concat([encodeSignature(this.#signer.sign(this.#hash!.digest())), end]));
  }
}

/**
 * Reads a complete segment and verifies its signature.
 * @returns the SHA-256 of its plaintext, for comparison with a second read; undefined if none of these keys has signed
 *   it under this name
 * @throws WardenError `changes-damaged`, `key-missing`, and store errors
 */
export async function readSignedDigest(
  store: Pick<Store, 'stream'>,
  { key, generationId, first, last }: Pick<Segment, 'key' | 'generationId' | 'first' | 'last'>,
  keys: ReadonlySet<string>,
  options: OpenOptions,
): Promise<string | undefined> {
  const [all, signed] = [createHash('sha256'), createHash('sha512')];
  let header: SegmentHeader | undefined;
  let revision = 0n;
  let signature: string | undefined;
  let entriesAfter = 0;
  for await (const bytes of completeEntries(decodeStream(store, key, options), key)) {
    all.update(bytes);
    let recordAt: number | undefined;
    let signedLength = signature === undefined ? bytes.length : 0;
    for (let at = 0; at < bytes.length; at += 4 + bytes.readUInt32LE(at)) {
      if (signature !== undefined) entriesAfter += 1;
      else if (revisionLengthAt(bytes, at) > 0) recordAt = at;
      else {
        const entry = entryAt(bytes, at, key);
        if (entry?.kind === 'header') header ??= entry.header;
        if (entry?.kind === 'signature') [signature, signedLength] = [entry.signature, at];
      }
    }
    if (recordAt !== undefined) revision = mainOf(bytes.subarray(recordAt + PREFIX));
    signed.update(bytes.subarray(0, signedLength));
  }
  const signer = signature === undefined ? undefined : signedBy(signature, signed.digest());
  const matchesName =
    header?.lineage === generationId && header.first === String(first) && revision === last && key.startsWith(`${header.cluster}/`);
  // Only the end entry may follow the signature.
  return signer !== undefined && keys.has(signer) && matchesName && entriesAfter === 1 ? all.digest('hex') : undefined;
}

/**
 * Compares a second read with the first one.
 * @param digest undefined if there was no first read
 * @throws WardenError `changed-meanwhile`: the changes that were already used may be forged
 */
export async function* verifyUnchanged(blocks: AsyncIterable<Buffer>, digest: string | undefined, key: string): AsyncGenerator<Buffer> {
  if (digest === undefined) {
    yield* blocks;
    return;
  }
  const sha256 = createHash('sha256');
  for await (const block of blocks) {
    sha256.update(block);
    yield block;
  }
  if (sha256.digest('hex') !== digest)
    throw new WardenError('changed-meanwhile', `${key} was modified while it was being read`, {
      hint: 'check who has write access to the store',
    });
}
