/** Gathers the facts of `status`. If the members or the stores cannot be read, the other parts are still gathered. */
import { type LastListing, readLastListing } from '../../backup/inventory/last-listing.ts';
import type { Listing } from '../../backup/inventory/losses.ts';
import { assessStored } from '../../backup/succession/with-catalog.ts';
import { withSuccessions } from '../../catalog/assemble.ts';
import { loadCatalog } from '../../catalog/load.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import { identifyOwnerForReport } from '../../changes/probe-owner.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { readStuckProcesses } from '../../disk/stuck-processes.ts';
import type { ClusterFacts } from '../../doctor/assessment/facts.ts';
import { failureText } from '../../doctor/backups/facts.ts';
import { gatherBackupFacts, type GatheredBackups } from '../../doctor/backups/gather.ts';
import { hiddenBackupsFinding } from '../../doctor/backups/hidden-backups.ts';
import { findWritesLeftBehind } from '../../doctor/backups/left-behind.ts';
import { evaluateDisks } from '../../doctor/disk-findings.ts';
import { type MemberDisks, readMemberDisks } from '../../doctor/disks.ts';
import type { InterimReport } from '../../doctor/interim-report.ts';
import { type DrillObstacle, findDrillObstacle } from '../../drill/requirements.ts';
import { readHolders, type WorkReport } from '../../doctor/holders.ts';
import { examineHost, type HostReport } from '../../doctor/host/examine.ts';
import { withPeerFacts } from '../../doctor/host/symptoms.ts';
import { evaluateSuccession } from '../../doctor/members/succession.ts';
import { checkPatroni } from '../../doctor/patroni.ts';
import { quotaFacts } from '../../doctor/quota/facts.ts';
import { evaluateStuckProcesses } from '../../doctor/stuck-processes.ts';
import type { Finding } from '../../doctor/types.ts';
import { asError, errorDetails } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { probeWrites } from '../../etcd/cluster/write-probe.ts';
import { describeHolder, type Holder, isStuck } from '../../etcd/coordination/leased-key.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isBackupLockPurpose } from '../../format/stored-texts.ts';
import { type MaintenanceReport, type QuotaForecast, quotaForecastOf, reportMaintenance } from '../../maintenance/status.ts';
import { withStores } from '../../store/stores.ts';
import { pushAll } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { findHidden } from '../hidden-backups.ts';
import type { Text } from '../output/text.ts';
import { requireStore, resolveCluster } from '../selection.ts';
import { type ClusterReport, readLeaderChanges, reportCluster } from './cluster.ts';
import type { StatusInvocation } from './flags.ts';
import type { DaemonView } from './schedule.ts';

export interface StatusFacts {
  readonly cluster: ClusterConfig;
  /** Without a configuration file, only the backups provide the cluster name. */
  readonly name: string;
  readonly nowMs: number;
  readonly etcd: EtcdFacts;
  readonly stores: ListedStores | UnlistedStores;
  readonly host: HostReport;
  /** The disks of the members that this host can see. */
  readonly disks: MemberDisks;
  readonly maintenance: MaintenanceReport | Error;
  readonly forecast: QuotaForecast | undefined;
  /** Undefined without coordination, or if no member responds. */
  readonly work: WorkReport | undefined;
  readonly stuck: readonly Finding[];
  readonly patroni: readonly Finding[];
}

type EtcdFacts =
  | ({ readonly kind: 'probed'; readonly view: ClusterView; readonly report: ClusterReport } & Pick<ClusterFacts, 'succession'>)
  | { readonly kind: 'unreachable'; readonly error: Error; readonly diagnosis: readonly Finding[] };

/** `skipped` stands for `--cluster-only`. */
type UnlistedStores = { readonly kind: 'off' | 'skipped' } | { readonly kind: 'unreadable'; readonly error: Error };

interface StoreListing extends Listing {
  readonly kind: 'listed';
  readonly last: LastListing;
  readonly hidden: readonly Finding[];
}

export interface ListedStores extends StoreListing, GatheredBackups {
  /** The start time of the first backup, if it is in progress. */
  readonly firstSinceMs: number | undefined;
  readonly leftBehind: readonly Finding[];
  /** Looked for only while a store has no successful drill. */
  readonly drillObstacle?: DrillObstacle | undefined;
}

interface Responses extends Pick<StatusFacts, 'cluster' | 'host' | 'disks' | 'maintenance' | 'work' | 'patroni'> {
  readonly probedAtMs: number;
  readonly view: ClusterView | Error;
  readonly listing: StoreListing | UnlistedStores;
}

export async function gatherStatus(invocation: StatusInvocation, cluster: ClusterConfig, interim: InterimReport): Promise<StatusFacts> {
  const { context } = invocation;
  const responses = await queryMembersAndStores(invocation, cluster, interim);
  const nowMs = context.now().getTime();
  const etcd = await examineEtcd(responses, context);
  const stores = await reviewStores(responses, etcd, context);
  const stuck = evaluateStuckProcesses(await readStuckProcesses(context.config.stateDir, nowMs), nowMs);

  const { host, disks, maintenance, work, patroni } = responses;
  const catalog = stores.kind === 'listed' ? stores.catalog : undefined;
  const forecast = maintenance instanceof Error ? undefined : quotaForecastOf(maintenance, catalog, nowMs);
  return { cluster, name: catalog?.cluster ?? cluster.name, nowMs, etcd, stores, host, disks, maintenance, forecast, work, stuck, patroni };
}

/** Selects the input of the assessment. */
export function clusterFactsOf({ cluster, etcd, stores, host, disks, maintenance, forecast, stuck, patroni }: StatusFacts): ClusterFacts {
  const checked = [...stuck, ...patroni];
  if (etcd.kind === 'unreachable') pushAll(checked, etcd.diagnosis);
  // A cause on this host already covers the disk of a member that is down.
  if (etcd.kind === 'probed' || host.causes.length === 0) pushAll(checked, evaluateDisks(disks.disks));
  if (stores.kind === 'unreadable') pushAll(checked, unreadableFindings(stores.error));
  if (stores.kind === 'listed') pushAll(checked, [...stores.hidden, ...stores.leftBehind]);

  const quota = maintenance instanceof Error ? undefined : quotaFacts(maintenance, cluster.maintenance, { by: 'operator', forecast });
  const probed = etcd.kind === 'probed' ? etcd : undefined;
  // While the first backup is in progress, the advice to take one would be wrong.
  const backups = stores.kind === 'listed' && stores.firstSinceMs === undefined ? stores.facts : undefined;
  return { view: probed?.view, succession: probed?.succession, backups, quota, causes: host.causes, checked };
}

/** Without a store, or with empty ones, no listing has failed. */
function unreadableFindings(error: Error): Finding[] {
  const details = errorDetails(error);
  const { code, message } = details;
  if (code === 'usage' || code === 'nothing-found') return [];
  return [
    code === 'store-missing' ? { code, measured: message } : { code: 'backups-unknown', measured: message, cause: failureText(details) },
  ];
}

/** All parts share one probe and one listing, so that each member and each store is queried only once. */
async function queryMembersAndStores(invocation: StatusInvocation, cluster: ClusterConfig, interim: InterimReport): Promise<Responses> {
  const { loaded, context, options } = invocation;
  const { signal, logger } = context;
  const probedAtMs = context.now().getTime();
  const probing = probeCluster(accessOf(cluster), { signal, logger, reads: true });
  const optionalView = probing.catch(() => undefined);

  const isBackupsOff = !cluster.backup.enabled && loaded.selected.from.length === 0;
  const unlisted: UnlistedStores = { kind: isBackupsOff ? 'off' : 'skipped' };
  const pendingListing = isBackupsOff || options.clusterOnly === true ? undefined : listStores(invocation, cluster);
  const catalog = pendingListing?.then((listed) => listed.catalog);
  // Maintenance may finish before it awaits the backups. The listing reports the failure.
  catalog?.catch(() => undefined);

  // The write probe changes no key: it lists the alarms, which passes through the raft log like a write.
  const probingWrites = probing.then((probed) => probeWrites(accessOf(cluster), probed, signal)).catch(asError);
  const examining = optionalView.then((probed) => examineHost(cluster, probed, () => catalog, signal));

  const [view, host, disks, maintenance, listing, work, patroni] = await Promise.all([
    interim.addProbe(probingWrites),
    interim.addHost(examining),
    optionalView.then((probed) => readMemberDisks(cluster, probed, context)),
    probing.then((probed) => reportMaintenance(cluster, context, { view: probed, catalog })).catch(asError),
    pendingListing?.catch((error: unknown): UnlistedStores => ({ kind: 'unreadable', error: asError(error) })),
    optionalView.then((probed) => (probed !== undefined && cluster.coordinate ? readHolders(cluster, probed, context) : undefined)),
    optionalView.then((probed) => probed && checkPatroni(cluster, probed, context)),
  ]);
  signal.throwIfAborted();
  return { cluster, probedAtMs, view, host, disks, maintenance, listing: listing ?? unlisted, work, patroni: patroni?.findings ?? [] };
}

async function listStores(invocation: StatusInvocation, cluster: ClusterConfig): Promise<StoreListing> {
  const { loaded, context } = invocation;
  requireStore(cluster);
  const last = await readLastListing(cluster, context);
  return withStores(loaded.config, cluster.backup.stores, context.logger, async (stores) => {
    const name = loaded.config.file === undefined ? (await resolveCluster(invocation, stores)).cluster : cluster.name;
    const catalog = await loadCatalog(stores, name, context);
    const [listed, hidden] = await Promise.all([readChangesAndBases(stores, catalog, context), findHidden(invocation, stores, catalog)]);
    return { kind: 'listed', ...listed, last, hidden: hidden.map(hiddenBackupsFinding) };
  });
}

async function examineEtcd({ cluster, view, host, maintenance, listing }: Responses, context: JobContext): Promise<EtcdFacts> {
  if (view instanceof Error) {
    // A healthy cluster does not need this module.
    const { diagnoseProbeError } = await import('../../doctor/unreachable-cluster.ts');
    const diagnosis = await diagnoseProbeError(cluster, view, context);
    return { kind: 'unreachable', error: view, diagnosis: diagnosis.map((finding) => withPeerFacts(finding, host)) };
  }
  const leaderChanges = await readLeaderChanges(context.config.stateDir, cluster.name, context.now().getTime());
  const catalog = listing.kind === 'listed' ? listing.catalog : undefined;
  const changes = listing.kind === 'listed' ? listing.changes : undefined;
  const state = await assessStored(cluster, view, catalog, context, () => Promise.resolve(changes?.segments ?? []));
  const findings = evaluateSuccession(state, cluster.backup.stores.length > 0);
  return { kind: 'probed', view, report: reportCluster(view, maintenance, leaderChanges), succession: { state, findings } };
}

async function reviewStores(responses: Responses, etcd: EtcdFacts, context: JobContext): Promise<StatusFacts['stores']> {
  const { cluster, listing, work, probedAtMs } = responses;
  if (listing.kind !== 'listed') return listing;
  const probed = etcd.kind === 'probed' ? etcd : undefined;
  const known = withSuccessions(listing.catalog, probed?.succession?.state.records ?? []);
  const catalog = await identifyOwnerForReport(known, probed && { view: probed.view, access: accessOf(cluster) }, context.signal);
  const sources = { ...listing, catalog, cluster, view: probed?.view, probedAtMs, work };
  const gathered = await gatherBackupFacts(sources, context);
  const isNew = catalog.backups.length === 0 && listing.last.losses.length === 0;
  const firstSinceMs = isNew && work !== undefined ? firstBackupSince(work, context.now().getTime()) : undefined;
  const leftBehind = await compareWithCluster(cluster, { ...listing, catalog }, etcd, context);
  const lacksDrill = gathered.facts.drills.stores.some(({ sound }) => sound === undefined);
  const drillObstacle = lacksDrill ? await findDrillObstacle(cluster, context.config, catalog) : undefined;
  return { ...listing, ...gathered, catalog, firstSinceMs, leftBehind, drillObstacle };
}

async function compareWithCluster(cluster: ClusterConfig, listing: Listing, etcd: EtcdFacts, context: JobContext): Promise<Finding[]> {
  if (etcd.kind !== 'probed') return [];
  const { catalog, changes = { segments: [], unreachable: [] } } = listing;
  const subject = { cluster, view: etcd.view, access: accessOf(cluster), succession: etcd.succession?.state, context };
  return withStores(context.config, cluster.backup.stores, context.logger, (stores) =>
    findWritesLeftBehind(subject, { stores, catalog, changes }, 'routine'),
  );
}

// Reports which etcd-warden processes are working on a cluster, for `status`.

/** A newly elected daemon lists the stores before it takes a backup. */
const STARTUP_GRACE_MS = 2 * 60_000;

/**
 * For a cluster without backups, returns since when a process has been taking the first backup, or a daemon has been
 * about to, in Unix milliseconds. Returns undefined if neither is known.
 */
export function firstBackupSince({ elected, lock }: WorkReport, nowMs: number): number | undefined {
  const sinceOf = (holder: Holder | undefined): number | undefined => {
    const sinceMs = Date.parse(holder?.since ?? '');
    return Number.isNaN(sinceMs) ? undefined : Math.min(sinceMs, nowMs);
  };
  if (lock !== undefined && !isStuck(lock) && isBackupLockPurpose(lock.purpose)) return sinceOf(lock);
  const electedMs = sinceOf(elected);
  return electedMs !== undefined && nowMs - electedMs < STARTUP_GRACE_MS ? electedMs : undefined;
}

/** Returns the JSON fields that docs/reference/json.md describes. */
export function describeWork({ elected, lock, error }: WorkReport): Record<'elected' | 'lock' | 'error', string | undefined> {
  return { elected: elected && describeHolder(elected), lock: lock && describeHolder(lock), error };
}

export interface DaemonSetup extends Pick<DaemonView, 'enabledUnit'>, Partial<Pick<DaemonView, 'isStopped'>> {
  readonly startAdvice: string;
}

/** `recent` also means that no daemon is known to have stopped. */
type BackupState = 'recent' | 'lacking' | 'off';

/** @param setup undefined unless the configuration has a schedule */
export function workText(work: WorkReport, setup: DaemonSetup | undefined, backups: BackupState): Text {
  const { elected, lock, error } = describeWork(work);
  if (error !== undefined) return setup !== undefined && `daemon: unknown: ${error}`;
  const daemon = elected ?? (setup && noDaemonText(setup, backups));
  return [daemon !== undefined && `daemon: ${daemon}`, lock !== undefined && lockText(lock, work.lock?.stuckWith)];
}

function lockText(holder: string, stuckWith: string | undefined): string {
  if (stuckWith === undefined) return `cluster lock held by: ${holder}`;
  return `cluster lock is stuck: its key has ${stuckWith} (its value: ${holder}). Defragmentations and member changes are refused until \`lock\` under the key prefix is deleted`;
}

function noDaemonText({ startAdvice, enabledUnit, isStopped = false }: DaemonSetup, backups: BackupState): string {
  if (enabledUnit?.kind === 'timer' && isStopped)
    return `none, and THE TIMER IS STOPPED: ${enabledUnit.name} is enabled, but starts no run until the next boot. Run \`${command('systemctl', 'start', enabledUnit.name)}\``;
  if (enabledUnit?.kind === 'timer')
    return `none; this host uses a timer instead. \`${command('systemctl', 'list-timers', enabledUnit.name)}\` shows its next run`;
  if (backups === 'off')
    return `none is active. Unless a timer or a CronJob runs \`etcd-warden maintain\`, the cluster gets no maintenance: ${startAdvice}`;
  if (backups === 'recent' && enabledUnit === undefined) return 'none; backups continue only if a timer or a CronJob takes them';
  return `NONE IS ACTIVE. Unless a daemon has just started, no scheduled backups are taken, except by a timer or a CronJob: ${startAdvice}, or schedule \`etcd-warden run --once\``;
}
