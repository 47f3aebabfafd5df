/**
 * Derives the proof history from the stored backups: which members were queried, how long they took, which members
 * disagree, and which backups have no proof yet.
 */
import { backupsFor } from '../../catalog/choice.ts';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { errorDetails } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import { requireKnownSchema, type Versioned } from '../../mvcc/schema.ts';
import type { PastProof } from './policy.ts';
import { currentDisagreement } from '../../catalog/majority.ts';

export interface ProofHistory {
  /** Oldest first. */
  readonly proofs: readonly PastProof[];
  /** Time of the oldest backup of this generation. */
  readonly sinceMs: number | undefined;
  /** Set while members disagree. */
  readonly disagreement: Manifest['disagreement'] | undefined;
}

export function proofHistory(catalog: Pick<Catalog, 'backups'>, generationId: string | undefined): ProofHistory {
  const backups = catalog.backups.filter((backup) => backup.generationId === generationId);
  return { proofs: backups.flatMap(pastProof), sinceMs: backups[0]?.timeMs, disagreement: currentDisagreement(backups) };
}

function pastProof({ timeMs, manifest, proof }: Backup): PastProof[] {
  const { disagreement } = manifest;
  if (proof === undefined && disagreement === undefined) return [];
  const members = [...(proof?.members ?? []), ...(disagreement?.members ?? [])];
  return [{ timeMs, members, tookMs: proof?.tookMs, bytes: proof?.bytes, keyCount: manifest.keyCount ?? 0 }];
}

/** What is known about the keys of a snapshot before they are counted. */
export interface KeyEstimate {
  /** An upper bound on the number of keys written since a revision. Records in free pages count too. */
  since(revision: bigint): number;
  readonly bytes: number;
}

/**
 * Estimates the number of keys: the count of the newest backup that has one, plus the keys written since.
 * @param inUse the size of the file without free pages
 */
export function expectedKeys(
  { backups }: Pick<Catalog, 'backups'>,
  generationId: string | undefined,
  keys: KeyEstimate,
  inUse: number,
): number {
  const last = backups.findLast((backup) => backup.generationId === generationId && backup.manifest.keyCount !== undefined)?.manifest;
  const since = keys.since(last === undefined ? 0n : BigInt(last.revision));
  return (last?.keyCount ?? 0) + Math.round(since * Math.min(1, inUse / Math.max(1, keys.bytes)));
}

/** A backup that is unproved for one of these reasons can never be proved. */
const PERMANENT_UNPROVED_CODES: ReadonlySet<string> = new Set(['disabled', 'damaged', 'differs', 'imported', 'revision-compacted']);
/** The revisions of older backups are probably compacted. */
const MAX_PROVABLE_BACKUPS = 3;

/** Backups of this generation that members may still confirm, newest first. */
export function provableBackups(catalog: Pick<Catalog, 'backups'>, generationId: string | undefined): Backup[] {
  return backupsFor('reference', catalog.backups)
    .filter((backup) => {
      const { manifest, proof, copies } = backup;
      const { unproved } = manifest;
      const isOpen = proof === undefined && unproved !== undefined && !PERMANENT_UNPROVED_CODES.has(unproved.code);
      // Ignore the recorded code, because this version may know the schema.
      const isKnown = unprovableSchema(manifest) === undefined;
      return backup.generationId === generationId && isOpen && isKnown && copies.some(({ store }) => hasCompleteCopy(backup, store));
    })
    .slice(-MAX_PROVABLE_BACKUPS)
    .reverse();
}

/**
 * A newer etcd may compute HashKV differently, and the mismatch would look like damage. So its members are not queried.
 * @returns undefined if the schema is known
 */
export function unprovableSchema(found: Versioned): { readonly code: string; readonly reason: string } | undefined {
  try {
    requireKnownSchema(found, 'its proof');
    return undefined;
  } catch (error) {
    const { code, message } = errorDetails(error);
    return { code, reason: message };
  }
}
