/**
 * Archives that have no manifest, and can still be checked without a key. A plain archive has the checksums of zstd. An
 * encrypted one gets a last stanza in its age header, with the SHA-256 of all bytes but that checksum and the header's MAC.
 */
import { createHash, createHmac } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { WardenError } from '../errors.ts';
import { SYNC_TIMEOUT_MS, withDiskTimeout } from '../disk/disk-timeout.ts';
import type { GrowingFile } from '../store/types.ts';
import { type AgeKey, CHECKSUM_STANZA, headerEnd, isAge, MAX_HEADER_LENGTH } from './age/age.ts';
import type { ArchiveWriter } from './archive-writer.ts';
import { ByteQueue } from './byte-queue.ts';
import { type ChecksumResult, Checksums } from './checksums.ts';
import { diskError } from './disk-errors.ts';

const STANZA_LINE = `\n-> ${CHECKSUM_STANZA}\n`;

/**
 * Finishes an archive that was created with `selfChecking`.
 * @returns the file to upload instead of the writer's spool
 * @throws WardenError `disk-full`, `disk-failed`
 */
export async function finishSelfChecking(writer: ArchiveWriter): Promise<GrowingFile> {
  await writer.finish();
  const { path, key } = writer.finishedSpool();
  if (key === undefined) return writer.spool;
  try {
    const sums = await withDiskTimeout(path, () => fillInChecksum(path, key), { timeoutMs: SYNC_TIMEOUT_MS });
    return { path, maxLength: sums.length, available: sums.length, waitBeyond: () => Promise.resolve(), finished: Promise.resolve(sums) };
  } catch (error) {
    throw await diskError(error, 'write', path, 0);
  }
}

/** Overwrites the header with one of the same length. @returns the checksums of the resulting file */
async function fillInChecksum(path: string, { macKey }: AgeKey): Promise<ChecksumResult> {
  const digest = await readDigest(createReadStream(path));
  if (digest === undefined) throw new Error('the header has no room for a checksum');
  const authenticated = `${digest.headerStart}${digest.computed}\n---`;
  const mac = unpaddedBase64(createHmac('sha256', macKey).update(authenticated).digest());
  await writeFile(path, `${authenticated} ${mac}\n`, { flag: 'r+', flush: true });

  const sums = new Checksums();
  for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) sums.add(chunk);
  return sums.end();
}

/**
 * Checks an encrypted archive without decrypting it.
 * @throws WardenError `verification-failed`, or the error of the source
 */
export async function checkWithoutKey(source: AsyncIterable<Buffer>): Promise<'intact' | 'no-checksum'> {
  const digest = await readDigest(source);
  if (digest === undefined) return 'no-checksum';
  if (digest.computed === digest.recorded) return 'intact';
  throw new WardenError('verification-failed', 'the object does not match the checksum in its header, so it was truncated or modified');
}

interface Digest {
  /** The header up to the checksum. */
  readonly headerStart: string;
  readonly recorded: string;
  readonly computed: string;
}

/** @returns undefined if the header has no checksum stanza */
async function readDigest(source: AsyncIterable<Buffer>): Promise<Digest | undefined> {
  const queue = new ByteQueue(source);
  try {
    await queue.fill(MAX_HEADER_LENGTH);
    const start = queue.peek(MAX_HEADER_LENGTH);
    const end = isAge(start) ? headerEnd(start) : undefined;
    if (end === undefined) throw new WardenError('verification-failed', 'the object has no complete age header');
    const header = queue.take(end).toString('latin1');

    const stanzaAt = header.indexOf(STANZA_LINE);
    if (stanzaAt === -1) return undefined;
    const headerStart = header.slice(0, stanzaAt + STANZA_LINE.length);
    const recorded = header.slice(headerStart.length, header.indexOf('\n', headerStart.length));

    const sha256 = createHash('sha256').update(headerStart, 'latin1');
    while (await queue.fill(1)) sha256.update(queue.take(queue.length));
    return { headerStart, recorded, computed: unpaddedBase64(sha256.digest()) };
  } finally {
    await queue.close();
  }
}

function unpaddedBase64(bytes: Buffer): string {
  return bytes.toString('base64').replace(/=+$/, '');
}
