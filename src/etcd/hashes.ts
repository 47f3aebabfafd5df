/**
 * Compares the data of all voters by HashKV at one revision. A member applies no writes while it
 * computes, so this asks one member at a time, and the leader last: a busy leader renews no leases.
 */
import type { JobContext } from '../context.ts';
import { errorDetails, WardenError, type ErrorDetails } from '../errors.ts';
import { bugAffecting } from '../etcd-bugs.ts';
import { interruption } from './call-errors.ts';
import { withoutInternalFields } from './error-causes.ts';
import { withMember } from './member.ts';
import { askHash } from './member-hash.ts';
import { compareParts, type DifferentParts } from './parts.ts';
import type { ClusterAccess, ClusterView, Member, MemberHash } from './types.ts';
import { labelOf } from './view.ts';

/** The answer of one voter, or why there is none. */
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
  /** If the hashes differ, and none has a majority. */
  readonly parts?: DifferentParts | undefined;
}

export interface HashOptions {
  readonly access: ClusterAccess;
  readonly context: Pick<JobContext, 'signal' | 'progress'>;
  /** For one member. Default: long enough for data on a slow disk. */
  readonly timeoutMs?: number | undefined;
  /** Compare single keys if no hash has a majority. Default: true. */
  readonly byKey?: boolean;
}

/** What this needs to know about a voter. */
export type Hashable = Pick<Member, 'id' | 'name' | 'learner' | 'endpoint' | 'status' | 'reachable' | 'error'>;

/**
 * Answers before and after a write or compaction cannot be compared. A cluster compacts every few
 * minutes at most.
 */
const ROUNDS = 4;

/**
 * Members count as different only if two rounds find it.
 * @throws WardenError `interrupted`; other errors of members are in the result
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
    const revision = await newestRevision(voters, options);
    const still = revision === before;
    before = revision;
    const members: HashedMember[] = [];
    for (const voter of voters) members.push(await hashOf(voter, { revision, still }, options));
    if (signal.aborted) throw interruption(signal, 'comparing the hashes');
    const { verdict, message, again } = judgeHashes(revision, members, voters);
    const isFirst = verdict === 'differ' && !differed;
    differed ||= verdict === 'differ';
    if ((again || isFirst) && round < ROUNDS) continue;
    progress({ step: 'hash', message, finished: true });
    if (options.byKey !== false && verdict === 'differ' && !isFirst && outvoted(members) === undefined) {
      const asked = voters.filter(({ id }) => members.some((member) => member.id === id && member.hash !== undefined));
      const parts = await compareParts(asked, { voters: voters.length, revision }, options).catch(() => undefined);
      if (signal.aborted) throw interruption(signal, 'comparing the data');
      return { verdict, revision, members, message, ...(parts && { parts }) };
    }
    return isFirst
      ? { verdict: 'unclear', revision, members, message: `${message}, but only once` }
      : { verdict, revision, members, message };
  }
}

/** The other voters apply the newest revision within a moment. */
async function newestRevision(voters: readonly Hashable[], { access, context: { signal } }: HashOptions): Promise<bigint> {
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
 * For the revision of its last compaction, a member (3.5.5+) returns a remembered hash, made before
 * that compaction; a restarted member remembers none. Without new writes these answers never become
 * comparable. So when the revision has not changed since the last round (`still`), this asks for
 * revision 0, the newest one, whose hash is always computed.
 */
async function hashOf(
  voter: Hashable,
  { revision, still }: { readonly revision: bigint; readonly still: boolean },
  { access, context, timeoutMs }: HashOptions,
): Promise<HashedMember> {
  const { id, endpoint, status, reachable } = voter;
  const known = { id, member: labelOf(voter) };
  const silence = { code: 'unreachable', message: 'it does not answer' } as const;
  if (endpoint === undefined || status === undefined || !reachable)
    return { ...known, error: withoutInternalFields(voter.error ?? silence) };
  try {
    const question = { label: known.member, revision: still ? 0n : revision, timeoutMs };
    const answer = await askHash(access, { ...status, endpoint, memberId: id }, question, context);
    if (still && answer.currentRevision !== revision)
      throw new WardenError('changed-meanwhile', `it was at revision ${answer.currentRevision} by then`);
    return hashedMember(id, known.member, answer);
  } catch (error) {
    return { ...known, error: errorDetails(error) };
  }
}

export function hashedMember(id: bigint, member: string, { hash, compactRevision, currentRevision, tookMs }: MemberHash): HashedMember {
  return { id, member, hash, compactRevision, currentRevision, tookMs: Math.round(tookMs), error: undefined };
}

/** Errors that end by themselves: the next round compares a newer revision. */
const PASSING: ReadonlySet<string> = new Set(['revision-compacted', 'revision-future', 'changed-meanwhile']);

/** Whether the members only could not be compared at this revision, although all of them answer. */
export function onlyMoved(members: readonly HashedMember[]): boolean {
  return members.every(({ error }) => error === undefined || PASSING.has(error.code));
}

/** @returns ids of the voters whose hash is not that of most voters; undefined if no hash has a majority */
export function outvoted(members: readonly HashedMember[]): readonly bigint[] | undefined {
  const told = members.filter(({ hash }) => hash !== undefined);
  const groups = Map.groupBy(told, (member) => `${member.hash} ${compactedTo(member)}`);
  const most = [...groups.values()].find((group) => group.length * 2 > members.length);
  return most && told.filter((member) => !most.includes(member)).map(({ id }) => id);
}

/** A member that never compacted answers -1 or 0. */
export function compactedTo({ compactRevision = 0n }: Pick<HashedMember, 'compactRevision'>): bigint {
  return compactRevision > 0n ? compactRevision : 0n;
}

/** @returns `again`: another round may tell more */
export function judgeHashes(
  revision: bigint,
  members: readonly HashedMember[],
  voters: readonly Pick<Member, 'status'>[],
): Pick<HashComparison, 'verdict' | 'message'> & { readonly again: boolean } {
  if (members.length === 1)
    return { verdict: 'unclear', message: 'there is only one member, so there is nothing to compare', again: false };
  const told = members.filter(({ hash }) => hash !== undefined);
  if (new Set(told.map(compactedTo)).size > 1)
    return { verdict: 'unclear', message: 'the members answered before and after a compaction', again: true };
  if (new Set(told.map(({ hash }) => hash)).size > 1) {
    const each = told.map(({ member, hash }) => `${member} ${(hash ?? 0).toString(16)}`).join(', ');
    const excuse = voters.map(({ status }) => bugAffecting('hash', status?.version ?? '')).find((reason) => reason !== undefined);
    // A member that a write or compaction has overtaken can still tell which one is wrong.
    const again = outvoted(members) === undefined && members.some(({ error }) => error !== undefined && PASSING.has(error.code));
    return excuse === undefined
      ? { verdict: 'differ', message: `members have different data at revision ${revision}: ${each}`, again }
      : { verdict: 'unclear', message: `hashes at revision ${revision} differ (${each}), but ${excuse}`, again: false };
  }
  const failed = members.filter(({ hash }) => hash === undefined);
  if (failed.length > 0) {
    const why = failed.map(({ member, error }) => `${member}: ${error?.message ?? ''}`).join('; ');
    return { verdict: 'unclear', message: `not every member gave a hash of revision ${revision}: ${why}`, again: onlyMoved(failed) };
  }
  return { verdict: 'agree', message: `all ${members.length} voters have the same data at revision ${revision}`, again: false };
}
