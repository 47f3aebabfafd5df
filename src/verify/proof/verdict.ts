/**
 * Computes HashKV of a snapshot, requests it from members, and compares the two. A single mismatch raises no alarm: the local
 * hash is recomputed with a different seed, and then other members are queried. Members count as disagreeing only if a second
 * comparison confirms it. The data of a majority of the voters is taken as correct.
 */
import { openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { differenceNote } from '../../catalog/majority.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails, WardenError } from '../../errors.ts';
import { compactedTo, compareHashes } from '../../etcd/hashkv/hash-comparison.ts';
import { fetchMemberHash, hashTimeoutMs } from '../../etcd/hashkv/member-hash.ts';
import { hex } from '../../etcd/ids.ts';
import { bugAffecting } from '../../etcd/known-bugs.ts';
import type { ClusterAccess, ClusterView, MemberHash } from '../../etcd/types.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';
import type { Manifest, Proof } from '../../format/types.ts';
import { hashKv } from '../../mvcc/hash-kv.ts';
import { readHead } from '../../mvcc/head.ts';
import type { IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { openRecords } from '../../mvcc/records.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { maximum } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import type { ProofPlan, Prover } from './policy.ts';

/** HashKV of the file at its own revision, for a member with this compact revision. */
export interface LocalHash {
  hash(compactRevision: bigint, signal: AbortSignal): Promise<number>;
  /** Recomputes the hash with a different method and seed. This is slower. */
  recompute(compactRevision: bigint, signal: AbortSignal): Promise<number>;
}

export interface Verdict {
  readonly proof?: Proof;
  /** Why there is no proof. */
  readonly unproved?: { readonly code: string; readonly reason: string };
  /** Why the file may be wrong. */
  readonly suspect?: string;
  /** A difference confirmed at two revisions: either these members are corrupt, or those that agree with the file. */
  readonly disagreement?: NonNullable<Manifest['disagreement']>;
  /** Set if a majority of the voters, and at least two, have the same data as the file. */
  readonly matchesMajority?: true | undefined;
  readonly warnings: readonly BackupWarning[];
}

export interface ProofSubject {
  readonly revision: bigint;
  /** The compact revision of the file. */
  readonly compactRevision: bigint;
  /** The number of voters that can be queried from this host, including those that are down. */
  readonly voters: number;
  readonly allVoters: number;
  /** The member that streamed the snapshot; undefined if a load balancer chose it. */
  readonly source: string | undefined;
  readonly local: LocalHash;
}

/** @throws the error of reading the file, or when the signal aborts */
export async function evaluateProof(
  subject: ProofSubject,
  plan: Extract<ProofPlan, { kind: 'ask' }>,
  results: HashResults,
  options: HashRequestOptions,
): Promise<Verdict> {
  const { signal } = options.context;
  let found = await compare(subject, results, signal);
  if (found.agreeing.length === 0 && found.differing.length === 0) return { unproved: unprovedReasonOf(found.failures), warnings: [] };
  const queried = new Set([...found.agreeing, ...found.differing, ...found.failures].map(({ prover }) => prover.label));
  for (const prover of plan.order) {
    if (found.stopped || isDecided(subject, found)) break;
    if (queried.has(prover.label)) continue;
    const more = await compare(subject, await requestMemberHash(prover, subject.revision, options), signal);
    found = {
      agreeing: [...found.agreeing, ...more.agreeing],
      differing: [...found.differing, ...more.differing],
      failures: [...found.failures, ...more.failures],
      stopped: more.stopped,
    };
  }
  return found.agreeing.length === 0 ? allDiffer(subject, found) : withoutSelfProof(await withProof(subject, found, options), subject);
}

/** After a mismatch, the other voters decide which data is correct. */
function isDecided(subject: ProofSubject, { agreeing, differing }: Comparison): boolean {
  if (agreeing.length === 0) return false;
  return (
    differing.length === 0 || isMajority(subject, holdersOf(subject, agreeing)) || isMajority(subject, largestMatchingGroup(differing))
  );
}

/** The source counts as having the data, because the snapshot came from it. */
function holdersOf({ source }: ProofSubject, agreeing: readonly HashResponse[]): string[] {
  return [...new Set([...(source === undefined ? [] : [source]), ...agreeing.map(({ prover }) => prover.label)])];
}

function isMajority({ allVoters }: ProofSubject, members: readonly unknown[]): boolean {
  return members.length * 2 > allVoters;
}

function largestMatchingGroup(responses: readonly HashResponse[]): readonly HashResponse[] {
  const groups = Map.groupBy(responses, ({ hash }) => `${hash.hash} ${compactedTo(hash)}`);
  return [...groups.values()].toSorted((a, b) => b.length - a.length)[0] ?? [];
}

/** The source's own hash is not a proof: the stale data of a lagging member would count as proved. */
function withoutSelfProof(verdict: Verdict, { source, allVoters }: ProofSubject): Verdict {
  const { proof, disagreement, suspect, ...rest } = verdict;
  if (allVoters < 2 || source === undefined || disagreement !== undefined || suspect !== undefined) return verdict;
  if (proof === undefined || proof.members.some((member) => member !== source)) return verdict;
  return {
    ...rest,
    unproved: { code: 'no-voter', reason: `${source} streamed the snapshot, and no other member could be compared with it` },
  };
}

interface Comparison {
  readonly agreeing: readonly HashResponse[];
  readonly differing: readonly HashResponse[];
  readonly failures: readonly HashFailure[];
  readonly stopped: boolean;
}

async function compare(subject: ProofSubject, { responses, failures, stopped }: HashResults, signal: AbortSignal): Promise<Comparison> {
  const found = { agreeing: [] as HashResponse[], differing: [] as HashResponse[], failures: [...failures], stopped };
  for (const response of responses) {
    const message = incomparableReason(subject, response);
    if (message !== undefined) found.failures.push({ prover: response.prover, code: 'revision-compacted', message });
    else ((await equals(subject, response, signal)) ? found.agreeing : found.differing).push(response);
  }
  return found;
}

/**
 * Since 3.5.5, members cache the hashes of compactions. For such a revision they respond with an old compact revision,
 * which the file may have passed.
 */
function incomparableReason({ revision, compactRevision }: ProofSubject, { prover: { label }, hash }: HashResponse): string | undefined {
  const theirs = hash.compactRevision > 0n ? hash.compactRevision : 0n;
  if (hash.hashRevision !== undefined && hash.hashRevision !== revision)
    return `${label} returned a hash for revision ${hash.hashRevision} instead of ${revision}`;
  if (theirs < compactRevision)
    return `${label} returned a hash for compact revision ${theirs}, but the file is compacted up to ${compactRevision}`;
  return theirs > revision ? `${label} is compacted up to ${theirs}, beyond revision ${revision}` : undefined;
}

/** Keys are compared by seeded digests. Keys that collide with one seed do not collide with a different seed. */
async function equals({ local }: ProofSubject, { hash }: HashResponse, signal: AbortSignal): Promise<boolean> {
  const { compactRevision } = hash;
  return (await local.hash(compactRevision, signal)) === hash.hash || (await local.recompute(compactRevision, signal)) === hash.hash;
}

function allDiffer({ revision, voters }: ProofSubject, { differing, failures }: Comparison): Verdict {
  const different = `at revision ${revision} the file differs from ${differing.map(({ prover }) => prover.label).join(', ')}`;
  const bugs = differing.map(({ prover }) => bugAffecting('hash', prover.status.version));
  const uncertainty = bugs.every((bug) => bug !== undefined)
    ? bugs[0]
    : voters > 1 && differing.length === 1
      ? `no other member could be queried: ${failures[0]?.message ?? 'none responds'}`
      : undefined;
  if (uncertainty !== undefined) return { unproved: { code: 'inconclusive', reason: `${different}, but ${uncertainty}` }, warnings: [] };
  return { unproved: { code: 'differs', reason: different }, suspect: `${different}: the cluster has different data`, warnings: [] };
}

async function withProof(
  subject: ProofSubject,
  { agreeing, differing, failures }: Comparison,
  options: HashRequestOptions,
): Promise<Verdict> {
  const proof = proofOf(subject, agreeing);
  const warnings = failures.map(({ prover, message }): BackupWarning => ({
    code: 'proof-member-failed',
    message: `${prover.label} was not compared: ${message}`,
  }));
  const { confirmed, reason } = await confirm(subject, agreeing[0]!, differing, options);
  if (confirmed.length === 0 && reason !== undefined) warnings.push({ code: 'members-differ-unclear', message: reason });
  const holders = holdersOf(subject, agreeing);
  const majorityField = isMajority(subject, holders) && holders.length > 1 ? ({ matchesMajority: true } as const) : {};
  if (confirmed.length === 0) return { proof, ...majorityField, warnings };
  const members = confirmed.map(({ prover }) => prover.label);
  const disagreement = { members, reason: reason ?? '' };
  if (isMajority(subject, holders)) {
    const wrong = confirmed.map(({ prover: { label, status } }) => ({ id: hex(status.memberId), name: label }));
    warnings.push({ code: 'members-disagree', message: differenceNote(members, holders) });
    return { proof, ...majorityField, disagreement: { ...disagreement, wrong }, warnings };
  }
  if (!isMajority(subject, largestMatchingGroup(confirmed))) {
    const suspect = `members disagree, and no data has a majority: ${disagreement.reason}; this backup has the data of ${holders.join(', ')}`;
    return { proof, disagreement, suspect, warnings };
  }
  const suspect = `members disagree, and a majority has different data than this backup: ${disagreement.reason}`;
  const wrong = agreeing.map(({ prover: { label, status } }) => ({ id: hex(status.memberId), name: label }));
  return { proof, disagreement: { ...disagreement, wrong }, suspect, warnings };
}

/** A single mismatch proves nothing, so the members are compared with each other again. */
async function confirm(
  { revision: before }: ProofSubject,
  agreeing: HashResponse,
  differing: readonly HashResponse[],
  { access, context, ...limits }: HashRequestOptions,
): Promise<{ readonly confirmed: readonly HashResponse[]; readonly reason?: string }> {
  if (differing.length === 0) return { confirmed: [] };
  const provers = [agreeing, ...differing].map(({ prover }) => prover);
  const members = provers.map(({ label: name, status }) => {
    return { id: status.memberId, name, learner: false, endpoint: status.endpoint, status, reachable: true, error: undefined };
  });
  const leader = provers.find(({ status }) => status.role === 'leader')?.status.memberId;
  const timeoutMs = Math.min(limits.timeoutMs, hashTimeoutMs(maximum(provers.map(({ predictedMs }) => predictedMs))));
  const { verdict, revision, message, ...found } = await compareHashes({ members, leader }, { access, context, timeoutMs, byKey: false });
  const hashOf = ({ prover }: HashResponse): number | undefined => found.members.find(({ id }) => id === prover.status.memberId)?.hash;
  const right = verdict === 'differ' ? hashOf(agreeing) : undefined;
  const confirmed = right === undefined ? [] : differing.filter((response) => ![right, undefined].includes(hashOf(response)));
  const labels = (responses: readonly HashResponse[]): string => responses.map(({ prover }) => prover.label).join(', ');
  const than = `different data than ${agreeing.prover.label}`;
  if (confirmed.length === 0)
    return { confirmed, reason: `${labels(differing)} seemed to have ${than} at revision ${before}, but ${message}` };
  const at = revision === before ? `revision ${revision}` : `revisions ${before} and ${revision}`;
  return { confirmed, reason: `${labels(confirmed)} ${plural(confirmed.length, 'has', 'have')} ${than} at ${at}` };
}

function proofOf({ revision }: ProofSubject, agreeing: readonly HashResponse[]): Proof {
  const slowest = agreeing.reduce((a, b) => (b.hash.tookMs > a.hash.tookMs ? b : a));
  const { hash, compactRevision } = agreeing[0]!.hash;
  return {
    revision: String(revision),
    compactRevision: String(compactRevision),
    hash,
    members: agreeing.map(({ prover }) => prover.label),
    tookMs: Math.round(slowest.hash.tookMs),
    bytes: slowest.prover.status.dbSizeInUse,
  };
}

/** Prefers a reason that applies to all members, and otherwise returns the reason of the last member. */
function unprovedReasonOf(failures: readonly HashFailure[]): NonNullable<Verdict['unproved']> {
  const failure = failures.find(({ code }) => code === 'revision-compacted' || code === 'permission-denied') ?? failures.at(-1);
  if (failure === undefined) throw new WardenError('failed', 'no member was queried and none has failed');
  return { code: failure.code, reason: failure.message };
}

// Computes HashKV of the snapshot itself, for comparison with the hashes that members report.

const SECOND_SEED = 0x5eed2;

export function subjectOf(
  scanResult: IntegrityScanResult,
  file: RandomAccess,
  scratch: Scratch,
  { members, voters: allVoters }: ClusterView,
  source: string | undefined,
): ProofSubject {
  const { revision, compactRevision } = scanResult.head;
  const voters = members.filter(({ askedAt, learner }) => askedAt !== undefined && !learner).length;
  return { revision, compactRevision, voters, allVoters, source, local: localHashOf(scanResult, file, scratch) };
}

export function localHashOf(scanResult: IntegrityScanResult, file: RandomAccess, scratch: Scratch): LocalHash {
  return {
    hash: memoized((compact, signal) => scanResult.hashKv(compact, signal)),
    recompute: memoized((compact, signal) => hashRecords(file, compact, scratch, signal)),
  };
}

/** Re-reads all records. An interrupted compaction can leave more records than the file's metadata indicates. */
async function hashRecords(file: RandomAccess, compactRevision: bigint, scratch: Scratch, signal: AbortSignal): Promise<number> {
  const db = await openBolt(file, signal);
  const { revision } = await readHead(db, signal);
  return hashKv(await openRecords(db, signal), { revision, compactRevision, scratch, seed: SECOND_SEED, signal });
}

/** Computes the hash only once for all members with the same compact revision. */
function memoized(compute: LocalHash['hash']): LocalHash['hash'] {
  const known = new Map<bigint, Promise<number>>();
  return (compactRevision, signal) => {
    const found = known.get(compactRevision) ?? compute(compactRevision, signal);
    known.set(compactRevision, found);
    return found;
  };
}

// Requests HashKV from members, one at a time. HashKV blocks writes on the member, so two concurrent requests could
// cost the cluster its quorum.

interface HashResponse {
  readonly prover: Prover;
  readonly hash: MemberHash;
}

interface HashFailure {
  readonly prover: Prover;
  /** `lagging`, or the code of the error. */
  readonly code: string;
  readonly message: string;
}

export interface HashRequestOptions {
  readonly access: ClusterAccess;
  /** The timeout for one response, in ms. */
  readonly timeoutMs: number;
  readonly context: Pick<JobContext, 'signal' | 'logger' | 'progress'>;
}

export interface HashResults {
  readonly responses: readonly HashResponse[];
  readonly failures: readonly HashFailure[];
  /** Query no further member: one may still be hashing, or all would reject the request for the same reason. */
  readonly stopped: boolean;
}

export const NO_HASH_RESULTS: HashResults = { responses: [], failures: [], stopped: false };

/** Every member would reject the request with these errors. */
const CLUSTER_WIDE_ERROR_CODES: ReadonlySet<string> = new Set([
  'revision-compacted',
  'permission-denied',
  'login-failed',
  'login-needs-quorum',
]);

/**
 * Queries members in plan order until one has responded. Members that are due are queried regardless.
 * @throws only when the signal aborts
 */
export async function requestHashesByPlan(
  plan: Extract<ProofPlan, { kind: 'ask' }>,
  revision: bigint,
  options: HashRequestOptions,
): Promise<HashResults> {
  let results = NO_HASH_RESULTS;
  for (const prover of plan.order) {
    if (results.stopped) break;
    if (results.responses.length > 0 && !plan.due.has(prover.label)) continue;
    results = mergeResults(results, await requestMemberHash(prover, revision, options));
  }
  return results;
}

async function requestMemberHash(prover: Prover, revision: bigint, options: HashRequestOptions): Promise<HashResults> {
  const { signal, logger } = options.context;
  const { label, predictedMs, status } = prover;
  const timeoutMs = Math.min(options.timeoutMs, hashTimeoutMs(predictedMs));
  try {
    const hash = await fetchMemberHash(options.access, status, { label, revision, predictedMs, timeoutMs, step: 'prove' }, options.context);
    logger.info(
      { member: label, role: status.role, revision: String(revision), tookMs: Math.round(hash.tookMs), predictedMs },
      'a member computed its hash',
    );
    return { ...NO_HASH_RESULTS, responses: [{ prover, hash }] };
  } catch (error) {
    signal.throwIfAborted();
    const { code, message } = errorDetails(error);
    logger.warn({ member: label, code, error: asError(error) }, 'failed to get the hash of a member');
    const failure = { prover, code: code === 'revision-future' ? 'lagging' : code, message };
    return { responses: [], failures: [failure], stopped: code === 'timeout' || CLUSTER_WIDE_ERROR_CODES.has(code) };
  }
}

export function mergeResults(a: HashResults, b: HashResults): HashResults {
  return { responses: [...a.responses, ...b.responses], failures: [...a.failures, ...b.failures], stopped: a.stopped || b.stopped };
}
