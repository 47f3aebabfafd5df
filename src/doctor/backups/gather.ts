/** Gathers the facts about the backups for `status` and `doctor`, from the same inventory that the daemon takes. */
import { hostname } from 'node:os';
import { type FailedAttempts, readFailedAttempts } from '../../backup/failures.ts';
import type { LastListing } from '../../backup/inventory/last-listing.ts';
import type { Listing } from '../../backup/inventory/losses.ts';
import { type ReviewedListing, reviewListing } from '../../backup/inventory/take-inventory.ts';
import { foreignHistoryReason } from '../../catalog/generations/continuity.ts';
import { restoredMismatchOf } from '../../catalog/generations/before-first-backup.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { describeHolder, type Holder, isOnHost, wouldStopBackups } from '../../etcd/coordination/leased-key.ts';
import { describeRetentionDispute } from '../../etcd/coordination/retention-dispute.ts';
import { unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { exists } from '../../platform/instances/files.ts';
import { configVariableOf, listOwnTimers, splitWords } from '../../platform/instances/unit-files.ts';
import { type Properties, showUnits } from '../../platform/start/tools.ts';
import { formatAgo } from '../../util/units.ts';
import { listedFactsOf } from '../assessment/backups.ts';
import type { BackupTaker, HostBackupFacts } from '../assessment/facts.ts';
import type { WorkReport } from '../holders.ts';
import type { Finding } from '../types.ts';
import { recheckEphemeralStores } from './ephemeral-stores.ts';
import { failureText } from './facts.ts';

export interface BackupSources extends Listing {
  readonly cluster: ClusterConfig;
  /** Must have been read before the change log was listed. */
  readonly last: LastListing;
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
  readonly probedAtMs: number;
  /** Undefined without coordination, or if no member responds. */
  readonly work: WorkReport | undefined;
}

export interface GatheredBackups extends ReviewedListing {
  readonly facts: HostBackupFacts;
}

export async function gatherBackupFacts(sources: BackupSources, context: JobContext): Promise<GatheredBackups> {
  const { cluster, catalog, last, view, probedAtMs, work } = sources;
  const { file, clusters, stores } = context.config;
  const { inventory: listed, notes } = await reviewListing(sources, last, cluster, context, { clusterId: view && hex(view.clusterId) });
  const inventory = file === undefined ? await recheckEphemeralStores(listed, Object.values(stores)) : listed;
  const isOnlyCluster = file !== undefined && Object.keys(clusters).length === 1;
  // Without a configuration file, no daemon follows the default schedule.
  const areDrillsScheduled = file !== undefined && cluster.drill.schedule.cron !== undefined;
  const observed = view && observedClusterOf(view);
  const mismatch = (observed && restoredMismatchOf(catalog, observed)) ?? inventory.mismatch;
  const facts: HostBackupFacts = {
    ...listedFactsOf({ ...inventory, mismatch }),
    cluster: isOnlyCluster ? undefined : catalog.cluster,
    takenBy: backupTakerOf(work?.elected),
    idleDaemon: file === undefined ? undefined : idleDaemonOf(work?.elected, cluster),
    otherRetention: work && otherRetentionOf(work),
    disagreement: unrepaired(inventory.proof.disagreement, view),
    foreign: observed && foreignHistoryReason(catalog, observed, probedAtMs),
    changesKeepMs: cluster.changes.keepMs,
    drills: { enabled: areDrillsScheduled, maxAgeMs: cluster.drill.maxAgeMs, stores: inventory.drills },
  };
  const serviceFailures = await findServiceFailures(catalog.cluster, { ...facts, lastServedMs: work?.lastServedMs }, context);
  return { facts: { ...facts, serviceFailures }, inventory, notes };
}

function idleDaemonOf(elected: Holder | undefined, { backup }: ClusterConfig): HostBackupFacts['idleDaemon'] {
  if (elected === undefined || !wouldStopBackups(elected.settings, backup.schedule)) return undefined;
  return { name: describeHolder(elected), hasStandby: false };
}

function otherRetentionOf({ elected, standby }: WorkReport): string | undefined {
  if (elected === undefined || standby === undefined) return undefined;
  return describeRetentionDispute(elected, `the standby ${describeHolder({ ...standby, purpose: '', since: '' })}`, standby.settings);
}

function backupTakerOf(elected: Holder | undefined): BackupTaker {
  if (elected === undefined) return { kind: 'unknown' };
  return isOnHost(elected, hostname()) ? { kind: 'this-host' } : { kind: 'other-host', daemon: describeHolder(elected) };
}

// Tells `status` and `doctor` that the scheduled backups of this host fail, or that their unit cannot run.

type KnownBackups = Pick<HostBackupFacts, 'newestComplete' | 'takenBy' | 'maxAgeMs'> & Pick<WorkReport, 'lastServedMs'>;

const SHIPPED_UNITS = ['etcd-warden.service', 'etcd-warden-once.service'];
const INVALID_CONFIG_STATUS = 2;
/** From here on, an exit status means that the binary did not run, or was killed. */
const FIRST_START_FAILURE_STATUS = 126;

async function findServiceFailures(cluster: string, backups: KnownBackups, { config, now, signal }: JobContext): Promise<Finding[]> {
  const attempts = await readFailedAttempts(config.stateDir, cluster);
  const units = await showServices(config.file, signal);
  return [...evaluateFailedAttempts(attempts, backups, now().getTime()), ...units.flatMap(evaluateUnit)];
}

/** Returns the services that work with this configuration file. */
async function showServices(file: string | undefined, signal: AbortSignal): Promise<Properties[]> {
  if (file === undefined || !(await exists('/run/systemd/system'))) return [];
  const ofOwnTimers = (await listOwnTimers()).flatMap(({ service, configFile }) => (configFile === file ? service : []));
  const units = await showUnits([...SHIPPED_UNITS, ...ofOwnTimers], signal);
  return units.filter((unit) => ofOwnTimers.includes(unit('Id')[0] ?? '') || configFileOf(unit) === file);
}

/** A newer backup alone does not end the finding, because root may have taken it. */
export function evaluateFailedAttempts(attempts: FailedAttempts | undefined, backups: KnownBackups, nowMs: number): Finding[] {
  if (attempts === undefined) return [];
  const { count, atMs, isService = false } = attempts;
  const { takenBy, lastServedMs } = backups;
  // The active daemon may back up to a directory that this host does not see.
  const isServedSince = lastServedMs !== undefined && lastServedMs > atMs;
  if (takenBy.kind === 'other-host' && isServedSince) return [];

  const hasNewerBackup = backups.newestComplete !== undefined && backups.newestComplete.timeMs > atMs;
  const hasStoppedTrying = takenBy.kind === 'other-host' || nowMs - atMs > backups.maxAgeMs;
  if (hasNewerBackup && (hasStoppedTrying || !isService)) return [];

  const which = count > 1 ? `the last ${count} backup attempts` : 'the last backup attempt';
  const who = isService ? "this host's service" : '`etcd-warden run` on this host';
  const successor = takenBy.kind === 'other-host' ? `; the active daemon is now ${takenBy.daemon}` : '';
  const measured = `${which} of ${who} failed (${formatAgo(nowMs - atMs)}): ${failureText(attempts)}${successor}`;
  const remedy = "Fix the reported cause, which may exist only in the service's sandbox. Its next backup clears this finding.";
  return [{ code: 'backup-failed', measured, ...(isService && { remedy }) }];
}

/** Reports the failures that a unit cannot record itself. */
function evaluateUnit(unit: Properties): Finding[] {
  const [name = ''] = unit('Id');
  const [result] = unit('Result');
  const status = Number(unit('ExecMainStatus')[0]);
  const isFailing = unit('ActiveState')[0] === 'failed' || unit('SubState')[0] === 'auto-restart';
  const hasEndedItself = result === 'exit-code' && status !== INVALID_CONFIG_STATUS && status < FIRST_START_FAILURE_STATUS;
  const isFinishedRun = unit('Type')[0] === 'oneshot' && hasEndedItself;
  if (!isFailing || isFinishedRun) return [];
  return [
    {
      code: 'backup-failed',
      subject: name,
      measured: `${name}, which takes the backups, has failed (${result}, status ${status}): see \`journalctl -u ${name}\``,
      remedy: 'Fix the cause in the journal, then start the unit again.',
    },
  ];
}

function configFileOf(unit: Properties): string {
  return configVariableOf(unit('Environment').flatMap(splitWords)) ?? DEFAULT_FILE;
}
