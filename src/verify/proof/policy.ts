/**
 * Chooses the members to query for a proof. HashKV reads all data and blocks writes on the member (0.47 s for 1 GB in
 * memory, measured on 3.6.16). While the leader computes it, no lease is renewed anywhere in the cluster. So each proof
 * queries one follower, in rotation, and occasionally every member, the leader last. A member is not queried if the
 * write stall would exceed the limit.
 */
import type { ProofConfig } from '../../config/types.ts';
import { maximum, minimum } from '../../util/values.ts';
import { formatDurationShort } from '../../util/units.ts';
import { hex } from '../../etcd/ids.ts';
import { REACH_HINT } from '../../etcd/cluster/voters.ts';
import { predictHashStallMs, unidentifiedText } from '../../etcd/hashkv/member-hash.ts';
import type { MemberStatus } from '../../etcd/types.ts';

/** The duration of a shorter hash mostly reflects network latency. */
const MIN_SAMPLE_MS = 30;
/** The median of this many proofs is used, so that one slow disk read does not prevent the next proof. */
const MAX_SAMPLES = 5;
/** Older proofs are ignored. Otherwise a slow proof could prevent all later proofs forever. */
const MAX_SAMPLE_AGE_MS = 7 * 24 * 3_600_000;

export interface PastProof {
  readonly timeMs: number;
  readonly members: readonly string[];
  readonly tookMs: number | undefined;
  readonly bytes: number | undefined;
  readonly keyCount: number;
}

export interface ProofPlanInput {
  readonly statuses: readonly MemberStatus[];
  /** The estimated number of keys on each member. */
  readonly keyCount: number;
  /** Oldest first. */
  readonly history: readonly PastProof[];
  /** Time of the oldest backup. A member that was not queried since then may be due. */
  readonly sinceMs: number | undefined;
  /** Members that disagreed last time. They are queried every time until they agree. */
  readonly disagreeing: readonly string[];
  /** The member that streamed the snapshot. It comes last, because it would only confirm its own data. */
  readonly source?: string | undefined;
  readonly config: Pick<ProofConfig, 'members' | 'allEveryMs' | 'maxStallMs'>;
  readonly nowMs: number;
  /** Whether the proof window is open, in which case `maxStallMs` does not apply. */
  readonly inWindow: boolean;
}

export interface Prover {
  /** The member's name, or its ID if it has none, as in manifests. */
  readonly label: string;
  readonly status: MemberStatus;
  /** The predicted write stall on the member. */
  readonly predictedMs: number;
}

export type ProofPlan =
  | { readonly kind: 'refused'; readonly code: 'stall-too-long' | 'no-voter'; readonly reason: string; readonly predictedMs: number }
  | {
      readonly kind: 'ask';
      /** A member is queried if no member before it has responded, or if it is in `due`. */
      readonly order: readonly Prover[];
      readonly due: ReadonlySet<string>;
      /** The longest predicted write stall, assuming that the first member responds. */
      readonly predictedMs: number;
    };

export function labelOf(status: Pick<MemberStatus, 'name' | 'memberId'>): string {
  return status.name === '' ? hex(status.memberId) : status.name;
}

/** How many times slower than usual the members of this cluster hash; 1 before the first proof. */
export function observedSlowdown(history: readonly PastProof[], nowMs: number): number {
  const slowdowns = slowdownsOf(history, nowMs);
  // For an even count, use the slower of the two middle values.
  return slowdowns[slowdowns.length >> 1] ?? 1;
}

/**
 * The slowdown factor that decides whether a proof is refused. One slow response must not cause that, because a member
 * that has just started reads its data from disk. A refused proof yields no new measurement, so the slow one would
 * count for a week.
 */
function confirmedSlowdown(history: readonly PastProof[], nowMs: number): number {
  const slowdowns = slowdownsOf(history, nowMs);
  return [1, ...slowdowns].sort((a, b) => a - b)[slowdowns.length >> 1]!;
}

/** Slowest last. */
function slowdownsOf(history: readonly PastProof[], nowMs: number): number[] {
  return history
    .filter(({ timeMs, tookMs }) => nowMs - timeMs < MAX_SAMPLE_AGE_MS && (tookMs ?? 0) > 0)
    .map(({ tookMs, bytes = 0, keyCount }) => ({ tookMs: tookMs!, expectedMs: predictHashStallMs(bytes, keyCount) }))
    .filter(({ expectedMs }) => expectedMs >= MIN_SAMPLE_MS)
    .slice(-MAX_SAMPLES)
    .map(({ tookMs, expectedMs }) => tookMs / expectedMs)
    .sort((a, b) => a - b);
}

export function planProof(input: ProofPlanInput): ProofPlan {
  const slowdown = observedSlowdown(input.history, input.nowMs);
  const confirmedRatio = confirmedSlowdown(input.history, input.nowMs) / slowdown; // at most 1
  // Learners reject HashKV ("rpc not supported for learner").
  const voters = input.statuses
    .filter(({ role, balanced }) => role !== 'learner' && balanced !== true)
    .map((status): Prover => {
      const predictedMs = Math.round(slowdown * predictHashStallMs(status.dbSizeInUse, input.keyCount));
      return { label: labelOf(status), status, predictedMs };
    });
  if (voters.length === 0) {
    const proxied = input.statuses.find(({ balanced }) => balanced === true);
    const reason = proxied === undefined ? 'no voter of the cluster responds' : `${unidentifiedText(proxied.endpoint)}; ${REACH_HINT}`;
    return { kind: 'refused', code: 'no-voter', reason, predictedMs: 0 };
  }
  const allowed = voters.filter(({ predictedMs }) => input.inWindow || confirmedRatio * predictedMs <= input.config.maxStallMs);
  if (allowed.length === 0) {
    const predictedMs = minimum(voters.map((voter) => voter.predictedMs));
    return {
      kind: 'refused',
      code: 'stall-too-long',
      reason: `HashKV would block writes on a member for about ${formatDurationShort(predictedMs)}, and proof.maxStall is ${formatDurationShort(input.config.maxStallMs)}`,
      predictedMs,
    };
  }
  const sourceRank = ({ label }: Prover): number => Number(label === input.source);
  const order = allowed.toSorted(
    (a, b) => sourceRank(a) - sourceRank(b) || weight(a) - weight(b) || lastQueriedMs(a, input) - lastQueriedMs(b, input),
  );
  const due = new Set(order.filter((prover) => isDue(prover, input)).map(({ label }) => label));
  const expected = order.filter((prover, index) => index === 0 || due.has(prover.label));
  return { kind: 'ask', order, due, predictedMs: maximum(expected.map(({ predictedMs }) => predictedMs)) };
}

/** The leader comes last. A member with a CORRUPT alarm comes after others of its role. */
function weight({ status }: Prover): number {
  const corrupt = status.alarms.some(({ type, memberId }) => type === 'CORRUPT' && memberId === status.memberId);
  return (status.role === 'leader' ? 2 : 0) + (corrupt ? 1 : 0);
}

function lastQueriedMs({ label }: Prover, { history }: ProofPlanInput): number {
  return history.findLast(({ members }) => members.includes(label))?.timeMs ?? 0;
}

/** On the first backup, no member is due. */
function isDue(prover: Prover, input: ProofPlanInput): boolean {
  if (input.config.members === 'all' || input.disagreeing.includes(prover.label)) return true;
  if (input.config.allEveryMs === 0 || input.sinceMs === undefined) return false;
  return input.nowMs - Math.max(lastQueriedMs(prover, input), input.sinceMs) >= input.config.allEveryMs;
}
