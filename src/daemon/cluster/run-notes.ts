/**
 * Entries for the record of runs that only the daemon can know. The daemon opens no store, so they wait in the state
 * directory for its next job.
 */
import type { ClusterConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { StoreIds } from './state-files.ts';

export type RunNote =
  | { readonly kind: 'pause' | 'stop'; readonly sinceMs: number }
  /** A backup job has ended without a result. */
  | {
      readonly kind: 'lost-job';
      readonly slot: string | undefined;
      readonly sinceMs: number;
      readonly endedMs: number;
      readonly code: string;
    };

/** Never rejects. */
export async function saveRunNote(
  note: RunNote,
  cluster: ClusterConfig,
  { stateDir, storeIds, logger }: { readonly stateDir: string; readonly storeIds: StoreIds | undefined; readonly logger: Logger },
): Promise<void> {
  const [{ failedRunOf, newEntry, startedRunOf }, { PendingRuns }] = await Promise.all([
    import('../../runs/write.ts'),
    import('../../runs/pending.ts'),
  ]);
  const since = new Date(note.sinceMs);
  const run =
    note.kind === 'lost-job'
      ? failedRunOf(startedRunOf({ slot: note.slot }, cluster, since, new Date(note.endedMs)), cluster, note.code)
      : { kind: note.kind, ...newEntry(since) };
  for (const storeId of storeIds?.() ?? []) await new PendingRuns(stateDir, cluster.name, storeId, logger).add([run]);
}
