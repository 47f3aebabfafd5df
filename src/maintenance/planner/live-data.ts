/** Determines whether live keys or their history fill a cluster. Compaction removes only history. */
import { maximum, minimum } from '../../util/values.ts';
import { count } from '../../util/words.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { isTooFullInRecovery, safeLimitText, sizesInRecovery } from './thresholds.ts';
import type { ClusterState, MemberState } from './types.ts';
import { type ManualCommands, namesOf, refusedCheck, type RuleCheck, type View } from './view.ts';

type LiveData = NonNullable<ClusterState['live']>;

/** The page estimate may be this much too high. */
const ESTIMATE_TOLERANCE = 0.1;

/** What the live keys probably take in the database. The unfilled parts of their pages are not history. */
export function storedBytesOf({ storedBytes, estimatedBytes, bytes }: LiveData): number {
  return Math.max(bytes, storedBytes ?? estimatedBytes ?? 0);
}

/** What the live keys take at least. */
export function leastBytesOf({ storedBytes = 0, bytes }: LiveData): number {
  return Math.max(bytes, Math.round(storedBytes * (1 - ESTIMATE_TOLERANCE)));
}

/** Returns the bytes in use that are not live data, or undefined if too few keys were read to estimate that. */
export function historyBytesOf(inUseBytes: number, live: ClusterState['live']): number | undefined {
  if (live === undefined || (!live.whole && live.estimatedBytes === undefined)) return undefined;
  return Math.max(0, inUseBytes - storedBytesOf(live));
}

export function hasNoHistory({ revision, compactRevision = 0n }: ClusterState): boolean {
  return revision <= compactRevision;
}

/** Says how to delete in a way that etcd accepts under NOSPACE. Kubernetes deletes some objects by first updating them. */
export function deletionAdviceOf({ kubernetes, live }: Pick<ClusterState, 'kubernetes' | 'live'>): string {
  const hasObjects = kubernetes === true || live?.largest?.[0]?.prefix.startsWith('/registry/') === true;
  return hasObjects
    ? 'delete unneeded objects by kind (`kubectl delete KIND NAME -n NAMESPACE` works under NOSPACE, but not for a namespace, a pod or an object with finalizers)'
    : 'delete unneeded keys (`etcdctl del` works under NOSPACE)';
}

/** Only the live data shows what fills the cluster now. The last backup may predate the burst of writes. */
function deletionHint(state: ClusterState): string {
  const largest = state.live?.largest ?? [];
  return `${deletionAdviceOf(state)}; ${largest.length > 0 ? `the largest prefixes are now ${largestText(largest)}` : 'a new backup shows the largest keys (`etcd-warden keys latest --summary`)'}`;
}

export function largestText(largest: readonly { readonly prefix: string; readonly bytes: number }[]): string {
  return largest.map(({ prefix, bytes }) => `${prefix} ${formatBytes(bytes)}`).join(', ');
}

/** Refuses if neither compaction nor defragmentation can bring every member below its threshold. */
export function fullOfLiveData(view: View): RuleCheck | undefined {
  const { live } = view.state;
  return live && fullOf(leastBytesOf(live), storedSizeOf(live), view);
}

/**
 * Like `fullOfLiveData`, but based on estimates. They can be wrong, so this only improves the advice to operators and
 * never stops the daemon's recovery.
 */
export function probablyFullOfLiveData(view: View): RuleCheck | undefined {
  const { live } = view.state;
  return live && fullOf(storedBytesOf(live), storedSizeOf(live), view);
}

function fullOf(bytes: number, size: string, view: View): RuleCheck | undefined {
  const full = filledBy(bytes, view);
  if (full.length === 0) return undefined;
  const quota = minimum(full.map((member) => sizesInRecovery(member, view).quotaBytes ?? Infinity));
  const limit = `${safeLimitText(view.policy)} of the quota of ${namesOf(full)} (${formatBytes(quota)}${quotaOriginText(full)})`;
  const message = `live keys alone take ${size}, which is above ${limit}: neither compaction nor defragmentation can clear NOSPACE`;
  return refusedCheck('live-data', message, {
    hint: `${deletionHint(view.state)}. Or restart the members with a larger --quota-backend-bytes`,
  });
}

function quotaOriginText(members: readonly MemberState[]): string {
  const sources = new Set(members.map(({ quota }) => quota.source));
  if (sources.has('configured')) return ', from maintenance.quota';
  return sources.has('default') ? ', assumed from the largest database' : '';
}

export function freeSpaceHint(view: View, { all }: ManualCommands): string {
  const { live } = view.state;
  if (live?.whole !== true || filledBy(storedBytesOf(live), view).length > 0) return deletionHint(view.state);
  if (all !== undefined) return `most of the space is taken by history, not live keys: ${all} compacts it`;
  if (filledBy(2 * storedBytesOf(live), view).length > 0) return deletionHint(view.state);
  // The keys explain less than half of the bytes in use.
  return `live keys take only ${storedSizeOf(live)}, so restart the members one at a time, and check the bytes in use again`;
}

function filledBy(bytes: number, view: View): MemberState[] {
  return view.members.filter((member) => member.reachable && isTooFullInRecovery(bytes, member, view));
}

function storedSizeOf(live: LiveData): string {
  return storedBytesOf(live) > live.bytes ? `about ${formatBytes(storedBytesOf(live))}` : sizeOf(live);
}

function sizeOf({ bytes, whole }: LiveData): string {
  return `${whole ? '' : 'more than '}${formatBytes(bytes)}`;
}

/**
 * Describes how much is live data, how much is history, and how old the history is. Returns undefined if the live keys
 * were not counted.
 */
export function contentText({ live, members, revision, compactRevision, marks, nowMs }: ClusterState): string | undefined {
  if (live === undefined) return undefined;
  const inUse = maximum([0, ...members.filter(({ reachable }) => reachable).map(({ dbSizeInUse }) => dbSizeInUse)]);
  const used = `${formatBytes(inUse)} are in use: ${storedSizeOf(live)} of live data (${count(live.keys, 'key')})`;
  const first = compactRevision ?? 0n;
  const changes = revision - (first > 1n ? first : 1n);
  if (changes <= 0n) return `${used}, and no history`;
  const before = marks.findLast((mark) => mark.revision <= first);
  const since = marks.find((mark) => mark.revision > first);
  const age =
    before !== undefined
      ? `at most ${formatDurationShort(nowMs - before.timeMs)} old`
      : since !== undefined
        ? `more than ${formatDurationShort(nowMs - since.timeMs)} old`
        : 'age unknown';
  const historyBytes = historyBytesOf(inUse, live);
  const history = historyBytes === undefined ? 'an unknown amount of history' : `about ${formatBytes(historyBytes)} of history`;
  return `${used}, and ${history} (${count(changes, 'revision')}, ${age})`;
}

// Estimates the average size of a member's records, which etcd does not report. A record is one version of one key.

/** The default of --max-txn-ops. */
const MAX_RECORDS_PER_REVISION = 128;
/** A record with an empty value still has a revision, a key and an entry in its page. */
const MIN_RECORD_BYTES = 50;

export function withRecordSizes(state: ClusterState): ClusterState {
  const members = state.members.map((member) => {
    const records = recordsOf(member, state);
    if (!member.reachable || records <= 0) return member;
    return { ...member, bytesPerRecord: Math.max(MIN_RECORD_BYTES, Math.round(member.dbSizeInUse / records)) };
  });
  return { ...state, members };
}

/** Each key and each revision has at least one record. */
function recordsOf(
  { keys = 0, dbSizeInUse }: MemberState,
  { revision, compactRevision = revision, live, kubernetes }: ClusterState,
): number {
  const revisions = Number(revision - compactRevision);
  const liveBytes = live === undefined ? 0 : storedBytesOf(live);
  if (live === undefined || liveBytes === 0) return Math.max(keys, revisions);

  // A transaction can write many keys in one revision, so old records are assumed to be as large as live ones.
  const oldRecordsBySize = (Math.max(0, dbSizeInUse - liveBytes) * live.keys) / liveBytes;
  const recordsPerRevision = kubernetes === true ? 1 : MAX_RECORDS_PER_REVISION;
  return Math.max(keys, revisions, live.keys + Math.min(oldRecordsBySize, revisions * recordsPerRevision));
}
