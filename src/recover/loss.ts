/** Collects the histories that a rebuild gives up. Changes nothing. */
import type { DataPaths } from '../data-dir/data-dir.ts';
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
import { locationOf, lostClusterIdsOf, othersOf } from './decide/members.ts';
import type { OldCluster, OldMember } from './decide/types.ts';
import type { LocalMember } from './host/types.ts';
import type { AddressProbe } from './old-cluster.ts';
import type { Situation } from './situation.ts';
import type { Histories } from './decide/pods/types.ts';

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

/** For a new run. */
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
