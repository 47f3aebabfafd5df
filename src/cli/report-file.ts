/** Reads and writes the small files that report on a run: its metrics and its termination message. */
import { readFile } from 'node:fs/promises';
import { openSpecialFile, readSpecialKind } from '../disk/special-file.ts';

const STALLED_READER_TIMEOUT_MS = 10_000;

/** Returns an empty text for a device or a FIFO, because reading it may never end. */
export async function readPreviousReport(path: string): Promise<string> {
  if ((await readSpecialKind(path)) !== undefined) return '';
  return readFile(path, 'utf8').catch(() => '');
}

/** @param writeRegular writes the content, if the path is not a device or a FIFO */
export async function writeReport(path: string, content: Buffer, writeRegular: () => Promise<void>): Promise<void> {
  const special = await openSpecialFile(path, { timeoutMs: STALLED_READER_TIMEOUT_MS });
  if (special === undefined) return writeRegular();
  try {
    await special.write(content);
  } finally {
    await special.close();
  }
}
