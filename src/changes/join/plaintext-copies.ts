/**
 * A daemon that encrypts cannot read its own segments. It therefore keeps the local segments of the last hours as
 * plaintext in the `joining` directory until they are joined.
 */
import { mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { succeeds } from '../../util/waiting.ts';
import { encodeEnd, encodeHeader, readEntries, readPrefix, type SegmentEntry } from '../segments/frames.ts';

export const JOINING_DIRECTORY = 'joining';
/** By this age, the segments have been joined in all stores. */
const MAX_COPY_AGE_MS = 14 * 60 * 60_000;
const MAX_TOTAL_BYTES = 2 ** 30;

/**
 * Moves a local segment here after it has been compressed and encrypted.
 * @param directory the recorder's directory
 */
export async function keepPlainCopy(directory: string, localSegment: string, segmentKey: string): Promise<void> {
  const copies = join(directory, JOINING_DIRECTORY);
  await mkdir(copies, { recursive: true, mode: 0o700 });
  await rename(localSegment, pathOf(directory, segmentKey));
}

/** Removes copies that exceed the age or size limit. Their segments then stay unjoined. */
export async function trimPlainCopies(directory: string, nowMs: number): Promise<void> {
  const copies = join(directory, JOINING_DIRECTORY);
  const files: { readonly path: string; readonly bytes: number; readonly modifiedMs: number }[] = [];
  for (const name of await readdir(copies).catch((): string[] => [])) {
    const path = join(copies, name);
    const info = await stat(path).catch(() => undefined);
    if (info !== undefined) files.push({ path, bytes: info.size, modifiedMs: info.mtimeMs });
  }
  let bytes = 0;
  for (const file of files.toSorted((a, b) => b.modifiedMs - a.modifiedMs)) {
    bytes += file.bytes;
    if (bytes > MAX_TOTAL_BYTES || nowMs - file.modifiedMs > MAX_COPY_AGE_MS) await rm(file.path, { force: true });
  }
}

/** Returns undefined if there is no copy. */
export async function readPlainCopy(directory: string, segmentKey: string): Promise<AsyncGenerator<SegmentEntry> | undefined> {
  const bytes = await readFile(pathOf(directory, segmentKey)).catch(() => undefined);
  const intact = bytes && readPrefix(bytes);
  if (intact === undefined) return undefined;
  const { header, last, records, length } = intact;
  async function* blocks(): AsyncGenerator<Buffer> {
    yield encodeHeader(header);
    yield bytes!.subarray(4 + bytes!.readUInt32LE(0), length);
    yield encodeEnd(last, records);
  }
  return readEntries(blocks(), segmentKey);
}

export async function hasPlainCopy(directory: string, segmentKey: string): Promise<boolean> {
  return succeeds(stat(pathOf(directory, segmentKey)));
}

function pathOf(directory: string, segmentKey: string): string {
  return join(directory, JOINING_DIRECTORY, `${segmentKey.replaceAll('/', '+')}.tape`);
}
