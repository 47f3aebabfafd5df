/**
 * Compares the data of all voters with HashKV at one revision. HashKV blocks writes on the member, so members are
 * hashed one at a time. The leader goes last, because a busy leader renews no leases.
 */
import type { JobContext } from '../../context.ts';
import { errorDetails, type ErrorDetails, WardenError } from '../../errors.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { interruption } from '../client/call-errors.ts';
import { MemberClient, withMember } from '../client/member-client.ts';
import { labelOf } from '../cluster/cluster-view.ts';
import { withoutInternalFields } from '../error-causes.ts';
import { bugAffecting } from '../known-bugs.ts';
import { keyText } from '../kv/keys-client.ts';
import { NUL, type Range, readPages } from '../kv/pages.ts';
import type { RangePage } from '../transport/codecs.ts';
import type { ClusterAccess, ClusterView, Member, MemberHash } from '../types.ts';
import { fetchMemberHash } from './member-hash.ts';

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

// Compares member data key by key when no hash has a majority. Two members can be damaged at different keys: all hashes
// then differ, but a majority still agrees on each key. Each page is a serializable read at one revision, which blocks
// no writes.

interface KeyDifferences {
  /** The IDs of members that differ from the majority of voters in some key. */
  readonly wrong: readonly bigint[];
  /** One sentence for each of these members, with the first key that differs. */
  readonly evidence: readonly string[];
}

/** Large clusters are compared only partially. */
const COMPARISON_TIMEOUT_MS = 20_000;
const MAX_SHOWN_KEY_LENGTH = 80;

/**
 * @param members the voters that respond
 * @param voters the number of voters in the cluster
 * @returns undefined if some key has no majority, or if the latest data does not differ
 * @throws WardenError a member's error, for example if the revision was compacted
 */
export async function compareByKey(
  members: readonly Pick<Member, 'id' | 'name' | 'endpoint'>[],
  { voters, revision }: { readonly voters: number; readonly revision: bigint },
  { access, context }: { readonly access: ClusterAccess; readonly context: Pick<JobContext, 'signal' | 'progress'> },
): Promise<KeyDifferences | undefined> {
  const signal = abortAfter(COMPARISON_TIMEOUT_MS, context.signal);
  const clients = members.map(({ endpoint = '' }) => new MemberClient(access, endpoint));
  const found = new Map<bigint, string>();
  context.progress({ step: 'compare', message: `comparing the keys of ${members.map(labelOf).join(', ')}` });
  try {
    const [first, ...others] = clients as [MemberClient, ...MemberClient[]];
    const range: Range = (request) => first.page({ ...request, revision, serializable: true }, signal);
    for await (const page of readPages(range, { key: NUL, rangeEnd: NUL })) {
      // With one extra key, a member that has more keys in this range returns at least one of them.
      const rest = { ...page.span, limit: BigInt(page.records.length + 1), revision, serializable: true };
      const pages = [page, ...(await Promise.all(others.map((client) => client.page(rest, signal))))];
      const outvoted = outvotedIn(pages, voters);
      if (outvoted === undefined) return undefined;
      for (const [index, key] of outvoted) if (!found.has(members[index]!.id)) found.set(members[index]!.id, key);
    }
  } catch (error) {
    // Differences that were found before the timeout still count.
    if (context.signal.aborted || !signal.aborted) throw error;
  } finally {
    for (const client of clients) client.close();
  }
  if (found.size === 0) return undefined;
  const evidence = members.flatMap((member) => {
    const key = found.get(member.id);
    return key === undefined ? [] : [`${labelOf(member)} has different data than the majority, first at key ${key}`];
  });
  return { wrong: [...found.keys()], evidence };
}

/**
 * Takes a majority vote on each key.
 * @returns the index of each outvoted member with the first key that differs, or undefined if some key has no majority
 */
export function outvotedIn(pages: readonly Pick<RangePage, 'records'>[], voters: number): ReadonlyMap<number, string> | undefined {
  const found = new Map<number, string>();
  const texts = pages.map(({ records }) => Buffer.concat(records).toString('latin1'));
  if (new Set(texts).size === 1) return found;
  const byKey = pages.map(
    ({ records }) => new Map(records.map((record) => [keyText(parseKeyValue(record).key), record.toString('latin1')])),
  );
  for (const key of [...new Set(byKey.flatMap((records) => [...records.keys()]))].sort()) {
    const records = byKey.map((own) => own.get(key));
    const majority = records.find((record) => records.filter((other) => other === record).length * 2 > voters);
    // `undefined` can win the vote too: the majority then lacks the key.
    if (records.filter((record) => record === majority).length * 2 <= voters) return undefined;
    for (const [index, record] of records.entries())
      if (record !== majority && !found.has(index))
        found.set(index, JSON.stringify(Buffer.from(key, 'latin1').toString().slice(0, MAX_SHOWN_KEY_LENGTH)));
  }
  return found;
}
