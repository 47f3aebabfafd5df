/**
 * Determines which data is the newest. This module is pure.
 *
 * Among members of one cluster, the log whose last entry has the higher term is newer, then the log with the higher
 * index. Raft elects a leader by the same rule, so no acknowledged write is lost. Revisions cannot decide this: an
 * entry that no majority accepted may have the highest revision.
 */
import { compareBigints, maximum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { formatDuration } from '../../util/units.ts';
import type { DataSource, RankedSources } from './types.ts';

/** @param restored the IDs of the clusters that were restored from these backups */
export function rankSources(found: readonly DataSource[], restored: ReadonlySet<string> = new Set()): RankedSources {
  const marked = markContradictions(markForeign(found, restored));
  const [fit, unfit] = [marked.filter((source) => source.unfit !== true), marked.filter((source) => source.unfit === true)];
  const survivors = newestFirst(fit.filter(isSurvivor));
  const stored = fit.filter((source) => !isSurvivor(source)).toSorted((a, b) => compare(b.revision, a.revision));
  const ordered = isAhead(survivors[0], stored[0]) ? [...survivors, ...stored] : [...stored, ...survivors];
  const [best, ...others] = ordered;
  const why = best === undefined ? 'no source was found from which the data could be recovered' : whyBest(best, others);
  return { sources: [...ordered, ...unfit], best, why, open: unfit.filter((each) => each.foreign === true && timeOf(each) > timeOf(best)) };
}

/**
 * Ranks the sources for a restore that reads only backups. Without quorum a member accepts no more writes, so a backup
 * at the same revision has everything that the member has applied.
 */
export function rankSourcesForPods({ sources: found, unknown }: Pick<RankedSources, 'sources' | 'unknown'>): RankedSources {
  const sources = found.filter(({ kind }) => kind !== 'disk');
  const stored = sources.find((source) => !isSurvivor(source) && source.unfit !== true);
  const isSaved = (source: DataSource): boolean =>
    isSurvivor(source) && stored !== undefined && compare(source.revision, stored.revision) <= 0;
  const ranked = rankSources(sources.filter((source) => !isSaved(source)));
  return { ...ranked, savedMembers: sources.filter(isSaved), ...(unknown === undefined ? {} : { unknown }) };
}

/** Logs of different clusters cannot be compared: a restored cluster starts at term 1 again, and the old disks may still exist. */
function newestFirst(survivors: readonly DataSource[]): DataSource[] {
  const byLog = (a: DataSource, b: DataSource): number =>
    compare(b.term, a.term) || compare(b.index, a.index) || Number(a.reconstructed ?? false) - Number(b.reconstructed ?? false);
  return [...Map.groupBy(survivors, ({ clusterId }) => clusterId).values()]
    .map((group) => ({ group: group.toSorted(byLog), lastMs: maximum(group.map(lastWrittenMs)) }))
    .toSorted((a, b) => (a.lastMs === b.lastMs ? byLog(a.group[0]!, b.group[0]!) : b.lastMs - a.lastMs))
    .flatMap(({ group }) => group);
}

/** A running member belongs to the current cluster, so it counts as the most recently written. */
function lastWrittenMs(source: DataSource): number {
  return source.kind === 'member' ? Infinity : timeOf(source);
}

export function isSurvivor({ kind }: DataSource): boolean {
  return kind === 'member' || kind === 'disk';
}

/** The log in a restored directory starts at term 1. The first leader election increases the term to 2. */
export function isBeforeFirstElection({ term }: Pick<DataSource, 'term'>): boolean {
  return term === '1';
}

/** Revisions are comparable only within one history. Nearly every log entry creates one revision. */
function isAhead(survivor: DataSource | undefined, stored: DataSource | undefined): boolean {
  if (survivor === undefined || stored === undefined) return survivor !== undefined;
  if (survivor.clusterId !== stored.clusterId) return survivor.kind === 'member' || timeOf(survivor) > timeOf(stored);
  return BigInt(survivor.revision ?? 0) + entriesToCount(survivor, stored) >= BigInt(stored.revision ?? 0);
}

/** Stored writes were acknowledged. A leader that was cut off has other entries in their place, which were never committed. */
function entriesToCount({ index, waiting = 0, uncommitted = 0 }: DataSource, { backupIndex }: DataSource): bigint {
  const commitIndex = BigInt(index ?? 0) - BigInt(uncommitted);
  const areAllInBackup = commitIndex < BigInt(backupIndex ?? 0);
  return areAllInBackup ? 0n : BigInt(waiting - uncommitted);
}

function timeOf(source: DataSource | undefined): number {
  return source?.time === undefined ? 0 : Date.parse(source.time);
}

/** The expected cluster is that of a running member, or else that of the newest backup, or a cluster restored from that backup. */
function markForeign(found: readonly DataSource[], restored: ReadonlySet<string>): DataSource[] {
  const known = found.filter(({ clusterId }) => clusterId !== undefined);
  const reference = known.find(({ kind }) => kind === 'member') ?? known.find(({ kind }) => kind === 'backup');
  return found.map((source) => {
    const { kind, clusterId, unfit, doubts: warnings } = source;
    if (reference === undefined || kind !== 'disk' || unfit === true || clusterId === undefined) return source;
    if (clusterId === reference.clusterId || restored.has(clusterId)) return source;
    const referenceText = reference.kind === 'member' ? 'the running members belong' : 'the newest backup belongs';
    const warning = `it belongs to cluster ${clusterId}, but ${referenceText} to cluster ${reference.clusterId}`;
    return { ...source, doubts: [...warnings, warning], unfit: true, foreign: true };
  });
}

/** Clocks differ between hosts, and a backup takes time. */
const TIME_TOLERANCE_MS = 10 * 60_000;
const SAME_ID_HINT =
  'either one member lagged, or the cluster was restored manually and kept its ID. After a manual restore, use the later data';

/**
 * A manual restore with the same names and token keeps the cluster ID, and repeats revisions. The later data then has
 * the lower revision. So has a member that lagged, and only an operator knows which of the two happened.
 */
function markContradictions(sources: readonly DataSource[]): DataSource[] {
  const backup = sources.find(({ kind }) => kind === 'backup');
  return sources.map((source) => {
    if (backup?.time === undefined || !isSurvivor(source) || source.clusterId !== backup.clusterId) return source;
    if (source.unfit === true || (source.kind === 'disk' && source.time === undefined)) return source;
    const laterMs = lastWrittenMs(source) - timeOf(backup);
    const isEarlierButAhead = laterMs < -TIME_TOLERANCE_MS && compare(source.revision, backup.revision) > 0;
    const isLaterButBehind = laterMs > TIME_TOLERANCE_MS && !isAhead(source, backup);
    const order = isEarlierButAhead ? 'earlier than the backup, but has a higher' : 'later than the backup, but has a lower';
    const warning = `it was in use ${order} revision: ${SAME_ID_HINT}`;
    return (isEarlierButAhead || isLaterButBehind) && !source.doubts.includes(warning)
      ? { ...source, doubts: [...source.doubts, warning] }
      : source;
  });
}

function compare(a: string | undefined, b: string | undefined): number {
  return compareBigints(BigInt(a ?? 0), BigInt(b ?? 0));
}

function whyBest(best: DataSource, others: readonly DataSource[]): string {
  const runnerUp = others.find((other) => isSurvivor(other) !== isSurvivor(best)) ?? others[0];
  if (runnerUp === undefined) return `${describeSource(best)} is the only source`;
  const [own, other] = [best, runnerUp].map(({ time }) => (time === undefined ? undefined : Date.parse(time)));
  const aheadMs = own === undefined || other === undefined ? 0 : own - other;
  const newer = aheadMs >= 1000 ? `${formatDuration(Math.round(aheadMs / 1000) * 1000)} newer than` : 'at least as new as';
  return `${describeSource(best)} is ${newer} ${describeSource(runnerUp)}`;
}

/** Describes a source as a noun phrase. */
export function describeSource({ kind, name, place: location, host }: DataSource): string {
  if (kind === 'member') return `the data of the running member ${name}`;
  if (kind === 'disk') return `the disk of ${memberText(name)} (${host === undefined ? '' : `${host}: `}${location})`;
  return kind === 'backup' ? `the backup ${name}` : `the backup ${name} plus the change log`;
}
