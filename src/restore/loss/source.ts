/** Describes the source of a restore or a recovery as the history that is kept. */
import type { Omission } from './account/types.ts';
import { formatDurationShort } from '../../util/units.ts';
import { lossSentences, type Reconstruction } from '../from-member/reconstruction.ts';
import type { ValueCheck } from '../from-member/value-check.ts';
import { endingAt, readDiskCopy, unreadableCopy, withHistory } from './copies.ts';
import { readStoredCopy, type StoredData } from './stored.ts';
import type { DataCopy } from './types.ts';

/** Names the same data in every run. `revision` is set if the operator chose one. */
export type FixedSource = { readonly valueCheck?: ValueCheck | undefined } & (
  | {
      readonly kind: 'disk';
      readonly path: string;
      readonly walDir: string | undefined;
      readonly onto: string | undefined;
      readonly reconstruction?: Reconstruction | undefined;
      readonly revision: string | undefined;
    }
  | { readonly kind: 'backup' | 'changes'; readonly id: string; readonly revision: string | undefined; readonly time: string }
  /** `identity` is undefined for this member's own database. */
  | { readonly kind: 'file'; readonly path: string; readonly identity: string | undefined; readonly revision: string | undefined }
);

export interface KeptSource {
  readonly source: FixedSource;
  /** The revision that the source reaches; an estimate for a raft log. */
  readonly revision?: string | undefined;
  /** The end of the raft log cannot be applied. */
  readonly dropsLog: boolean;
  /** The prefixes of `--only` and `--without`. */
  readonly only: readonly string[];
  readonly without: readonly string[];
}

/** @throws only when the signal aborts */
export async function readSourceCopy(kept: KeptSource, stored: StoredData | undefined, signal: AbortSignal): Promise<DataCopy> {
  const { source, revision = source.revision } = kept;
  if (source.kind === 'file')
    return { history: { kind: 'file', name: source.path, revision }, records: { kind: 'database', path: source.path } };
  if (source.kind !== 'disk') return readBackupCopy(source.id, revision, stored, signal);
  if (source.onto !== undefined)
    return withHistory(await readBackupCopy(source.onto, revision, stored, signal), { kind: 'disk', name: source.path });
  if (source.reconstruction !== undefined) return endingAt(unreadableCopy('disk', source.path, 'its database is damaged'), revision);
  const disk = await readDiskCopy({ dataDir: source.path, walDir: source.walDir }, signal);
  if (source.revision !== undefined) return endingAt(disk, source.revision);
  return kept.dropsLog ? endingAt(disk, disk.history.revision) : disk;
}

async function readBackupCopy(
  id: string,
  revision: string | undefined,
  stored: StoredData | undefined,
  signal: AbortSignal,
): Promise<DataCopy> {
  const backup = stored?.catalog.backups.find((each) => each.id === id);
  if (stored === undefined || backup === undefined) return endingAt(unreadableCopy('backup', id, 'no store lists it'), revision);
  return readStoredCopy(stored, backup, BigInt(revision ?? backup.manifest.revision), signal);
}

/** Whether the source is all that this data directory has. */
export function isWholeDisk(source: FixedSource, dataDir: string): boolean {
  return source.kind === 'disk' && source.path === dataDir && source.revision === undefined;
}

/** Returns what the new data lacks of its own source. */
export function omissionsOf({ source, only, without }: KeptSource): Omission[] {
  const messages = source.kind === 'disk' ? lossSentences(source.reconstruction) : [];
  if (only.length > 0) messages.push(`all keys that do not start with ${only.join(' or ')}`);
  if (without.length > 0) messages.push(`all keys that start with ${without.join(' or ')}`);
  return messages.map((message) => ({ certainty: 'lost', message }));
}

/** The cluster went on after a copy was made of it, and nothing in sight has to show that. */
export function laterWritesOf({ source, revision }: KeptSource, now: Date): Omission {
  const unknown = (writes: string): Omission => ({ certainty: 'unknown', message: `${writes}, if there were any` });
  if (source.kind === 'disk') return unknown(`all writes after ${revision === undefined ? 'that data' : `revision ${revision}`}`);
  // A backup does not record when the revisions in its history were written.
  if (source.kind === 'backup' && source.revision !== undefined) return unknown(`all writes after revision ${source.revision}`);
  if (source.kind !== 'file') {
    const ageMs = Math.max(0, now.getTime() - Date.parse(source.time));
    return unknown(`all writes of the last ${formatDurationShort(ageMs)}`);
  }
  return unknown(
    source.identity === undefined ? 'the last writes, which were only in the unreadable raft log' : 'all writes since the file was saved',
  );
}
