/** The work that a helper pod does: on the volume of one member, on the running members, and on the stores. */
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { listClaims, listRecoveries, publishClaim } from '../../backup/succession/in-stores.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { takeFingerprints } from '../../catalog/history/fingerprints.ts';
import { type DataPaths, hasData, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import { databaseOf } from '../../data-dir/paths.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { type Claim, CLAIM_SCHEMA } from '../../format/claim.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { asWithdrawn, mergeSuccessions } from '../../format/succession.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { ProcedureOutcome, StepNote } from '../../member/procedure.ts';
import { openReplace } from '../../member/replace/replace.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { DiskLogins } from '../../mvcc/login-types.ts';
import { readIdentity } from '../../platform/instances/list.ts';
import { checkDisk, isUnreadable } from '../../restore/candidates/choose.ts';
import { inspectDisk } from '../../restore/candidates/collect.ts';
import { inspectMemberData } from '../../restore/from-member/inspect.ts';
import { readDiskLogins } from '../../restore/from-member/logins.ts';
import type { LossAccount, OtherHistory } from '../../restore/loss/account/types.ts';
import { listStoredData, readStoredCopies } from '../../restore/loss/stored.ts';
import { isWithin } from '../../util/mounts.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { withCluster } from '../context.ts';
import { historyMarkOf } from '../decide/pods/progress.ts';
import { findRivalAtStart } from '../decide/pods/recover.ts';
import type { PodFacts, Surroundings, Volume, VolumeBefore } from '../decide/pods/types.ts';
import { claimedBy } from '../decide/progress.ts';
import { compareWithBackup, withRecords } from '../history.ts';
import { detectDeletedOldData, listMovedData, listOldData, locateOldData, type MovedData, putOldDataBack } from '../host/old-data.ts';
import type { LocalMember } from '../host/types.ts';
import type { Rebuild } from '../journal.ts';
import { checkResumeLogins } from '../logins.ts';
import { AddressProbe } from '../old-cluster.ts';
import { buildMember } from '../rebuild.ts';
import { checkDiskSpace } from '../room.ts';
import { backUpSuccessor } from '../succession/first-backup.ts';
import { writeRecords } from '../succession/in-etcd.ts';
import { publishSuccessions, storedSuccessions, withdrawSuccessions } from '../succession/in-stores.ts';
import type { BuiltCluster } from '../succession/records.ts';
import { readWritten } from '../undo.ts';
import { countOwnKeys } from '../writes.ts';
import { checkMembers } from './check.ts';
import { holdVolume, releaseVolume, setRemovalLogAside } from './hold.ts';
import { builtOf, type PodJournal } from './journal.ts';
import { type BuiltDatabase, RECEIVED_DATABASE } from './protocol.ts';
import { exportData, listOlderVersions, locateNewData, locateReplacedData, readDigest } from './set-aside.ts';
import { readQuota, type TaskContext } from './task-context.ts';
import { FINGERPRINT_SALT, readVerdict, startReplace } from './verdict.ts';

interface Move extends Pick<MovedData, 'stamp' | 'successor'> {
  readonly before: VolumeBefore;
  /** No data is moved without the account that the operator has seen. */
  readonly loss: LossAccount;
}

interface ResumedLogins extends Pick<Move, 'stamp' | 'successor'> {
  readonly before: Pick<VolumeBefore, 'hasData' | 'movedBefore'>;
  readonly rebuild: Rebuild;
  readonly elsewhere: readonly DiskLogins[];
}

interface Built {
  readonly record: RestoreRecord;
  readonly notes: readonly StepNote[];
  readonly oldData: readonly string[];
  readonly setAside: DataPaths | undefined;
}

interface Restored extends Built {
  readonly database: BuiltDatabase;
  readonly olderVersions: readonly string[];
}

interface PutBack {
  /** All that this run of the task has moved aside. */
  readonly kept: readonly string[];
  /** Where the new data is, even if an earlier run has moved it. */
  readonly setAside: DataPaths | undefined;
  readonly isHeld: boolean;
}

/** The API server's `--etcd-prefix` is one of the first directories. */
const MAX_PREFIXES = 20;
const POLL_MS = 250;

/** The other tasks must also work while the store of the source is down. */
export const READ_THE_SOURCE = ['decide', 'startReplace', 'restore'];
export const USE_THE_STORES = [
  ...READ_THE_SOURCE,
  'inspect',
  'observe',
  'checkLogins',
  'claim',
  'publish',
  'backup',
  'withdraw',
  'exportData',
];

export const TASKS = {
  /** Shows that the program runs in this image. */
  ping: () => Promise.resolve(),
  decide: readVerdict,
  startReplace,
  observe,
  claim,
  exportData,
  locateReplacedData,

  async inspect(_: unknown, context: TaskContext): Promise<Pick<PodFacts, 'volume' | 'moved'> & { readonly before: VolumeBefore }> {
    const { member, inputs, request, signal } = context;
    const found =
      member.hasData && !(await hasNeverJoined(member, signal))
        ? await inspectDisk({ dataDir: member.dataDir, walDir: member.walDir }, signal)
        : undefined;
    const disk = found !== undefined && isUnreadable(found) ? (await checkDisk(found, request.applier, inputs, context)).source : found;
    const isEmpty = disk === undefined;
    const movedBefore = await listMovedData(member);
    // An undo can leave the emptied directory of a separate WAL behind.
    const movedWals = member.walDir === undefined ? [] : await listMovedData({ dataDir: member.walDir, walDir: undefined });
    const moved = movedBefore.filter((path) => !movedWals.includes(path));
    const before = { hasData: member.hasData, isEmpty, index: disk?.index, clusterId: disk?.clusterId, movedBefore };
    if (disk === undefined) return { volume: { kind: 'empty' }, moved, before };
    const directory = await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined);
    const fingerprints = await withRecords(directory?.database, signal, (records, head) =>
      takeFingerprints(records, head, { salt: FINGERPRINT_SALT, signal }),
    );
    const comparison = directory && (await compareWithBackup(directory, inputs.catalog, disk.clusterId, signal));
    const isSuperseded = graphOf(storedSuccessions(context)).isSuperseded(disk.clusterId ?? '');
    const objection = isSuperseded ? 'superseded' : comparison?.kind === 'other' ? 'other-history' : undefined;
    const memberIds = directory?.summary.members.map(({ id }) => hex(id)) ?? [];
    const logins = await readDiskLogins(member, signal);
    const volume: Volume = { kind: 'data', disk, fingerprints: fingerprints ?? [], memberIds, logins, objection };
    return { volume, moved, before: { ...before, history: historyMarkOf(volume), hasAuth: logins?.logins.isEnabled } };
  },

  /** Whether the API server keeps this StatefulSet in the etcd that it runs. */
  async backsApiServer(set: { readonly path: string; readonly uid: string; readonly resourceVersion: string }, context: TaskContext) {
    const access = accessOf(context.cluster);
    const search = (endpoint: string): Promise<boolean> =>
      withMember(access, endpoint, async (client) => {
        const read = async (key: string, end?: string): Promise<ReturnType<typeof parseKeyValue> | undefined> => {
          const range = { key: Buffer.from(key), ...(end !== undefined && { rangeEnd: Buffer.from(end), keysOnly: true }) };
          return (await client.page({ ...range, limit: 1n, serializable: true }, context.signal)).records.map(parseKeyValue)[0];
        };
        // `0` follows the slash.
        for (let [from, tried] = ['/', 0]; tried < MAX_PREFIXES; tried++) {
          const prefix = /^\/[^/]*/.exec(String((await read(from, '0'))?.key ?? ''))?.[0];
          if (prefix === undefined) break;
          const found = await read(`${prefix}/statefulsets/${set.path}`);
          const isCurrent = found !== undefined && found.modRevision >= BigInt(set.resourceVersion);
          if (isCurrent && (found.value.includes(set.uid) || found.value.indexOf('k8s:enc:') === 0)) return true;
          from = `${prefix}0`;
        }
        return false;
      });
    const responding = await new AddressProbe(context.member, context).responses();
    return (await Promise.all(responding.map(({ endpoint }) => search(endpoint).catch(() => false)))).includes(true);
  },

  /** Checks the logins again for a resume, on the builder's volume. */
  async checkLogins(input: ResumedLogins, context: TaskContext) {
    const { rebuild, elsewhere, ...move } = input;
    const probe = new AddressProbe(context.member, context);
    return { logins: await checkResumeLogins({ ...movedOf(move, context.member), rebuild }, { probe, elsewhere }, context) };
  },

  async checkSpace(bytes: number, { member }: TaskContext): Promise<void> {
    await checkDiskSpace(member, { bytes, defragments: false, scratch: undefined });
  },

  /** Whether the pods have a quorum on other data than that of this recovery. */
  async hasQuorum({ successor }: BuiltCluster, context: TaskContext): Promise<boolean> {
    const probe = new AddressProbe(context.member, context);
    const old = (await probe.responses()).filter(({ clusterId }) => clusterId !== successor);
    const reads = old.map(({ endpoint }) =>
      withMember(accessOf(context.cluster), endpoint, (client) => client.linearizableRead(context.signal)),
    );
    return (await Promise.allSettled(reads)).some(({ status }) => status === 'fulfilled');
  },

  async restore(input: Move & { readonly rebuild: Rebuild }, context: TaskContext): Promise<Restored> {
    const built = await build(input, context);
    const { source } = input.rebuild;
    const isSalvaged = source.kind === 'disk' && source.reconstruction?.base === 'salvage';
    const olderVersions = isSalvaged ? await listOlderVersions(context) : [];
    return { ...built, olderVersions, database: await readDigest(databaseOf(context.member), context.signal) };
  },

  /** Builds the member from the database that it has received. That has its final content already, and the index at which every log must start. */
  async copy({ database, rebuild, ...move }: Move & { readonly rebuild: Rebuild; readonly database: BuiltDatabase }, context: TaskContext) {
    if ((await readDigest(RECEIVED_DATABASE, context.signal)).sha256 !== database.sha256)
      throw new WardenError('snapshot-hash-mismatch', `the database was damaged on its way to ${context.member.name}`);
    const source = { kind: 'file', path: RECEIVED_DATABASE, identity: undefined, revision: undefined } as const;
    const unchanged = { source, bump: undefined, only: [], without: [], omitsLeaderKeys: false, keepsRaftIndex: true };
    const built = await build({ ...move, rebuild: { ...rebuild, ...unchanged } }, context);
    await rm(RECEIVED_DATABASE);
    return built;
  },

  /** Waits until a member with a prepared volume has joined, promotes it, and compares its data. */
  async finishReplace(loss: LossAccount, context: TaskContext): Promise<ProcedureOutcome> {
    const { member, cluster, waitMs, degraded } = context;
    const request = { cluster: cluster.name, member: member.name, peerUrls: member.peerUrls, degraded, waitMs, healthy: false };
    const elsewhere = { dataPaths: undefined, managedBy: undefined, dataMoved: true, platform: 'plain' } as const;
    const others = withCluster(context, { ...cluster, endpoints: cluster.endpoints.filter((url) => url !== member.clientUrl) });
    const task = await openReplace({ ...request, ...elsewhere, loss }, others, { timing: { pollMs: POLL_MS } });
    try {
      const { steps, warnings } = await task.run({
        loss,
        print: () => undefined,
        confirm: undefined,
        onStep: () => undefined,
      });
      return { steps, warnings };
    } finally {
      await task.close();
    }
  },

  async check(journal: PodJournal, context: TaskContext): Promise<StepNote[]> {
    const { restoreRecord: record, database } = builtOf(journal);
    return checkMembers({ rebuild: journal.rebuild, record, databaseBytes: database.bytes, quota: await readQuota(context) }, context);
  },

  async record(built: BuiltCluster, context: TaskContext) {
    const responding = await new AddressProbe(context.member, context).accessTo(built.successor);
    const access = responding ?? accessOf(context.cluster);
    // Only `--undo` needs the count, for its screen.
    const ownKeyCount = await countOwnKeys(access, context).catch(() => 0);
    const { notes } = await writeRecords(built, access, context);
    return { ownKeyCount, notes };
  },

  publish: async (built: BuiltCluster, context: TaskContext) => owing(built, await publishSuccessions(built, context)),
  backup: async (built: BuiltCluster, context: TaskContext) =>
    owing(built, await backUpSuccessor(built, context.cluster.endpoints, context)),

  async withdraw(built: BuiltCluster, context: TaskContext) {
    const undone = (built.successions ?? []).map(asWithdrawn);
    return owing(built, await withdrawSuccessions(built, undone, context));
  },

  async readWritten(built: BuiltCluster & { readonly ownKeyCount?: number }, context: TaskContext) {
    const { revisions, keys } = await readWritten({ ...built, member: context.member }, context);
    return { revisions: String(revisions), keys };
  },

  async putBack(move: Move, { member, now }: TaskContext): Promise<PutBack> {
    await releaseVolume(member);
    const moved = movedOf(move, member);
    const kept = await putOldDataBack(moved);
    // A volume that was replaced since has only new data, or none.
    const isNew = move.successor !== undefined && (await readIdentity(member))?.clusterId === move.successor;
    const isHeld = move.before.isEmpty || isNew || !(await hasData(member.dataDir));
    const { dataDir } = member;
    const directory = isHeld ? await holdVolume(member, now()) : dataDir;
    await setRemovalLogAside(member);
    const afterHold = (path: string): string => (isWithin(path, dataDir) ? join(directory, relative(dataDir, path)) : path);
    // If no old data has taken the place of the new data, the hold has moved it.
    const setAside = isNew ? await locateOldData(moved) : await locateNewData(moved);
    return { kept: kept.map(afterHold), setAside, isHeld };
  },
} as const;

/** An etcd that exits because the cluster knows its member already leaves a database without buckets, and no WAL. */
async function hasNeverJoined(member: LocalMember, signal: AbortSignal): Promise<boolean> {
  if (await exists(walDirectoryOf(member))) return false;
  if (!(await exists(databaseOf(member)))) return true;
  const records = withFile(databaseOf(member), async (file) => (await openBolt(file, signal)).bucket('key', signal));
  return (await records.catch(asError)) === undefined;
}

function movedOf(
  { before, ...move }: Pick<ResumedLogins, 'stamp' | 'successor' | 'before'>,
  member: LocalMember,
): MovedData & { readonly member: LocalMember } {
  return { ...move, movedBefore: before.movedBefore, member: { ...member, hasData: before.hasData } };
}

async function build({ rebuild, ...move }: Move & { readonly rebuild: Rebuild }, context: TaskContext): Promise<Built> {
  const moved = movedOf(move, context.member);
  await releaseVolume(context.member);
  await setRemovalLogAside(context.member);
  const built = await buildMember({ ...moved, rebuild, loss: move.loss }, context.request, context);
  const setAside = await locateOldData(moved);
  const isDeleted = await detectDeletedOldData(setAside, { ...moved, successor: built.record.clusterId });
  if (isDeleted) return { ...built, oldData: [], setAside: undefined };
  return { ...built, oldData: await listOldData(moved), setAside };
}

function owing({ owesStores = false }: BuiltCluster, notes: StepNote[]): { readonly owesStores: boolean; readonly notes: StepNote[] } {
  return { owesStores, notes };
}

// In a helper pod: finds other recoveries of the same cluster, and announces this one to them.

const RIVAL_POLL_MS = 500;
/** A rival that gives way needs a round of probes, and a write to its stores. */
const GIVE_WAY_MS = 30_000;

export async function observe(journal: PodJournal, context: TaskContext): Promise<Surroundings> {
  const { inputs, cluster, member } = context;
  const probe = new AddressProbe(member, context);
  const [clusters, { claims }, stored] = await Promise.all([
    probe.describeAgain(journal.rebuild.clusters),
    listClaims(inputs.stores, cluster.name, context),
    readStoredWrites(journal, context),
  ]);
  const successions = [...journal.earlier, ...storedSuccessions(context)];
  return { ...(await probe.observe(clusters, [], { claims, successions })), stored };
}

async function readStoredWrites({ restoreRecord }: PodJournal, { inputs, signal }: TaskContext): Promise<OtherHistory[]> {
  const { catalog } = inputs;
  if (catalog === undefined || restoreRecord === undefined) return [];
  const backup = catalog.backups.findLast(({ manifest }) => manifest.clusterId === restoreRecord.clusterId);
  const copies = await readStoredCopies(await listStoredData(catalog, inputs, signal), backup === undefined ? [] : [backup], signal);
  return copies.map(({ history }) => ({ ...history, evidence: { kind: 'forked', after: restoreRecord.revision } }));
}

/** @throws Refusal if a rival stays. The claim is then withdrawn, unless clients may have written to its cluster */
export async function claim(
  { journal, serial }: { readonly journal: PodJournal; readonly serial: number },
  context: TaskContext,
): Promise<void> {
  const { inputs, cluster, member, now, signal } = context;
  const own: Claim = {
    schema: CLAIM_SCHEMA,
    successor: builtOf(journal).restoreRecord.clusterId,
    predecessors: claimedBy(journal, journal.earlier),
    serial,
    time: now().toISOString(),
    clientUrl: member.clientUrl,
  };
  const stores = await publishClaim(inputs.stores, cluster.name, own, context);
  let stored: Awaited<ReturnType<typeof listRecoveries>> | undefined;
  return poll({ timeoutMs: GIVE_WAY_MS, intervalMs: RIVAL_POLL_MS, signal }, async ({ isOverdue }) => {
    const latest = await listRecoveries(stores, cluster.name, context);
    // A store that no longer responds has not withdrawn anything.
    if (stored === undefined || latest.isComplete) stored = latest;
    const successions = mergeSuccessions([...journal.earlier, ...stored.successions]);
    const claims = stored.claims.map((each) => ({ ...each, isLive: false }));
    const rival = findRivalAtStart({ claims, successions }, journal);
    if (rival === undefined) return;
    if (!rival.mayGiveWay || isOverdue()) {
      if (journal.mayHaveServed !== true)
        await publishClaim(stores, cluster.name, { ...own, serial: serial + 1, withdrawn: true }, context);
      throw rival.refusal;
    }
    return AGAIN;
  });
}
