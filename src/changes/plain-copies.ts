/**
 * A daemon that encrypts cannot read its own segments. It therefore keeps the local segments of the last hours as
 * plaintext in the `joining` directory until they are joined.
 */
import { mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeEnd, encodeHeader, readEntries, readPrefix, type SegmentEntry } from './frames.ts';

export const JOINING = 'joining';
/** By this age, the segments have been joined in all stores. */
const LONGEST_MS = 14 * 60 * 60_000;
const MOST_BYTES = 2 ** 30;

/**
 * Moves a local segment here after it has been compressed and encrypted.
 * @param folder the recorder's directory
 */
export async function keepPlainCopy(folder: string, tape: string, segmentKey: string): Promise<void> {
  const copies = join(folder, JOINING);
  await mkdir(copies, { recursive: true, mode: 0o700 });
  await rename(tape, pathOf(folder, segmentKey));
}

/** Removes copies that exceed the age or size limit. Their segments then stay unjoined. */
export async function trimPlainCopies(folder: string, nowMs: number): Promise<void> {
  const copies = join(folder, JOINING);
  const files: { readonly path: string; readonly bytes: number; readonly modifiedMs: number }[] = [];
  for (const name of await readdir(copies).catch((): string[] => [])) {
    const path = join(copies, name);
    const info = await stat(path).catch(() => undefined);
    if (info !== undefined) files.push({ path, bytes: info.size, modifiedMs: info.mtimeMs });
  }
  let bytes = 0;
  for (const file of files.toSorted((a, b) => b.modifiedMs - a.modifiedMs)) {
    bytes += file.bytes;
    if (bytes > MOST_BYTES || nowMs - file.modifiedMs > LONGEST_MS) await rm(file.path, { force: true });
  }
}

/** Returns undefined if there is no copy. */
export async function readPlainCopy(folder: string, segmentKey: string): Promise<AsyncGenerator<SegmentEntry> | undefined> {
  const bytes = await readFile(pathOf(folder, segmentKey)).catch(() => undefined);
  const whole = bytes && readPrefix(bytes);
  if (whole === undefined) return undefined;
  const { header, last, records, length } = whole;
  async function* blocks(): AsyncGenerator<Buffer> {
    yield encodeHeader(header);
    yield bytes!.subarray(4 + bytes!.readUInt32LE(0), length);
    yield encodeEnd(last, records);
  }
  return readEntries(blocks(), segmentKey);
}

export async function hasPlainCopy(folder: string, segmentKey: string): Promise<boolean> {
  return stat(pathOf(folder, segmentKey)).then(
    () => true,
    () => false,
  );
}

function pathOf(folder: string, segmentKey: string): string {
  return join(folder, JOINING, `${segmentKey.replaceAll('/', '+')}.tape`);
}
