/**
 * Compares the member list in the newest backup with the live list, without streaming a snapshot from a member. A
 * backup is older than the live list, so a list from before the backup shows whether a member has left since.
 */
import { newestFor } from '../../catalog/choice/selectors.ts';
import { absenceText } from '../../catalog/find.ts';
import { loadIdentities } from '../../archive/age/identity.ts';
import type { Backup } from '../../catalog/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { openCopies } from '../../inspect/copies.ts';
import type { CheckContext } from '../types.ts';
import { certainOf, differencesOf, type Differences, isSame, type LiveMember, type NamedMember, stillTrue } from './membership.ts';
import { readStoredList, type StoredList } from '../../etcd/cluster/stored-members.ts';

export interface BackupLists extends Differences {
  readonly backup: string | undefined;
  /** Why the list is unknown. */
  readonly gap: string | undefined;
}

/** The result that the daemon caches. */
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
