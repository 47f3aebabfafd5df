/** Writes the file of `--termination-message`. Kubernetes shows its text in the pod status. */
import { writeFile } from 'node:fs/promises';
import { asError, WardenError } from '../errors.ts';
import { describeFailure } from './output/failure.ts';
import { writeReport } from './report-file.ts';

/** The kubelet reads at most this many bytes. */
const MAX_BYTES = 4096;

/** @param failure an error, or a list of messages */
export async function writeTerminationMessage(path: string, failure: Error | readonly string[]): Promise<void> {
  const text = failure instanceof Error ? describeFailure(failure).text : failure.join('\n');
  // The file is written in place, because the kubelet mounts it. The limit may truncate the last character.
  const content = Buffer.from(text).subarray(0, MAX_BYTES);
  await writeReport(path, content, () => writeFile(path, content)).catch((error: unknown) => {
    throw new WardenError('disk-failed', `cannot write the termination message to ${path}: ${asError(error).message}`);
  });
}
