/** Predicts whether the backups that a directory store is going to keep fit on its disk. */
import { usualGapMs } from '../../../catalog/backup-interval.ts';
import { meanGapMs } from '../../../config/formats/cron.ts';
import { keptCountOf } from '../../../retention/forecast.ts';
import { describePolicy, isEmptyPolicy } from '../../../retention/rules.ts';
import { policyOn } from '../../../retention/apply.ts';
import { describeHeadroom, findHeadroom, type MeasuredDisk } from '../../../disk/free-space.ts';
import type { Store } from '../../../store/types.ts';
import { formatBytes, HOUR_MS } from '../../../util/units.ts';
import { neededBytes } from './spool-directory.ts';
import type { SnapshotRun } from '../backup-run.ts';

const WEEK_MS = 7 * 24 * HOUR_MS;
/** A disk with room for this many more backups needs no attention yet, whatever the rules keep. */
const MAX_BACKUPS_AHEAD = 200;

export interface BackupSize {
  readonly plainBytes: number;
  readonly storedBytes: number;
}

/**
 * Assumes that future backups are as large as this one.
 * @param disk measured before this backup was written
 * @returns a warning, or undefined if the backups fit
 */
export async function forecastShortage(
  run: SnapshotRun,
  store: Store,
  disk: MeasuredDisk,
  { plainBytes, storedBytes }: BackupSize,
): Promise<string | undefined> {
  const { growthBytes, cause } = growthOf(run, store.name, storedBytes);
  // Pruning runs only after the next backup has been stored.
  const nextBytes = neededBytes(plainBytes, { plain: { bytes: plainBytes }, stored: { bytes: storedBytes } });
  const soonBytes = Math.min(growthBytes, MAX_BACKUPS_AHEAD * storedBytes) + nextBytes;
  const headroom = await findHeadroom(disk, 'forecast', soonBytes);
  const usableBytes = disk.freeBytes - (headroom?.bytes ?? 0);
  if (growthBytes === 0 || soonBytes <= usableBytes) return undefined;
  const limit = headroom === undefined ? '' : `, of which ${describeHeadroom(headroom)}`;
  return `store ${store.name} (${store.location}) will run short of space: ${cause} another ${formatBytes(growthBytes + nextBytes)}, and its disk has ${formatBytes(disk.freeBytes)} free${limit}`;
}

/**
 * @param subject begins the warning
 * @param disk measured before this backup was written
 * @returns a warning if the backup has taken from the headroom, as it may on the disk of a kubelet
 */
export async function describeCrossing(subject: string, disk: MeasuredDisk, { storedBytes }: BackupSize): Promise<string | undefined> {
  const headroom = await findHeadroom(disk, 'forecast', storedBytes);
  const leftBytes = Math.max(0, disk.freeBytes - storedBytes);
  if (headroom === undefined || leftBytes >= headroom.bytes) return undefined;
  return `${subject} is short of space: this backup leaves ${formatBytes(leftBytes)} free on its disk, but ${describeHeadroom(headroom)}`;
}

function growthOf(run: SnapshotRun, store: string, storedBytes: number): { readonly growthBytes: number; readonly cause: string } {
  const policy = policyOn(run.cluster.retention, store);
  const intervalMs = intervalOf(run);
  if (isEmptyPolicy(policy)) {
    const perWeek = intervalMs === undefined ? 0 : Math.ceil(WEEK_MS / intervalMs);
    return { growthBytes: perWeek * storedBytes, cause: 'no retention rule is set, so the backups of the next week need' };
  }
  const held = run.catalog.backups.filter(({ copies }) => copies.some((copy) => copy.store === store && copy.data === 'present'));
  // The rules count each generation separately, so the backups of earlier ones do not make way.
  const replaceable = held.filter((backup) => backup.generationId === run.assignment.generationId);
  const replaceableBytes = replaceable.reduce((sum, { manifest }) => sum + manifest.stored.bytes, 0);
  const kept = keptCountOf(policy, intervalMs ?? HOUR_MS);
  return {
    growthBytes: Math.max(0, kept * storedBytes - replaceableBytes),
    cause: `its rules (${describePolicy(policy)}) keep about ${kept} backups of ${formatBytes(storedBytes)}, which need`,
  };
}

/** Without a configured schedule, only the stored backups show how often a timer runs. */
function intervalOf({ cluster: { backup }, catalog, startedAt }: SnapshotRun): number | undefined {
  const scheduledMs = backup.isAgeKnown ? meanGapMs(backup.schedule.cron, startedAt) : undefined;
  return scheduledMs ?? usualGapMs(catalog.backups);
}
