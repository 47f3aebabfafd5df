/**
 * Frees up space for a backup or a copy. Otherwise backups would stop permanently, because `prune` only runs after a
 * backup. Removes only backups that the rules of the store do not keep.
 */
import { loadIdentities } from '../../archive/age/age.ts';
import type { Clearance } from '../../catalog/removal/clearance.ts';
import { removeBackup } from '../../catalog/removal/remove.ts';
import type { Catalog } from '../../catalog/types.ts';
import { readClusterChanges, unlistedChanges } from '../../changes/cluster-changes.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { formatBytes } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { isEmptyPolicy } from '../../retention/rules.ts';
import { expendableBackups, policyOn } from '../../retention/apply.ts';
import type { RetentionVerdict } from '../../retention/types.ts';
import { StoreFull } from '../../disk/free-space.ts';
import type { Store } from '../../store/types.ts';
import { verifyCopy } from '../../verify/verify.ts';
import { askOwner, type CheckedClearance } from './ask-owner.ts';
import { DROPPED, recordDropped } from './dropped.ts';
import { createReadablePinner, keepsFiles, retentionInputOn } from './verdicts.ts';
import { isWaiting, probeAcceptsWrites, selectForReserve, storedBytesOf, trialRemovalOf } from './waiting.ts';
import type { Warn } from '../../format/backup-warnings.ts';

export interface FreeSpaceRequest {
  /** All open stores of the cluster. */
  readonly stores: readonly Store[];
  readonly catalog: Catalog;
  readonly cluster: ClusterConfig;
  /** Undefined if a write failed although the store reported enough space, so that it cannot tell how much is missing. */
  readonly neededBytes: number | undefined;
  /** The backup that is being copied. Absent for a new backup. */
  readonly copyOf?: string;
  readonly warn?: Warn;
  readonly context: JobContext;
}

interface Expendable extends RetentionVerdict {
  /** The stores to check for holds. If only another store has a hold, that store has the backup too. */
  readonly listed: readonly Store[];
  readonly clearance: Clearance;
}

/** Why no more backups can be removed, and what to do. */
interface Obstacle {
  readonly reason: string;
  readonly hint: string;
}

const ENLARGE = 'enlarge the disk or the quota';
/** Only for a store whose rules are the obstacle. Otherwise, stricter rules would lose backups and leave the cause. */
const ENLARGE_OR_KEEP_FEWER = `the store needs space for one more backup than the retention rules keep: ${ENLARGE}, or keep fewer backups`;
/** Suggests no command that hands the backups to these rules, because they may be all that is left of a wiped cluster. */
const ENLARGE_OR_RECOVER = [
  ENLARGE,
  'If the cluster has lost its data, `etcd-warden doctor` shows how to get it back',
  'If you have rebuilt it, see "Full disk" in docs/guides/backups.md',
].join('. ');

const REMOVAL_IS_FUTILE: Obstacle = {
  reason: 'the backups that wait for another store are kept, because removing them would not make room',
  hint: `remove other files, or ${ENLARGE}. To give up a waiting backup anyway, run \`etcd-warden delete ID\``,
};

/** A quota does not tell how much is missing, and the next backup may be larger than the last. */
const QUOTA_SLACK = 1.25;

/**
 * Removes only as many backups as necessary, if that is known.
 * @param full the error that the full store returned
 * @throws WardenError `disk-full` with the number of missing bytes
 */
export async function freeUpSpace(store: Store, full: StoreFull, request: FreeSpaceRequest): Promise<void> {
  const { catalog, cluster, neededBytes, context } = request;
  const clearance = await askOwner(catalog, context);
  const expendable = await findExpendable(store, clearance, request);
  const unneeded = expendable.filter((verdict) => !isWaiting(verdict));
  const waiting = expendable.filter(isWaiting);
  const isMeasured = neededBytes !== undefined;
  let latest = full;
  const fits = async (): Promise<boolean> => {
    if (!isMeasured) return false;
    const stillFull = await checkStoreFull(store, neededBytes, context.signal);
    latest = stillFull ?? latest;
    return stillFull === undefined;
  };
  const remover = new Remover(store, full, request);
  // Under a quota, only the next write shows whether the removals were enough.
  const isWorthRetrying = (): boolean => !isMeasured && remover.hasRemoved;
  try {
    if ((await remover.removeUntil(unneeded, fits)) || isWorthRetrying()) return;
    if (waiting.length > 0) {
      const areLargeEnough = storedBytesOf(waiting, catalog) >= (latest.missingBytes ?? 0);
      const canHelp = areLargeEnough && (await makeWritable(store, waiting, remover, request));
      if (!canHelp) throw storeFullError(store, latest, REMOVAL_IS_FUTILE, request);
      const guessBytes = QUOTA_SLACK * (catalog.backups.at(-1)?.manifest.stored.bytes ?? 0);
      const isEnough = isMeasured ? fits : (): boolean => remover.freedBytes >= guessBytes;
      if (remover.hasRemoved && (await isEnough())) return;
      if ((await remover.removeUntil(waiting, isEnough)) || isWorthRetrying()) return;
    }
    throw storeFullError(store, latest, whyNothingIsLeft(store, clearance, cluster), request);
  } finally {
    await remover.report();
  }
}

/** @returns whether the store accepts a small object, if necessary after one removal */
async function makeWritable(
  store: Store,
  waiting: readonly Expendable[],
  remover: Remover,
  { catalog, context }: FreeSpaceRequest,
): Promise<boolean> {
  if (await probeAcceptsWrites(store, context)) return true;
  const trial = trialRemovalOf(waiting, catalog, store.name);
  if (trial === undefined) return false;
  await remover.removeUntil([trial], () => true);
  return probeAcceptsWrites(store, context);
}

function whyNothingIsLeft(store: Store, clearance: CheckedClearance, { retention }: ClusterConfig): Obstacle {
  if (retention.ambiguity !== undefined) return { reason: 'a retention period is ambiguous', hint: retention.ambiguity };
  if (clearance.unconfirmed !== undefined) return { reason: clearance.unconfirmed.message, hint: ENLARGE };
  const { owner, backups } = clearance.catalog;
  if (owner.kind === 'stranger') return { reason: `its backups belong to another cluster (${owner.reason})`, hint: ENLARGE };
  if (isEmptyPolicy(policyOn(retention, store.name)))
    return { reason: 'no retention rule allows removing a backup', hint: ENLARGE_OR_KEEP_FEWER };
  const hasForeign = backups.some(({ id, copies }) => copies.some((copy) => copy.store === store.name) && !clearance.coversBackup(id));
  if (hasForeign) return { reason: 'the backups of an earlier or another cluster of this name are kept', hint: ENLARGE_OR_RECOVER };
  return { reason: 'the retention rules keep all remaining backups', hint: ENLARGE_OR_KEEP_FEWER };
}

/**
 * Restores as much of the store's reserve as its rules allow.
 * @returns whether backups were removed
 */
export async function restoreReserve(store: Store, shortage: number, request: FreeSpaceRequest): Promise<boolean> {
  const { catalog, context } = request;
  const expendable = await findExpendable(store, await askOwner(catalog, context), request);
  const helpful = await selectForReserve(store, expendable, { shortage, catalog }, context);
  const remover = new Remover(store, new StoreFull('the reserve is used up', shortage), request);
  try {
    await remover.removeUntil(helpful, () => remover.freedBytes >= shortage);
    return remover.hasRemoved;
  } finally {
    await remover.report();
  }
}

async function findExpendable(
  store: Store,
  clearance: Clearance,
  { stores, cluster, copyOf, context }: FreeSpaceRequest,
): Promise<Expendable[]> {
  const { catalog } = clearance;
  const changes = await readClusterChanges(stores, catalog, context);
  const unlisted = [...catalog.unreachable, ...unlistedChanges(changes)];
  const listed = stores.filter(({ name }) => !unlisted.some((each) => each.store === name));
  if (!listed.includes(store)) return [];
  const pinReadable = createReadablePinner({ catalog, stores: listed, cluster, signal: context.signal });
  const input = await pinReadable(retentionInputOn(catalog, store.name, cluster.retention, context.now(), changes), store.name);
  return (
    expendableBackups(input)
      // A second copy of one backup is not worth the only copy of another.
      .filter(({ id, waitsFor }) => copyOf === undefined || (waitsFor === undefined && id !== copyOf))
      .map((verdict) => ({ ...verdict, listed, clearance }))
  );
}

/** Removes the backups of one attempt to free up space, at most `maxRemovals` of them. */
class Remover {
  readonly #store: Store;
  readonly #full: StoreFull;
  readonly #request: FreeSpaceRequest;
  readonly #verified = new Set<string | undefined>();
  readonly #tried = new Set<string>();
  readonly #removed: RetentionVerdict[] = [];

  constructor(store: Store, full: StoreFull, request: FreeSpaceRequest) {
    this.#store = store;
    this.#full = full;
    this.#request = request;
  }

  get hasRemoved(): boolean {
    return this.#removed.length > 0;
  }

  get freedBytes(): number {
    return storedBytesOf(this.#removed, this.#request.catalog);
  }

  /** @returns whether it was enough */
  async removeUntil(expendable: readonly Expendable[], isEnough: () => boolean | Promise<boolean>): Promise<boolean> {
    const { maxRemovals } = policyOn(this.#request.cluster.retention, this.#store.name);
    const untried = expendable.filter(({ id }) => !this.#tried.has(id));
    for (const verdict of untried.slice(0, maxRemovals - this.#tried.size)) {
      await this.#remove(verdict);
      // Check after any outcome, because another process may have freed the space.
      if (await isEnough()) return true;
    }
    return false;
  }

  /** Reports the removed backups that were waiting for another store. */
  async report(): Promise<void> {
    const { cluster, warn, context } = this.#request;
    const oldestFirst = this.#removed.toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const message = await recordDropped(cluster.name, this.#store.name, oldestFirst, context);
    if (message !== undefined) warn?.(DROPPED, message);
  }

  /** Re-verifies the newest verified backup beforehand, because it may be the only one left if the next backup fails. */
  async #remove(verdict: Expendable): Promise<void> {
    const store = this.#store;
    const { catalog, cluster, context } = this.#request;
    const { signal, logger, progress } = context;
    const { id, newer, reasons, listed, clearance } = verdict;
    if (!this.#verified.has(newer)) await requireIntact(newer!, store, this.#full, this.#request);
    this.#verified.add(newer);
    this.#tried.add(id);
    progress({ step: 'prune', message: `${store.name} is short of space: removing ${id}`, subject: store.name });
    const backup = catalog.backups.find((each) => each.id === id)!;
    const keepFiles = keepsFiles(backup, store.name, cluster.retention);
    const { outcome } = await removeBackup(store, { cluster: cluster.name, id, clearance, stores: listed, newer, keepFiles, signal });
    if (outcome !== 'removed') return;
    logger.info({ id, store: store.name, reasons }, 'backup removed because the store is full');
    this.#removed.push(verdict);
  }
}

/** @throws any store error other than {@link StoreFull} */
export async function checkStoreFull(store: Store, neededBytes: number, signal: AbortSignal): Promise<StoreFull | undefined> {
  try {
    await store.check(neededBytes, { signal });
    return undefined;
  } catch (error) {
    if (error instanceof StoreFull) return error;
    throw error;
  }
}

async function requireIntact(id: string, store: Store, full: StoreFull, request: FreeSpaceRequest): Promise<void> {
  const { catalog, cluster, context } = request;
  const backup = catalog.backups.find((each) => each.id === id)!;
  const { outcome, reason } = await verifyCopy(backup, store, 'content', await loadIdentities(cluster), context);
  if (outcome === 'ok') return;
  const unproven = `nothing was removed, because the newest verified backup ${id} could not be re-verified: ${reason}`;
  throw storeFullError(store, full, { reason: unproven, hint: ENLARGE }, request);
}

function storeFullError(
  store: Store,
  cause: StoreFull,
  { reason, hint }: Obstacle,
  { copyOf = 'the next backup' }: FreeSpaceRequest,
): StoreFull {
  const missing = cause.missingBytes === undefined ? cause.message : `another ${formatBytes(cause.missingBytes)} is needed`;
  const limit = cause.limit === undefined ? '' : ` (${cause.limit})`;
  const message = `${store.location} does not have enough space for ${copyOf}: ${missing}${limit}, and ${reason}`;
  return new StoreFull(message, cause.missingBytes, { hint, cause });
}
