/** The revisions that a snapshot contains, and the state of a key at one of them. */
import { openBolt } from '../boltdb/bolt.ts';
import { WardenError } from '../errors.ts';
import { readHead } from '../mvcc/head.ts';
import { newerSchema } from '../mvcc/schema.ts';
import type { KeyEntry, KeyRevision, OpenedSnapshot } from './types.ts';

export interface HeldRevisions {
  /** The compact revision, or 1n if the history was never compacted. */
  readonly first: bigint;
  readonly last: bigint;
  /** A warning that results may be incomplete, because an unknown, newer etcd version wrote the snapshot. */
  readonly newer?: string | undefined;
}

/** @throws WardenError `not-bolt`, `not-etcd`, `bolt-damaged` */
export async function heldRevisions(snapshot: OpenedSnapshot, signal: AbortSignal): Promise<HeldRevisions> {
  const manifest = snapshot.backup?.manifest;
  if (manifest !== undefined)
    return { ...heldFrom(BigInt(manifest.compactRevision), BigInt(manifest.revision)), newer: newerSchema(manifest) };
  const head = await readHead(await openBolt(snapshot.file, signal), signal);
  return { ...heldFrom(head.compactRevision, head.revision), newer: newerSchema(head) };
}

/** As in etcd, the state at the compacted revision itself is still available. */
function heldFrom(compactRevision: bigint, revision: bigint): HeldRevisions {
  return { first: compactRevision > 1n ? compactRevision : 1n, last: revision };
}

/**
 * @param asked the value of `--revision`. Default: the latest revision
 * @throws WardenError `revision-compacted`, `revision-future`
 */
export function chooseRevision(asked: bigint | undefined, held: HeldRevisions, name: string): bigint {
  if (asked === undefined) return held.last;
  const hint = `${name} holds revisions ${held.first} to ${held.last}; find another backup with etcd-warden list`;
  if (asked < held.first) throw new WardenError('revision-compacted', `revision ${asked} is already compacted in ${name}`, { hint });
  if (asked > held.last) throw new WardenError('revision-future', `revision ${asked} is newer than ${name}`, { hint });
  return asked;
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
