/** Checks the members of a rebuilt StatefulSet, which clients can reach already: their data, and their room below the quota. */
import { probeAddresses } from '../../backup/succession/member-responses.ts';
import { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { StepNote } from '../../member/procedure.ts';
import { fillsQuota, quotaBytesOf } from '../../platform/quota-setting.ts';
import { checkRestored } from '../../restore/check/check.ts';
import { nameOf } from '../../restore/check/members.ts';
import type { RestoredMember } from '../../restore/check/types.ts';
import { pushAll } from '../../util/values.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { accessAt } from '../context.ts';
import { majorityOf } from '../decide/members.ts';
import { START_TIMEOUT_MS } from '../host/service.ts';
import { verdictOf } from '../rebuild.ts';
import { makeRoom, type RoomContext } from '../room.ts';
import type { Rebuild } from '../journal.ts';

/** With a quorum, the recovery goes on without a member that is this late. */
const LATE_MEMBER_MS = 120_000;
const POLL_MS = 500;

interface NewMembers {
  readonly rebuild: Rebuild;
  readonly record: RestoreRecord;
  /** The size of the database that every member has started with. */
  readonly databaseBytes: number;
  /** The quota to assume if a member reports none. */
  readonly quota: number;
}

interface Verified {
  readonly note: StepNote;
  readonly responded: readonly RestoredMember[];
}

/** @throws WardenError unless a majority serves the data that was built, and accepts writes */
export async function checkMembers(built: NewMembers, context: RoomContext, lateMs = LATE_MEMBER_MS): Promise<StepNote[]> {
  const { note, responded } = await verifyMembers(built, context, lateMs);
  const statuses = await waitForMembers(responded, built.record, context, lateMs);
  const freed = await makeRoomInMembers(statuses, built, context);
  await requireNoAlarm(statuses, built.record, context);

  const absent = absentOf(built.record.members, statuses);
  const reported = statuses[0]?.dbSizeQuota;
  const startedFull = fillsQuota(built.databaseBytes, reported === undefined ? built.quota : quotaBytesOf(reported));
  return [note, ...freed, ...(startedFull ? absent.map(stillFullWarningOf) : [])];
}

async function verifyMembers({ rebuild, record }: NewMembers, context: RoomContext, lateMs: number): Promise<Verified> {
  const { cluster, signal, progress } = context;
  // A client may have raised NOSPACE by now. That says nothing about the data.
  const options = {
    compareRecord: record,
    access: accessOf(cluster),
    keyPrefix: cluster.keyPrefix,
    signal,
    progress,
    timeoutMs: lateMs,
    ignoresNoSpace: true,
  };
  return poll({ timeoutMs: START_TIMEOUT_MS, intervalMs: 0, signal }, async ({ isOverdue }) => {
    const result = await checkRestored({ ...options, mayHaveStaleDns: true });
    const responded = result.members.filter(({ endpoint }) => endpoint !== undefined);
    const isAnyLate = responded.length < result.members.length;
    const hasMajority = responded.length >= majorityOf(result.members.map(() => ({ learner: false })));
    if (result.outcome === 'waiting' && isAnyLate && hasMajority) return { note: { warning: result.reasons.join('; ') }, responded };
    if (result.outcome === 'waiting' && !isOverdue()) return AGAIN;
    return { note: verdictOf(result, rebuild, 'read the logs of the pods'), responded };
  });
}

/**
 * A member that was verified may be down again, because the scripts of some charts start etcd twice.
 * @returns the status of each recorded member that responds
 */
function waitForMembers(
  verified: readonly RestoredMember[],
  record: RestoreRecord,
  { cluster, signal, progress }: RoomContext,
  lateMs: number,
): Promise<MemberStatus[]> {
  return poll({ timeoutMs: lateMs, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    const responses = await probeAddresses(accessOf(cluster), cluster.endpoints, { keyPrefix: cluster.keyPrefix, signal });
    const statuses = responses.flatMap(({ clusterId, status }) => (clusterId === record.clusterId ? (status ?? []) : []));
    const absent = absentOf(verified, statuses);
    if (absent.length === 0 || isOverdue()) return statuses;
    progress({ step: 'check', message: `waiting until ${absent.join(', ')} responds again` });
    return AGAIN;
  });
}

/**
 * Each member has a database of its own. A defragmentation pauses it, so the leader comes last, and a failure ends the
 * run before a second member is paused.
 */
async function makeRoomInMembers(
  statuses: readonly MemberStatus[],
  { record, quota }: NewMembers,
  context: RoomContext,
): Promise<StepNote[]> {
  // The history that clients have written stays. A bump marks the restored revision as compacted, so only a later one frees space.
  const isMarkedCompacted = record.compactRevision === record.revision;
  const request = { quota, isBumped: isMarkedCompacted, keepFrom: BigInt(record.revision) + (isMarkedCompacted ? 1n : 0n) };
  const followers = statuses.filter(({ memberId, leader }) => memberId !== leader);
  const notes: StepNote[] = [];
  for (const { endpoint } of new Set([...followers, ...statuses]))
    pushAll(notes, await makeRoom(accessAt(context, endpoint), request, context));
  return [...new Map(notes.map((note) => [JSON.stringify(note), note])).values()];
}

/** The next step writes to etcd, and a rerun would not come back to this one. */
async function requireNoAlarm(before: readonly MemberStatus[], record: RestoreRecord, context: RoomContext): Promise<void> {
  const reporter = before.find(({ alarms }) => alarms.some(({ type }) => type === 'NOSPACE'));
  if (reporter === undefined) return;
  const { endpoint } = reporter;
  const alarms = await withMember(accessAt(context, endpoint), endpoint, (client) => client.alarms(context.signal));
  const names = alarms.filter(({ type }) => type === 'NOSPACE').map(({ memberId }) => nameOf(record, hex(memberId)));
  if (names.length === 0) return;
  throw new WardenError('no-space', `etcd has the data, but rejects writes: the NOSPACE alarm is active for ${names.join(', ')}`, {
    hint: 'start that member if it is down. Otherwise see "NOSPACE recovery" in docs/guides/maintenance.md. Then run the same command again',
  });
}

function absentOf(members: readonly { readonly id: string; readonly name: string }[], statuses: readonly MemberStatus[]): string[] {
  const present = new Set(statuses.map(({ memberId }) => hex(memberId)));
  return members.filter(({ id }) => !present.has(id)).map(({ name }) => name);
}

function stillFullWarningOf(name: string): StepNote {
  return {
    warning: `the database of ${name} still fills the quota, and can raise NOSPACE. Once it runs, run \`etcdctl defrag\` in its pod`,
  };
}
