/** The bases from which a member's raft log leads to all of its data. Each function throws a WardenError with the reason if it does not. */
import { join } from 'node:path';
import type { Bolt } from '../../boltdb/bolt.ts';
import { rootTree } from '../../boltdb/bucket-header.ts';
import { createClaims, findTreeDamage } from '../../boltdb/walk.ts';
import { refused } from '../../errors.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { openRecords } from '../../mvcc/records.ts';
import { bigEndian } from '../build/database/cluster.ts';
import { auditDatabase } from './audit.ts';
import { checkContinuity, readNewestWrites } from './continuity.ts';
import { type BaseBackup, requireLogAfterBackup } from './data-dir-source.ts';
import { appliedIn, inspectRaftLog, walDirectoryIn } from './inspect.ts';
import { readMembership } from './log-membership.ts';
import { writeBase } from './read-database.ts';
import { type Attempt, replay, type Replayed, withDatabase, writeDatabase } from './replay.ts';

const BASE = 'base.db';

export async function replayOntoBackup(base: BaseBackup, attempt: Attempt): Promise<Replayed> {
  const { options, scratch, context } = attempt;
  const { signal } = context;
  const directory = await inspectRaftLog(options.path, options.walDir, { ...base, databaseBytes: base.source.databaseBytes }, signal);
  await requireLogAfterBackup(options, directory, base, signal);
  return replay(await writeBase(base.source, join(scratch, BASE), signal), attempt);
}

export async function replayFromStart(attempt: Attempt): Promise<Replayed> {
  const { wholeLog: log, scratch, context } = attempt;
  const { signal } = context;
  if (log.first !== 1 || log.entries.length === 0)
    throw unusable(`it starts at entry ${log.entries.length > 0 ? log.first : log.last.index + 1}`);
  if (log.isRestored) throw unusable('the cluster was restored from a snapshot, whose data the log does not have');
  const { version } = await readMembership(log, [], signal);
  if (version === undefined) throw unusable('it does not record the etcd version');
  const minor = Number(version.split('.')[1]);
  const entry = (key: string, value: string | Buffer) => ({ key: Buffer.from(key), value: Buffer.from(value) });
  // etcd infers the schema from these entries (server/storage/schema/schema.go).
  const meta = [
    ...(minor >= 5 ? [entry('confState', '{}')] : []),
    ...(minor >= 6 ? [entry('storageVersion', `3.${minor}.0`)] : []),
    ...(minor >= 5 ? [entry('term', bigEndian(1n))] : []),
  ];
  const buckets = [
    { name: 'meta', entries: meta },
    { name: 'cluster', entries: [entry('clusterVersion', version)] },
  ];
  await writeDatabase(join(scratch, BASE), { records: undefined, buckets }, signal);
  return replay(join(scratch, BASE), attempt);
}

/** Later transactions may have reused the pages of this tree, so the log must confirm it. */
export async function replayOntoTree(tree: Bolt, attempt: Attempt): Promise<Replayed> {
  const { options, wholeLog, scratch, context } = attempt;
  const { signal } = context;
  const claims = createClaims(Number(tree.meta.highWater));
  for await (const damage of findTreeDamage(rootTree(tree.file, tree.meta), {}, { claims, signal })) throw damage;
  const base = join(scratch, BASE);
  await writeDatabase(base, { records: await openRecords(tree, signal), buckets: [], rest: tree }, signal);
  await withDatabase(base, signal, async (db, summary) => {
    const applied = appliedIn(summary.head);
    const newest = await readNewestWrites(db.file, signal);
    const continuity = await checkContinuity(walDirectoryIn(options), applied, { summary, newest }, signal);
    if (continuity.kind !== 'same') throw historyBroken(continuity.reason);
    await auditDatabase({ db, summary, applied, newest }, wholeLog, signal);
  });
  return replay(base, attempt);
}

function unusable(reason: string): Error {
  return refused(reason, 'restore a backup');
}
