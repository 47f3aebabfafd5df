/** Decides what `accept-cluster` accepts for a cluster that another tool has restored or rebuilt. Changes nothing. */
import { newestFor } from '../catalog/choice.ts';
import { nothingFound } from '../catalog/find.ts';
import { acceptedDataOf, hasReplacedAcceptedData, isAnnounced } from '../catalog/generations/announcements.ts';
import { foreignHistoryReason } from '../catalog/generations/continuity.ts';
import {
  type DataLoss,
  dataLossOf,
  type DataSize,
  describeDataLoss,
  emptiedClusterOf,
  emptiedCommandsOf,
  hasLostData,
  howToGetDataBack,
} from '../catalog/generations/emptied.ts';
import type { NewFact } from '../catalog/generations/facts.ts';
import { howToRecover } from '../catalog/generations/mismatch.ts';
import { generationFor } from '../catalog/generations/owner.ts';
import { isAccepted, isClone } from '../catalog/generations/states.ts';
import type { Generation } from '../catalog/generations/types.ts';
import { highestBackupId, unseenBackupsOf } from '../catalog/generations/unseen-backups.ts';
import { fingerprintOf, saltOf } from '../catalog/history/fingerprints.ts';
import { readTrustedCatalog } from '../catalog/load.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { observedClusterOf } from '../changes/observed-cluster.ts';
import { type ProbedCluster, probeOwnerIfUnaccepted } from '../changes/probe-owner.ts';
import { compareLiveRecords } from '../changes/recorder/live-records.ts';
import { firstRecordOf } from '../changes/recorder/revision-chain.ts';
import type { FirstRecord } from '../changes/segments/frames.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, refused, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { confirmQuorum } from '../etcd/cluster/confirm-quorum.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { chooseMembers } from '../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../etcd/ids.ts';
import { MAX_PAGE_KEYS } from '../etcd/kv/pages.ts';
import { ownKey, ownKeys } from '../etcd/kv/own-keys.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import type { AcceptedData } from '../format/types.ts';
import { keyOf } from '../mvcc/key-value.ts';
import { entriesUpTo } from '../mvcc/raft-index.ts';
import { withStores } from '../store/stores.ts';
import { clusterText } from '../util/names.ts';
import { abortAfter, withTimeout } from '../util/timeouts.ts';
import { compareRunningCluster, type ListedStores, readGenerationLoss, type RunningComparison, withStoredData } from './loss/acceptance.ts';
import type { LossAccount } from './loss/account/types.ts';
import { type DataCopy, readAccount, readNewestFingerprints } from './loss/compare.ts';
import { readClusterCopy } from './loss/copies.ts';

const PROBE_TIMEOUT_MS = 15_000;

export interface AcceptanceRequest extends ListedStores {
  /** False for the default endpoint, which may belong to any cluster. */
  readonly hasNamedEndpoints: boolean;
  readonly reason: string | undefined;
}

interface Recording {
  readonly fact: NewFact;
  readonly loss: LossAccount;
}

/** The running cluster, which has no backup yet. */
type RunningPlan = { readonly kind: 'running'; readonly next: NewHistory } & Recording;

/** The newest generation. */
interface StoredPlan extends Recording {
  readonly kind: 'stored';
  /** The backups that may not continue the ones before them. */
  readonly uncertainIds: readonly string[];
  readonly warnings: readonly string[];
}

export type AcceptancePlan =
  | RunningPlan
  | StoredPlan
  /** The running cluster is accepted already, and still has no backup. */
  | { readonly kind: 'pending'; readonly next: NewHistory }
  | { readonly kind: 'nothing'; readonly probeFailure: Error | undefined };

type Probe =
  /** `next` is the history that the next backup will start, unless a restore or a recovery has announced it. */
  | ({ readonly kind: 'running'; readonly next: NewHistory | undefined; readonly keyPrefix: string } & ProbedCluster)
  | { readonly kind: 'unknown'; readonly failure?: Error };

/** @throws WardenError `nothing-found` without a backup */
export function newestGenerationOf(catalog: Catalog): Generation {
  const generation = generationFor(catalog, undefined);
  if (generation === undefined) throw noBackupError(catalog);
  return generation;
}

/** Beside a clone, the endpoints decide which generation is accepted. */
export async function withGenerationToAccept(catalog: Catalog, context: JobContext): Promise<Catalog> {
  return catalog.generations.some(isClone) ? probeOwnerIfUnaccepted(catalog, context) : catalog;
}

export function areBackupsAccepted(catalog: Catalog): boolean {
  return isAccepted(newestGenerationOf(catalog)) && catalog.discontinuities.every(({ accepted }) => accepted);
}

/** @throws WardenError `refused` for an emptied generation whose cluster has been replaced since */
export async function planAcceptance(request: AcceptanceRequest, context: JobContext): Promise<AcceptancePlan> {
  const { catalog } = request;
  const areAccepted = areBackupsAccepted(catalog);
  const probe = await probeRunningCluster(request, context);

  if (probe.kind === 'running' && probe.next !== undefined && isMeant(probe.next, catalog)) {
    if (await checkPendingAcceptance(catalog, probe, context.signal)) return { kind: 'pending', next: probe.next };
    return planRunning(request, await compareWithStores(request, probe, context), probe.next, context);
  }
  const hasUnseenBackups = unseenBackupsOf(catalog).length > 0;
  if (!areAccepted || hasUnseenBackups) return planStored(request, probe, context);
  if (probe.kind === 'unknown') return { kind: 'nothing', probeFailure: probe.failure };
  return planRollbackInChangeLog(request, probe, context);
}

/**
 * Whether the operator means the running cluster instead of the stored backups. An unaccepted generation can belong to a
 * different cluster whose backups were copied here, or to data that had replaced the accepted data for a while.
 */
function isMeant(next: NewHistory, catalog: Catalog): boolean {
  const { id, clusterId } = newestGenerationOf(catalog);
  return areBackupsAccepted(catalog) || next.clusterId !== clusterId || hasReplacedAcceptedData(catalog, id);
}

/**
 * Makes the account of the flag `--accept-cluster`.
 * @returns undefined if the cluster or the stores cannot be read, which the backup reports itself
 */
export function readLossOfFlag(settings: ClusterConfig, context: JobContext): Promise<LossAccount | undefined> {
  const { config, logger } = context;
  const read = (signal: AbortSignal): Promise<LossAccount> =>
    withStores(config, settings.backup.stores, logger, async (stores) => {
      const limited = { ...context, signal };
      const access = accessOf(settings);
      const catalog = await readTrustedCatalog(stores, settings.name, limited);
      const view = await probeCluster(access, { signal, logger });
      const { loss } = await compareWithStores({ stores, catalog, settings }, { view, access }, limited);
      return loss;
    });
  return withTimeout(PROBE_TIMEOUT_MS, context.signal, read).catch(() => undefined);
}

/** The default endpoint is queried only if the stores leave nothing to accept. */
async function probeRunningCluster({ settings, catalog, hasNamedEndpoints }: AcceptanceRequest, context: JobContext): Promise<Probe> {
  const shouldProbe = hasNamedEndpoints || areBackupsAccepted(catalog);
  if (settings === undefined || !shouldProbe) return { kind: 'unknown' };
  const access = accessOf(settings);
  const signal = abortAfter(PROBE_TIMEOUT_MS, context.signal);
  const now = context.now();
  try {
    const probed = await probeCluster(access, { signal, logger: context.logger });
    const view = await confirmQuorum(access, probed, signal);
    const next = await detectNewHistory(catalog, access, view, { signal, now });
    return { kind: 'running', view, access, next, keyPrefix: settings.keyPrefix };
  } catch (error) {
    context.signal.throwIfAborted();
    return { kind: 'unknown', failure: asError(error) };
  }
}

/** As after a restore, the generation gets its ID only with its first backup. */
async function planRunning(
  request: AcceptanceRequest,
  { running, loss }: RunningComparison,
  next: NewHistory,
  context: JobContext,
): Promise<RunningPlan> {
  const { catalog, reason } = request;
  const data = await readDataToAccept(running, { cluster: catalog.cluster, clusterId: next.clusterId }, context.signal);
  const fact = {
    kind: 'advance-acceptance',
    clusterId: next.clusterId,
    reason: reason ?? next.reason,
    backup: highestBackupId(catalog),
    data,
  } as const;
  return { kind: 'running', next, fact, loss };
}

async function planStored(request: AcceptanceRequest, probe: Probe, context: JobContext): Promise<AcceptancePlan> {
  const { catalog, reason } = request;
  const { id: generationId, clusterId } = newestGenerationOf(catalog);
  const newest = catalog.backups.findLast((backup) => backup.generationId === generationId);
  if (newest === undefined) throw noBackupError(catalog);
  const dataLoss = dataLossOf(catalog, newest);
  if (dataLoss !== undefined && probe.kind === 'running') await refuseReplacedCluster(dataLoss, probe, context.signal);
  const warnings = dataLoss === undefined ? [] : [acceptanceWarningOf(dataLoss), ...uncheckedWarningsOf(probe)];

  const uncertainIds = catalog.discontinuities.filter(({ accepted }) => !accepted).map(({ id }) => id);
  // A running cluster has far more records to compare than a manifest.
  const loss =
    probe.kind === 'running' && uncertainIds.length === 0
      ? (await compareWithStores(request, probe, context)).loss
      : await withStoredData(request, context, (stored) => readGenerationLoss(stored, newest, context.signal));
  const fact = { kind: 'acceptance', generationId, clusterId, backup: newest.id, reason } as const;
  return { kind: 'stored', uncertainIds, warnings, fact, loss };
}

function uncheckedWarningsOf(probe: Probe): string[] {
  if (probe.kind === 'running') return [];
  return [`could not check whether the cluster has been restored since: ${probe.failure?.message ?? 'no endpoints are configured'}`];
}

/** A cluster that was rolled back to a state after its newest backup still continues that backup. */
async function planRollbackInChangeLog(request: AcceptanceRequest, running: ProbedCluster, context: JobContext): Promise<AcceptancePlan> {
  const { catalog } = request;
  const nothing = { kind: 'nothing', probeFailure: undefined } as const;
  const clusterId = hex(running.view.clusterId);
  const isComparable = running.view.quorum && clusterId === newestGenerationOf(catalog).clusterId;
  if (!isComparable || isAnnounced(catalog, clusterId)) return nothing;
  const comparison = await compareWithStores(request, running, context);
  if (comparison.loss.verdict !== 'lost') return nothing;
  return planRunning(request, comparison, { clusterId, reason: 'it does not continue the change log' }, context);
}

function compareWithStores(stores: ListedStores, { view, access }: ProbedCluster, context: JobContext): Promise<RunningComparison> {
  return withStoredData(stores, context, (stored) => compareRunningCluster(stored, view, access, context.signal));
}

function noBackupError(catalog: Catalog): WardenError {
  return nothingFound(catalog, `there is no backup of ${clusterText(catalog.cluster)}`, 'the first backup does not need to be accepted');
}

// Checks whether the running cluster continues the stored backups, without taking a new backup.

interface NewHistory {
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly reason: string;
}

/**
 * @returns the history that the next backup will start, or undefined if the cluster continues the newest history, or a
 *   restore or a recovery has announced it
 * @throws WardenError if no member responds
 */
async function detectNewHistory(
  listed: Catalog,
  access: ClusterAccess,
  view: ClusterView,
  { signal, now }: { readonly signal: AbortSignal; readonly now: Date },
): Promise<NewHistory | undefined> {
  // An earlier acceptance may have been for other data.
  const catalog = { ...listed, facts: listed.facts.filter(({ kind }) => kind !== 'advance-acceptance') };
  const clusterId = hex(view.clusterId);
  const reason = foreignHistoryReason(catalog, observedClusterOf(view), now.getTime());
  if (reason !== undefined) return { clusterId, reason };
  const current = generationFor(catalog, clusterId);
  const newest = newestFor('reference', catalog.backups, ({ generationId }) => generationId === current?.id);
  const [member] = chooseMembers(view, 'follower');
  if (newest === undefined || member === undefined || newest.manifest.clusterId !== clusterId) return undefined;
  const { difference: revision } = await compareLiveRecords(access, member.status.endpoint, newest.manifest, signal);
  if (revision === undefined || isAnnounced(catalog, clusterId)) return undefined;
  return { clusterId, reason: `revision ${revision} is not the same as in backup ${newest.id}` };
}

// Accepting an emptied generation makes its backup `latest`. That is wrong if the cluster has been restored since, which
// can keep its ID.

const READ_TIMEOUT_MS = 15_000;
const NUL = Buffer.from([0]);

export interface RunningCluster extends ProbedCluster {
  /** Set if the counters or the uncompacted records show another history. */
  readonly next: NewHistory | undefined;
  readonly keyPrefix: string;
}

interface LiveContent extends DataSize {
  /** It is read after the probe, so it covers every revision that the probe has seen. */
  readonly raftIndex: bigint;
  /** etcd-warden writes this key once, so no compaction removes its record. */
  readonly identity: FirstRecord | undefined;
}

/** @throws WardenError `refused` if the running cluster has been replaced since the emptied backup */
async function refuseReplacedCluster(loss: DataLoss, running: RunningCluster, signal: AbortSignal): Promise<void> {
  // A user may lack the permission to read all keys. The counters then decide alone.
  const content = await withTimeout(READ_TIMEOUT_MS, signal, (limited) => readContent(running, limited)).catch(() => undefined);
  signal.throwIfAborted();
  const evidence = replacementEvidenceOf(loss, running, content);
  if (evidence === undefined) return;
  throw refused(
    `the running cluster has been replaced since its newest backup (${evidence}). With an acceptance, \`latest\` would lack many keys: ${describeDataLoss(loss)}`,
    hintOf(loss, content),
  );
}

function acceptanceWarningOf(loss: DataLoss): string {
  const advice = howToGetDataBack(emptiedClusterOf(loss), howToRecover(loss.lastWithData.id));
  return `with this acceptance, \`latest\` lacks many keys: ${describeDataLoss(loss)}. If you did not intend that: ${advice}`;
}

export function replacementEvidenceOf(
  loss: DataLoss,
  { view, next }: RunningCluster,
  content: LiveContent | undefined,
): string | undefined {
  if (next !== undefined) return next.reason;
  const { manifest } = loss.emptied;
  const { clusterId, revision, raftIndex } = observedClusterOf(view);
  if (clusterId !== manifest.clusterId) return `its ID is ${clusterId} instead of ${manifest.clusterId}`;

  // After a compaction, no history is left to compare. Keys alone prove nothing, because clients may have written them.
  if (content !== undefined && !hasKeysAgain(content, loss)) return undefined;
  const identity = content?.identity;
  const hasEarlierIdentity = identity !== undefined && hasRecord(loss.lastWithData, identity) && !hasRecord(loss.emptied, identity);
  if (hasEarlierIdentity) return `it has the history of backup ${loss.lastWithData.id} again`;

  // Each revision needs a raft entry. A restore brings revisions without their entries.
  if (manifest.history === undefined) return undefined;
  const newRevisions = revision - BigInt(manifest.revision);
  const newEntries = entriesUpTo(content?.raftIndex ?? raftIndex) - entriesUpTo(BigInt(manifest.history.raftIndex));
  const hasJumped = newRevisions > 0n && newRevisions > newEntries;
  return hasJumped ? `its revision has jumped from ${manifest.revision} to ${revision}` : undefined;
}

/** A restore of an older snapshot counts too, if it has far more keys than the emptied backup. */
function hasKeysAgain(content: DataSize, { emptied, lastWithData }: DataLoss): boolean {
  return !hasLostData(content, lastWithData.manifest) || hasLostData(emptied.manifest, content);
}

function hasRecord({ manifest }: Backup, record: FirstRecord): boolean {
  return manifest.history?.records.includes(fingerprintOf(record, saltOf(manifest))) === true;
}

/** The cluster may just have started empty once more. */
function hintOf(loss: DataLoss, content: DataSize | undefined): string {
  const emptied = emptiedClusterOf(loss);
  const isRestored = content !== undefined && !hasLostData(content, loss.lastWithData.manifest);
  if (isRestored)
    return `the cluster has its keys again. Check its data, then accept it with a backup: \`${emptiedCommandsOf(emptied).backup}\``;
  return `${howToGetDataBack(emptied, howToRecover(emptied.lastGoodId))}. That backup accepts the cluster as it is, even without keys`;
}

async function readContent({ view, access, keyPrefix }: RunningCluster, signal: AbortSignal): Promise<LiveContent | undefined> {
  const [member] = chooseMembers(view, 'follower');
  if (member === undefined) return undefined;
  const serializable = !view.quorum;
  return withMember(access, member.status.endpoint, async (client) => {
    const keys = await client.page({ key: NUL, rangeEnd: NUL, keysOnly: true, limit: BigInt(MAX_PAGE_KEYS), serializable }, signal);
    const hasOnlyOwnKeys = !keys.more && keys.records.map(keyOf).every(ownKeys(keyPrefix));
    const [record] = (await client.page({ key: Buffer.from(ownKey(keyPrefix, 'identity')), serializable }, signal)).records;
    const identity = record && firstRecordOf({ deleted: false, record });
    const { revision, raftIndex } = await client.status(signal);
    return { keyCount: Number(keys.count), ...(hasOnlyOwnKeys && { empty: true }), revision: String(revision), raftIndex, identity };
  });
}

// Ties an acceptance to the data of the running cluster, because a rollback or another restore can keep the cluster ID.

/** @returns undefined if no voter has responded */
async function readDataToAccept(
  running: DataCopy,
  identity: { readonly cluster: string; readonly clusterId: string },
  signal: AbortSignal,
): Promise<AcceptedData | undefined> {
  const { revision } = running.history;
  if (revision === undefined) return undefined;
  return { revision, records: await readNewestFingerprints(running, saltOf(identity), signal) };
}

/** Whether an acceptance still waits for its first backup, and the cluster has the data that was accepted. */
async function checkPendingAcceptance(catalog: Catalog, { view, access }: ProbedCluster, signal: AbortSignal): Promise<boolean> {
  const clusterId = hex(view.clusterId);
  const data = acceptedDataOf(catalog, clusterId);
  if (data === undefined || !view.quorum) return isAnnounced(catalog, clusterId);
  const accepted: DataCopy = {
    history: { kind: 'cluster', name: clusterId, revision: data.revision },
    records: { kind: 'stored', branch: clusterId, salt: saltOf({ cluster: catalog.cluster, clusterId }), fingerprints: data.records },
  };
  const { verdict } = await readAccount(await readClusterCopy(view, access, signal), [accepted], signal);
  const hasOnlyRevision = data.records.length === 0;
  return verdict === 'none' || (verdict === 'unknown' && hasOnlyRevision);
}
