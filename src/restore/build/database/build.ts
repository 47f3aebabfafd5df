/**
 * Builds the database of a restored cluster without etcdutl. Usually the bytes are copied and a few buckets are
 * replaced. The database is rewritten if records are excluded.
 */
import { editBuckets } from '../../../boltdb/write/edit.ts';
import { refused } from '../../../errors.ts';
import type { BuiltDatabase, Content, DatabaseRequest, RestoreContext } from '../types.ts';
import { clusterEdits, requireStartable } from './cluster.ts';
import { createDatabaseFile, HOST_ORDER, type DatabaseFile } from './file.ts';
import { computeStats } from './measure.ts';
import { excludesKeys } from './records.ts';
import { mustCompact, bumpedRevision } from './revision-bump.ts';
import { rewrite } from './rewrite.ts';
import { plainFileOf, withVerified } from './verified.ts';

/**
 * Resolves when the database is complete, proved and synced. A failure leaves no file behind.
 * @throws WardenError the errors of the source; `bolt-damaged`, `not-etcd`, `history-broken`, `verification-failed` for a bad source;
 *   `newer-schema`, `refused`, `revision-compacted`, `revision-future`, `usage` for an impossible request; `disk-full`, `disk-failed`
 */
export async function buildDatabase(request: DatabaseRequest, context: RestoreContext): Promise<BuiltDatabase> {
  const file = await createDatabaseFile(request.path, request.source.databaseBytes);
  try {
    const built = needsRewriting(request.content) ? await rewrite(request, file, context) : await copy(request, file, context);
    context.signal.throwIfAborted();
    await file.finish();
    return built;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export function needsRewriting(content: Content): boolean {
  const { revision, defragmented } = content;
  return revision !== undefined || excludesKeys(content) || defragmented || mustCompact(content);
}

async function copy(request: DatabaseRequest, file: DatabaseFile, context: RestoreContext): Promise<BuiltDatabase> {
  const { source, cluster, content, minor, scratchDirectory } = request;
  const { signal, progress } = context;
  return await withVerified({ source, file: plainFileOf(file), scratchDirectory }, context, async ({ read, db, scanned }) => {
    const { head, kubernetes } = scanned;
    const order = db.meta.order.name;
    if (order !== HOST_ORDER)
      throw refused(
        `the snapshot was written on a ${order} host, but this host is ${HOST_ORDER}`,
        '`restore --defragmented` rewrites the database in the byte order of this host',
      );
    await requireStartable(db, head, request, signal);
    const bumped = bumpedRevision(head.revision, content, kubernetes);
    const stats = await computeStats(scanned, bumped, signal);
    progress({ step: 'build', message: `writing the members into ${request.path}` });
    const edits = await clusterEdits(db, { cluster, minor, compacted: bumped }, signal);
    const { bytes } = await editBuckets(file.access(read.databaseBytes), edits, file, signal);
    await file.truncate(bytes);
    return {
      ...stats,
      source: read,
      bytes,
      raisedFrom: bumped === undefined ? undefined : head.revision,
      droppedAlarms: head.alarms.length,
      orphanedLeases: 0,
      builder: 'native',
    };
  });
}
