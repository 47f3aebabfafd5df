/** Compares the member lists that the members and the newest backup have stored with the live list. */
import { loadIdentities } from '../../archive/age/age.ts';
import { newestFor } from '../../catalog/choice.ts';
import { absenceText } from '../../catalog/find.ts';
import type { Backup } from '../../catalog/types.ts';
import { asError } from '../../errors.ts';
import { MemberClient } from '../../etcd/client/member-client.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { readStoredList, type StoredList, streamStoredList } from '../../etcd/cluster/stored-members.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, ListedMember, Member, MemberStatus } from '../../etcd/types.ts';
import { openCopies } from '../../inspect/copies.ts';
import type { StoredMembership } from '../../mvcc/members.ts';
import { memberText } from '../../util/names.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { formatBytes } from '../../util/units.ts';
import type { CheckContext } from '../types.ts';
import { releaseOf } from './releases.ts';

// Compares the member list in a database with the live list. etcd up to 3.5 uses a different list (in its v2 store),
// but etcd 3.6 uses the one in the database, so the differences take effect after an upgrade.

/** This is plain JSON, because the daemon caches it. */
export interface Differences {
  /** Removed members that would reappear. */
  readonly returning: readonly NamedMember[];
  /** Voters that would become learners. */
  readonly demoted: readonly NamedMember[];
}

export interface NamedMember {
  /** The member ID in hex. */
  readonly id: string;
  readonly name: string;
}

type LiveMember = Pick<ListedMember, 'id' | 'learner'>;

/**
 * @param lists the live lists from before and after the database was read. A difference counts only if all of them show
 *   it, because otherwise the membership changed in between
 */
export function differencesOf(stored: StoredMembership, ...lists: readonly (readonly LiveMember[])[]): Differences {
  const roleIn = (list: readonly LiveMember[], id: bigint): 'voter' | 'learner' | undefined => {
    const member = list.find((one) => one.id === id);
    return member === undefined ? undefined : member.learner ? 'learner' : 'voter';
  };
  return {
    returning: stored.members.filter(({ id }) => lists.every((list) => roleIn(list, id) === undefined)).map(named),
    demoted: stored.members.filter(({ id, isLearner }) => isLearner && lists.every((list) => roleIn(list, id) === 'voter')).map(named),
  };
}

export function isSame({ returning, demoted }: Differences): boolean {
  return returning.length === 0 && demoted.length === 0;
}

/**
 * Filters the differences of a backup for which no earlier live list is known. Only members that the database also
 * lists as removed are certain: others may have been removed or promoted since the backup.
 */
export function certainOf(differences: Differences, { removed }: StoredMembership): Differences {
  const gone = new Set(removed.map(hex));
  return { returning: differences.returning.filter(({ id }) => gone.has(id)), demoted: [] };
}

/** Drops the differences of members that have left or joined since the list was compared. */
export function stillTrue({ returning, demoted }: Differences, live: readonly LiveMember[]): Differences {
  const voters = new Map(live.map(({ id, learner }) => [hex(id), !learner]));
  return { returning: returning.filter(({ id }) => !voters.has(id)), demoted: demoted.filter(({ id }) => voters.get(id) === true) };
}

function named(member: Pick<ListedMember, 'id' | 'name'>): NamedMember {
  return { id: hex(member.id), name: labelOf(member) };
}

// Reads the stored member list of each member in turn, from the start of a snapshot stream.

export interface StreamedLists {
  readonly stored: ReadonlyMap<bigint, Differences>;
  readonly auth: boolean;
  readonly gaps: readonly string[];
}

const PROGRESS_INTERVAL_MS = 250;

/** Since this minor version, the live member list is the stored one. */
const SAME_LIST_SINCE = 6;

/** @throws only when the signal aborts */
export async function streamLists(checkContext: CheckContext): Promise<StreamedLists> {
  const { view, cluster, access, context } = checkContext;
  const stored = new Map<bigint, Differences>();
  const gaps: string[] = [];
  const sources: Source[] = [];
  let auth = false;
  for (const member of view.members) {
    const source = sourceOf(member);
    if (typeof source === 'string') gaps.push(`the member list in the database of ${memberText(labelOf(member))}: ${source}`);
    else if (source !== undefined) sources.push(source);
  }
  if (sources.length === 0) return { stored, auth, gaps };
  // Without quorum, the live list may be stale.
  if (view.listed !== 'quorum') return { stored, auth, gaps: [...gaps, 'the member lists in the databases: the cluster has no quorum'] };
  const sizes = sources
    .map(({ member, status }) => `${formatBytes(status.dbSize)} from ${memberText(labelOf(member))}`)
    .join(', then up to ');
  context.progress({ step: 'announce', message: `reading up to ${sizes}, for the member list in each database`, finished: true });
  const { name, keyPrefix, backup } = cluster;
  const { logger } = context;
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, clusterId: view.clusterId, logger }) : undefined;
  try {
    // A defragmentation would block its member until the snapshot is finished.
    const options = { work: 'proof', purpose: `doctor --upgrade of ${name}`, keyPrefix, logger } as const;
    await withClusterLock(coordination, options, context.signal, async (lock) => {
      lock.requireCluster(view.clusterId);
      for (const source of sources) {
        const signal = abortAfter(backup.timeoutMs, context.signal, lock.signal);
        try {
          const found = await readOne(source, checkContext, signal);
          stored.set(source.member.id, found.differences);
          auth ||= found.auth;
        } catch (error) {
          context.signal.throwIfAborted();
          gaps.push(`the member list in the database of ${labelOf(source.member)}: ${asError(error).message}`);
        }
      }
    });
  } catch (error) {
    context.signal.throwIfAborted();
    gaps.push(`the member lists in the databases: ${asError(error).message}`);
  } finally {
    await coordination?.close();
  }
  return { stored, auth, gaps };
}

interface Source {
  readonly member: Member;
  readonly status: MemberStatus;
}

/** @returns the reason if the list cannot be read, or undefined if it need not be read */
function sourceOf(member: Member): Source | string | undefined {
  const { status } = member;
  if (status === undefined) return 'it does not respond';
  if ((releaseOf(status.version)?.minor ?? 0) >= SAME_LIST_SINCE) return undefined;
  if (status.role === 'learner') return 'it is a learner';
  if (status.balanced === true) return `${status.endpoint} is a load balancer, which may route to a different member`;
  return { member, status };
}

async function readOne(
  { member, status }: Source,
  { access, cluster, view, context }: CheckContext,
  signal: AbortSignal,
): Promise<{ readonly differences: Differences; readonly auth: boolean }> {
  const client = new MemberClient(access, status.endpoint);
  let shownMs = -Infinity;
  function onProgress(bytes: number, totalBytes: number): void {
    if (performance.now() - shownMs < PROGRESS_INTERVAL_MS) return;
    shownMs = performance.now();
    const message = `reading the member list in the database of ${memberText(labelOf(member))}`;
    context.progress({ step: 'stream', message, bytes, totalBytes, subject: labelOf(member) });
  }
  try {
    const list = await streamStoredList(client, { signal, maxRate: cluster.backup.maxRate, onProgress });
    const differences = differencesOf(list, view.members);
    if (isSame(differences)) return { differences, auth: list.auth };
    // The membership may have changed since the cluster was probed.
    const { members } = await client.memberList({ signal });
    return { differences: differencesOf(list, view.members, members), auth: list.auth };
  } finally {
    client.close();
  }
}

// Compares the member list in the newest backup with the live list, without streaming a snapshot from a member. A
// backup is older than the live list, so a list from before the backup shows whether a member has left since.

export interface BackupLists extends Differences {
  readonly backup: string | undefined;
  /** Why the list is unknown. */
  readonly gap: string | undefined;
}

interface CachedComparison extends Differences {
  readonly gap: string | undefined;
  /** The live list from the last doctor run: whether each member is a learner, by hex member ID. */
  readonly live: Readonly<Record<string, boolean>>;
}

const NO_DIFFERENCES: Differences = { returning: [], demoted: [] };

/** @throws only when the signal aborts */
export async function compareNewestBackup(checkContext: CheckContext): Promise<BackupLists> {
  const { view, state, newestBackup } = checkContext;
  const before = state.learned.upgrade;
  const known = parseCached(before?.value);
  const live = Object.fromEntries(view.members.map(({ id, learner }) => [hex(id), learner]));
  function cacheResult(backup: string, { gap, ...differences }: Omit<CachedComparison, 'live'>): BackupLists {
    const current = stillTrue(differences, view.members);
    state.learned.upgrade = { backup, value: { ...current, gap, live } satisfies CachedComparison };
    return { ...current, backup, gap };
  }
  if (before !== undefined && known !== undefined && before.backup === newestBackup) return cacheResult(before.backup, known);
  if (view.listed !== 'quorum') return { ...NO_DIFFERENCES, backup: undefined, gap: 'the cluster has no quorum' };
  // The daemon knows of no backup before its first inventory of the stores.
  if (checkContext.by === 'schedule' && newestBackup === undefined)
    return { ...NO_DIFFERENCES, backup: undefined, gap: 'no backup is known yet' };
  try {
    const found = await findNewestBackup(checkContext);
    if (typeof found === 'string') return { ...NO_DIFFERENCES, backup: undefined, gap: found };
    const id = newestBackup ?? found.id;
    if (before?.backup === id && known !== undefined) return cacheResult(id, known);
    const list = await readBackup(found, checkContext);
    if (typeof list === 'string') return cacheResult(id, { ...NO_DIFFERENCES, gap: list });
    return cacheResult(id, evaluateStoredList(list, view, known && membersOf(known.live), found.id));
  } catch (error) {
    checkContext.context.signal.throwIfAborted();
    return { ...NO_DIFFERENCES, backup: undefined, gap: `the newest backup cannot be read: ${asError(error).message}` };
  }
}

/** @param earlier the live list from before the backup, if it is known */
function evaluateStoredList(
  list: StoredList,
  { members }: ClusterView,
  earlier: readonly LiveMember[] | undefined,
  id: string,
): Omit<CachedComparison, 'live'> {
  const differences = differencesOf(list, members, ...(earlier === undefined ? [] : [earlier]));
  if (earlier !== undefined || isSame(differences)) return { ...differences, gap: undefined };
  const certain = certainOf(differences, list);
  return {
    ...certain,
    gap: isSame(certain)
      ? `the members have changed since backup ${id}, or its member list is wrong; the next backup will show which`
      : undefined,
  };
}

async function findNewestBackup({ stored, view }: CheckContext): Promise<Backup | string> {
  const read = await stored.read();
  if (read === undefined) return 'no store with backups is configured';
  const { catalog } = read;
  const newest = newestFor('upgrade-check', catalog.backups, ({ manifest }) => manifest.clusterId === hex(view.clusterId));
  return newest ?? absenceText(catalog, 'there is no backup of this cluster');
}

/** Reads only a few database pages. */
async function readBackup(backup: Backup, { cluster, stored, context: { signal } }: CheckContext): Promise<StoredList | string> {
  const identities = await loadIdentities(cluster);
  if (backup.manifest.stored.encryption === 'age' && identities === undefined)
    return 'the newest backup is encrypted, and no private key is configured';
  const { stores } = (await stored.read())!;
  const snapshot = await openCopies(backup, { stores, identities, signal });
  try {
    return await readStoredList(snapshot.file, signal);
  } finally {
    await snapshot.close();
  }
}

function membersOf(live: CachedComparison['live']): LiveMember[] {
  return Object.entries(live).map(([id, learner]) => ({ id: BigInt(`0x${id}`), learner }));
}

/** The value may have been written by a different etcd-warden version. */
function parseCached(value: unknown): CachedComparison | undefined {
  const { returning, demoted, gap, live } = Object(value) as Readonly<Record<string, unknown>>;
  if (!isNamed(returning) || !isNamed(demoted) || typeof live !== 'object' || live === null) return undefined;
  const listed = Object.entries(live).filter(
    (entry): entry is [string, boolean] => /^[0-9a-f]{1,16}$/.test(entry[0]) && typeof entry[1] === 'boolean',
  );
  return { returning, demoted, gap: typeof gap === 'string' ? gap : undefined, live: Object.fromEntries(listed) };
}

function isNamed(value: unknown): value is readonly NamedMember[] {
  return (
    Array.isArray(value) &&
    value.every((each: unknown) => {
      const { id, name } = Object(each) as Readonly<Record<string, unknown>>;
      return typeof id === 'string' && typeof name === 'string';
    })
  );
}
