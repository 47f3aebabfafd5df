/** The small files that report on a run: its metrics, and its termination message, which Kubernetes shows in the pod status. */
import { readFile, writeFile } from 'node:fs/promises';
import { openSpecialFile, readSpecialKind } from '../disk/special-file.ts';
import { asError, WardenError } from '../errors.ts';
import { describeFailure } from './output/failure.ts';

/** The kubelet reads at most this many bytes. */
const MAX_BYTES = 4096;

export async function writeTerminationMessage(path: string, failure: Error | readonly string[]): Promise<void> {
  const text = failure instanceof Error ? describeFailure(failure).text : failure.join('\n');
  // The file is written in place, because the kubelet mounts it. The limit may truncate the last character.
  const content = Buffer.from(text).subarray(0, MAX_BYTES);
  await writeReport(path, content, () => writeFile(path, content)).catch((error: unknown) => {
    throw new WardenError('disk-failed', `cannot write the termination message to ${path}: ${asError(error).message}`);
  });
}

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
