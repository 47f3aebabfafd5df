/** Makes sure that the new member has room: on disk while it is built, and below its quota once it runs. */
import type { ClusterConfig } from '../config/types.ts';
import type { DataPaths } from '../data-dir/data-dir.ts';
import { findExisting } from '../data-dir/paths.ts';
import { WAL_FILE_BYTES } from '../data-dir/wal.ts';
import { readFreeBytes } from '../disk/free-space.ts';
import { WardenError } from '../errors.ts';
import { type MemberClient, withMember } from '../etcd/client/member-client.ts';
import type { MemberStatus } from '../etcd/types.ts';
import { openMetrics } from '../maintenance/observe/metrics.ts';
import type { StepNote } from '../member/procedure.ts';
import { fillsQuota, knownQuotaOf, sufficientQuotaOf } from '../platform/quota-setting.ts';
import { isWanted } from '../restore/build/database/records.ts';
import { fetchQuota } from '../restore/check/quota.ts';
import { hasKeysOutsideDatabase } from '../restore/prepare/leases.ts';
import { readSourceKeys } from '../restore/prepare/source-keys.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatBytes } from '../util/units.ts';
import type { MemberAccess, RecoverContext } from './context.ts';
import { serviceOf, START_TIMEOUT_MS } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import type { ChosenSource } from './source.ts';

const SCRATCH = 'the copy to which the raft log is applied';

interface NewDatabase {
  readonly bytes: number;
  readonly defragments: boolean;
  /** Where a raft log is applied to a copy of the database, which exists until the new database is complete. */
  readonly scratch: { readonly directory: string; readonly bytes: number } | undefined;
  /** Where the source is unpacked, if it is rewritten. */
  readonly rewritesIn?: string | undefined;
}

/** @throws WardenError `disk-full` */
export async function checkDiskSpace({ dataDir, walDir }: DataPaths, database: NewDatabase): Promise<void> {
  const { bytes, defragments, scratch, rewritesIn } = database;
  // Each etcd preallocates the WAL file that it writes to, and the next one.
  const building = [
    { path: dataDir, bytes, what: 'the database' },
    { path: walDir ?? dataDir, bytes: WAL_FILE_BYTES, what: 'the WAL' },
  ];
  const phases = [
    [
      ...building,
      ...(scratch === undefined ? [] : [{ path: scratch.directory, bytes: scratch.bytes + 2 * WAL_FILE_BYTES, what: SCRATCH }]),
      ...(rewritesIn === undefined ? [] : [{ path: rewritesIn, bytes, what: 'the copy from which the history is dropped' }]),
    ],
    [
      ...building,
      { path: walDir ?? dataDir, bytes: WAL_FILE_BYTES, what: 'the next WAL file' },
      ...(defragments ? [{ path: dataDir, bytes, what: 'its defragmentation' }] : []),
    ],
  ];
  for (const needs of phases) {
    const located = await Promise.all(needs.map(async (need) => ({ ...need, ...(await findExisting(need.path)) })));
    for (const onDisk of Map.groupBy(located, ({ device }) => device).values()) {
      const { path } = onDisk.at(-1)!;
      const [free, needed] = [await readFreeBytes(path), onDisk.reduce((sum, each) => sum + each.bytes, 0)];
      if (free === undefined || free >= needed) continue;
      const parts = onDisk.map((each) => `${formatBytes(each.bytes)} for ${each.what}`).join(', ');
      const elsewhere = onDisk.some(({ what }) => what === SCRATCH) ? ', or set drill.folder to another disk' : '';
      const message = `not enough disk space in ${path}: ${formatBytes(free)} are free, ${formatBytes(needed)} are needed`;
      throw new WardenError('disk-full', message, { hint: `${parts}. Free up space${elsewhere}` });
    }
  }
}

export type RoomContext = Pick<RecoverContext, 'cluster' | 'signal' | 'progress'>;

interface RoomRequest {
  /** The quota to assume if the member reports none. */
  readonly quota: number;
  /** The history from this revision on stays. */
  readonly keepFrom?: bigint;
  /** No client can read the history behind a revision bump, so nobody misses it. */
  readonly isBumped: boolean;
}

/** As in NOSPACE recovery, `compaction: off` holds unless the operator has allowed a compaction in an emergency. */
function mayCompact({ maintenance }: ClusterConfig, isBumped: boolean): boolean {
  return isBumped || maintenance.compaction !== 'off' || maintenance.setBy.emergencyKeep !== undefined;
}

/** Announces what {@link makeRoom} does with a database that fills the quota. */
export function fullDatabaseWarning(cluster: ClusterConfig, isBumped: boolean): string {
  const otherwise = mayCompact(cluster, isBumped)
    ? 'its history is compacted'
    : 'the recovery stops until you raise quota-backend-bytes, because maintenance.compaction is off';
  return `the database fills the quota, so it is defragmented. If that is not enough, ${otherwise}`;
}

/**
 * Defragments a new member that fills its quota, and compacts it only if that is not enough. Then disarms its NOSPACE.
 * @returns what was done
 * @throws WardenError `no-space` if the live data, or a history that must stay, fills the quota
 */
export async function makeRoom(
  access: MemberAccess,
  request: RoomRequest,
  { cluster, signal, progress }: RoomContext,
): Promise<StepNote[]> {
  return withMember(access, access.endpoints[0], async (client) => {
    const before = await client.status(signal);
    const { quota: reported } = await fetchQuota(before, openMetrics(access, cluster.maintenance.metrics), signal);
    const quota = reported ?? request.quota;
    if (!fillsQuota(before.dbSize, quota)) {
      // An alarm outlasts a raised quota. But if the quota is only assumed, the alarm may be right.
      const isDisarmed = reported !== undefined && (await disarmOwnAlarm(client, before, signal));
      return isDisarmed ? ['disarmed NOSPACE'] : [];
    }
    progress({ step: 'check', message: 'defragmenting the database, which fills the quota' });
    const keepsHistory = !mayCompact(cluster, request.isBumped);
    const compacts = !keepsHistory && fillsQuota(before.dbSizeInUse, quota);
    const { keepFrom = before.revision } = request;
    const revision = keepFrom < before.revision ? keepFrom : before.revision;
    if (compacts) await client.compact(revision, { timeoutMs: START_TIMEOUT_MS, signal });
    await withTimeout(START_TIMEOUT_MS, signal, (limited) => client.defragment({ signal: limited }));
    const after = await client.status(signal);
    const { dbSize } = after;
    const orCompact = keepsHistory ? '. To give up the history instead, set maintenance.compaction to auto' : '';
    if (dbSize >= quota) {
      const message = `the database has ${formatBytes(dbSize)} after its defragmentation, and the quota is ${formatBytes(quota)}`;
      throw new WardenError('no-space', message, {
        hint: `etcd rejects writes until you set quota-backend-bytes to ${sufficientQuotaOf(dbSize)} in its settings, and run the same command again${orCompact}`,
      });
    }
    await disarmOwnAlarm(client, after, signal);
    const done = `${compacts ? 'compacted and defragmented' : 'defragmented'} it from ${formatBytes(before.dbSize)} to ${formatBytes(dbSize)}`;
    if (!fillsQuota(dbSize, quota)) return [done];
    return [{ warning: `${done}, which still fills the quota of ${formatBytes(quota)}. \`etcd-warden doctor\` shows what to do` }];
  });
}

/** @returns whether the member had raised NOSPACE */
async function disarmOwnAlarm(client: MemberClient, { alarms, memberId }: MemberStatus, signal: AbortSignal): Promise<boolean> {
  const hasAlarm = alarms.some((alarm) => alarm.type === 'NOSPACE' && alarm.memberId === memberId);
  if (hasAlarm) await client.disarmNoSpace(memberId, signal);
  return hasAlarm;
}

// Finds out whether the keys of a source fit into etcd's quota, while the old members still run.

const MEASURE_TIMEOUT_MS = 60_000;
/** Each record has a bbolt element of 16 bytes, a revision of 17, and at least 8 bytes of protobuf fields. */
const RECORD_OVERHEAD_BYTES = 41;
/** A defragmented file can be twice as large as its records, because bbolt fills whole pages. */
const MAX_FILE_PER_RECORD_BYTES = 2;

interface QuotaFacts {
  readonly quota: number;
  /** No compaction or defragmentation makes the database smaller than this. */
  readonly liveBytes: number;
  /** Raft entries that were not measured may delete keys. */
  readonly mayShrink: boolean;
}

/**
 * A quota or a size that is unknown is no reason to refuse.
 * @returns warnings
 * @throws WardenError `no-space` if the recovery could not finish
 */
export async function checkQuota(
  chosen: ChosenSource,
  member: LocalMember,
  store: string | undefined,
  context: RecoverContext,
): Promise<string[]> {
  const { request, survivor } = chosen.prepared;
  const quota = knownQuotaOf(await serviceOf(member).readLaunch(context.signal));
  if (quota === undefined || request.source.databaseBytes < quota) return [];

  const liveBytes = await measureLiveBytes(chosen, store, context);
  if (liveBytes === undefined) return [];
  const mayShrink = survivor !== undefined && hasKeysOutsideDatabase(survivor);
  const verdict = quotaVerdictOf({ quota, liveBytes, mayShrink });
  const sizes = `the keys alone take ${formatBytes(liveBytes)}`;
  const remedy = `set quota-backend-bytes to ${sufficientQuotaOf(request.source.databaseBytes)} in the settings of every member`;
  if (verdict === 'exceeds')
    throw new WardenError('no-space', `${sizes}, which exceeds the quota of ${formatBytes(quota)}; nothing was changed`, {
      hint: `${remedy}, then run the same command again`,
    });
  if (verdict === 'fits') return [];
  return [`${sizes}, and may not fit into the quota of ${formatBytes(quota)}. To be safe, first ${remedy}`];
}

function quotaVerdictOf({ quota, liveBytes, mayShrink }: QuotaFacts): 'fits' | 'may-exceed' | 'exceeds' {
  if (liveBytes >= quota && !mayShrink) return 'exceeds';
  return liveBytes * MAX_FILE_PER_RECORD_BYTES >= quota ? 'may-exceed' : 'fits';
}

/** @returns undefined if the keys cannot be read in time */
async function measureLiveBytes(
  { prepared, selector }: ChosenSource,
  store: string | undefined,
  context: RecoverContext,
): Promise<number | undefined> {
  context.progress({ step: 'look', message: 'measuring the keys, because the database exceeds the quota' });
  try {
    return await withTimeout(MEASURE_TIMEOUT_MS, context.signal, async (signal) => {
      let bytes = 0;
      const { source, content } = prepared.request;
      const data = { source, chosen: prepared.chosen, revision: content.revision };
      const keys = readSourceKeys({ source: selector, store }, data, context.inputs, { ...context, signal });
      for await (const { key, valueBytes = 0 } of keys) {
        if (isWanted(key, content)) bytes += key.length + valueBytes + RECORD_OVERHEAD_BYTES;
      }
      return bytes;
    });
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error }, 'could not measure the keys');
    return undefined;
  }
}
