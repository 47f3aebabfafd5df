/** Builds the manifest of a new backup and the result of the job. */
import type { ArchiveSummary } from '../../archive/archive-writer.ts';
import { mismatchOf } from '../../catalog/generations/mismatch.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { hex } from '../../etcd/ids.ts';
import type { Candidate } from '../../etcd/types.ts';
import { MANIFEST_SCHEMA, type Manifest } from '../../format/types.ts';
import type { Head } from '../../mvcc/head.ts';
import { toolName } from '../../version.ts';
import type { AttemptResult, EncodedSnapshot, StreamedSnapshot } from './snapshot.ts';
import type { FilesResult } from '../files/files.ts';
import type { GenerationAssignment } from '../../catalog/generations/assignment.ts';
import type { BackupVerdict } from './proof.ts';
import type { StoreResult } from './uploads.ts';

export interface BackupResult extends Omit<BackupVerdict, 'warnings'> {
  /** Says which stores have the backup. A `complete` one may still have a shortfall among its warnings. */
  readonly outcome: 'complete' | 'partial' | 'skipped';
  readonly id: string;
  readonly cluster: string;
  readonly revision: string;
  readonly compactRevision: string;
  readonly plainBytes: number;
  readonly storedBytes: number;
  readonly durationMs: number;
  readonly member: string;
  readonly role: string;
  readonly encrypted: boolean;
  readonly signed: boolean;
  readonly stores: readonly StoreResult[];
  readonly warnings: Manifest['warnings'];
  readonly keyCount?: number;
  readonly kubernetes?: Manifest['kubernetes'];
  /** Absent without `backup.files`. */
  readonly files?: FilesResult;
  /** The other process that took this backup while the command waited for it to finish. */
  readonly takenBy?: string;
  /** `accepted`: a restore announced the new generation, or the caller accepted it. */
  readonly newGeneration?: { readonly lineage: string; readonly reason: string; readonly accepted: boolean };
  /** Set for each backup of a generation, until an operator accepts it. */
  readonly unaccepted?: { readonly lineage: string; readonly message: string; readonly remedy: string };
}

type ProofFields = Pick<Manifest, 'proof' | 'unproved' | 'disagreement'>;

/** A checked snapshot that is not yet visible in any store. */
export interface CheckedSnapshot {
  readonly streamed: StreamedSnapshot;
  readonly assignment: GenerationAssignment;
  readonly follows: readonly string[];
  /** No client has written to the database. */
  readonly isEmpty: boolean;
  readonly leases: number | undefined;
  readonly scan: Manifest['scan'];
  readonly dataDir: string | undefined;
  readonly history: NonNullable<Manifest['history']>;
  readonly verdict: BackupVerdict;
  readonly files: Manifest['files'];
  readonly kubernetes: Manifest['kubernetes'];
}

export interface BackupFacts extends Pick<Manifest, 'id' | 'cluster' | 'stores' | 'failedStores' | 'warnings'> {
  readonly afterPartial?: string | undefined;
  /** Undefined if no member returned the member list. */
  readonly voters?: number | undefined;
  readonly retention: string;
  readonly startedAt: Date;
  readonly label: string | undefined;
  readonly host: string;
  readonly totalMs: number;
}

export function composeManifest(
  { streamed, assignment, follows, isEmpty, leases, scan, dataDir, history, verdict, files, kubernetes }: CheckedSnapshot,
  facts: BackupFacts,
): Manifest {
  const { attempt, candidate, marks, clusterIdAtEnd } = streamed;
  const { status } = candidate;
  const { encoded, head, scanResult, storageVersion } = attempt;
  const { id, cluster, startedAt, label, host, stores, failedStores = [], afterPartial, warnings, totalMs, voters, retention } = facts;
  // A CORRUPT alarm may name the wrong member. Data that matches a majority of the voters is correct.
  const suspect = verdict.matchesMajority === true ? undefined : (suspectReasonOf(candidate, attempt) ?? verdict.suspect);
  return {
    schema: MANIFEST_SCHEMA,
    tool: toolName,
    id,
    cluster,
    time: startedAt.toISOString(),
    ...(label === undefined ? {} : { label }),
    host,
    ...(dataDir === undefined ? {} : { dataDir }),
    clusterId: hex(status.clusterId),
    clusterIdAtEnd: hex(clusterIdAtEnd),
    lineage: assignment.generationId,
    ...(assignment.parent === undefined ? {} : { parent: assignment.parent.id }),
    ...(follows.length === 0 ? {} : { follows }),
    member: { id: hex(status.memberId), name: status.name, endpoint: status.endpoint, role: status.role },
    etcdVersion: status.version,
    ...(storageVersion === undefined || storageVersion === '' ? {} : { storageVersion }),
    raftTerm: String(status.raftTerm),
    marks,
    ...contentFields(head, encoded),
    ...('failure' in scanResult ? {} : { keyCount: scanResult.keyCount }),
    ...(leases === undefined ? {} : { leases }),
    ...(scan === undefined ? {} : { scan }),
    ...(isEmpty && { empty: true }),
    ...(voters === undefined ? {} : { voters }),
    ...proofOf(verdict),
    history,
    timings: { streamMs: Math.round(attempt.streamMs), totalMs: Math.round(totalMs) },
    retention,
    stores,
    ...(failedStores.length === 0 ? {} : { failedStores }),
    ...(afterPartial === undefined ? {} : { afterPartial }),
    warnings,
    ...(files === undefined ? {} : { files }),
    ...(kubernetes === undefined ? {} : { kubernetes }),
    ...(suspect === undefined ? {} : { suspect }),
  };
}

export function contentFields(
  { revision, compactRevision }: Head,
  encoded: EncodedSnapshot,
): Pick<Manifest, 'revision' | 'compactRevision' | 'plain' | 'stored'> {
  return {
    revision: String(revision),
    compactRevision: String(compactRevision),
    plain: { bytes: encoded.plainBytes, sha256: encoded.plainSha256, databaseSha256: encoded.databaseSha256 },
    stored: storedFields(encoded),
  };
}

export function storedFields({ storedBytes, storedSha256, storedCrc32, encryption }: ArchiveSummary): Manifest['stored'] {
  return { bytes: storedBytes, sha256: storedSha256, crc32: storedCrc32, compression: 'zstd-seekable', encryption };
}

export function resultOf(
  manifest: Manifest,
  { assignment, verdict }: CheckedSnapshot,
  stores: readonly StoreResult[],
  durationMs: number,
  files: FilesResult | undefined,
): BackupResult {
  const { lineage } = manifest;
  const { opens: reason, announced, accepts } = assignment;
  return {
    ...baseResultOf(manifest, stores, durationMs),
    ...(verdict.stall === undefined ? {} : { stall: verdict.stall }),
    ...(files === undefined ? {} : { files }),
    ...(reason === undefined ? {} : { newGeneration: { lineage, reason, accepted: announced || accepts !== undefined } }),
  };
}

/** @param takenBy the process that took this backup */
export function resultOfConcurrentBackup(
  { manifest, timeMs }: Backup,
  stores: readonly string[],
  takenBy: string,
  nowMs: number,
): BackupResult {
  const stored = stores.map((store) => ({ store, outcome: 'stored' }) as const);
  return { ...baseResultOf(manifest, stored, Math.max(0, nowMs - timeMs)), takenBy };
}

/** @param catalog includes the backup of the result */
export function withAcceptance(result: BackupResult, catalog: Catalog): BackupResult {
  const lineage = catalog.backups.find(({ id }) => id === result.id)?.generationId;
  const generation = catalog.generations.find(({ id }) => id === lineage);
  const mismatch = generation && mismatchOf(catalog, generation);
  if (generation === undefined || mismatch === undefined) return result;
  return { ...result, unaccepted: { lineage: generation.id, message: mismatch.message, remedy: mismatch.remedy } };
}

function baseResultOf(manifest: Manifest, stores: readonly StoreResult[], durationMs: number): BackupResult {
  const { id, cluster, revision, compactRevision, plain, stored, member, warnings, suspect, keyCount, kubernetes } = manifest;
  return {
    outcome: stores.every(({ outcome }) => outcome === 'stored') ? 'complete' : 'partial',
    id,
    cluster,
    revision,
    compactRevision,
    plainBytes: plain.bytes,
    storedBytes: stored.bytes,
    durationMs: Math.round(durationMs),
    member: (member?.name || member?.endpoint) ?? '',
    role: member?.role ?? '',
    encrypted: stored.encryption !== 'none',
    signed: manifest.signature !== undefined,
    stores,
    warnings,
    ...(suspect === undefined ? {} : { suspect }),
    ...(keyCount === undefined ? {} : { keyCount }),
    ...(kubernetes === undefined ? {} : { kubernetes }),
    ...proofOf(manifest),
  };
}

export function skippedResult(cluster: string, warnings: BackupResult['warnings']): BackupResult {
  const none = {
    id: '',
    revision: '',
    compactRevision: '',
    plainBytes: 0,
    storedBytes: 0,
    durationMs: 0,
    member: '',
    role: '',
    encrypted: false,
    signed: false,
    stores: [],
  };
  return { outcome: 'skipped', cluster, ...none, warnings };
}

function proofOf({ proof, unproved, disagreement }: ProofFields): ProofFields {
  return {
    ...(proof === undefined ? {} : { proof }),
    ...(unproved === undefined ? {} : { unproved }),
    ...(disagreement === undefined ? {} : { disagreement }),
  };
}

/** The snapshot lists the alarms of all members. An alarm with member ID 0 may concern any of them. */
function suspectReasonOf({ status, suspect }: Candidate, { head }: AttemptResult): string | undefined {
  if (suspect !== undefined) return suspect;
  const isAlarmActive = head.alarms.some(({ type, memberId }) => type === 'CORRUPT' && (memberId === 0n || memberId === status.memberId));
  return isAlarmActive ? 'the CORRUPT alarm is active in the snapshot itself' : undefined;
}
