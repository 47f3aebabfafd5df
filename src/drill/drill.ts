/**
 * Runs a restore drill on the newest backup in each store, reading from that store alone. If there is a change log, the
 * drill then restores a random point in time as well. Without an etcd binary on this host, only the restored files are
 * checked. The results are written to every store of the cluster.
 *
 * `failed` means that a restore would not reproduce the data in the backup. `inconclusive` means that the drill could
 * not run: this implies nothing about the backup, and the drill counts as not done.
 */
import { loadIdentities } from '../archive/age/age.ts';
import { openObject } from '../archive/open.ts';
import { type FactOutcome, writeCheck } from '../catalog/facts.ts';
import { findBackup } from '../catalog/find.ts';
import { wasRemoved } from '../catalog/removal/remove.ts';
import { loadCatalog } from '../catalog/load.ts';
import { factContext } from '../catalog/signing.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import { abortAfter, isTimeUp } from '../util/timeouts.ts';
import { formatDuration } from '../util/units.ts';
import type { JobContext } from '../context.ts';
import { asError, type ErrorCode, errorDetails, provesDamage, refused, usageError, WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import type { DrillStats, StoreIdentity } from '../format/types.ts';
import { describeNeeds } from '../kubernetes/encryption/needed-keys.ts';
import { withHeadroom } from '../platform/headroom/rule.ts';
import { clusterOf, withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { chainOf } from '../etcd/error-causes.ts';
import { areTrusted, type ReadSegmentOptions } from '../changes/segments/read-segments.ts';
import { readStoredChanges } from '../changes/segments/segments.ts';
import { sourceOfRecoveryPoint, type RecoveryPointInputs } from '../restore/changes/database.ts';
import type { RecoveryPoint } from '../restore/changes/recovery-point.ts';
import { randomRecoveryPoint } from './random-point.ts';
import { newestGoodBackup } from '../restore/choose-backup.ts';
import { sourceOfBackup } from '../restore/build/snapshot-source.ts';
import { chooseServer } from './choose-binary.ts';
import { drillDirectoryOf, findEndangeredDataDir } from './requirements.ts';
import { sweepDrills } from '../data-dir/drill-directory.ts';
import { restoreAndVerify, type ScratchRestoreRequest } from './scratch-restore.ts';
import { readStoreIdentity } from '../catalog/store-identity.ts';
import { newestFor } from '../catalog/choice.ts';
import { contactAfter, recordCheckRun, type StoreContact } from '../runs/write.ts';

export interface DrillRequest {
  readonly cluster: string;
  /** The names of the stores to drill. Defaults to all stores of the cluster. */
  readonly stores?: readonly string[] | undefined;
  /** Defaults to the newest backup in each store. */
  readonly id?: string | undefined;
}

export interface DrillResult extends Partial<DrillStats> {
  readonly store: string;
  /** Undefined if the store holds no backup that can be restored. */
  readonly id?: string;
  readonly outcome: 'ok' | 'failed' | 'inconclusive';
  readonly reason?: string;
  /** Sentences that list the API server encryption keys that the restored data needs. */
  readonly needs?: readonly string[];
  /** The code of the error that stopped the drill (docs/reference/errors.md). */
  readonly code?: ErrorCode;
}

/**
 * @returns one result for each store
 * @throws WardenError `usage` for an unknown store or cluster; `ambiguous`, `nothing-found` for an unknown ID
 */
export async function drill(request: DrillRequest, context: JobContext): Promise<readonly DrillResult[]> {
  const settings = clusterOf(context.config, request.cluster);
  const { backup, changes } = settings;
  return withStores(context.config, [...new Set([...backup.stores, ...changes.stores])], context.logger, (all) => {
    const storesNamed = (names: readonly string[]): Store[] => all.filter(({ name }) => names.includes(name));
    const subject = { ...request, cluster: settings.name, settings, changeStores: storesNamed(changes.stores) };
    return drillStores(storesNamed(backup.stores), subject, context);
  });
}

export interface DrillSubject extends DrillRequest {
  readonly settings: Pick<ClusterConfig, 'drill' | 'dataDir' | 'endpoints' | 'encryption'>;
  /** The stores that hold the change log. Defaults to the backup stores. */
  readonly changeStores?: readonly Store[];
  /** See `readTrustedCatalog`. */
  readonly except?: readonly string[] | undefined;
}

/**
 * See {@link drill}.
 * @param stores all stores of the cluster, because the results are written to each of them
 */
export async function drillStores(stores: readonly Store[], subject: DrillSubject, context: JobContext): Promise<readonly DrillResult[]> {
  const { cluster, settings } = subject;
  const { signal, config, logger } = context;
  const unknown = subject.stores?.find((name) => !stores.some((store) => store.name === name));
  if (unknown !== undefined)
    throw usageError(`cluster ${cluster} has no store ${unknown}`, `its stores are: ${stores.map(({ name }) => name).join(', ')}`);
  // Report an invalid ID once, instead of one inconclusive drill for each store.
  const id = subject.id === undefined ? undefined : findBackup(await loadCatalog(stores, cluster, context, subject), subject.id).id;
  await sweepDrills(drillDirectoryOf(settings, config), { olderThanMs: config.daemon.sweepAgeMs, now: context.now(), signal });
  const results: DrillResult[] = [];
  for (const store of stores) {
    if (subject.stores?.includes(store.name) === false) continue;
    const result = await drillStore(store, stores, { ...subject, id }, context);
    results.push(result);
    const { outcome, ...fields } = result;
    const error = { code: result.code, message: result.reason };
    if (outcome === 'failed') logger.error({ ...fields, error }, 'the drill failed: the restored data differs from the backup');
    else if (outcome === 'inconclusive') logger.warn({ ...fields, error }, 'the drill could not run');
    else logger.info(fields, 'the drill succeeded');
  }
  return results;
}

/** One restore of a drill. */
interface Attempt {
  readonly result: DrillResult;
  /** The backup with which the result is recorded. Undefined if the result says nothing about any. */
  readonly recordedWith: Backup | undefined;
}

/** What an attempt restores: a backup, or a point in time with its base backup. */
interface Target {
  readonly backup: Backup;
  readonly pointInTime?: RecoveryPoint;
}

/** @returns undefined if there is nothing to restore */
type ChooseTarget = (catalog: Catalog, options: ReadSegmentOptions) => Promise<Target | undefined>;

async function drillStore(store: Store, stores: readonly Store[], subject: DrillSubject, context: JobContext): Promise<DrillResult> {
  const { cluster, id, changeStores = stores } = subject;
  const attempt = (choose: ChooseTarget): Promise<Attempt | undefined> => restoreTarget(store, changeStores, choose, subject, context);
  const chooseBackup: ChooseTarget = (catalog) =>
    Promise.resolve({ backup: id === undefined ? newestBackupOf(catalog) : findBackup(catalog, id) });
  const choosePointInTime: ChooseTarget = async (catalog, options) => {
    const { segments } = await readStoredChanges(changeStores, cluster, options.signal);
    const pointInTime = await keepIfTrusted(randomRecoveryPoint(catalog, segments, Math.random()), options);
    return pointInTime && { backup: pointInTime.backup, pointInTime };
  };

  const ofBackup = (await attempt(chooseBackup))!;
  const mayGoOn = id === undefined && ofBackup.result.outcome === 'ok';
  const ofPointInTime = mayGoOn ? await attempt(choosePointInTime) : undefined;
  const { result, recordedWith } = ofPointInTime === undefined ? ofBackup : combineAttempts(ofBackup, ofPointInTime);
  const written = recordedWith && (await recordResult(result, recordedWith, stores, context));
  await recordDrillRun(result, written, stores, cluster, context);
  return result;
}

/** A damaged backup counts, or the drill would restore an older one and report success. */
function newestBackupOf(catalog: Catalog): Backup {
  return newestFor('drill', catalog.backups) ?? newestGoodBackup(catalog);
}

/** A store has one result, so that the success of one restore cannot end the failure of the other. */
function combineAttempts(ofBackup: Attempt, ofPointInTime: Attempt): Attempt {
  const { outcome, reason, pointInTime } = ofPointInTime.result;
  if (outcome === 'ok') return { ...ofBackup, result: { ...ofBackup.result, ...(pointInTime && { pointInTime }) } };
  const which = pointInTime === undefined ? 'a point in time' : `revision ${pointInTime.revision}`;
  const result = { ...ofPointInTime.result, reason: `the newest backup ${ofBackup.result.id} was restored, but not ${which}: ${reason}` };
  return { ...ofPointInTime, result };
}

async function restoreTarget(
  store: Store,
  changeStores: readonly Store[],
  choose: ChooseTarget,
  subject: DrillSubject,
  context: JobContext,
): Promise<Attempt | undefined> {
  const { cluster, settings } = subject;
  const { timeoutMs } = settings.drill;
  const signal = abortAfter(timeoutMs, context.signal);
  const timedContext = { ...context, signal };
  let backup: Backup | undefined;
  let level: DrillResult['level'];
  let named: Pick<DrillResult, 'store' | 'id' | 'pointInTime'> = { store: store.name };
  try {
    const catalog = await loadCatalog([store], cluster, timedContext, subject);
    const identities = await loadIdentities(settings);
    const target = await choose(catalog, { stores: changeStores, identities, signal });
    if (target === undefined) return undefined;
    const { pointInTime } = target;
    backup = target.backup;
    named = { ...named, id: backup.id, ...(pointInTime && { pointInTime: { base: backup.id, revision: String(pointInTime.revision) } }) };
    const what = `${backup.id}${pointInTime === undefined ? '' : ` with the changes up to revision ${pointInTime.revision}`}`;
    context.progress({ step: 'drill', message: `running a restore drill of ${what} from ${store.name}`, subject: store.name });
    requireData(backup, store);
    const { encryption } = backup.manifest.stored;
    if (encryption === 'age' && identities === undefined)
      throw new WardenError('key-missing', `${backup.id} is encrypted and no identity is configured, so this host cannot restore it`, {
        hint: 'add --identity-file, set encryption.identity, or run the drill on the host that has the identity',
      });
    const parent = drillDirectoryOf(settings, context.config);
    const endangered = await findEndangeredDataDir(settings, context.config, catalog);
    if (endangered !== undefined) throw sharedDiskError(parent, endangered);
    // During an upgrade, the storage version is still that of the previous release.
    const version = backup.manifest.storageVersion ?? backup.manifest.etcdVersion;
    const { etcd, minor, why } = await chooseServer(version, settings.drill.etcd, signal);
    level = etcd === undefined ? 'offline' : 'started';
    const { source, open } =
      pointInTime === undefined
        ? inputFromBackup(backup, store, identities, timedContext)
        : inputFromPointInTime(pointInTime, { stores: [store], changeStores, identities, store: store.name }, timedContext);
    const request = { source, etcd, minor, parent, sample: settings.drill.sample, open };
    const restoring = withHeadroom(context.config, catalog.cluster, () => restoreAndVerify(request, timedContext));
    const stats = await restoring.finally(() => void source.close());
    const reason = why === undefined ? {} : { reason: `${why}: only the restored files were checked, which is a weaker check` };
    const { kubernetes } = backup.manifest;
    const needs = kubernetes === undefined ? {} : { needs: describeNeeds(kubernetes) };
    return { result: { ...named, outcome: 'ok', level, ...reason, ...needs, ...stats }, recordedWith: backup };
  } catch (thrown) {
    context.signal.throwIfAborted();
    const timeoutError = new WardenError('timeout', `the drill did not finish within ${formatDuration(timeoutMs)}`, {
      hint: 'increase drill.timeout',
    });
    const error = isTimeUp(signal) ? timeoutError : asError(thrown);
    const { code, message, hint } = errorDetails(error);
    context.logger.debug({ store: store.name, id: backup?.id, error }, 'the drill stopped with an error');
    const overtaken = (reason: string): Attempt => ({ result: { ...named, outcome: 'inconclusive', reason }, recordedWith: undefined });
    if (backup !== undefined && (await wasRemoved(error, store, backup, context.signal)))
      return overtaken(`${backup.id} was removed while it was being read`);
    if (backup !== undefined && isSegmentGone(error)) return overtaken(`the change log was joined or pruned meanwhile: ${message}`);
    const result: DrillResult = {
      ...named,
      outcome: provesDamage(code) ? 'failed' : 'inconclusive',
      ...(level === undefined ? {} : { level }),
      // Stores and /readyz show only the reason, so it must include the hint.
      reason: code === 'refused' && hint !== undefined ? `${message} (${hint})` : message,
      code,
    };
    return { result, recordedWith: backup };
  }
}

/** @throws WardenError that proves damage if the listing shows that the data is missing or cut */
function requireData({ id, copies }: Backup, { name }: Store): void {
  const copy = copies.find(({ store }) => store === name);
  if (copy?.data === 'missing') throw new WardenError('object-missing', `${name} has the manifest of ${id}, but not its data`);
  if (copy?.data === 'wrong-size')
    throw new WardenError('verification-failed', `the data of ${id} on ${name} does not have the size in its manifest`);
}

/** The drill has just listed the segment, so its absence means a removal since then. */
function isSegmentGone(error: Error): boolean {
  const codes = chainOf(error).map((each) => errorDetails(each).code);
  return codes.includes('changes-damaged') && codes.includes('object-missing');
}

/** Changes recorded before the first signature cannot be restored, so the drill then uses the backup alone. */
async function keepIfTrusted(pointInTime: RecoveryPoint | undefined, readOptions: ReadSegmentOptions): Promise<RecoveryPoint | undefined> {
  // Without the identity no drill is possible. The caller reports that.
  const lacksIdentity = readOptions.identities === undefined && pointInTime?.segments.some(({ encrypted }) => encrypted) === true;
  if (pointInTime === undefined || lacksIdentity) return pointInTime;
  return (await areTrusted(pointInTime.segments, { ...readOptions, trust: pointInTime.trust })) ? pointInTime : undefined;
}

type DrillInput = Pick<ScratchRestoreRequest, 'source' | 'open'>;

function inputFromBackup(backup: Backup, store: Store, identities: readonly string[] | undefined, context: JobContext): DrillInput {
  const key = dataKey(backup.cluster, backup.id, backup.manifest.stored.encryption);
  return {
    source: sourceOfBackup(backup, [store], identities, context, { store: store.name }),
    open: () => openObject(store, key, { signal: context.signal, identities }),
  };
}

function inputFromPointInTime(pointInTime: RecoveryPoint, inputs: RecoveryPointInputs, context: JobContext): DrillInput {
  const source = sourceOfRecoveryPoint(pointInTime, inputs, context, undefined);
  // The source closes the file.
  const open = async (): ReturnType<ScratchRestoreRequest['open']> => ({
    ...(await source.database()).file,
    close: () => Promise.resolve(),
  });
  return { source, open };
}

function sharedDiskError(parent: string, shared: string): WardenError {
  return refused(
    `${parent} is on the same disk as the etcd data directory ${shared}`,
    'set drill.folder (--drill-folder) to a directory on a different disk, or allow the shared disk with drill.sharedDisk (--drill-shared-disk)',
  );
}

/** @param written undefined if the result belongs to no backup, and was not written */
function recordDrillRun(
  { store, id, outcome, level, code, recoveryMs }: DrillResult,
  written: readonly FactOutcome[] | undefined,
  stores: readonly Store[],
  cluster: string,
  context: JobContext,
): Promise<void> {
  const contactOf = (name: string): StoreContact => {
    if (written !== undefined) return contactAfter(written, name);
    return name === store ? 'failed' : 'unknown';
  };
  const fields = { store, backup: id, outcome, level, code, recoveryMs: recoveryMs && Math.round(recoveryMs) };
  return recordCheckRun({ kind: 'drill', ...fields }, stores, cluster, contactOf, context);
}

async function recordResult(
  result: DrillResult,
  { id, cluster }: Backup,
  stores: readonly Store[],
  context: JobContext,
): Promise<readonly FactOutcome[]> {
  const { store, outcome, reason, id: _, code, level, needs: _needs, ...stats } = result;
  const drill = level === undefined ? {} : { drill: { level, ...stats } };
  try {
    const source = await identifySource(store, stores, cluster, context.signal);
    const check = {
      kind: 'drill',
      id,
      store,
      ...(source && { source }),
      outcome,
      ...drill,
      ...(reason === undefined ? {} : { reason }),
      ...(code === undefined ? {} : { code }),
    } as const;
    return await writeCheck(stores, cluster, check, factContext(context, cluster));
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.warn({ id, store, error: asError(error) }, 'cannot record the drill result');
    return [];
  }
}

/** Returns undefined if buckets on two servers have the same address. Only their names tell them apart. */
async function identifySource(
  name: string,
  stores: readonly Store[],
  cluster: string,
  signal: AbortSignal,
): Promise<StoreIdentity | undefined> {
  const source = stores.find((store) => store.name === name)!;
  const isAmbiguous = stores.some((store) => store !== source && store.location === source.location);
  return isAmbiguous ? undefined : readStoreIdentity(source, cluster, signal);
}
