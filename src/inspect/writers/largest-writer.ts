/**
 * Identifies the heaviest writer in a cluster that is approaching its quota. The change log is the best source, and the
 * live keys are the fallback.
 */
import { loadIdentities } from '../../archive/age/age.ts';
import { readChangesSince } from '../../changes/dated-changes.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import { QUICK_SCAN_LIMITS } from '../../etcd/kv/live-data.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { safeLine } from '../display/text.ts';
import { displayPrefix, PREFIX_DEPTH, prefixOf } from '../summary.ts';
import { withStores } from '../../store/stores.ts';
import { type LiveKeyTally, tallyLiveKeys } from './live-key-tally.ts';
import type { Levels, Origin } from './origin.ts';
import { WriteTally } from './write-tally.ts';

export interface LargestWriter {
  /** The client that wrote. Undefined if only the location is known. */
  readonly writer: string | undefined;
  /** Where most of the writes went, as text: a Kubernetes kind or a key prefix. */
  readonly place: string;
  readonly bytes: number;
  readonly totalBytes: number;
  /**
   * The period that the change log entries cover, in ms since the epoch. Undefined for live keys, which cover the time
   * since their creation.
   */
  readonly period?: { readonly fromMs: number; readonly toMs: number } | undefined;
}

export const LEVELS: Levels = { depth: PREFIX_DEPTH, separator: Buffer.from('/') };

/** The suggested command reads the same period. */
const PERIOD = '1h';
const PERIOD_MS = 3_600_000;
/** The limit on compressed change log bytes to read: a few hundred thousand writes. */
const MAX_SEGMENT_BYTES = 8 * 2 ** 20;
/** If no prefix has this share of the bytes, their parents are compared. */
const SCATTERED_SHARE = 0.1;
const LOOKUP_TIMEOUT_MS = 15_000;

export interface LargestWriterRequest {
  readonly cluster: ClusterConfig;
  /** The name of the cluster in the stores. If undefined, the stores are not read. */
  readonly name: string | undefined;
  readonly view: ClusterView;
  /** A result that is already known from the live keys. */
  readonly fromLiveKeys: LargestWriter | undefined;
}

/** @throws only when the signal aborts */
export async function findLargestWriter(
  { cluster, name, view, fromLiveKeys }: LargestWriterRequest,
  context: JobContext,
): Promise<LargestWriter | undefined> {
  const tryWithTimeout = async (work: (signal: AbortSignal) => Promise<LargestWriter | undefined>): Promise<LargestWriter | undefined> =>
    withTimeout(LOOKUP_TIMEOUT_MS, context.signal, work).catch((error: unknown) => {
      context.signal.throwIfAborted();
      context.logger.debug({ cluster: cluster.name, reason: asError(error).message, error }, 'could not determine the largest writer');
      return undefined;
    });
  const recorded =
    name === undefined ? undefined : await tryWithTimeout((signal) => readChangeLogWriter(cluster, name, { ...context, signal }));
  const [source] = chooseMembers(view, 'follower');
  if (recorded !== undefined || fromLiveKeys !== undefined || source === undefined) return recorded ?? fromLiveKeys;
  return tryWithTimeout((signal) => readLiveWriter(cluster, source.status.endpoint, signal));
}

export function summaryArgs({ period }: LargestWriter): readonly string[] {
  return ['changes', '--summary', ...(period === undefined ? [] : ['--since', PERIOD])];
}

/** @param command the command built from {@link summaryArgs} */
export function largestWriterText(
  { writer, place: location, bytes, totalBytes, period }: LargestWriter,
  nowMs: number,
  command: string,
): string {
  const ago = (ms: number): string => `${formatDurationShort(Math.max(0, nowMs - ms))} ago`;
  const when = period === undefined ? 'since the live keys were created' : `from ${ago(period.fromMs)} until ${ago(period.toMs)}`;
  const who = writer === undefined ? `to ${location}` : `by ${writer} (mostly ${location})`;
  const amount = `${period === undefined ? 'about ' : ''}${formatBytes(bytes)} of ${formatBytes(totalBytes)}`;
  return `${when}, most data was written ${who}: ${amount}; \`${command}\` shows more`;
}

async function readChangeLogWriter(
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
    const reading = { stores, identities: await loadIdentities(cluster), signal };
    let period: LargestWriter['period'];
    const found = readChangesSince(
      recent,
      { generationIds: [], sinceMs },
      reading,
      (revision, record) => tally.observe(revision, record),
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

/** Selects the newest segments that can be read quickly, and at least one. */
function newestOf(segments: readonly StoredSegment[]): StoredSegment[] {
  let bytes = 0;
  return segments
    .toSorted((a, b) => b.storedMs - a.storedMs)
    .filter((segment, index) => (bytes += segment.bytes) <= MAX_SEGMENT_BYTES || index === 0);
}

async function readLiveWriter(cluster: ClusterConfig, endpoint: string, signal: AbortSignal): Promise<LargestWriter | undefined> {
  const { tally } = await tallyLiveKeys(accessOf(cluster), endpoint, { levels: LEVELS, limits: QUICK_SCAN_LIMITS, ranges: [{}] }, signal);
  return largestOfLiveKeys(tally);
}

export function largestOfLiveKeys(tally: LiveKeyTally): LargestWriter | undefined {
  return largestOf(tally.result().rows.map(({ origin, writtenBytes }) => ({ origin, bytes: writtenBytes })));
}

/** Goes by the size of each record, however often its key was written. */
export function largestOfLiveBytes(tally: LiveKeyTally): LargestWriter | undefined {
  return largestOf(tally.result().rows);
}

interface Row {
  readonly origin: Origin | undefined;
  readonly bytes: number;
}

/** A client can write many kinds of objects, so its rows are summed. */
export function largestOf(rows: readonly Row[]): LargestWriter | undefined {
  const largest = largestAmong(rows);
  // Keys such as /jobs/ID/state have as many prefixes as IDs.
  const isScattered = largest !== undefined && largest.bytes < SCATTERED_SHARE * largest.totalBytes;
  return isScattered ? largestAmong(rows.map(withFirstLevelOnly)) : largest;
}

function withFirstLevelOnly(row: Row): Row {
  const { origin, bytes } = row;
  if (origin === undefined || origin.kind !== undefined) return row;
  return { origin: { ...origin, prefix: prefixOf(origin.prefix, 1, LEVELS.separator) }, bytes };
}

function largestAmong(rows: readonly Row[]): LargestWriter | undefined {
  const known = rows.flatMap(({ origin, bytes }) => (origin === undefined ? [] : [{ ...subjectOf(origin), bytes }]));
  const [first] = [...Map.groupBy(known, ({ writer, place: location }) => (writer === undefined ? `/${location}` : writer)).values()]
    .map((own) => ({ ...own.toSorted((a, b) => b.bytes - a.bytes)[0]!, bytes: sumOf(own) }))
    .toSorted((a, b) => b.bytes - a.bytes);
  return first === undefined || first.bytes === 0 ? undefined : { ...first, totalBytes: sumOf(rows) };
}

function subjectOf(origin: Origin): Pick<LargestWriter, 'writer' | 'place'> {
  if (origin.kind === undefined) return { writer: undefined, place: displayPrefix(origin.prefix) };
  const { kind, namespace, writer } = origin;
  const location = safeLine(`${kind}${namespace === '' ? '' : ` in ${namespace}`}`);
  return { writer: writer && safeLine(writer), place: location };
}

function sumOf(rows: readonly Pick<Row, 'bytes'>[]): number {
  return rows.reduce((sum, { bytes }) => sum + bytes, 0);
}
