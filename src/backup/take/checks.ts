/**
 * Starts the checks that run alongside the stream, and collects their results afterwards. Only `sources.ts` rejects a
 * snapshot. What is found here becomes a warning, or marks the backup as suspect.
 */
import { randomBytes } from 'node:crypto';
import { type GenerationAssignment, withoutAcceptance } from '../../catalog/generations/assignment.ts';
import { earlierGenerationIds } from '../../catalog/generations/states.ts';
import { type LastRecorded, readLastRecorded } from '../../changes/last-recorded.ts';
import { asError } from '../../errors.ts';
import { isMajorityDown } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { RESTORE_LOST_WARNING } from '../../format/backup-warnings.ts';
import { findLocalDataDirs, findSharedDeviceWarning, type LocalDataDir } from '../../platform/shared-device.ts';
import { command } from '../../util/quote.ts';
import { recordScan } from '../../verify/recorded-scan.ts';
import type { Advice } from '../advisory.ts';
import type { BackupFiles } from '../files/files.ts';
import { reviewKeptKeys } from '../inventory/kept-keys.ts';
import { newerReleaseWarning } from '../inventory/limits.ts';
import { HistoryCheck, type SideChoice, withUnseenDivergence } from './history.ts';
import type { CheckedSnapshot } from './manifest.ts';
import type { StreamedSnapshot } from './snapshot.ts';
import { BackupProof, type BackupVerdict } from './proof.ts';
import { countClientLeases, findRestoreLoss, hasClientRecords, type V2Data, warnIfOnlyV2Data, warnOfV2Data } from './content.ts';
import { advise, type SnapshotRun } from './backup-run.ts';
import { findKubernetesRequirements } from './host-files.ts';
import { findStoresOnNoVolume } from '../../store/local/no-volume.ts';
import { targetStoresOf } from '../../store/stores.ts';

export interface RunningChecks {
  /** Compares the snapshot with earlier backups and the change log. */
  readonly historyCheck: HistoryCheck;
  /** Compares the hash of the snapshot with the members. */
  readonly proof: BackupProof;
  /** Set if the members have diverged. */
  readonly sides: SideChoice | undefined;
  /** The end of the change log, if there is one. */
  readonly lastRecorded: Promise<LastRecorded | undefined>;
  /** Resolves when the advisory steps that run during the stream have added their warnings. */
  readonly advised: Promise<unknown>;
  /** That of the member on this host. */
  readonly dataDir: Promise<string | undefined>;
  readonly v2Data: Promise<Advice<'v2-data', V2Data | undefined>>;
  /** The checks keep their temporary files here. */
  readonly directory: string;
}

interface ReceivedBackup {
  readonly id: string;
  readonly streamed: StreamedSnapshot;
  readonly files: BackupFiles | undefined;
}

/**
 * The caller must close `proof`.
 * @param directory the spool directory
 */
export async function startChecks(run: SnapshotRun, sides: SideChoice | undefined, directory: string): Promise<RunningChecks> {
  const { request, cluster, access, view, catalog, assignment, context } = run;
  const { signal } = context;
  // These read a file for every process and query every member, so the stream does not wait for them.
  const v2Data = advise(run, 'v2-data', (limited) => warnOfV2Data(run, limited));
  const dataDir = advise(run, 'shared-device', () => checkLocalDataDirs(run, directory)).then(
    (advice) => (advice.kind === 'answered' ? advice.answer : undefined),
    () => undefined,
  );
  const advised = Promise.allSettled([dataDir, advise(run, 'volumes', () => warnOfMissingVolumes(run)), v2Data]);
  const proof = new BackupProof({ cluster, access, view, catalog, generationId: assignment.generationId, directory, context });
  const identityRevision = await ensureIdentityRevision(run);
  const lastRecorded = readLastRecorded(run.destinations.responsive, cluster, assignment.generationId, context);
  const historyCheck = new HistoryCheck({
    catalog,
    view,
    assignment,
    request,
    identityRevision,
    recorded: lastRecorded,
    random: randomBytes,
    signal,
  });
  return { historyCheck, proof, sides, lastRecorded, advised, dataDir, v2Data, directory };
}

/** Gathers the facts for the manifest. The proof comes last, because the members compute their hashes in the meantime. */
export async function finishChecks(run: SnapshotRun, checks: RunningChecks, received: ReceivedBackup): Promise<CheckedSnapshot> {
  const { historyCheck } = checks;
  const { streamed, files } = received;
  const { attempt } = streamed;
  await checks.advised;
  await historyCheck.recordFingerprints(attempt.db, attempt.head);
  const isIntact = !('failure' in attempt.scanResult);
  const isEmpty = isIntact && !(await hasClientRecords(attempt.db, run.cluster.keyPrefix, run.context.signal));
  const v2Advice = await checks.v2Data;
  const v2Data = v2Advice.kind === 'answered' ? v2Advice.answer : undefined;
  if (v2Data !== undefined) await advise(run, 'v2-data', (limited) => warnIfOnlyV2Data(run, v2Data, attempt, checks.directory, limited));
  // Only advice needs the number, so a damaged lease costs no backup.
  const leases = await countClientLeases(attempt.db, run.context.signal).catch(() => undefined);
  // Without these results, a restore scans the records itself.
  const scan =
    'failure' in attempt.scanResult ? undefined : await recordScan(attempt.scanResult, run.context.signal).catch(() => undefined);
  const dataDir = await checks.dataDir;
  const storedFiles = await files?.waitForArchive();
  const kubernetes = await findKubernetesRequirements(run, attempt, files?.controlPlane, checks.directory);
  await warnOfRestoreLimits(run, received);
  const verdict = await finishProof(run, checks, streamed);

  const assignment = await checkRestoredData(run, historyCheck.assignment, streamed, { isIntact, isEmpty });
  const { history } = historyCheck;
  const follows = earlierGenerationIds(run.catalog, assignment.generationId);
  return { streamed, assignment, follows, isEmpty, leases, scan, dataDir, history, verdict, files: storedFiles, kubernetes };
}

/** @returns the assignment, without the acceptance by a restore whose data is lost */
async function checkRestoredData(
  { catalog, request, warn, context }: SnapshotRun,
  assignment: GenerationAssignment,
  { attempt: { db, head }, candidate }: StreamedSnapshot,
  content: Record<'isIntact' | 'isEmpty', boolean>,
): Promise<GenerationAssignment> {
  const snapshot = { db, revision: head.revision, clusterId: hex(candidate.status.clusterId), ...content };
  const evidence = await findRestoreLoss(catalog, assignment, snapshot, context.signal);
  if (evidence === undefined) return assignment;
  const doctor = command('etcd-warden', 'doctor', '--cluster', catalog.cluster);
  warn(RESTORE_LOST_WARNING, `THE RESTORED DATA IS GONE from this cluster: ${evidence}. \`${doctor}\` shows how to get it back`);
  return assignment.announced ? withoutAcceptance(assignment, request) : assignment;
}

/** @returns the data directory of the member on this host */
async function checkLocalDataDirs(run: SnapshotRun, directory: string): Promise<string | undefined> {
  const endpoints = run.view.members.flatMap(({ askedAt }) => askedAt ?? []);
  const dataDirs = await findLocalDataDirs(run.cluster.dataDir, { endpoints, clusterIds: [hex(run.view.clusterId)] });
  await warnOfSharedDevice(run, directory, dataDirs);
  return dataDirs[0]?.path;
}

async function warnOfSharedDevice(
  { cluster, warnings, context }: SnapshotRun,
  directory: string,
  dataDirs: readonly LocalDataDir[],
): Promise<void> {
  const warning = await findSharedDeviceWarning(directory, dataDirs, cluster.backup.maxRate);
  if (warning === undefined) return;
  warnings.push({ code: 'shared-device', message: warning });
  // On a host with one disk, this holds for every backup. `backup` and `doctor` show it as a warning.
  context.logger.info({ code: 'shared-device' }, warning);
}

async function warnOfMissingVolumes({ cluster, warn, context }: SnapshotRun): Promise<void> {
  const targets = targetStoresOf(cluster).flatMap((name) => context.config.stores[name] ?? []);
  const ephemeral = await findStoresOnNoVolume(targets);
  const unintended = ephemeral.filter(({ isIntended }) => !isIntended);
  for (const { message } of unintended) warn('store-ephemeral', `${message}: mount a persistent volume there, or use a bucket`);
  if (unintended.length === 0 || ephemeral.length < targets.length) return;
  const names = unintended.map(({ name }) => name).join(', ');
  const option = context.config.file === undefined ? 'add --ephemeral-store' : `set \`ephemeral: true\` for ${names}`;
  warn(
    'no-lasting-store',
    `no store outlasts this pod or container: use a bucket, or a persistent volume for ${names}; if something else copies the backups out, ${option}`,
  );
}

/** Returns the revision of our identity key. Without it, only records written by clients are compared with the last backup. */
async function ensureIdentityRevision({ coordination, view, context }: SnapshotRun): Promise<bigint | undefined> {
  if (coordination === undefined || isMajorityDown(view)) return undefined;
  try {
    return await coordination.ensureIdentityRevision(context.signal);
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error: asError(error) }, 'failed to read the key that identifies this etcd cluster');
    return undefined;
  }
}

/** Reports what will make a restore fail or incomplete, although the snapshot is intact. */
async function warnOfRestoreLimits(run: SnapshotRun, { id, streamed }: ReceivedBackup): Promise<void> {
  const etcdVersion = streamed.candidate.status.version;
  const { storageVersion } = streamed.attempt.head;
  const release = newerReleaseWarning({ id, etcdVersion, storageVersion });
  if (release !== undefined) run.warn('etcd-too-new', release);

  await advise(run, 'kept-keys', async (signal) => {
    const { limits } = await reviewKeptKeys(run.catalog.backups, run.cluster, signal);
    for (const { message } of limits) run.warn('encryption-key-removed', message);
  });
}

/** Waits for the hashes of the members, and adds what is known about diverged members. */
async function finishProof(run: SnapshotRun, checks: RunningChecks, { attempt, candidate }: StreamedSnapshot): Promise<BackupVerdict> {
  const { proof, sides, historyCheck } = checks;
  const proved = await proof.finish(attempt);
  const verdict = sides === undefined ? withUnseenDivergence(proved, run.view, historyCheck.assignment) : sides.conclude(proved, candidate);
  for (const { code, message } of verdict.warnings) run.warn(code, message);
  return verdict;
}
