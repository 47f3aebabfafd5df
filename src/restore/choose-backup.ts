/** Chooses the backup that a restore starts from, and explains the choice. Pure. */
import { backupsFor, countsFor, defectOf, isEligible, newestFor } from '../catalog/choice.ts';
import { acceptedAlternativeTo } from '../catalog/latest-checks.ts';
import { isComplete } from '../catalog/copies.ts';
import { findBackup, latestMs, nothingFound, type Period, periodOf } from '../catalog/find.ts';
import { requireSignedMarks } from '../catalog/unsigned-marks.ts';
import { unsignedBackups } from '../catalog/unsigned.ts';
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import { firstRevision } from '../changes/recovery-window.ts';
import { clusterText } from '../util/names.ts';
import { formatDuration, HOUR_MS } from '../util/units.ts';
import { usageError, WardenError } from '../errors.ts';
import { timeOfId } from '../format/ids.ts';
import { command } from '../util/quote.ts';
import { contestedIdsOf } from '../catalog/generations/successions.ts';
import { requireLatestWithData } from '../catalog/generations/emptied.ts';

/** At most one of `reference`, `latest` and `at` may be set. A revision can be combined with any of them, or given alone. */
export interface BackupSelector {
  /** A backup ID, an ID prefix, `latest` or a time. */
  readonly reference?: string | undefined;
  readonly latest?: boolean | undefined;
  readonly at?: string | undefined;
  readonly revision?: bigint | undefined;
}

export interface ChosenBackup {
  readonly backup: Backup;
  /** Undefined means the newest revision, even if the user gave its number: both commands must create the same cluster. */
  readonly revision: bigint | undefined;
  readonly notes: readonly string[];
  /** The IDs of the newer backups that could not be chosen. The notes say why. */
  readonly skipped: readonly string[];
  /** Backups to try if this backup is damaged, newest first. */
  readonly older: readonly Backup[];
  /** The requested time (RFC 3339), and how much earlier the backup was taken. */
  readonly requested: { readonly time: string; readonly gapMs: number } | undefined;
}

const MAX_LISTED = 3;

/** Formats a command for a source, such as `ID --revision N`. */
type CommandFor = (...source: string[]) => string;

const restoreCommand: CommandFor = (...source) => command('etcd-warden', 'restore', ...source);

/**
 * A backup with a mark is chosen only if the user specifies its ID.
 * @param rerun formats the command with which a refusal goes on
 * @throws WardenError `nothing-found`, `ambiguous`, `usage`, `refused`, `revision-compacted`, `revision-future`
 */
export function chooseBackup(catalog: Catalog, selector: BackupSelector, now: Date, rerun = restoreCommand): ChosenBackup {
  requireOneSelector(selector);
  const { reference, revision } = selector;
  const time = timeIn(selector);
  if (time !== undefined) return chooseByTime(catalog, time, { revision, now, named: reference !== undefined, rerun });
  if (asksForLatest(selector) || asksForLogEnd(selector)) {
    requireLatestWithData(catalog);
    const chosen = explainChoice(catalog, newestGoodBackup(catalog, rerun), revision, catalog.backups);
    requireSignedMarks(catalog, { id: chosen.backup.id });
    return { ...chosen, notes: [...newerUnsignedNotes(catalog, chosen.backup), ...chosen.notes] };
  }
  if (reference === undefined) return chooseByRevision(catalog, revision!);
  const backup = findBackup(catalog, reference);
  const chosen = explainChoice(catalog, backup, revision);
  const defect = defectOf(backup);
  return defect === undefined
    ? chosen
    : { ...chosen, notes: [`${backup.id} is used because you specified it, although ${defect}`, ...chosen.notes] };
}

/** `--latest` and the argument `latest` mean the same. */
export function asksForLatest({ latest, reference }: BackupSelector): boolean {
  return latest === true || reference === 'latest';
}

/** Whether the operator has chosen the backup, and not only described it. */
export function namesBackupId(selector: BackupSelector): boolean {
  return selector.reference !== undefined && !asksForLatest(selector) && timeIn(selector) === undefined;
}

/** `--at now` means the newest backup with all of the change log after it. */
export function asksForLogEnd({ at }: BackupSelector): boolean {
  return at?.trim().toLowerCase() === 'now';
}

/** Returns the time from `--at`, or from an argument that is a time. `now` is none: no clock decides what it selects. */
export function timeIn({ at, reference }: BackupSelector): string | undefined {
  if (asksForLogEnd({ at })) return undefined;
  return at ?? (reference !== undefined && periodOf(reference) !== undefined ? reference : undefined);
}

/** Returns in how many ways the backup is specified. A revision is not counted. */
export function selectorCountOf({ reference, latest, at }: BackupSelector): number {
  return [reference !== undefined, latest === true, at !== undefined].filter(Boolean).length;
}

function requireOneSelector(selector: BackupSelector): void {
  const selectorCount = selectorCountOf(selector);
  if (selectorCount > 1) throw usageError('the backup is specified in more than one way', 'give only one of ID, --latest and --at');
  if (selectorCount === 0 && selector.revision === undefined)
    throw usageError(
      'no backup was specified',
      'give --latest, an ID from `etcd-warden list`, --at TIME, --revision N, or a file such as ./snapshot.db',
    );
}

/** @throws WardenError `nothing-found` */
export function newestGoodBackup(catalog: Catalog, rerun = restoreCommand): Backup {
  if (catalog.backups.length === 0) throw noBackup(catalog);
  return newestEligible(catalog, catalog.backups, undefined, rerun);
}

/** @param time set if the candidates are the backups up to this time */
function newestEligible(catalog: Catalog, candidates: readonly Backup[], time: string | undefined, rerun: CommandFor): Backup {
  const found = newestFor('restore', candidates);
  if (found !== undefined) return found;
  const cluster = clusterText(catalog.cluster);
  const complete = candidates.findLast(isComplete);
  if (complete === undefined)
    throw nothingFound(catalog, `no verified backup of ${cluster} ${time === undefined ? 'exists' : `is as old as ${time}`}`);
  const period = time === undefined ? '' : ` from ${time} or earlier`;
  throw nothingFound(
    catalog,
    `the newest complete backup of ${cluster}${period} is ${complete.id}, but ${defectOf(complete)}`,
    `to use it, give its ID: \`${rerun(complete.id)}\`. To check it first: \`${command('etcd-warden', 'verify', complete.id)}\``,
  );
}

/** @param untilMs the exclusive end of the requested time */
function nothingAsOld(catalog: Catalog, time: string, untilMs: number, rerun: CommandFor): WardenError {
  const [oldest] = catalog.backups;
  const unsigned = unsignedBackups(catalog).findLast((id) => timeOfId(id)! < untilMs);
  if (unsigned !== undefined)
    return nothingFound(
      catalog,
      `${unsigned} is as old as ${time}, but no trusted key has signed it`,
      `if it is yours, restore it by this ID, as in \`${command('etcd-warden', 'restore', unsigned, '--accept-unsigned', '--plan')}\``,
    );
  if (oldest === undefined) return noBackup(catalog);
  const undated = catalog.backups.findLast((each) => each.undated === true || (each.doubt !== undefined && each.timeMs < untilMs));
  if (undated !== undefined)
    return nothingFound(
      catalog,
      `no backup of ${clusterText(catalog.cluster)} is known to be as old as ${time}: the time of ${undated.id} is uncertain`,
      `to use that backup, give its ID: \`${rerun(undated.id)}\``,
    );
  return nothingFound(
    catalog,
    `no backup of ${clusterText(catalog.cluster)} is as old as ${time}: the oldest backup was taken at ${oldest.manifest.time}`,
    `that backup also contains the older data, except what was changed or deleted before it was taken: \`${rerun(oldest.id)}\``,
  );
}

function requirePeriod(time: string): Period {
  const period = periodOf(time);
  if (period !== undefined) return period;
  throw usageError(
    `--at ${JSON.stringify(time)} is not a valid time`,
    'give a time such as 2026-11-22T10:00Z or 2026-11-22T10:00+01:00, or `now` for the end of the change log',
  );
}

/** A date means the end of that day, or now if the day is not over. A minute or second means its start. */
export function requestedTimeMs(time: string, now: Date): number {
  const { fromMs, untilMs } = requirePeriod(time);
  return Math.min(untilMs - fromMs > HOUR_MS ? untilMs - 1 : fromMs, now.getTime());
}

interface TimeOptions {
  readonly revision: bigint | undefined;
  readonly now: Date;
  /** The time identifies a backup: `10:00` means the backup that was scheduled for 10:00, which starts a few seconds later. */
  readonly named: boolean;
  readonly rerun: CommandFor;
}

function chooseByTime(catalog: Catalog, time: string, { revision, now, named, rerun }: TimeOptions): ChosenBackup {
  const period = requirePeriod(time);
  const requestedMs = requestedTimeMs(time, now);
  const untilMs = named ? period.untilMs : requestedMs + 1;
  const own = backupsFor('own', catalog.backups);
  const asOld = catalog.backups.filter((backup) => latestMs(backup, now.getTime()) < untilMs);
  if (asOld.length === 0) throw nothingAsOld(catalog, time, untilMs, rerun);
  const backup = newestEligible(catalog, asOld, time, rerun);
  const before = backupsFor('own', asOld);
  requireSignedMarks(catalog, { id: backup.id, candidates: before, untilMs });
  const gapMs = Math.max(0, requestedMs - backup.asOfMs);
  const requested = new Date(requestedMs).toISOString();
  const chosen = explainChoice(catalog, backup, revision, before);
  return {
    ...chosen,
    notes: [
      ...own
        .filter((other) => other.doubt !== undefined && isEligible(other) && (other === backup || !before.includes(other)))
        .slice(-MAX_LISTED)
        .map(
          (other) =>
            `the time of ${other.id} is uncertain (see \`etcd-warden list\`)${other === backup ? '' : ': specify its ID to use it'}`,
        ),
      backup.asOfMs > requestedMs
        ? `${backup.id} was started ${seconds(backup.asOfMs - requestedMs)} after ${requested}, and contains the changes up to its start`
        : `${backup.id} was started ${seconds(gapMs)} before ${requested}, and lacks all changes since then`,
      ...own
        .filter((other) => other.doubt === undefined && other.timeMs >= untilMs && other.timeMs < period.untilMs && isEligible(other))
        .map((other) => `${other.id} was started ${seconds(other.timeMs - requestedMs)} after ${requested}: specify its ID to use it`),
      ...closerImportNotes(asOld, backup),
      ...laterHistoryNotes(own, backup, untilMs),
      ...newerUnsignedNotes(catalog, backup, untilMs),
      ...chosen.notes,
    ],
    requested: { time: requested, gapMs },
  };
}

/** The signing key may have been unreadable for days. In that case the newest data is in unsigned backups. */
function newerUnsignedNotes(catalog: Catalog, { timeMs }: Pick<Backup, 'timeMs'>, untilMs = Infinity): string[] {
  const newer = unsignedBackups(catalog).filter((id) => timeOfId(id)! > timeMs && timeOfId(id)! < untilMs);
  return newer
    .slice(-MAX_LISTED)
    .map(
      (id) =>
        `${id} is newer, but no trusted key has signed it. If it is yours, restore it by this ID, as in \`${command('etcd-warden', 'restore', id, '--accept-unsigned', '--plan')}\``,
    );
}

function closerImportNotes(asOld: readonly Backup[], chosen: Backup): string[] {
  const closer = newestFor('read-by-time', asOld);
  if (closer === undefined || closer === chosen || !isImported(closer)) return [];
  return [`${closer.id} is closer to that time, but it was imported: specify its ID to use it`];
}

function seconds(ms: number): string {
  return formatDuration(Math.round(ms / 1000) * 1000);
}

/** A later backup may contain every revision since the chosen backup. The user can then restore any state in between. */
function laterHistoryNotes(own: readonly Backup[], { generationId, manifest }: Backup, untilMs: number): string[] {
  const next = own.find(
    (other) =>
      other.asOfMs >= untilMs &&
      other.generationId === generationId &&
      isEligible(other) &&
      // After the clock was set back, a backup with a later timestamp can contain older data.
      BigInt(other.manifest.revision) > BigInt(manifest.revision) &&
      firstRevision(other.manifest) <= BigInt(manifest.revision),
  );
  if (next === undefined) return [];
  return [
    `${next.id} contains every revision from ${manifest.revision} to ${next.manifest.revision}: \`${command('etcd-warden', 'restore', next.id, '--revision', 'N')}\` restores one of them`,
  ];
}

function chooseByRevision(catalog: Catalog, revision: bigint): ChosenBackup {
  const eligible = catalog.backups.filter(isEligible);
  const backup = eligible.findLast((each) => containsRevision(each, revision));
  if (backup === undefined) {
    const newest = eligible.at(-1) ?? newestGoodBackup(catalog);
    const ineligible = findMarkedBackupWith(catalog, revision);
    const code = revision > BigInt(newest.manifest.revision) ? 'revision-future' : 'revision-compacted';
    if (ineligible === undefined) {
      const hint = `the verified backups contain revisions ${rangesOf(eligible)}`;
      throw new WardenError(code, `no verified backup of ${clusterText(catalog.cluster)} contains revision ${revision}`, { hint });
    }
    const restore = command('etcd-warden', 'restore', ineligible.id, '--revision', String(revision));
    const hint = `${ineligible.id} contains it, but ${defectOf(ineligible)}: \`${restore}\``;
    throw new WardenError(code, `revision ${revision} is only in a backup that needs its ID`, { hint });
  }
  const other = eligible.findLast((each) => each.generationId !== backup.generationId && containsRevision(each, revision));
  const chosen = explainChoice(catalog, backup, revision);
  if (other === undefined) return chosen;
  const note = `revision ${revision} is also in ${other.id}, from a different generation of this cluster: specify its ID to restore that backup`;
  return { ...chosen, notes: [note, ...chosen.notes] };
}

/** Finds the newest backup that has this revision, but is restored only by its ID. */
export function findMarkedBackupWith({ backups }: Catalog, revision: bigint): Backup | undefined {
  return backups.findLast((each) => !isEligible(each) && isComplete(each) && containsRevision(each, revision));
}

function containsRevision(backup: Backup, revision: bigint): boolean {
  return firstRevision(backup.manifest) <= revision && revision <= BigInt(backup.manifest.revision);
}

function rangesOf(backups: readonly Backup[]): string {
  const ranges: { from: bigint; to: bigint }[] = [];
  const sorted = backups
    .map((each) => ({ from: firstRevision(each.manifest), to: BigInt(each.manifest.revision) }))
    .toSorted((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0));
  for (const { from, to } of sorted) {
    const last = ranges.at(-1);
    if (last === undefined || from > last.to + 1n) ranges.push({ from, to });
    else if (to > last.to) last.to = to;
  }
  const text = ranges.slice(-2 * MAX_LISTED).map(({ from, to }) => (from === to ? String(from) : `${from} to ${to}`));
  return `${text.join(', ')}${ranges.length > text.length ? ', among others' : ''}`;
}

/** @param candidates the backups that the choice was made from; empty if the user specified the backup */
export function explainChoice(
  catalog: Catalog,
  backup: Backup,
  revision: bigint | undefined,
  candidates: readonly Backup[] = [],
): ChosenBackup {
  const { manifest, id } = backup;
  if (revision !== undefined && !containsRevision(backup, revision)) {
    const hint = `${id} contains revisions ${firstRevision(backup.manifest)} to ${manifest.revision}; to search all backups, give only the revision: \`${command('etcd-warden', 'restore', '--revision', String(revision))}\``;
    if (revision < firstRevision(backup.manifest))
      throw new WardenError('revision-compacted', `revision ${revision} is compacted in ${id}`, { hint });
    throw new WardenError('revision-future', `revision ${revision} is newer than the latest revision in ${id}`, { hint });
  }
  const own = backupsFor('own', catalog.backups);
  const skipped = backupsFor('own', candidates.slice(candidates.indexOf(backup) + 1));
  const newest = newestFor('point-in-time', catalog.backups);
  const counts = countsFor('point-in-time', backup);
  const otherGeneration = newest !== undefined && counts && newest.generationId !== backup.generationId;
  return {
    backup,
    revision: revision === BigInt(manifest.revision) ? undefined : revision,
    notes: [
      ...otherClusterNotes(catalog, backup),
      ...(contestedIdsOf(catalog).has(manifest.clusterId)
        ? [`${id} is from cluster ${manifest.clusterId}, ONE SIDE OF A CONTESTED RECOVERY: \`etcd-warden doctor\` shows both sides`]
        : []),
      ...(backup.difference === undefined ? [] : [backup.difference.remark]),
      ...skipped.slice(-MAX_LISTED).map((each) => `${each.id} is newer, but ${defectOf(each)}`),
      ...(otherGeneration ? [`${id} is from an earlier generation of this cluster than the newest backup, ${newest.id}`] : []),
      ...catalog.unreachable.map(({ store, error }) => `store ${store} may contain newer backups, but cannot be read: ${error.message}`),
    ],
    skipped: skipped.map((each) => each.id),
    older: own.filter((each) => each.asOfMs < backup.asOfMs && isEligible(each)).toReversed(),
    requested: undefined,
  };
}

/** A restore or an export gets such a backup only by its ID. */
function otherClusterNotes(catalog: Catalog, backup: Backup): string[] {
  const { id, manifest } = backup;
  const before = acceptedAlternativeTo(backup, catalog);
  if (before === undefined) return [];
  return [
    `${id} MAY BE FROM A DIFFERENT CLUSTER (${manifest.clusterId}): only an operator can determine whether that cluster replaced cluster ${before.manifest.clusterId}, whose newest backup is ${before.id}`,
  ];
}

function noBackup(catalog: Catalog): WardenError {
  return nothingFound(catalog, `there is no backup of ${clusterText(catalog.cluster)}`);
}

export function olderBackupsHint(older: readonly Backup[]): string | undefined {
  if (older.length === 0) return undefined;
  const backups = older.slice(0, MAX_LISTED).map(({ id, manifest }) => `${id} (${manifest.time}, revision ${manifest.revision})`);
  return `rerun the command with the ID of an older backup instead of --latest or this ID: ${backups.join(', ')}`;
}
