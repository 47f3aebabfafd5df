/** Collects the histories that a rebuild, a join or an undo gives up. Changes nothing. */
import { newestBackupOf } from '../changes/newest-point.ts';
import type { DataPaths } from '../data-dir/data-dir.ts';
import { ownKeys } from '../etcd/kv/own-keys.ts';
import { keyOf } from '../mvcc/key-value.ts';
import { encodeRevision } from '../mvcc/revision.ts';
import { readAttempts } from '../platform/attempts/read.ts';
import { inspectMemberData } from '../restore/from-member/inspect.ts';
import type { Omission } from '../restore/loss/account/types.ts';
import { compareCopies, type DataCopy } from '../restore/loss/compare.ts';
import { memberCopyOf, readDiskCopy, unreadableCopy, withHistory } from '../restore/loss/copies.ts';
import {
  isWholeDisk,
  type KeptSource,
  laterWritesOf,
  listStoredData,
  omissionsOf,
  openBackupsOf,
  readSourceCopy,
  readStoredCopies,
  type StoredData,
} from '../restore/loss/stored.ts';
import type { Proposal } from './assess.ts';
import type { RecoverContext } from './context.ts';
import { listsOnly } from './decide/join.ts';
import { locationOf, lostClusterIdsOf, othersOf } from './decide/members.ts';
import type { Histories } from './decide/pods/types.ts';
import type { OldCluster, OldMember } from './decide/types.ts';
import { withRecords } from './history.ts';
import { locateOldData } from './host/old-data.ts';
import type { LocalMember } from './host/types.ts';
import type { SavedJournal } from './journal.ts';
import type { AddressProbe } from './old-cluster.ts';
import type { Situation } from './situation.ts';

const V2_LOSS: Omission = {
  certainty: 'lost',
  message:
    'ALL DATA OF THE v2 API, which only the old data directory keeps. If an old member still responds, save it first: `curl ENDPOINT/v2/keys?recursive=true`',
};

export interface RebuildScope {
  readonly member: LocalMember;
  readonly rebuild: KeptSource & { readonly losesV2?: boolean };
  /** Where the old data of the member is now. Undefined if it had none. */
  readonly oldData: DataPaths | undefined;
  /** The superseded clusters, and further hosts that may have data. */
  readonly clusters: readonly OldCluster[];
  readonly probe: AddressProbe;
  readonly raftLogLoss: readonly Omission[];
  /** The new cluster, if an earlier run has built it. */
  readonly successor?: string | undefined;
  /** What was put into the data directory since that run. */
  readonly foreign?: readonly DataCopy[];
}

export function readRebuildHistories(
  situation: Situation,
  { rebuild, raftLogLoss, planned }: Proposal,
  decision: { readonly clusters: readonly OldCluster[] },
  context: RecoverContext,
): Promise<Histories> {
  const member = planned?.member ?? situation.member;
  const clusters = [...decision.clusters, { clusterId: undefined, members: situation.unlisted }];
  const oldData = member.hasData ? member : undefined;
  return readHistories({ member, rebuild, oldData, clusters, probe: situation.probe, raftLogLoss }, context);
}

export async function readHistories(scope: RebuildScope, context: RecoverContext): Promise<Histories> {
  const { member, rebuild, successor, foreign = [] } = scope;
  const { signal } = context;
  const keepsOwnData = isWholeDisk(rebuild.source, member.dataDir);
  const { stored, copies: inStores } = await readStoredHistories(context, successor);
  const onThisHost = keepsOwnData ? [] : await readOwnCopies(scope, signal);
  const onOtherHosts = await Promise.all(othersOf(scope.clusters).map((other) => readOtherCopies(other, scope)));
  // The source is read last, because its etcd may still run.
  const kept = await readSourceCopy(whereItIsNow(scope), stored, signal);

  const omissions = [...scope.raftLogLoss, ...omissionsOf(rebuild)];
  if (rebuild.losesV2 === true) omissions.push(V2_LOSS);
  if (!keepsOwnData) omissions.push(laterWritesOf(rebuild, context.now()));
  const others = [...onThisHost, ...foreign, ...onOtherHosts.flat(), ...lostClustersOf(scope.clusters), ...inStores];
  return { kept: kept.history, others: await compareCopies(kept, others, signal), omissions };
}

/** @param successor a cluster whose backups are left out */
export async function readStoredHistories(
  { inputs, config, signal }: RecoverContext,
  successor?: string,
): Promise<{ readonly stored: StoredData | undefined; readonly copies: DataCopy[] }> {
  const { catalog } = inputs;
  if (catalog === undefined) {
    const copies = Object.keys(config.stores).map((store) => unreadableCopy('store', store, 'no backup could be listed there'));
    return { stored: undefined, copies };
  }
  const stored = await listStoredData(catalog, inputs, signal);
  const backups = catalog.backups.filter(({ manifest }) => manifest.clusterId !== successor);
  return { stored, copies: await readStoredCopies(stored, openBackupsOf({ ...catalog, backups }), signal) };
}

/** An earlier run may have moved the source aside. */
function whereItIsNow({ rebuild, member, oldData }: RebuildScope): KeptSource {
  const { source } = rebuild;
  if (source.kind !== 'disk' || source.path !== member.dataDir || oldData === undefined) return rebuild;
  return { ...rebuild, source: { ...source, path: oldData.dataDir, walDir: oldData.walDir } };
}

/** A member that runs knows more than its files, which may even be deleted. */
async function readOwnCopies({ member, oldData, probe, successor, foreign = [] }: RebuildScope, signal: AbortSignal): Promise<DataCopy[]> {
  const name = member.pod?.claim ?? member.dataDir;
  const running = await probe.responseAt([member.localUrl]);
  if (running?.status !== undefined && running.clusterId !== successor && foreign.length === 0) {
    const remainsIn = oldData === undefined ? 'its open files, until it stops' : undefined;
    return [withHistory(memberCopyOf(name, probe.access, running.status), { kind: 'disk', remainsIn })];
  }
  if (oldData === undefined) return [];
  return [withHistory(await readDiskCopy(oldData, signal), { name: member.pod?.claim ?? oldData.dataDir })];
}

/** Whatever runs at the address of an old member counts, with any cluster ID. */
async function readOtherCopies(other: OldMember, { probe, successor }: RebuildScope): Promise<DataCopy[]> {
  const name = locationOf(other);
  const running = await probe.responseAt(other.clientUrls);
  if (running === undefined) return [unreadableCopy('member', name, 'it does not respond')];
  // Its `--join` has made an account of its own.
  if (running.clusterId === successor) return [];
  if (running.status === undefined) return [unreadableCopy('member', name, 'it does not report its status')];
  return [memberCopyOf(name, probe.access, running.status)];
}

function lostClustersOf([, ...further]: readonly OldCluster[]): DataCopy[] {
  return lostClusterIdsOf(further).map((clusterId) => unreadableCopy('cluster', clusterId, 'it is declared lost'));
}

// Between two runs, an operator may have started the new member, or restored other data. A journal does not show that.

/** Returns the data in the member's directory if it is neither the old data nor that of the run's cluster. */
export async function readForeignData(journal: SavedJournal, { signal }: RecoverContext): Promise<DataCopy[]> {
  const content = await identifyContent(journal);
  const isDetached = content === 'new' && journal.mode === 'join' && (await isOnlyMember(journal, signal));
  return content === 'foreign' || isDetached ? [await readDiskCopy(journal.member, signal)] : [];
}

async function isOnlyMember({ member }: SavedJournal, signal: AbortSignal): Promise<boolean> {
  const disk = await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined);
  signal.throwIfAborted();
  return listsOnly(member.name, disk?.summary.members ?? []);
}

/** Returns what is given up if a run is taken back that has not opened its member to clients. */
export async function readUnexpectedData(journal: SavedJournal, context: RecoverContext): Promise<DataCopy[]> {
  return [...(await readUnexpectedDisk(journal, context)), ...(await readUnexpectedBackup(journal, context))];
}

/** The daemon backs up a new member that an operator has started. After the take-back, that backup no longer counts. */
async function readUnexpectedBackup({ successor }: SavedJournal, { inputs, signal }: RecoverContext): Promise<DataCopy[]> {
  const { catalog } = inputs;
  if (catalog === undefined || successor === undefined) return [];
  const backup = newestBackupOf(catalog, successor);
  if (backup === undefined) return [];
  return readStoredCopies(await listStoredData(catalog, inputs, signal), [backup], signal);
}

async function readUnexpectedDisk(journal: SavedJournal, context: RecoverContext): Promise<DataCopy[]> {
  const content = await identifyContent(journal);
  if (content === 'old') return [];
  const disk = await readDiskCopy(journal.member, context.signal);
  const builtAt = content === 'new' && journal.mode === 'rebuild' ? journal.restoreRecord?.revision : undefined;
  if (builtAt !== undefined && (await hasNoClientWrite(disk, BigInt(builtAt), context))) return [];
  return [disk];
}

/** `old`: the directory has the data that the run found, or none. */
async function identifyContent(journal: SavedJournal): Promise<'old' | 'new' | 'foreign'> {
  const { member, successor } = journal;
  const { current } = await readAttempts(member);
  if (current === undefined) return 'old';
  if (successor !== undefined && current.clusterId === successor) return 'new';
  return member.hasData && (await locateOldData(journal)) === undefined ? 'old' : 'foreign';
}

/** @returns false if that cannot be shown */
async function hasNoClientWrite({ history, records }: DataCopy, after: bigint, { cluster, signal }: RecoverContext): Promise<boolean> {
  if (records.kind !== 'database' || history.unapplied !== 0) return false;
  const isOwn = ownKeys(cluster.keyPrefix);
  const from = encodeRevision({ main: after + 1n, sub: 0n, tombstone: false });
  const isUnused = await withRecords(records.path, signal, async (bucket) => {
    for await (const batch of bucket.batches({ from, signal })) {
      if (batch.some(({ value }) => !isOwn(keyOf(value)))) return false;
    }
    return true;
  });
  return isUnused === true;
}
