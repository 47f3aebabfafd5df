/**
 * Compares the data of all voters with HashKV at one revision. HashKV blocks writes on the member, so members are
 * hashed one at a time. The leader goes last, because a busy leader renews no leases.
 */
import type { JobContext } from '../../context.ts';
import { errorDetails, WardenError, type ErrorDetails } from '../../errors.ts';
import { bugAffecting } from '../known-bugs.ts';
import { interruption } from '../client/call-errors.ts';
import { withoutInternalFields } from '../error-causes.ts';
import { withMember } from '../client/member-client.ts';
import { fetchMemberHash } from './member-hash.ts';
import { compareByKey, type KeyDifferences } from './key-comparison.ts';
import type { ClusterAccess, ClusterView, Member, MemberHash } from '../types.ts';
import { labelOf } from '../cluster/cluster-view.ts';

/** One voter's hash, or the reason why there is none. */
export interface HashedMember extends Partial<Pick<MemberHash, 'hash' | 'compactRevision' | 'currentRevision' | 'tookMs'>> {
  readonly id: bigint;
  readonly member: string;
  readonly error: ErrorDetails | undefined;
}

export interface HashComparison {
  readonly verdict: 'agree' | 'differ' | 'unclear';
  readonly revision: bigint;
  readonly members: readonly HashedMember[];
  readonly message: string;
  /** Set if the hashes differ and none has a majority. */
  readonly parts?: KeyDifferences | undefined;
}

export interface HashOptions {
  readonly access: ClusterAccess;
  readonly context: Pick<JobContext, 'signal' | 'progress'>;
  /** The timeout per member. The default is long enough for data on a slow disk. */
  readonly timeoutMs?: number | undefined;
  /** Whether to compare individual keys if no hash has a majority. Defaults to true. */
  readonly byKey?: boolean;
}

/** The fields of a voter that the comparison needs. */
export type Hashable = Pick<Member, 'id' | 'name' | 'learner' | 'endpoint' | 'status' | 'reachable' | 'error'>;

/**
 * Hashes from before and after a write or compaction are not comparable. A few rounds are enough, because a cluster
 * compacts at most every few minutes.
 */
const MAX_ROUNDS = 4;

/**
 * Members count as different only if two rounds find a mismatch.
 * @throws WardenError `interrupted`; other member errors are part of the result
 */
export async function compareHashes(
  view: Pick<ClusterView, 'leader'> & { readonly members: readonly Hashable[] },
  options: HashOptions,
): Promise<HashComparison> {
  const { signal, progress } = options.context;
  const voters = view.members
    .filter(({ learner }) => !learner)
    .toSorted((a, b) => Number(a.id === view.leader) - Number(b.id === view.leader));
  let before: bigint | undefined;
  let differed = false;
  for (let round = 1; ; round++) {
    const revision = await fetchLatestRevision(voters, options);
    const idle = revision === before;
    before = revision;
    const members: HashedMember[] = [];
    for (const voter of voters) members.push(await fetchVoterHash(voter, { revision, idle }, options));
    if (signal.aborted) throw interruption(signal, 'the hash comparison');
    const { verdict, message, again } = evaluateHashes(revision, members, voters);
    const isFirst = verdict === 'differ' && !differed;
    differed ||= verdict === 'differ';
    if ((again || isFirst) && round < MAX_ROUNDS) continue;
    progress({ step: 'hash', message, finished: true });
    if (options.byKey !== false && verdict === 'differ' && !isFirst && outvoted(members) === undefined) {
      const hashed = voters.filter(({ id }) => members.some((member) => member.id === id && member.hash !== undefined));
      const parts = await compareByKey(hashed, { voters: voters.length, revision }, options).catch(() => undefined);
      if (signal.aborted) throw interruption(signal, 'the data comparison');
      return { verdict, revision, members, message, ...(parts && { parts }) };
    }
    return isFirst
      ? { verdict: 'unclear', revision, members, message: `${message}, but only once` }
      : { verdict, revision, members, message };
  }
}

/** Returns the highest revision of any voter. The other voters apply it shortly. */
async function fetchLatestRevision(voters: readonly Hashable[], { access, context: { signal } }: HashOptions): Promise<bigint> {
  const revisions = await Promise.all(
    voters.map(async ({ endpoint, reachable, status }) => {
      if (endpoint === undefined || !reachable) return 0n;
      return withMember(access, endpoint, (client) => client.status(signal)).then(
        (now) => now.revision,
        () => status?.revision ?? 0n,
      );
    }),
  );
  return revisions.reduce((a, b) => (b > a ? b : a), 0n);
}

/**
 * For the revision of its last compaction, a member (3.5.5+) returns a cached hash from before that compaction, while a
 * restarted member has no cached hash. Without new writes these hashes never become comparable. So if the revision has
 * not changed since the last round (`idle`), this requests revision 0, the latest, whose hash is always computed.
 */
async function fetchVoterHash(
  voter: Hashable,
  { revision, idle }: { readonly revision: bigint; readonly idle: boolean },
  { access, context, timeoutMs }: HashOptions,
): Promise<HashedMember> {
  const { id, endpoint, status, reachable } = voter;
  const identity = { id, member: labelOf(voter) };
  const unreachable = { code: 'unreachable', message: 'the member does not respond' } as const;
  if (endpoint === undefined || status === undefined || !reachable)
    return { ...identity, error: withoutInternalFields(voter.error ?? unreachable) };
  try {
    const request = { label: identity.member, revision: idle ? 0n : revision, timeoutMs };
    const response = await fetchMemberHash(access, { ...status, endpoint, memberId: id }, request, context);
    if (idle && response.currentRevision !== revision)
      throw new WardenError('changed-meanwhile', `the member had moved on to revision ${response.currentRevision}`);
    return hashedMember(id, identity.member, response);
  } catch (error) {
    return { ...identity, error: errorDetails(error) };
  }
}

export function hashedMember(id: bigint, member: string, { hash, compactRevision, currentRevision, tookMs }: MemberHash): HashedMember {
  return { id, member, hash, compactRevision, currentRevision, tookMs: Math.round(tookMs), error: undefined };
}

/** These errors are transient, because the next round compares a newer revision. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set(['revision-compacted', 'revision-future', 'changed-meanwhile']);

/** Whether all members responded, and the comparison failed only because of the chosen revision. */
export function hasOnlyTransientErrors(members: readonly HashedMember[]): boolean {
  return members.every(({ error }) => error === undefined || TRANSIENT_CODES.has(error.code));
}

/** @returns the IDs of the voters whose hash differs from the majority; undefined if no hash has a majority */
export function outvoted(members: readonly HashedMember[]): readonly bigint[] | undefined {
  const hashed = members.filter(({ hash }) => hash !== undefined);
  const groups = Map.groupBy(hashed, (member) => `${member.hash} ${compactedTo(member)}`);
  const majority = [...groups.values()].find((group) => group.length * 2 > members.length);
  return majority && hashed.filter((member) => !majority.includes(member)).map(({ id }) => id);
}

/** A member that has never compacted reports -1 or 0. */
export function compactedTo({ compactRevision = 0n }: Pick<HashedMember, 'compactRevision'>): bigint {
  return compactRevision > 0n ? compactRevision : 0n;
}

/** @returns `again`: whether another round may be more conclusive */
export function evaluateHashes(
  revision: bigint,
  members: readonly HashedMember[],
  voters: readonly Pick<Member, 'status'>[],
): Pick<HashComparison, 'verdict' | 'message'> & { readonly again: boolean } {
  if (members.length === 1)
    return { verdict: 'unclear', message: 'there is only one member, so there is nothing to compare', again: false };
  const hashed = members.filter(({ hash }) => hash !== undefined);
  if (new Set(hashed.map(compactedTo)).size > 1)
    return { verdict: 'unclear', message: 'the members were hashed before and after a compaction', again: true };
  if (new Set(hashed.map(({ hash }) => hash)).size > 1) {
    const each = hashed.map(({ member, hash }) => `${member} ${(hash ?? 0).toString(16)}`).join(', ');
    const knownBug = voters.map(({ status }) => bugAffecting('hash', status?.version ?? '')).find((reason) => reason !== undefined);
    // A member whose hash failed because of a write or compaction can still break the tie in the next round.
    const again = outvoted(members) === undefined && members.some(({ error }) => error !== undefined && TRANSIENT_CODES.has(error.code));
    return knownBug === undefined
      ? { verdict: 'differ', message: `members have different data at revision ${revision}: ${each}`, again }
      : { verdict: 'unclear', message: `hashes at revision ${revision} differ (${each}), but ${knownBug}`, again: false };
  }
  const failed = members.filter(({ hash }) => hash === undefined);
  if (failed.length > 0) {
    const details = failed.map(({ member, error }) => `${member}: ${error?.message ?? ''}`).join('; ');
    return {
      verdict: 'unclear',
      message: `not every member returned a hash for revision ${revision}: ${details}`,
      again: hasOnlyTransientErrors(failed),
    };
  }
  return { verdict: 'agree', message: `all ${members.length} voters have the same data at revision ${revision}`, again: false };
}
