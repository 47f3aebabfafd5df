/** Names who writes most, for a cluster whose quota is in danger. Recorded changes tell it best, otherwise the live keys. */
import { identityFor } from '../archive/identity.ts';
import { changesSince } from '../changes/since.ts';
import { readStoredChanges, type StoredSegment } from '../changes/stored.ts';
import type { ClusterConfig } from '../config/types.ts';
import { formatBytes, formatDurationShort } from '../config/units.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/access.ts';
import { chooseMembers } from '../etcd/choose.ts';
import { QUICK_LOOK } from '../etcd/live-data.ts';
import { within } from '../etcd/time-limit.ts';
import type { ClusterView } from '../etcd/types.ts';
import { safeLine } from '../inspect/display/text.ts';
import { displayPrefix, PREFIX_DEPTH } from '../inspect/summary.ts';
import { withStores } from '../store/stores.ts';
import type { LivingTally } from './living.ts';
import type { Levels, Origin } from './origin.ts';
import { readLiving } from './read-living.ts';
import { WriteTally } from './tally.ts';

export interface LargestWriter {
  /** A program. Undefined if only the place is known. */
  readonly writer: string | undefined;
  /** Where most of it went, as text: a kind of Kubernetes, or a prefix. */
  readonly place: string;
  readonly bytes: number;
  /** By all together. */
  readonly totalBytes: number;
  /** When recorded changes were written, ms since 1970. Undefined for the live keys, and the time since they were created. */
  readonly period?: { readonly fromMs: number; readonly toMs: number } | undefined;
}

export const LEVELS: Levels = { depth: PREFIX_DEPTH, separator: Buffer.from('/') };

/** The command below reads the same time. */
const PERIOD = '1h';
const PERIOD_MS = 3_600_000;
/** Of recorded changes, compressed: some hundred thousand writes. */
const MOST_BYTES = 8 * 2 ** 20;
const LONGEST_MS = 15_000;

export interface Asked {
  readonly cluster: ClusterConfig;
  /** The name of the cluster in the stores. Undefined: they are not read. */
  readonly name: string | undefined;
  readonly view: ClusterView;
  /** Known already from the live keys. */
  readonly living: LargestWriter | undefined;
}

/** @throws only when the signal aborts */
export async function findLargestWriter({ cluster, name, view, living }: Asked, context: JobContext): Promise<LargestWriter | undefined> {
  const inTime = async (work: (signal: AbortSignal) => Promise<LargestWriter | undefined>): Promise<LargestWriter | undefined> =>
    within(LONGEST_MS, context.signal, work).catch((error: unknown) => {
      context.signal.throwIfAborted();
      context.logger.debug({ cluster: cluster.name, reason: asError(error).message, error }, 'the largest writer is not known');
      return undefined;
    });
  const recorded = name === undefined ? undefined : await inTime((signal) => recentWriter(cluster, name, { ...context, signal }));
  const [source] = chooseMembers(view, 'follower');
  if (recorded !== undefined || living !== undefined || source === undefined) return recorded ?? living;
  return inTime((signal) => livingWriter(cluster, source.status.endpoint, signal));
}

/** The words of the command that shows more. */
export function summaryWords({ period }: LargestWriter): readonly string[] {
  return ['changes', '--summary', ...(period === undefined ? [] : ['--since', PERIOD])];
}

/** @param command of {@link summaryWords} */
export function largestWriterText({ writer, place, bytes, totalBytes, period }: LargestWriter, nowMs: number, command: string): string {
  const ago = (ms: number): string => `${formatDurationShort(Math.max(0, nowMs - ms))} ago`;
  const when = period === undefined ? 'since the live keys were created' : `from ${ago(period.fromMs)} until ${ago(period.toMs)}`;
  const who = writer === undefined ? `to ${place}` : `by ${writer} (mostly ${place})`;
  const amount = `${period === undefined ? 'about ' : ''}${formatBytes(bytes)} of ${formatBytes(totalBytes)}`;
  return `${when}, most was written ${who}: ${amount}; \`${command}\` shows more`;
}

async function recentWriter(
  cluster: ClusterConfig,
  name: string,
  { config, logger, signal, now }: JobContext,
): Promise<LargestWriter | undefined> {
  const { changes, backup } = cluster;
  const names = [...new Set([...backup.stores, ...changes.stores])];
  if (names.length === 0 || (config.file !== undefined && changes.keepMs === undefined)) return undefined;
  return withStores(config, names, logger, async (stores) => {
    const sinceMs = now().getTime() - PERIOD_MS;
    const { segments } = await readStoredChanges(stores, name, signal);
    const recent = newestOf(segments.filter(({ storedMs }) => storedMs >= sinceMs));
    const tally = new WriteTally(LEVELS, { compare: false });
    const reading = { stores, identities: await identityFor(cluster), signal };
    let period: LargestWriter['period'];
    const found = changesSince(
      recent,
      { lineages: [], sinceMs },
      reading,
      (revision, record) => tally.look(revision, record),
      () => undefined,
    );
    for await (const { kept, by } of found) {
      tally.add(kept);
      if (by !== undefined) period = { fromMs: period?.fromMs ?? by.timeMs, toMs: by.timeMs };
    }
    const largest = largestOf(tally.result().rows);
    return largest && period && { ...largest, period };
  });
}

/** As many as can be read soon, and one at least. */
function newestOf(segments: readonly StoredSegment[]): StoredSegment[] {
  let bytes = 0;
  return segments
    .toSorted((a, b) => b.storedMs - a.storedMs)
    .filter((segment, index) => (bytes += segment.bytes) <= MOST_BYTES || index === 0);
}

async function livingWriter(cluster: ClusterConfig, endpoint: string, signal: AbortSignal): Promise<LargestWriter | undefined> {
  const { tally } = await readLiving(accessOf(cluster), endpoint, { levels: LEVELS, limits: QUICK_LOOK, ranges: [{}] }, signal);
  return largestOfLiving(tally);
}

export function largestOfLiving(tally: LivingTally): LargestWriter | undefined {
  return largestOf(tally.result().rows.map(({ origin, writtenBytes }) => ({ origin, bytes: writtenBytes })));
}

interface Row {
  readonly origin: Origin | undefined;
  readonly bytes: number;
}

/** A program can write many kinds of objects, so its rows are added up. */
export function largestOf(rows: readonly Row[]): LargestWriter | undefined {
  const known = rows.flatMap(({ origin, bytes }) => (origin === undefined ? [] : [{ ...subjectOf(origin), bytes }]));
  const [first] = [...Map.groupBy(known, ({ writer, place }) => (writer === undefined ? `/${place}` : writer)).values()]
    .map((own) => ({ ...own.toSorted((a, b) => b.bytes - a.bytes)[0]!, bytes: sumOf(own) }))
    .toSorted((a, b) => b.bytes - a.bytes);
  return first === undefined || first.bytes === 0 ? undefined : { ...first, totalBytes: sumOf(rows) };
}

function subjectOf(origin: Origin): Pick<LargestWriter, 'writer' | 'place'> {
  if (origin.kind === undefined) return { writer: undefined, place: displayPrefix(origin.prefix) };
  const { kind, namespace, writer } = origin;
  const place = safeLine(`${kind}${namespace === '' ? '' : ` in ${namespace}`}`);
  return { writer: writer && safeLine(writer), place };
}

function sumOf(rows: readonly Pick<Row, 'bytes'>[]): number {
  return rows.reduce((sum, { bytes }) => sum + bytes, 0);
}
