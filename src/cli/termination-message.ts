/** Writes the file of `--termination-message`. Kubernetes shows its text in the pod status. */
import { writeFile } from 'node:fs/promises';
import type { BackupResult } from '../backup/backup.ts';
import type { PruneResult } from '../backup/cleanup/prune.ts';
import { asError, WardenError } from '../errors.ts';
import { describeFailure } from './output/failure.ts';

/** The kubelet reads at most this many bytes. */
const MAX_BYTES = 4096;

/** @param failure an error, or a list of messages */
export async function writeTerminationMessage(path: string, failure: Error | readonly string[]): Promise<void> {
  const text = failure instanceof Error ? describeFailure(failure).text : failure.join('\n');
  // The file is written in place, because the kubelet mounts it. The limit may truncate the last character.
  await writeFile(path, Buffer.from(text).subarray(0, MAX_BYTES)).catch((error: unknown) => {
    throw new WardenError('disk-failed', `cannot write the termination message to ${path}: ${asError(error).message}`);
  });
}

/** Lists the reasons why a backup that was taken does not count as a success. */
export function shortcomingsOf({ id, suspect, stores }: BackupResult, prune: PruneResult | Error | undefined): string[] {
  return [
    ...(suspect === undefined ? [] : [`backup ${id} is suspect: ${suspect}`]),
    ...stores
      .filter(({ outcome }) => outcome !== 'stored')
      .map(({ store, error }) => `backup ${id} is not on store ${store}: ${error?.message ?? 'unknown reason'}`),
    ...(prune instanceof Error ? [`old backups were not removed: ${prune.message}`] : []),
    ...(prune instanceof Error || prune === undefined
      ? []
      : [
          ...prune.skipped.map(({ store, message }) => `nothing was removed, because store ${store} could not be listed: ${message}`),
          ...prune.lines
            .filter(({ outcome }) => outcome === 'failed')
            .map((line) => `backup ${line.id} was not removed from store ${line.store}: ${line.detail ?? 'unknown reason'}`),
        ]),
  ];
}
