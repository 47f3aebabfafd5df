/** Chooses the point in time to restore: an exact one if there is a change log, otherwise a backup. */
import { findBackup, periodOf } from '../../catalog/find.ts';
import { isImported, type Backup, type Catalog, type Trust } from '../../catalog/types.ts';
import {
  findWay,
  nearest,
  placeTime,
  type PlacedTime,
  restorableRanges,
  searchFrom,
  type TimeMark,
  type Way,
} from '../../changes/moment.ts';
import { readFirstMark, readMarks, type ReadSegmentOptions } from '../../changes/read.ts';
import { chooseSegments, coverage } from '../../changes/segments.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/stored.ts';
import { firstRevision } from '../../changes/window.ts';
import { WardenError } from '../../errors.ts';
import { askedMs, type BackupSelector, chooseBackup, type ChosenBackup, explain, isFit } from '../choose-backup.ts';
import type { Moment } from './types.ts';
import { ChangesError } from './errors.ts';
import { momentOf } from './moment-of.ts';
import { bothTimes, inLocalTime, refuseFuture } from './zone.ts';

/** An older backup, with the change log replayed up to this revision. */
export interface Substitute {
  readonly id: string;
  readonly revision: bigint;
}

export interface ChosenMoment extends ChosenBackup {
  /** Undefined if the backup alone is enough. */
  readonly moment: Moment | undefined;
  /** The time marks around the requested time, if the user gave a time and there is a change log. */
  readonly placed: PlacedTime | undefined;
  /** The fallback if the backup is damaged. It loses less data than an older backup alone. */
  readonly substitute?: Substitute | undefined;
}

export interface ChooseMomentOptions extends ReadSegmentOptions {
  readonly now: Date;
  /** Formats a command that uses a backup, for the user to copy. */
  readonly command: (...words: readonly string[]) => string;
  /** Prompts the user for confirmation. Undefined without a terminal. */
  readonly ask?: ((question: string) => Promise<boolean>) | undefined;
}

interface Base {
  readonly backup: Backup;
  readonly revision: bigint;
  readonly first: bigint;
}

/** The backups and change log segments of one lineage. */
interface History {
  readonly bases: readonly Base[];
  readonly segments: readonly StoredSegment[];
}

/** The backups and change log segments of all lineages. */
interface Known {
  readonly catalog: Catalog;
  readonly segments: readonly StoredSegment[];
}

/** @throws WardenError as `chooseBackup`, and `changes-damaged`, `key-missing` */
export async function chooseMoment(catalog: Catalog, selector: BackupSelector, given: ChooseMomentOptions): Promise<ChosenMoment> {
  const time = timeIn(selector);
  const options = { ...given, trust: trustInChanges(catalog) };
  if (time === undefined) return choose(catalog, selector, time, options);
  refuseFuture(time, options.now);
  const chosen = await choose(catalog, selector, time, options);
  const { chosen: meant, time: read, notes } = await inMeantZone(catalog, selector, { time, chosen }, options);
  return { ...meant, notes: [`the point in time is ${bothTimes(askedMs(read, options.now))}`, ...notes, ...meant.notes] };
}

interface Reading {
  readonly time: string;
  readonly chosen: ChosenMoment;
}

/** If the time has no zone, and local time would select different data, prompts for the intended zone or warns. */
async function inMeantZone(
  catalog: Catalog,
  selector: BackupSelector,
  utc: Reading,
  options: ChooseMomentOptions,
): Promise<Reading & { readonly notes: readonly string[] }> {
  const local = inLocalTime(utc.time);
  if (local === undefined) return { ...utc, notes: [] };
  let chosen: ChosenMoment;
  try {
    refuseFuture(local, options.now);
    chosen = await choose(catalog, { ...selector, ...(selector.at === undefined ? { reference: local } : { at: local }) }, local, options);
  } catch (error) {
    options.signal.throwIfAborted();
    if (error instanceof WardenError) return { ...utc, notes: [] };
    throw error;
  }
  const [dataUtc, dataLocal] = [dataOf(utc.chosen), dataOf(chosen)];
  if (dataUtc === dataLocal) return { ...utc, notes: [] };
  const question = `${utc.time} has no time zone. In UTC it means ${dataUtc}, in local time (${local}) ${dataLocal}. Use local time?`;
  if (options.ask !== undefined) return { ...((await options.ask(question)) ? { time: local, chosen } : utc), notes: [] };
  const warning = `${utc.time} has no time zone and was interpreted as UTC. In local time it would mean different data, ${dataLocal}: for that, give '${local}'`;
  return { ...utc, notes: [warning] };
}

function dataOf({ backup, moment, revision }: ChosenMoment): string {
  return `revision ${moment?.revision ?? revision ?? backup.manifest.revision} of ${backup.id}`;
}

/** If the user accepts a backup without a signature, the changes after it need no signature either. */
export function trustInChanges({ trust }: Pick<Catalog, 'trust'>): Trust | undefined {
  return trust?.except.length === 0 ? trust : undefined;
}

function timeIn({ at, reference }: BackupSelector): string | undefined {
  return at ?? (reference !== undefined && periodOf(reference) !== undefined ? reference : undefined);
}

async function choose(
  catalog: Catalog,
  selector: BackupSelector,
  time: string | undefined,
  options: ChooseMomentOptions,
): Promise<ChosenMoment> {
  const { now, stores, signal } = options;
  const { reference, revision } = selector;
  const asBackup = (notes: readonly string[] = []): ChosenMoment => {
    const chosen = chooseBackup(catalog, selector, now);
    return { ...chosen, notes: [...notes, ...chosen.notes], moment: undefined, placed: undefined };
  };
  const ways = [reference !== undefined, selector.latest === true, selector.at !== undefined].filter(Boolean).length;
  if (ways > 1 || (ways === 0 && revision === undefined) || (time !== undefined && revision !== undefined)) return asBackup();
  const { segments, unreachable } = await readStoredChanges(stores, catalog.cluster, signal);
  if (segments.length === 0) return asBackup();
  const missing = unreachable.map(({ store, error }) => `store ${store} may contain more changes, but cannot be read: ${error.message}`);
  const known = { catalog, segments };
  const historyOf = (lineage: string, among?: readonly Backup[]): History => historyIn(known, lineage, among);
  if (time !== undefined) return (await byTime(known, time, historyOf, options)) ?? asBackup(missing);
  if (selector.latest === true || reference === 'latest') {
    const chosen = asBackup();
    const later = revision === undefined ? laterChanges(chosen.backup, historyOf(chosen.backup.manifest.lineage)) : [];
    return { ...chosen, notes: [...chosen.notes, ...later], substitute: substituteFor(chosen.backup, revision, known) };
  }
  if (reference !== undefined) {
    const backup = findBackup(catalog, reference);
    if (revision === undefined || revision <= BigInt(backup.manifest.revision))
      return { ...asBackup(), substitute: substituteFor(backup, revision ?? BigInt(backup.manifest.revision), known) };
    const history = historyOf(backup.manifest.lineage, [backup]);
    const way = findWay(revision, history.bases, history.segments);
    if (way === undefined) throw lost(revision, historyOf(backup.manifest.lineage), options);
    return toRevision(known, way, revision, missing);
  }
  return byRevision(known, revision!, historyOf, { ...options, missing, asBackup });
}

/** @param among defaults to all eligible backups */
function historyIn({ catalog, segments }: Known, lineage: string, among: readonly Backup[] = catalog.backups.filter(isFit)): History {
  return {
    bases: among
      .filter(({ manifest }) => manifest.lineage === lineage)
      .map((backup) => ({ backup, revision: BigInt(backup.manifest.revision), first: firstRevision(backup.manifest) })),
    segments: segments.filter((segment) => segment.lineage === lineage),
  };
}

function byRevision(
  known: Known,
  revision: bigint,
  historyOf: (lineage: string) => History,
  options: ChooseMomentOptions & { readonly missing: readonly string[]; readonly asBackup: () => ChosenMoment },
): ChosenMoment {
  const lineages = [...new Set(known.catalog.backups.map(({ manifest }) => manifest.lineage))].toReversed();
  for (const lineage of lineages) {
    const { bases, segments } = historyOf(lineage);
    const way = findWay(revision, bases, segments);
    if (way !== undefined) {
      const newer = lineages.slice(0, lineages.indexOf(lineage)).flatMap((each) => holderOf(revision, historyOf(each)) ?? []);
      return toRevision(known, way, revision, [...options.missing, ...twoHistories(revision, newer[0], options)]);
    }
  }
  try {
    return options.asBackup();
  } catch (error) {
    if (!(error instanceof WardenError) || !error.code.startsWith('revision-')) throw error;
    throw lost(revision, historyOf(lineages[0]!), options);
  }
}

async function byTime(
  known: Known,
  time: string,
  historyOf: (lineage: string) => History,
  options: ChooseMomentOptions,
): Promise<ChosenMoment | undefined> {
  const timeMs = askedMs(time, options.now);
  // If the time of a backup is uncertain, so are the time marks of its revisions.
  const own = known.catalog.backups.filter((backup) => !isImported(backup) && backup.doubt === undefined);
  const lineage = own.findLast((backup) => backup.timeMs <= timeMs)?.manifest.lineage;
  if (lineage === undefined) return undefined;
  const history = historyOf(lineage);
  if (history.segments.length === 0) return undefined;
  const seen = own
    .filter(({ manifest }) => manifest.lineage === lineage)
    .flatMap(({ manifest }) => manifest.marks.map((mark) => ({ timeMs: Date.parse(mark.time), revision: BigInt(mark.revision) })));
  const marks = await marksNear(history.segments, timeMs, options).catch((error: unknown) => {
    throw withNewest(error, history.bases, timeMs, options);
  });
  const placed = placeTime([...seen, ...marks], timeMs);
  if (placed === undefined) return undefined;
  const ranges = restorableRanges(history.bases, history.segments);
  const { before: revision, after } = nearest(ranges, placed.before.revision);
  if (revision === undefined) return undefined;
  const way = findWay(revision, history.bases, history.segments) ?? holderOf(revision, history);
  if (way === undefined) return undefined;
  const next = after === undefined ? own.find((backup) => isFit(backup) && backup.timeMs > timeMs) : undefined;
  const gap = after === undefined ? next !== undefined : after > revision + 1n;
  const asked = new Date(timeMs).toISOString();
  const nearby = [
    `earlier \`${commandFor(revision, history, options)}\``,
    `later \`${next === undefined ? commandFor(after ?? revision, history, options) : options.command(next.id)}\``,
  ];
  return toRevision(
    known,
    way,
    revision,
    [
      ...(revision === placed.before.revision
        ? [`revision ${revision} is the last one known to exist at ${asked}: ${exactness(placed)}`]
        : [
            `revision ${placed.before.revision} existed at ${asked}, but its changes are lost; revision ${revision} is the nearest earlier revision`,
          ]),
      ...(gap ? [`changes after revision ${revision} are missing. Nearest recovery points: ${nearby.join(', ')}`] : []),
    ],
    placed,
  );
}

/** The time of a damaged change is unknown, so the only safe suggestion is the newest backup before the requested time. */
function withNewest(error: unknown, bases: readonly Base[], timeMs: number, { command }: ChooseMomentOptions): unknown {
  const newest = bases.findLast(({ backup }) => backup.timeMs <= timeMs);
  if (!(error instanceof WardenError) || error.code !== 'changes-damaged' || newest === undefined) return error;
  const { id } = newest.backup;
  return new ChangesError(
    error.code,
    error.message,
    `the newest backup before the requested time is at revision ${newest.revision}: \`${command(id)}\``,
    error,
  );
}

function exactness({ before, after }: PlacedTime): string {
  const text = ({ timeMs }: TimeMark): string => new Date(timeMs).toISOString();
  return after === undefined
    ? `it was observed at ${text(before)}, and no later revision is stored`
    : `it was observed at ${text(before)}, and revision ${after.revision} at ${text(after)}`;
}

/** Reads the marks of the segment that was being written at this time, and of the next segment if needed. */
async function marksNear(segments: readonly StoredSegment[], timeMs: number, options: ReadSegmentOptions): Promise<TimeMark[]> {
  const row = coverage(segments).flatMap(({ first, last }) => chooseSegments(segments, first - 1n, last) ?? []);
  // A segment is stored soon after its last change, unless the store was down.
  const guess = row.findIndex(({ storedMs }) => storedMs >= timeMs);
  const at = await searchFrom(guess === -1 ? row.length - 1 : guess, row.length, async (index) => {
    const segment = row[index]!;
    const mark = await readFirstMark(segment, options).catch((error: unknown) => {
      if (error instanceof WardenError && error.code === 'changes-damaged') return { timeMs: segment.storedMs };
      throw error;
    });
    return (mark?.timeMs ?? segment.storedMs) <= timeMs;
  });
  const marks = at === -1 ? [] : await readMarks(row[at]!, options);
  if (placeTime(marks, timeMs)?.after !== undefined || at + 1 === row.length) return marks;
  const next = await readFirstMark(row[at + 1]!, options);
  return next === undefined ? marks : [...marks, next];
}

function toRevision(
  known: Known,
  way: Way<Base, StoredSegment>,
  revision: bigint,
  notes: readonly string[],
  placed?: PlacedTime,
): ChosenMoment {
  const { catalog, segments } = known;
  const { backup, revision: newest } = way.base;
  // Include the later backups that were skipped, so that the notes explain why they are not the base.
  const among = catalog.backups.filter(
    (each) =>
      each === backup || (each.manifest.lineage === backup.manifest.lineage && BigInt(each.manifest.revision) <= revision && !isFit(each)),
  );
  const chosen = explain(catalog, backup, revision < newest ? revision : undefined, among);
  const moment =
    way.segments.length === 0 ? undefined : momentOf(way, revision, { backups: catalog.backups, segments, trust: trustInChanges(catalog) });
  const added = moment && `the data is ${backup.id} (revision ${newest}) with the change log replayed up to revision ${revision}`;
  return {
    ...chosen,
    notes: [...notes, ...(added === undefined ? [] : [added]), ...chosen.notes],
    moment,
    placed,
    substitute: substituteFor(backup, revision, known),
  };
}

/** After a restore or a rollback, the same revision can exist in two histories. */
function twoHistories(revision: bigint, newer: Way<Base, StoredSegment> | undefined, { command }: ChooseMomentOptions): string[] {
  if (newer === undefined) return [];
  const { id } = newer.base.backup;
  return [`a newer history of the cluster also has a revision ${revision}: \`${command(id, '--revision', String(revision))}\``];
}

/** Finds a later backup whose history still contains the revision. */
function holderOf(revision: bigint, { bases }: History): Way<Base, StoredSegment> | undefined {
  const base = bases.find((each) => each.first <= revision && revision <= each.revision);
  return base && { base, segments: [] };
}

function commandFor(revision: bigint, history: History, { command }: Pick<ChooseMomentOptions, 'command'>): string {
  const { base } = findWay(revision, history.bases, history.segments) ?? holderOf(revision, history)!;
  return command(base.backup.id, ...(base.revision === revision ? [] : ['--revision', String(revision)]));
}

function laterChanges(backup: Backup, history: History): string[] {
  const own = BigInt(backup.manifest.revision);
  const last = restorableRanges(history.bases, history.segments).at(-1)?.last ?? own;
  if (last <= own) return [];
  // The user's command has other flags, so suggest only the part that selects the source.
  const source = commandFor(last, history, { command: (...words) => words.join(' ') });
  return [
    `NEWER DATA EXISTS: the change log extends to revision ${last}. To include it, rerun the command with \`${source}\` instead of --latest`,
  ];
}

/** @param revision the requested revision; undefined means the newest */
function substituteFor({ id, manifest }: Backup, revision: bigint | undefined, known: Known): Substitute | undefined {
  const { bases, segments } = historyIn(known, manifest.lineage);
  const others = bases.filter(({ backup }) => backup.id !== id);
  const wanted = revision ?? restorableRanges(others, segments).at(-1)?.last;
  const way = wanted === undefined ? undefined : findWay(wanted, others, segments);
  return way === undefined || way.segments.length === 0 ? undefined : { id: way.base.backup.id, revision: wanted! };
}

function lost(revision: bigint, history: History, options: ChooseMomentOptions): WardenError {
  const ranges = restorableRanges(history.bases, history.segments);
  const { before, after } = nearest(ranges, revision);
  const hints = [
    ...(before === undefined ? [] : [`earlier \`${commandFor(before, history, options)}\``]),
    ...(after === undefined ? [] : [`later \`${commandFor(after, history, options)}\``]),
  ];
  const code = after === undefined ? 'revision-future' : 'revision-compacted';
  return new WardenError(code, `neither a verified backup nor the change log contains revision ${revision}`, {
    hint: hints.length === 0 ? '`etcd-warden list` shows all backups' : `nearest recovery points: ${hints.join(', ')}`,
  });
}
