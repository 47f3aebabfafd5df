/** Estimates the average size of a member's records, which etcd does not report. A record is one version of one key. */
import { storedBytesOf } from './live-data.ts';
import type { ClusterState, MemberState } from './types.ts';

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
