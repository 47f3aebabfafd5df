/** Checks the members of a rebuilt StatefulSet, which clients can reach already: their data, and their room below the quota. */
import { probeAddresses } from '../../backup/succession/member-responses.ts';
import { errorDetails } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { NO_QUORUM_CODES } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { StepNote } from '../../member/procedure.ts';
import { fillsQuota } from '../../platform/quota-setting.ts';
import { checkRestored } from '../../restore/check/check.ts';
import { AGAIN, poll } from '../../util/polling.ts';
import { accessAt } from '../context.ts';
import { majorityOf } from '../decide/members.ts';
import { START_TIMEOUT_MS } from '../host/service.ts';
import { verdictOf } from '../rebuild.ts';
import { makeRoom, type RoomContext } from '../room.ts';
import type { Rebuild } from '../types.ts';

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

/** @throws WardenError unless a majority serves the data that was built */
export async function checkMembers(built: NewMembers, context: RoomContext, lateMs = LATE_MEMBER_MS): Promise<StepNote[]> {
  return [await verifyMembers(built, context, lateMs), ...(await makeRoomInMembers(built, context, lateMs))];
}

async function verifyMembers({ rebuild, record }: NewMembers, context: RoomContext, lateMs: number): Promise<StepNote> {
  const { cluster, signal, progress } = context;
  // A client may have raised NOSPACE by now. That says nothing about the data, and making room ends it.
  const options = { compareRecord: record, access: accessOf(cluster), signal, progress, timeoutMs: lateMs, ignoresNoSpace: true };
  return poll({ timeoutMs: START_TIMEOUT_MS, intervalMs: 0, signal }, async ({ isOverdue }) => {
    const result = await checkRestored(options);
    const late = result.members.flatMap(({ name, endpoint }) => (endpoint === undefined ? [name] : []));
    const hasMajority = result.members.length - late.length >= majorityOf(result.members.map(() => ({ learner: false })));
    if (result.outcome === 'waiting' && late.length > 0 && hasMajority) return { warning: result.reasons.join('; ') };
    if (result.outcome !== 'waiting' || isOverdue()) return verdictOf(result, rebuild, 'read the logs of the pods');
    return AGAIN;
  });
}

/**
 * Each member has a database of its own, and one that stays full raises NOSPACE for all. A member that was verified
 * may be down again, because the scripts of some charts start etcd twice.
 */
async function makeRoomInMembers({ record, databaseBytes, quota }: NewMembers, context: RoomContext, lateMs: number): Promise<StepNote[]> {
  const { signal, progress } = context;
  const pending = new Map(record.members.map(({ id, name }) => [id, name]));
  const notes = new Set<string>();
  const startedFull = (): boolean => fillsQuota(databaseBytes, quota) || notes.size > 0;
  const pendingNames = (): string => [...pending.values()].join(', ');
  /** All members compact at one revision, so that a late member costs no newer history. */
  let compactRevision: bigint | undefined;

  async function makeRoomIn({ endpoint, memberId, revision }: MemberStatus): Promise<void> {
    compactRevision ??= revision;
    for (const note of await makeRoom(accessAt(context, endpoint), { quota, compactRevision }, context)) notes.add(note);
    pending.delete(hex(memberId));
  }

  /** @returns false if there is no member left to wait for */
  function makeRoomInNext(): Promise<boolean> {
    return poll({ timeoutMs: lateMs, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
      const next = await findNextMember(pending, context);
      if (next === undefined) {
        if (!startedFull() || isOverdue()) return false;
        progress({ step: 'check', message: `waiting for ${pendingNames()}, whose database fills the quota` });
        return AGAIN;
      }
      try {
        await makeRoomIn(next);
        return true;
      } catch (error) {
        const mayBeRestarting = NO_QUORUM_CODES.has(errorDetails(error).code);
        if (!mayBeRestarting || isOverdue()) throw error;
        return AGAIN;
      }
    });
  }

  while (pending.size > 0) if (!(await makeRoomInNext())) break;
  if (pending.size === 0 || !startedFull()) return [...notes];
  const remedy = 'Once etcd runs there, `etcd-warden defrag --all` makes room';
  return [...notes, { warning: `the database of ${pendingNames()} may still fill the quota, and can raise NOSPACE. ${remedy}` }];
}

/** Chooses among the pending members that respond. A defragmentation pauses a member, so the leader comes last. */
async function findNextMember(pending: ReadonlyMap<string, string>, { cluster, signal }: RoomContext): Promise<MemberStatus | undefined> {
  const responses = await probeAddresses(accessOf(cluster), cluster.endpoints, { keyPrefix: cluster.keyPrefix, signal });
  const statuses = responses.flatMap(({ memberId, status }) => (pending.has(memberId) ? (status ?? []) : []));
  return statuses.find(({ memberId, leader }) => memberId !== leader) ?? statuses[0];
}
