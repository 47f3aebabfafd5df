/** Decides whether the data of a member is current, and continues the last backups. */
import type { Bolt, Bucket } from '../../boltdb/bolt.ts';
import { backupsFor, newestFor } from '../../catalog/choice.ts';
import { acceptedDataOf, hasReplacedAcceptedData } from '../../catalog/generations/announcements.ts';
import {
  type GenerationAssignment,
  type HistoryRequest,
  refineAssignment,
  withoutAcceptance,
} from '../../catalog/generations/assignment.ts';
import { compareFingerprints, saltOf, takeFingerprints } from '../../catalog/history/fingerprints.ts';
import { type Backup, type Catalog, isProved } from '../../catalog/types.ts';
import type { LastRecorded } from '../../changes/last-recorded.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { WardenError } from '../../errors.ts';
import {
  divergenceText,
  isVoter,
  knownQuorum,
  labelOf,
  leadingMajority,
  namesIn,
  sideOf,
  statusesOf,
} from '../../etcd/cluster/cluster-view.ts';
import { unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../etcd/ids.ts';
import type { Candidate, ClusterView, Divergence, MemberStatus, Side } from '../../etcd/types.ts';
import type { HistoryComparison } from '../../format/history-comparison.ts';
import type { RandomBytes } from '../../format/ids.ts';
import { DIVERGED_WARNING, divergedWarningOf } from '../../format/stored-texts.ts';
import type { Manifest } from '../../format/types.ts';
import type { Head } from '../../mvcc/head.ts';
import { entriesUpTo, raftIndexText } from '../../mvcc/raft-index.ts';
import { count } from '../../util/words.ts';
import type { Verdict } from '../../verify/proof/verdict.ts';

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
        const before = `at backup ${id} it was ${raftIndexText(BigInt(manifest.history?.raftIndex ?? 0))} for revision ${manifest.revision}`;
        const reason = `the raft index ${raftIndexText(head.consistentIndex ?? 0n)} is too low for revision ${head.revision}: ${before}`;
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
  const newEntries = entriesUpTo(consistentIndex) - entriesUpTo(BigInt(before.history.raftIndex));
  return newEntries + RAFT_INDEX_TOLERANCE < revision - beforeRevision;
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

export interface LagInput {
  readonly revision: bigint;
  readonly status: Pick<MemberStatus, 'memberId' | 'name' | 'leader' | 'raftIndex' | 'raftAppliedIndex' | 'balanced'>;
  readonly view: Pick<ClusterView, 'members' | 'voters'>;
  /** The last backup of this history. */
  readonly parent: Pick<Backup, 'id' | 'manifest'> | undefined;
  readonly recorded: { readonly revision: bigint } | undefined;
}

/** @returns a warning for the user, or undefined if the member could be compared with another member or is the only voter */
export function lagWarning({ revision, status, view, parent, recorded }: LagInput): string | undefined {
  // Behind a load balancer, several members respond at one address.
  if (view.voters < 2 || statusesOf(view).length > 1 || status.balanced === true) return undefined;
  const name = labelOf({ id: status.memberId, name: status.name });
  const unapplied = status.raftIndex - status.raftAppliedIndex;
  const known = [
    { revision: parent === undefined ? 0n : BigInt(parent.manifest.revision), what: `backup ${parent?.id} has` },
    { revision: recorded?.revision ?? 0n, what: 'the change log has' },
  ].reduce((a, b) => (b.revision > a.revision ? b : a));
  const behind = known.revision - revision;
  const reasons = [
    ...(behind > 0n ? [`at least ${count(behind, 'revision')}, because ${known.what} revision ${known.revision}`] : []),
    ...(unapplied > 0n ? [`${count(unapplied, 'raft log entry', 'raft log entries')} that the member had not applied`] : []),
    ...(status.leader === 0n ? ['all writes since the member lost its leader'] : []),
  ];
  const lacks = reasons.length === 0 ? 'the most recent writes' : reasons.join('; ');
  return `only ${name} of ${view.voters} voters was queried, at revision ${revision}. If it is behind the others, the backup lacks ${lacks}`;
}

/** Whether the member was seen without quorum. An election that has ended with the stream does not count. */
export function lackedQuorum(status: MemberStatus, leaderAtEnd: bigint, view: ClusterView): boolean {
  // A learner keeps reporting a dead leader.
  if (!isVoter(status)) return knownQuorum(view) === false;
  return status.leader === 0n && leaderAtEnd === 0n;
}

// Chooses the source of a backup while members have diverged: a side that continues the backed-up history, and
// otherwise the majority. The majority alone is not enough, because it may be the side that lost its data.

export class SideChoice {
  readonly #sides: Divergence;
  /** The last good backup of this history. */
  readonly #reference: Backup | undefined;
  /** The sides that do not continue it. */
  readonly #refuted: Set<Side>;
  /** These candidates are accepted only if they continue it. Each stands for its side. */
  readonly #trials = new Map<Candidate, Side>();

  constructor(sides: Divergence, { backups }: Pick<Catalog, 'backups'>, { generationId }: Pick<GenerationAssignment, 'generationId'>) {
    this.#sides = sides;
    this.#reference = newestFor('reference', backups, (backup) => backup.generationId === generationId);
    const backedUp = BigInt(this.#reference?.manifest.revision ?? 0);
    this.#refuted = new Set(sides.filter(({ revision }) => revision < backedUp));
  }

  /** Puts a trial of each side first. All members follow, because a backup of any data is better than none. */
  order(candidates: readonly Candidate[]): Candidate[] {
    const membersOf = (side: Side | undefined): Candidate[] => candidates.filter((candidate) => this.#sideOf(candidate) === side);
    const possible = this.#sides.filter((side) => !this.#refuted.has(side));
    for (const side of possible) {
      const [member] = membersOf(side);
      // The trial is a copy, because the same member comes again later without the condition.
      if (this.#reference !== undefined && member !== undefined) this.#trials.set({ ...member }, side);
    }
    const withoutSide = membersOf(undefined);
    const refuted = [...this.#refuted].flatMap(membersOf);
    return [...this.#trials.keys(), ...possible.flatMap(membersOf), ...withoutSide, ...refuted];
  }

  /** @throws WardenError `history-broken` if the next candidate should be tried */
  async requireHistory(candidate: Candidate, continuesHistory: () => Promise<boolean>): Promise<void> {
    const side = this.#trials.get(candidate);
    if (side === undefined) return;
    if (await continuesHistory()) return;
    this.#refuted.add(side);
    throw new WardenError('history-broken', `the data of ${namesIn(side).join(', ')} does not continue backup ${this.#reference?.id}`);
  }

  /** Adds the divergence to the verdict of the proof, which has compared only the members of the source's side. */
  conclude<T extends Verdict>(verdict: T, source: Candidate): T {
    const right = this.#rightSide(source);
    const others = this.#sides.filter((side) => side !== right);
    const reason = divergenceText(this.#sides);
    const wrong = others.flatMap(({ members }) => members.map(({ id, name }) => ({ id: hex(id), name })));
    const names = namesIn(...others);
    const disagreement = { members: names, reason, ...(right && { wrong }) };
    const conclusion = right === undefined ? 'it is unclear which data is correct' : `${names.join(', ')} had different data`;
    const message = `${conclusion}; this backup has the data of ${source.status.name || source.status.endpoint}: ${reason}`;
    const isGood = right !== undefined && right === this.#sideOf(source);
    return {
      ...verdict,
      disagreement,
      ...(isGood ? {} : { suspect: verdict.suspect ?? message, matchesMajority: undefined }),
      warnings: [...verdict.warnings, { code: DIVERGED_WARNING, message }],
    };
  }

  /** A minority overrules the other sides only with a backup that does not rest on its own word. */
  #rightSide(source: Candidate): Side | undefined {
    const leading = leadingMajority(this.#sides);
    const own = this.#trials.get(source);
    if (own === undefined || this.#reference === undefined) return leading;
    const isConfirmed = isProved(this.#reference) || this.#reference.difference !== undefined;
    const areOthersRefuted = this.#sides.every((side) => side === own || this.#refuted.has(side));
    if (own.isMajority || (areOthersRefuted && isConfirmed)) return own;
    return leading !== undefined && this.#refuted.has(leading) ? undefined : leading;
  }

  #sideOf({ status }: Candidate): Side | undefined {
    return sideOf(this.#sides, status.memberId);
  }
}

/** A divergence lasts while one of its members does not respond. With a proof, `BackupProof` carries it over instead. */
export function withUnseenDivergence<T extends Verdict>(
  verdict: T,
  view: ClusterView,
  { parent }: Pick<GenerationAssignment, 'parent'>,
): T {
  if (parent === undefined || divergedWarningOf(parent.manifest) === undefined || verdict.proof !== undefined) return verdict;
  const disagreement = unrepaired(parent.manifest.disagreement, view);
  const unseen = view.members.filter((member) => !member.reachable && disagreement?.members.includes(labelOf(member)) === true);
  if (unseen.length === 0) return verdict;
  const message = `${unseen.map(labelOf).join(', ')} had diverged, and could not be compared again`;
  return { ...verdict, disagreement, warnings: [...verdict.warnings, { code: DIVERGED_WARNING, message }] };
}
