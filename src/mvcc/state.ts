/**
 * Reads the state at a revision from records alone. A compaction keeps the complete state at its own
 * revision, so every revision since then can be read.
 */
import { WardenError } from '../errors.ts';
import type { Head } from './head.ts';
import { mainOf } from './revision.ts';
import type { RawRecord, RecordSource } from './record-source.ts';
import { type DigestOptions, findSurvivors } from './survivors.ts';

export type History = Pick<Head, 'revision' | 'compactRevision' | 'compactionFinished'>;

/**
 * Revision 1 is the empty store, before the first write.
 * @throws WardenError `revision-compacted`, `revision-future`
 */
export function requireRevision(history: History, revision: bigint): void {
  const oldest = history.compactRevision > 1n ? history.compactRevision : 1n;
  const hint = `the database contains revisions ${oldest} to ${history.revision}`;
  if (revision > history.revision)
    throw new WardenError('revision-future', `revision ${revision} is newer than the newest one in the database, ${history.revision}`, {
      hint,
    });
  if (revision < oldest)
    throw new WardenError(
      'revision-compacted',
      `revision ${revision} is no longer available: the database was compacted at revision ${oldest}`,
      {
        hint: `${hint}; an older backup may contain this revision`,
      },
    );
}

/**
 * Yields the records of all keys that exist at `revision`, in the order of their last changes. The
 * views are valid until the next batch. This takes two passes.
 * @throws WardenError as {@link requireRevision}, and errors of the source
 */
export async function* liveRecords(
  source: RecordSource,
  history: History,
  revision: bigint,
  options: DigestOptions = {},
): AsyncGenerator<readonly RawRecord[]> {
  requireRevision(history, revision);
  const floor = history.compactionFinished < revision ? history.compactionFinished : revision;
  const survivors = await findSurvivors(source, { revision, upTo: revision, floor }, options);
  try {
    const survives = survivors.createPredicate();
    for await (const batch of source.records({ signal: options.signal })) {
      const live: RawRecord[] = [];
      for (const record of batch) {
        const main = mainOf(record.key);
        if (main > revision) break;
        if (survives(record, main)) live.push(record);
      }
      if (live.length > 0) yield live;
      else if (batch.length > 0 && mainOf(batch[0]!.key) > revision) return;
    }
  } finally {
    await survivors.close();
  }
}

/**
 * Counts the keys that exist at `revision`, as `etcdutl snapshot status` of 3.6 does for the last
 * one.
 * @throws WardenError as {@link liveRecords}
 */
export async function countKeys(source: RecordSource, history: History, revision: bigint, options: DigestOptions = {}): Promise<number> {
  let count = 0;
  for await (const batch of liveRecords(source, history, revision, options)) count += batch.length;
  return count;
}
