/**
 * Implements `restore --check`. A cluster counts as restored if every member in the restore record responds with its
 * recorded ID, takes part in the quorum, and has exactly the data that was restored. The check waits for late members,
 * and stops at the first difference that waiting cannot resolve.
 */
import { asError, WardenError } from '../../errors.ts';
import {
  compactedTo,
  compareHashes,
  evaluateHashes,
  type HashComparison,
  type HashedMember,
  hashedMember,
  hasOnlyTransientErrors,
} from '../../etcd/hashkv/hash-comparison.ts';
import { fetchMemberHash } from '../../etcd/hashkv/member-hash.ts';
import { hex } from '../../etcd/ids.ts';
import { bugAffecting } from '../../etcd/known-bugs.ts';
import type { ClusterAccess, MemberHash } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { memberText } from '../../util/names.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { compareBigints } from '../../util/values.ts';
import type { RestoreContext } from '../build/types.ts';
import { type BackgroundChanges, readBackgroundChanges } from './background-changes.ts';
import { compareMembers, type Comparison, nameOf } from './members.ts';
import { type ObservedMember, probeRestoredCluster, requireWorkingTls, type RestoredClusterProbe } from './probe.ts';
import type { RestoredCheck, RestoredMember, RestoredOutcome } from './types.ts';

export interface CheckOptions {
  readonly compareRecord: RestoreRecord;
  /** Has the endpoints of all members, or of some members that advertise the rest. */
  readonly access: ClusterAccess;
  readonly signal: AbortSignal;
  readonly progress: RestoreContext['progress'];
  /** Writes to the keys of etcd-warden below this prefix do not count as those of a client. */
  readonly keyPrefix?: string;
  /** How long to wait for late members. Defaults to one minute. */
  readonly timeoutMs?: number;
  /** The HashKV timeout for each member. The default allows for a slow disk. */
  readonly hashTimeoutMs?: number;
  /** By default, a NOSPACE alarm is a difference. */
  readonly ignoresNoSpace?: boolean;
  /** The members are pods that have just restarted. The DNS name of one can briefly lead to another, whose certificate does not fit. */
  readonly mayHaveStaleDns?: boolean;
}

const DEFAULT_WAIT_MS = 60_000;
const POLL_INTERVAL_MS = 500;

/**
 * @throws WardenError an error that waiting cannot resolve: `login-failed`, `permission-denied` (HashKV needs the root
 *   role), `tls-failed`, `config-invalid`, `cluster-ids-disagree`, `separate-clusters`, `interrupted`
 */
export async function checkRestored(options: CheckOptions): Promise<RestoredCheck> {
  const { compareRecord, access, signal, progress } = options;
  return poll({ timeoutMs: options.timeoutMs ?? DEFAULT_WAIT_MS, intervalMs: POLL_INTERVAL_MS, signal }, async ({ isOverdue }) => {
    const probe = await probeRestoredCluster(access, BigInt(`0x${compareRecord.clusterId}`), signal);
    const comparison = compareMembers(compareRecord, probe, options);
    const { different, late, present } = comparison;
    const state = { record: compareRecord, probe, comparison, hashed: [] };
    if (different.length > 0) return checkResult('differs', different, state);
    if (late.length === 0) return await checkHashes(options, state);
    if (options.mayHaveStaleDns !== true) requireWorkingTls(probe);
    if (isOverdue()) return checkResult('waiting', late, state);
    progress({ step: 'members', message: `${present.size} of ${compareRecord.members.length} members respond; waiting: ${late[0]}` });
    return AGAIN;
  });
}

interface CheckState {
  readonly record: RestoreRecord;
  readonly probe: RestoredClusterProbe;
  readonly comparison: Comparison;
  readonly hashed: readonly (HashedMember & Partial<Pick<ComparedMember, 'verdict'>>)[];
}

async function checkHashes(options: CheckOptions, state: CheckState): Promise<RestoredCheck> {
  const { compareRecord } = options;
  const fetchHash = hashFetcherOf(options);
  const hashed: ComparedMember[] = [];
  try {
    for (const [id, observed] of leaderLast(state.comparison)) {
      const member = await compareHash(compareRecord, nameOf(compareRecord, id), observed, fetchHash);
      hashed.push(member);
      // Compaction applies to all members, so the rest cannot be compared with the record either.
      if (member.verdict === 'past') break;
    }
  } catch (error) {
    const code = error instanceof WardenError ? error.code : undefined;
    if (options.signal.aborted || code === 'permission-denied') throw error;
    const { message } = asError(error);
    return code === 'revision-future'
      ? checkResult('inconclusive', [`the members' revisions cannot be compared: ${message}`], { ...state, hashed })
      : checkResult('waiting', [message], { ...state, hashed });
  }
  const differing = hashed.filter(({ verdict }) => verdict === 'different');
  if (differing.length > 0) return evaluateMismatches(differing, { ...state, hashed });
  const past = hashed.find(({ verdict }) => verdict === 'past')?.reason;
  if (past !== undefined) return compareWithEachOther(past, options, state);
  const hasWrites = hashed.some(({ currentRevision = 0n }) => currentRevision > BigInt(compareRecord.revision));
  if (!hasWrites || hashed.length === 1) return checkResult('restored', [], { ...state, hashed });

  // A member from an earlier run of the same restore has the restored data too, but other writes after it.
  const { verdict, message, members } = await compareCurrentData(options, state);
  if (verdict === 'agree') return checkResult('restored', [], { ...state, hashed });
  const why = `all members have the restored data, so the writes after it were compared: ${message}`;
  return checkResult(verdict === 'differ' ? 'differs' : unclearOutcomeOf(members), [why], { ...state, hashed: members });
}

function hashFetcherOf(options: CheckOptions): FetchMemberHash {
  const { compareRecord, access, hashTimeoutMs: timeoutMs } = options;
  return ({ status }, revision) =>
    fetchMemberHash(access, status, { label: nameOf(compareRecord, hex(status.memberId)), revision, timeoutMs }, options);
}

/** Members with different writes may never reach the same revision. They are then compared at the lowest one. */
async function compareCurrentData(options: CheckOptions, { record, probe, comparison }: CheckState): Promise<HashComparison> {
  const newest = await compareHashes(probe, { access: options.access, context: options, timeoutMs: options.hashTimeoutMs });
  if (newest.verdict !== 'unclear' || comparison.present.size === 1) return newest;
  const [revision = 0n] = Array.from(comparison.present.values(), ({ status }) => status.revision).toSorted(compareBigints);
  const members: HashedMember[] = [];
  for (const [id, observed] of leaderLast(comparison)) {
    const hash = await hashFetcherOf(options)(observed, revision).catch(() => undefined);
    if (hash !== undefined) members.push(hashedMember(hash.memberId, nameOf(record, id), hash));
  }
  options.signal.throwIfAborted();
  const { verdict, message } = evaluateHashes(revision, members, probe.members);
  return verdict === 'differ' ? { verdict, message, revision, members } : newest;
}

/** No lease is renewed while the leader computes its hash. */
function leaderLast({ present }: Comparison): (readonly [id: string, ObservedMember])[] {
  return [...present].toSorted(([, a], [, b]) => Number(a.status.role === 'leader') - Number(b.status.role === 'leader'));
}

function unclearOutcomeOf(members: readonly HashedMember[]): RestoredOutcome {
  return hasOnlyTransientErrors(members) ? 'inconclusive' : 'waiting';
}

/** Some etcd releases compute incorrect hashes. On those releases a mismatch proves nothing. */
function evaluateMismatches(differing: readonly ComparedMember[], state: CheckState): RestoredCheck {
  const reasons = differing.flatMap(({ reason }) => reason ?? []);
  const versions = differing.map(({ id }) => state.comparison.present.get(hex(id))?.status.version ?? '');
  const knownBug = versions.map((version) => bugAffecting('hash', version)).find((each) => each !== undefined);
  return knownBug === undefined
    ? checkResult('differs', reasons, state)
    : checkResult('inconclusive', [...reasons, `but ${knownBug}`], state);
}

/** @param past why the members can no longer be compared with the restore record */
async function compareWithEachOther(past: string, options: CheckOptions, state: CheckState): Promise<RestoredCheck> {
  const { compareRecord } = options;
  const [first] = state.comparison.present.values();
  const since = first && (await readBackgroundChanges(compareRecord, first, options));
  if (since !== undefined && since.keyCount !== compareRecord.keyCount)
    return checkResult(
      'differs',
      [`there are ${since.keyCount} keys at revision ${compareRecord.revision}, but ${compareRecord.keyCount} were restored`],
      state,
    );
  const { verdict, message, members } = await compareCurrentData(options, state);
  const compared = { ...state, hashed: members };
  if (since !== undefined && (verdict === 'agree' || members.length === 1)) {
    const why = `${changesText(since)}. After such a change this etcd release cannot hash the restored revision, so the key count was compared instead`;
    return checkResult('restored', [members.length === 1 ? why : `${why}; ${message}`], compared);
  }
  const outcome = { agree: 'agreed', differ: 'differs', unclear: unclearOutcomeOf(members) } as const;
  const hasWrites = members.some(({ currentRevision = 0n }) => currentRevision > BigInt(compareRecord.revision));
  const cause = hasWrites ? 'clients have written since the restore' : 'the history was compacted since the restore';
  const why = `${cause}, so the members were only compared with each other: ${past}`;
  return checkResult(outcome[verdict], [why, message], compared);
}

function changesText({ expired, hasOwnWrites }: BackgroundChanges): string {
  if (expired === 0) return 'only the keys of etcd-warden have changed since the restore';
  const besides = hasOwnWrites ? 'besides the keys of etcd-warden, ' : '';
  const reason =
    expired === 1
      ? '1 key has changed since the restore, because its lease'
      : `${expired} keys have changed since the restore, because their leases`;
  return `${besides}only ${reason} expired`;
}

function checkResult(
  outcome: RestoredOutcome,
  reasons: readonly string[],
  { record, probe, comparison, hashed }: CheckState,
): RestoredCheck {
  const members = record.members.map(({ id, name }): RestoredMember => {
    const status = comparison.present.get(id)?.status;
    const found = hashed.find((each) => hex(each.id) === id);
    const verdict = found?.verdict ?? 'past';
    return {
      id,
      name,
      endpoint: status?.endpoint,
      version: status?.version,
      revision: (found?.currentRevision ?? status?.revision)?.toString(),
      compactRevision: found?.compactRevision?.toString(),
      hash: found?.hash,
      asRecorded: verdict === 'past' ? undefined : verdict === 'recorded',
      tookMs: found?.tookMs,
    };
  });
  return { outcome, members, reasons, notes: [...comparison.renamed, ...probe.notes] };
}

// Compares the hash of one restored member with the restore record.
//
// The hash depends on two revisions: the hashed revision and the compact revision. For revision 0, a member hashes its
// current revision and reports which one that is. For any other number, 3.5.5 and later may return a hash cached before
// a compaction. Releases before 3.4.27 and 3.5.10 reject the compact revision itself, which is the restored revision
// after a revision bump. So revision 0 is requested as long as nothing has been written.

/** @throws WardenError the same errors as `fetchMemberHash` */
export type FetchMemberHash = (observed: ObservedMember, revision: bigint) => Promise<MemberHash>;

interface ComparedMember extends HashedMember {
  /** `past` means that the member no longer has the recorded state. */
  readonly verdict: 'recorded' | 'different' | 'past';
  readonly reason: string | undefined;
}

/** @throws WardenError any error from `fetchHash`, except that a compacted revision yields the verdict `past` */
export async function compareHash(
  record: RestoreRecord,
  name: string,
  observed: ObservedMember,
  fetchHash: FetchMemberHash,
): Promise<ComparedMember> {
  const { status } = observed;
  const revision = BigInt(record.revision);
  if (status.revision === revision) {
    const response = await fetchHash(observed, 0n);
    // If the revisions differ, a client has written since the probe.
    if (response.currentRevision === revision) return evaluateHash(record, name, response, true);
  }
  try {
    return evaluateHash(record, name, await fetchHash(observed, revision), false);
  } catch (error) {
    if (!(error instanceof WardenError) || error.code !== 'revision-compacted') throw error;
    const reason =
      record.revision === record.compactRevision
        ? `${memberText(name)} has later writes, and etcd ${status.version} then no longer hashes the compacted revision ${revision}`
        : `${memberText(name)} has compacted the restored revision ${revision}`;
    return { id: status.memberId, member: name, error: undefined, verdict: 'past', reason };
  }
}

function evaluateHash(record: RestoreRecord, name: string, response: MemberHash, newest: boolean): ComparedMember {
  const member = hashedMember(response.memberId, name, response);
  const [actual, recorded] = [compactedTo(response), compactedTo({ compactRevision: BigInt(record.compactRevision) })];
  const withVerdict = (verdict: ComparedMember['verdict'], reason?: string): ComparedMember => ({ ...member, verdict, reason });
  if (actual === recorded) {
    if (response.hash === record.hash) return withVerdict('recorded');
    return withVerdict(
      'different',
      `${memberText(name)} has hash ${response.hash} at revision ${record.revision}, but the restored hash is ${record.hash}`,
    );
  }
  if (actual > recorded)
    return withVerdict('past', `${memberText(name)} has compact revision ${actual}, but the restored compact revision is ${recorded}`);
  if (newest)
    return withVerdict('different', `${memberText(name)} has compact revision ${actual}, but the restored compact revision is ${recorded}`);
  return withVerdict('past', `${memberText(name)} returned a hash cached before its last compaction, for compact revision ${actual}`);
}
