/** Compares the records of a snapshot with those of the last backups. */
import type { Bolt, Bucket } from '../../../boltdb/bolt.ts';
import { backupsFor } from '../../../catalog/choice.ts';
import { compareFingerprints, saltOf, takeFingerprints } from '../../../catalog/history/fingerprints.ts';
import type { Backup, Catalog } from '../../../catalog/types.ts';
import type { LastRecorded } from '../../../changes/last-recorded.ts';
import { WardenError } from '../../../errors.ts';
import type { Candidate, ClusterView } from '../../../etcd/types.ts';
import type { HistoryComparison } from '../../../format/history-comparison.ts';
import type { RandomBytes } from '../../../format/ids.ts';
import type { Manifest } from '../../../format/types.ts';
import type { Head } from '../../../mvcc/head.ts';
import { acceptedDataOf, hasReplacedAcceptedData } from '../../../catalog/generations/announcements.ts';
import {
  refineAssignment,
  withoutAcceptance,
  type GenerationAssignment,
  type HistoryRequest,
} from '../../../catalog/generations/assignment.ts';
import { observedClusterOf } from '../../../changes/observed-cluster.ts';

/** If no record of the newest backup is left, earlier ones are compared. */
const MAX_COMPARED_BACKUPS = 8;

/** etcd 3.4, and 3.5 before 3.5.3, may store the index of an entry one commit late. */
const RAFT_INDEX_TOLERANCE = 1n;

export interface HistoryCheckOptions {
  readonly catalog: Catalog;
  readonly view: ClusterView;
  /** The preliminary assignment, based on the member statuses. */
  readonly assignment: GenerationAssignment;
  readonly request: HistoryRequest;
  /** The revision of etcd-warden's identity key, which never changes. Undefined if the key could not be written. */
  readonly identityRevision: bigint | undefined;
  /** The end of the change log, if there is one. */
  readonly recorded?: Promise<LastRecorded | undefined>;
  readonly random: RandomBytes;
  readonly signal: AbortSignal;
}

/** Keeps the result for the most recently evaluated snapshot. */
export class HistoryCheck {
  readonly #options: HistoryCheckOptions;
  readonly #clusterId: string;
  readonly #salt: string;
  #hasDiffered = false;
  #lacksAcceptedData = false;
  #assignment: GenerationAssignment;
  #raftIndex = 0n;
  #records: readonly string[] = [];

  constructor(options: HistoryCheckOptions) {
    this.#options = options;
    this.#assignment = options.assignment;
    this.#clusterId = observedClusterOf(options.view).clusterId;
    this.#salt = saltOf({ cluster: options.request.cluster, clusterId: this.#clusterId });
  }

  get assignment(): GenerationAssignment {
    return this.#assignment;
  }

  get history(): NonNullable<Manifest['history']> {
    const { relation, generationId } = this.#assignment;
    // Retention may remove the first backup of the generation.
    const isReplaced = this.#lacksAcceptedData || hasReplacedAcceptedData(this.#options.catalog, generationId);
    return { relation, raftIndex: String(this.#raftIndex), records: this.#records, ...(isReplaced && { replaced: true }) };
  }

  /**
   * @param hasFallback whether another member can be tried
   * @throws WardenError `refused` for a different history that the caller must accept first, `history-broken` when
   *   another member should decide
   */
  async evaluate(db: Bolt, head: Head, candidate: Candidate, hasFallback: boolean): Promise<void> {
    this.#raftIndex = head.consistentIndex ?? 0n;
    try {
      await this.#evaluate(db, head, candidate, hasFallback);
    } catch (error) {
      if (hasFallback || !isDamage(error)) throw error;
    }
  }

  /** Whether records of the last backups are in the snapshot, and none differs. */
  async continuesHistory(db: Bolt, head: Head): Promise<boolean> {
    const records = await db.bucket('key', this.#options.signal);
    return records !== undefined && (await this.#compare(records, head))?.kind === 'same';
  }

  /** Fingerprints some records of the accepted snapshot for the next backup. The members can compute their hashes in the meantime. */
  async recordFingerprints(db: Bolt, head: Head): Promise<void> {
    const { identityRevision, signal } = this.#options;
    try {
      const records = await db.bucket('key', signal);
      const also = identityRevision === undefined ? [] : [identityRevision];
      if (records !== undefined) this.#records = await takeFingerprints(records, head, { salt: this.#salt, also, signal });
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
  }

  async #evaluate(db: Bolt, head: Head, { status }: Candidate, hasFallback: boolean): Promise<void> {
    const { catalog, assignment, request, random, signal } = this.#options;
    const records = await db.bucket('key', signal);
    if (records === undefined) return;
    const comparison = await this.#compare(records, head);
    if (comparison?.kind === 'other' && hasFallback && !this.#hasDiffered) {
      // A single member may have damaged data, so a second member decides.
      this.#hasDiffered = true;
      const message = `${status.name || status.endpoint} does not continue the last backup: ${comparison.reason}`;
      throw new WardenError('history-broken', message, {
        hint: 'another member is tried next; if that member continues the last backup, this member is damaged',
      });
    }
    this.#assignment = refineAssignment(assignment, comparison, catalog, this.#clusterId, request, random);
    this.#lacksAcceptedData = this.#assignment.announced && (await this.#differsFromAccepted(records, head));
    if (this.#lacksAcceptedData) this.#assignment = withoutAcceptance(this.#assignment, request);
  }

  async #differsFromAccepted(records: Bucket, head: Head): Promise<boolean> {
    const { catalog, view, signal } = this.#options;
    const accepted = acceptedDataOf(catalog, this.#clusterId);
    if (accepted === undefined) return false;
    // The snapshot may come from a lagging member, and the probe may be older than the acceptance.
    const isBehind = [head.revision, observedClusterOf(view).revision].every((revision) => revision < BigInt(accepted.revision));
    if (isBehind && view.quorum) return true;
    const comparison = await compareFingerprints(accepted.records, records, head, { salt: this.#salt, signal });
    return comparison.kind === 'other';
  }

  /** @returns undefined if there is nothing to compare with */
  async #compare(records: Bucket, head: Head): Promise<HistoryComparison | undefined> {
    const { assignment, catalog, signal } = this.#options;
    if (assignment.relation === 'first' || assignment.relation === 'other') return undefined;
    const ended = await this.#compareChangeLog(records, head);
    if (ended !== undefined) return ended;
    let comparison: HistoryComparison | undefined;
    for (const { id, manifest } of comparableBackups(catalog, assignment.generationId)) {
      if (hasRestartedRaftLog(head, manifest)) {
        const before = `at backup ${id} it was ${manifest.history?.raftIndex} for revision ${manifest.revision}`;
        const reason = `the raft index ${head.consistentIndex} is too low for revision ${head.revision}: ${before}`;
        return { kind: 'other', reason };
      }
      comparison = await compareFingerprints(manifest.history?.records ?? [], records, head, { salt: saltOf(manifest), signal });
      if (comparison.kind === 'other') return { kind: 'other', reason: `${comparison.reason} as in backup ${id}` };
      if (comparison.kind === 'same') return comparison;
    }
    return comparison;
  }

  /** The change log extends past the last backup, so it can reveal a rollback that the backups cannot. */
  async #compareChangeLog(records: Bucket, head: Head): Promise<HistoryComparison | undefined> {
    const { assignment, signal } = this.#options;
    const recorded = await this.#options.recorded;
    if (recorded?.generationId !== assignment.generationId) return undefined;
    const isComparable = recorded.salt === this.#salt;
    const comparison = await compareFingerprints(isComparable ? recorded.records : [], records, head, { salt: this.#salt, signal });
    if (comparison.kind === 'other') return { kind: 'other', reason: `${comparison.reason} as in the change log` };
    if (comparison.kind === 'same' || !recorded.ended) return undefined;
    return {
      kind: 'other',
      reason: `the cluster was rolled back to an earlier state after changes up to revision ${recorded.revision} were recorded`,
    };
  }
}

/** A damaged snapshot from the last available member is kept, and marked as suspect. */
function isDamage(error: unknown): boolean {
  return error instanceof WardenError && error.code === 'bolt-damaged';
}

/**
 * Every revision takes at least one raft entry. The raft index can grow less than the revision only after a restore,
 * which restarts the log.
 */
function hasRestartedRaftLog({ revision, consistentIndex }: Head, before: Manifest): boolean {
  const beforeRevision = BigInt(before.revision);
  if (consistentIndex === undefined || before.history === undefined || revision <= beforeRevision) return false;
  return consistentIndex - BigInt(before.history.raftIndex) + RAFT_INDEX_TOLERANCE < revision - beforeRevision;
}

/** Returns the backups newest first. Backups before one with an unknown relation may have a different history. */
function comparableBackups({ backups }: Catalog, generationId: string): Backup[] {
  const own = backups.filter((backup) => backup.generationId === generationId);
  const discontinuity = own.findLastIndex(({ manifest }) => manifest.history?.relation === 'unknown');
  return backupsFor('reference', own.slice(Math.max(0, discontinuity)))
    .filter(({ manifest }) => manifest.history !== undefined)
    .slice(-MAX_COMPARED_BACKUPS)
    .reverse();
}
