/** The steps before a snapshot: the lock, the listing of the stores, the recipients and the signing key. */
import { openGate } from '../../catalog/encryption-gate.ts';
import { detectGeneration } from '../../catalog/generations/continuity.ts';
import { backupsOfCluster } from '../../catalog/generations/owner.ts';
import { catalogCache, readTrustedCatalog } from '../../catalog/load.ts';
import { lapsesOf } from '../../catalog/safeguards.ts';
import { loadSigner } from '../../catalog/signing.ts';
import type { Catalog } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import { asError, refused } from '../../errors.ts';
import { notesOf } from '../../etcd/cluster/cluster-view.ts';
import { confirmQuorum } from '../../etcd/cluster/confirm-quorum.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { isMajorityDown } from '../../etcd/cluster/voters.ts';
import { ClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Signer } from '../../format/signatures.ts';
import { backupLockPurpose } from '../../format/stored-texts.ts';
import type { Manifest } from '../../format/types.ts';
import { connectEarly } from '../../store/stores.ts';
import { storesText } from '../../util/names.ts';
import { unshiftAll } from '../../util/values.ts';
import { findEncryptedUnderOtherName } from '../second-name.ts';
import type { BackupRun, LockingRun, SnapshotRun } from './backup-run.ts';
import { gatedStores, SLOW_STORE_GRACE_MS } from './destinations.ts';
import type { PublishedBackup, UnpublishedBackup } from './publish-backup.ts';
import { learnSuccessions, runningRelatives, supersededWarning } from './succession.ts';

// Probes the members, acquires the lock of the cluster that they belong to, and lists the stores.

/**
 * Sends no request yet. The caller releases the lock and closes `coordination`, also after an error.
 * @throws WardenError `config-invalid` if an endpoint cannot be used
 */
export function addLock(run: BackupRun): LockingRun {
  const { request, cluster, access } = run;
  const { logger, progress } = run.context;
  const { keyPrefix } = cluster;
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, logger }) : undefined;
  const purpose = backupLockPurpose(cluster.name);
  const lock = new ClusterLock(coordination, { work: 'backup', purpose, keyPrefix, logger, manual: request.manual, progress });
  return Object.assign(run, { coordination, lock });
}

export interface Listing {
  readonly listed: Catalog;
  /** The members when the backup started. */
  readonly initialView: ClusterView;
  readonly view: ClusterView;
}

export async function lockAndList(run: LockingRun): Promise<Listing> {
  const stopConnecting = connectEarly(run.stores, run.context.signal);
  try {
    const initialView = await probeAndLock(run);
    await run.request.afterLock?.();
    // List under the lock, so that the second of two first backups sees the other. Otherwise each would start its own history.
    const listed = await listStores(run, initialView);
    stopConnecting();
    const superseded = supersededWarning(listed, initialView);
    if (superseded !== undefined) run.warn('superseded', superseded);
    return { listed, initialView, view: await probeAgainIfStale(run, listed, initialView) };
  } finally {
    stopConnecting();
  }
}

/** If etcd cannot grant the lock, the backup continues with a warning. */
async function probeAndLock(run: LockingRun): Promise<ClusterView> {
  const { access, lock, context } = run;
  const { signal, logger } = context;
  context.progress({ step: 'choose', message: 'querying the members' });
  const probing = probeCluster(access, { signal, logger });
  const majorityDown = probing.then(isMajorityDown, () => false);
  const locking = lock.acquire(signal, majorityDown);
  // Wait for both to settle before throwing, so that the lock is always released.
  await Promise.allSettled([probing, locking]);

  const view = await probing;
  try {
    await locking;
    lock.requireCluster(view.clusterId);
  } catch (error) {
    // List the stores anyway, to find a successor. It has its own lock, and still needs its backup.
    const hasOtherCluster = view.strays.some(({ clusterId }) => clusterId !== view.clusterId);
    if (hasOtherCluster) await listStores(run, view).catch(() => undefined);
    throw error;
  }

  for (const note of notesOf(view)) run.warn('cluster', note);
  if (lock.missing !== undefined) run.warn('no-lock', `taken without the cluster lock: ${lock.missing}`);
  return view;
}

/**
 * Probes again if another process may have acted since the first probe. It may have transferred leadership. It may also
 * have taken a backup, which would look as if the history had moved back.
 */
async function probeAgainIfStale({ access, lock, context }: LockingRun, catalog: Catalog, view: ClusterView): Promise<ClusterView> {
  const looksNew = (probed: ClusterView): boolean => detectGeneration(catalog, observedClusterOf(probed)).kind === 'new';
  const mayBeStale = lock.waitedFor !== undefined || looksNew(view);
  if (!mayBeStale) return view;
  const fresh = await probeCluster(access, { signal: context.signal, logger: context.logger });
  lock.requireCluster(fresh.clusterId);
  // Only the quorum tells a restored cluster from a lagging survivor.
  return looksNew(fresh) ? confirmQuorum(access, fresh, context.signal) : fresh;
}

/** Longer than {@link SLOW_STORE_GRACE_MS}, because a backup that does not find its history would start a new one. */
const HISTORY_LISTING_TIMEOUT_MS = 30_000;

/**
 * Reads the catalog, with the recoveries that only etcd knows of. Unreachable stores are dropped from the destinations.
 * @throws WardenError when no store is left
 */
async function listStores(run: BackupRun, view: ClusterView): Promise<Catalog> {
  const { cluster, access, stores, destinations, context } = run;
  context.progress({ step: 'choose', message: `listing ${storesText(stores)}` });
  const listed = await readTrustedCatalog(stores, cluster.name, context, {
    cache: catalogCache(context.config),
    awaitsRecovery: true,
    timeoutMs(soFar) {
      // If the fast stores know this history, the slow ones add nothing.
      const isHistoryKnown = detectGeneration(soFar, observedClusterOf(view)).kind === 'same';
      return isHistoryKnown ? SLOW_STORE_GRACE_MS : HISTORY_LISTING_TIMEOUT_MS;
    },
  });
  destinations.dropUnreachable(listed);
  context.progress({ step: 'choose', message: 'comparing the members with the backups in the stores' });
  const catalog = await learnSuccessions(listed, view, { cluster, stores: destinations.responsive }, context);
  run.listed = catalog;
  run.relatives = runningRelatives(catalog, view, access);
  return catalog;
}

/**
 * Returns the earlier listing with the new backup. Retention may use that, because this verified backup justifies each removal.
 * @returns undefined if the backup or the listing has a flaw, so that retention lists the stores again
 */
export function catalogForRetention({ signer, snapshot }: UnpublishedBackup, { result, catalog }: PublishedBackup): Catalog | undefined {
  const isSigned = signer !== undefined;
  const isTrusted = isSigned || catalog.trust === undefined;
  const hasAllStores = result.outcome === 'complete' && catalog.unreachable.length === 0;
  const isDamaged = 'failure' in snapshot.streamed.attempt.scanResult;
  const lacksFiles = result.warnings.some(({ code }) => code === 'files-missing');
  const isIntact = !isDamaged && !lacksFiles && result.suspect === undefined;
  return isTrusted && hasAllStores && isIntact ? catalog : undefined;
}

// Passes a backup through the gate: it gets its recipients, or is stored plain where that is allowed, or is refused.

/**
 * Gives the run its recipients, or stores that refuse plain data if they must.
 * @throws WardenError `refused` if there is no key, and no store may get plain data
 */
export async function passGate(run: BackupRun, catalog: Catalog, view: ClusterView): Promise<void> {
  const { cluster, request, destinations, context } = run;
  const acceptsPlainData = request.acceptLessProtection === true;
  const gate = await openGate({ settings: cluster, catalog, stores: run.stores, acceptsPlainData }, context);
  const { recipients, refusal } = gate;
  if (recipients.length > 0) {
    run.cluster = { ...cluster, encryption: { ...cluster.encryption, recipients } };
    return;
  }
  if (refusal !== undefined) throw refusal;
  if (catalog.backups.length === 0 && !acceptsPlainData) await refuseBesideEncrypted(run, view);
  run.stores = gatedStores(run.stores, gate);
  destinations.replaceStores(run.stores);
}

/** A host that lacks the configuration file, or cannot read it, does not know the name of the cluster either. */
async function refuseBesideEncrypted({ cluster, destinations, context }: BackupRun, view: ClusterView): Promise<void> {
  const encrypted = await findEncryptedUnderOtherName(destinations.responsive, cluster, view, context);
  if (encrypted === undefined) return;
  throw refused(
    `there is no key to encrypt for, but the backup ${encrypted.id} of this etcd is encrypted, under the cluster name ${encrypted.cluster}`,
    `add --cluster ${encrypted.cluster} and --recipients. For a backup without encryption, add --accept-less-protection`,
  );
}

// Loads the signing key, and warns if a backup has less protection than earlier ones or than its configuration suggests.

/** A key that cannot be loaded is a shortfall and no failure, because a backup without a signature is better than none. */
export function openSigner(run: SnapshotRun): Signer | undefined {
  try {
    const signer = loadSigner(run.cluster);
    if (signer !== undefined) warnIfUntrusted(run, signer);
    return signer;
  } catch (error) {
    run.warn('not-signed', `the backup is not signed: ${asError(error).message}`);
    return undefined;
  }
}

function warnIfUntrusted({ catalog: { trust }, warn }: SnapshotRun, { publicKey }: Signer): void {
  if (trust === undefined || trust.keys.has(publicKey)) return;
  warn(
    'signer-untrusted',
    `restores ignore this backup, because its signing key is not trusted: add this line to signing.trusted: ${publicKey}${hostFileNoteOf(trust)}`,
  );
}

export function warnOfLessProtection(run: SnapshotRun, signer: Signer | undefined, files: Manifest['files']): void {
  const { request, cluster, catalog, context } = run;
  if (request.acceptLessProtection !== true) {
    const lapses = lapsesOf(backupsOfCluster(catalog, undefined), { signed: signer !== undefined, files });
    // Put these warnings first: the next backup inherits them, and a manifest keeps only the first warnings.
    unshiftAll(run.warnings, lapses);
    for (const { code, message } of lapses) context.logger.warn({ code }, message);
    if (cluster.backup.hasEmptyFilesFlag === true && lapses.some(({ code }) => code === 'host-files-stopped'))
      run.warn('files-flag-empty', 'a value of --backup-files is empty, and earlier backups had more host files: give it its paths again');
  }
  if (cluster.signing.key === undefined && catalog.trust !== undefined)
    run.warn(
      'not-signed',
      `the backup is not signed, so restores ignore it: signing.trusted only verifies, so set signing.key (--signing-key-file) too${hostFileNoteOf(cluster.signing)}`,
    );
}
