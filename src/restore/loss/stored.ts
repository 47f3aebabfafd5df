/** Describes the histories in the stores, and the source of a restore or a recovery as the history that is kept. */
import { backupsFor } from '../../catalog/choice.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import { unseenBackupsOf } from '../../catalog/generations/unseen-backups.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import { type Backup, type Catalog, isImported } from '../../catalog/types.ts';
import { MAX_SEGMENT_BYTES, readTail } from '../../changes/last-recorded.ts';
import { readStoredChanges, type StoredChanges } from '../../changes/segments/segments.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { formatDurationShort } from '../../util/units.ts';
import { lossSentences, type Reconstruction } from '../from-member/reconstruction.ts';
import type { ValueCheck } from '../from-member/value-check.ts';
import { type LoginChanges, loginOmissionsOf } from '../logins/changes.ts';
import type { RestoreInputs } from '../prepare/prepare.ts';
import { openGenerationsOf, undoneWithNewerData } from './account/evidence.ts';
import type { Omission } from './account/types.ts';
import type { DataCopy } from './compare.ts';
import { endingAt, readDiskCopy, unreadableCopy, withHistory } from './copies.ts';

// Finds the histories in the stores: the newest backup of a generation, and the change log after it.

const TAIL_TIMEOUT_MS = 10_000;

export interface StoredData extends StoredChanges, Pick<RestoreInputs, 'stores' | 'identities'> {
  readonly catalog: Catalog;
}

export type StoreInputs = Pick<RestoreInputs, 'stores' | 'changeStores' | 'identities'> & {
  /** Set if the change log is listed already. */
  readonly changes?: StoredChanges | undefined;
};

/** @throws only when the signal aborts */
export async function listStoredData(catalog: Catalog, inputs: StoreInputs, signal: AbortSignal): Promise<StoredData> {
  const hasFailed = (name: string): boolean => catalog.unreachable.some(({ store }) => store === name);
  const stores = (inputs.changeStores ?? inputs.stores).filter(({ name }) => !hasFailed(name));
  const { segments, unreachable } = inputs.changes ?? (await readStoredChanges(stores, catalog.cluster, signal));
  return { catalog, stores, identities: inputs.identities, segments, unreachable: [...catalog.unreachable, ...unreachable] };
}

/** Returns the newest backup of each history that no operator has given up, oldest first. */
export function openBackupsOf(catalog: Catalog): Backup[] {
  const counting = backupsFor('lost-writes', catalog.backups);
  const unseen = unseenBackupsOf(catalog);
  const generations = catalog.generations.flatMap((generation) => {
    const newest = counting.findLast(({ generationId }) => generationId === generation.id);
    return newest === undefined ? [] : { newest, accepted: isAccepted(generation), hasUnseenBackup: unseen.includes(newest) };
  });
  return openGenerationsOf(generations).map(({ newest }) => newest);
}

/** Returns where the history of each backup ends, and the stores that may have more. */
export async function readStoredCopies(stored: StoredData, backups: readonly Backup[], signal: AbortSignal): Promise<DataCopy[]> {
  const ends = await Promise.all(backups.map((backup) => readStoredCopy(stored, backup, lastRevisionOf(backup, stored), signal)));
  const unlisted = stored.unreachable.map(({ store }) => unreadableCopy('store', store, 'it cannot be listed'));
  return [...ends, ...unlisted];
}

/** Returns the writes after this revision that only the backups of an undone recovery have saved. */
export async function readUndoneCopies(stored: StoredData, keptRevision: bigint, signal: AbortSignal): Promise<DataCopy[]> {
  const { catalog } = stored;
  const open = openBackupsOf(catalog).map((backup) => ({ clusterId: backup.manifest.clusterId, revision: lastRevisionOf(backup, stored) }));
  const copies = undoneWithNewerData(successionsOf(catalog), open, keptRevision).flatMap(({ successor, source }) => {
    const first = backupsFor('cluster-data', catalog.backups).find(({ manifest }) => manifest.clusterId === successor);
    return first === undefined ? [] : readStoredCopy(stored, first, BigInt(source.revision), signal);
  });
  return (await Promise.all(copies)).map((copy) => withHistory(copy, { remainsIn: 'that backup, which is of an undone recovery' }));
}

/** @param revision may be in the change log after the backup */
export async function readStoredCopy(stored: StoredData, backup: Backup, revision: bigint, signal: AbortSignal): Promise<DataCopy> {
  const { id: name, manifest } = backup;
  const isInChangeLog = revision > BigInt(manifest.revision);
  const ofChangeLog = isInChangeLog ? await readLastFingerprints(stored, backup, revision, signal) : [];
  const fingerprints = [...(manifest.history?.records ?? []), ...ofChangeLog];
  const raftIndex = revision === BigInt(manifest.revision) ? manifest.history?.raftIndex : undefined;
  return {
    history: { kind: isInChangeLog ? 'changes' : 'backup', name, revision: String(revision), raftIndex },
    records: { kind: 'stored', branch: branchOf(backup, stored.catalog), salt: saltOf(manifest), fingerprints },
  };
}

/** Includes the change log after the backup. */
export function lastRevisionOf({ generationId, manifest }: Backup, { segments }: StoredData): bigint {
  const ends = segments.filter((segment) => segment.generationId === generationId).map(({ last }) => last);
  return ends.reduce((most, last) => (last > most ? last : most), BigInt(manifest.revision));
}

/** Within a generation, each backup was compared with the one before it, except at a discontinuity. */
function branchOf(backup: Backup, { discontinuities }: Catalog): string {
  if (isImported(backup)) return backup.id;
  const { generationId } = backup;
  return (
    discontinuities.findLast((discontinuity) => discontinuity.generationId === generationId && discontinuity.asOfMs <= backup.asOfMs)?.id ??
    generationId
  );
}

/** @returns nothing unless a readable segment ends at this revision */
async function readLastFingerprints(
  stored: StoredData,
  { generationId, manifest }: Backup,
  revision: bigint,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { segments, stores, identities } = stored;
  const segment = segments.find((each) => each.generationId === generationId && each.last === revision);
  if (segment === undefined || segment.bytes > MAX_SEGMENT_BYTES) return [];
  const reading = withTimeout(TAIL_TIMEOUT_MS, signal, (limited) => readTail([segment], { stores, identities, signal: limited }));
  const tail = await reading.catch(() => undefined);
  signal.throwIfAborted();
  return tail?.salt === saltOf(manifest) ? tail.records : [];
}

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
  /** Undefined if no change was found. Older journals lack it. */
  readonly logins?: LoginChanges | undefined;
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
export function omissionsOf({ source, only, without, logins }: KeptSource): Omission[] {
  const messages = source.kind === 'disk' ? lossSentences(source.reconstruction) : [];
  if (only.length > 0) messages.push(`all keys that do not start with ${only.join(' or ')}`);
  if (without.length > 0) messages.push(`all keys that start with ${without.join(' or ')}`);
  return [...loginOmissionsOf(logins), ...messages.map((message): Omission => ({ certainty: 'lost', message }))];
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
