/** Reads the logins of stored backups from their first pages. No manifest records them, so this works for backups of any release. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { SnapshotSummary } from '../build/snapshot-source.ts';
import { summarizeBackup } from '../prepare/summarize-backup.ts';
import type { BackupInputs, RestoreInputs } from '../prepare/types.ts';

const SEARCH_TIMEOUT_MS = 20_000;

/**
 * Unlike a restore, it does not hash the entire copy for its signature.
 * @returns undefined if the pages cannot be read in time
 * @throws only when the signal aborts
 */
export async function readBackupSummary(
  backup: Backup,
  { stores, identities }: BackupInputs,
  context: JobContext,
  deadline = abortAfter(SEARCH_TIMEOUT_MS, context.signal),
): Promise<SnapshotSummary | undefined> {
  const chosen = { backup, older: [], substitute: undefined };
  const inputs = { stores, identities, catalog: undefined };
  const firstPages = await summarizeBackup(chosen, { store: undefined }, inputs, { ...context, signal: deadline }).catch(() => undefined);
  context.signal.throwIfAborted();
  return firstPages?.kind === 'read' ? firstPages.summary : undefined;
}

/**
 * For a file or a member's data, the stores are opened only now.
 * @returns undefined if none is found in time
 * @throws only when the signal aborts
 */
export async function findNewestWithAuth(
  inputs: BackupInputs & Pick<RestoreInputs, 'withBackups'>,
  context: JobContext,
): Promise<Backup | undefined> {
  if (inputs.withBackups === undefined) return searchBackups(inputs, context);
  let found: Backup | undefined;
  const searching = inputs.withBackups(async (opened) => {
    found = await searchBackups(opened, context);
  });
  await searching.catch(() => undefined);
  context.signal.throwIfAborted();
  return found;
}

async function searchBackups(inputs: BackupInputs, context: JobContext): Promise<Backup | undefined> {
  const deadline = abortAfter(SEARCH_TIMEOUT_MS, context.signal);
  for (const backup of backupsFor('restore', inputs.catalog?.backups ?? []).toReversed()) {
    if (deadline.aborted) break;
    if ((await readBackupSummary(backup, inputs, context, deadline))?.auth === true) return backup;
  }
  return undefined;
}
