/** The revisions that a snapshot contains, and the state of a key at one of them. */
import { openBolt } from '../boltdb/bolt.ts';
import { blame } from '../boltdb/errors.ts';
import { WardenError } from '../errors.ts';
import { readHead } from '../mvcc/head.ts';
import { newerSchema } from '../mvcc/schema.ts';
import type { KeyEntry, KeyRevision, OpenedSnapshot } from './types.ts';

export interface RevisionRange {
  /** The compact revision, or 1n if the history was never compacted. */
  readonly first: bigint;
  readonly last: bigint;
  /** A warning that results may be incomplete, because an unknown, newer etcd version wrote the snapshot. */
  readonly newer?: string | undefined;
}

/** @throws WardenError `not-bolt`, `not-etcd`, `bolt-damaged` */
export async function readRevisionRange(snapshot: OpenedSnapshot, signal: AbortSignal): Promise<RevisionRange> {
  const manifest = snapshot.backup?.manifest;
  if (manifest !== undefined)
    return { ...revisionRangeOf(BigInt(manifest.compactRevision), BigInt(manifest.revision)), newer: newerSchema(manifest) };
  const head = await openBolt(snapshot.file, signal)
    .then((db) => readHead(db, signal))
    .catch((error: unknown) => Promise.reject(blame(error, snapshot.name)));
  return { ...revisionRangeOf(head.compactRevision, head.revision), newer: newerSchema(head) };
}

/** As in etcd, the state at the compacted revision itself is still available. */
function revisionRangeOf(compactRevision: bigint, revision: bigint): RevisionRange {
  return { first: compactRevision > 1n ? compactRevision : 1n, last: revision };
}

/**
 * @param requested the value of `--revision`. Default: the latest revision
 * @throws WardenError `revision-compacted`, `revision-future`
 */
export function chooseRevision(requested: bigint | undefined, held: RevisionRange, name: string): bigint {
  if (requested === undefined) return held.last;
  const hint = `${name} contains revisions ${held.first} to ${held.last}; find another backup with \`etcd-warden list\``;
  if (requested < held.first)
    throw new WardenError('revision-compacted', `revision ${requested} is already compacted in ${name}`, { hint });
  if (requested > held.last) throw new WardenError('revision-future', `revision ${requested} is newer than ${name}`, { hint });
  return requested;
}

/** The last change to a key up to `revision`, which may be a deletion. */
export function changeAt(entry: KeyEntry, revision: bigint): KeyRevision | undefined {
  return entry.revisions.findLast(({ main }) => main <= revision);
}

/** The last change to a key, provided that the key existed at `revision`. */
export function liveAt(entry: KeyEntry, revision: bigint): KeyRevision | undefined {
  // `etcdutl snapshot restore --bump-revision` writes a record without a key, which etcd clients never see.
  if (entry.key.length === 0) return undefined;
  const change = changeAt(entry, revision);
  return change === undefined || change.tombstone ? undefined : change;
}
