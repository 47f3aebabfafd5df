/** Measures the live keys of a cluster near its quota: their total size, the largest prefixes, and the largest writer. */
import { withMember } from '../../etcd/client/member-client.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import { countKeys, type LiveLimits, QUICK_SCAN_LIMITS, readLiveData } from '../../etcd/kv/live-data.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { displayPrefix, Groups, prefixOf } from '../../inspect/summary.ts';
import { largestOf, largestOfLiveBytes, largestOfLiveKeys, LEVELS } from '../../inspect/writers/largest-writer.ts';
import { type LiveKeyCounts, LiveKeyTally } from '../../inspect/writers/live-key-tally.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { ClusterState, TopWriter } from '../planner/types.ts';

const SHOWN_PREFIXES = 4;
/** From this share of the keys on, the others are assumed to be alike. */
const MIN_COVERAGE = 0.25;

/** The writes in this last part of the history show who fills the database now. */
const RECENT_DIVISOR = 10n;
/** Of those, at most this many show whether keys are still being added. */
const LATEST_REVISIONS = 1000n;
/** Below this share of the live data, those writes are only heartbeats. */
const MIN_RECENT_SHARE = 0.01;

/** Clients keep filling the database while a cut counts. */
export const CUT_SCAN_LIMITS: LiveLimits = { ...QUICK_SCAN_LIMITS, maxMs: 2_000, estimateMs: 1_500 };

interface Pass {
  readonly prefixes: Groups<{ keys: number; bytes: number }>;
  readonly writers: LiveKeyTally;
  readonly recent: LiveKeyTally;
  readonly pages: PageTally;
  readonly keys: number;
}

/** Maintenance works without these measurements, so errors are ignored. */
export async function measureLiveData(
  access: ClusterAccess,
  state: Pick<ClusterState, 'members'> & Partial<Pick<ClusterState, 'revision' | 'compactRevision'>>,
  signal: AbortSignal,
  limits = QUICK_SCAN_LIMITS,
): Promise<ClusterState['live']> {
  const endpoint = sourceOf(state);
  if (endpoint === undefined) return undefined;
  const { revision = 0n, compactRevision = 0n } = state;
  const recentRevision = revision - (revision - compactRevision) / RECENT_DIVISOR;
  const latestRevision = revision - recentRevision > LATEST_REVISIONS ? revision - LATEST_REVISIONS : recentRevision;
  const keyPrefixOf = (key: Buffer): Buffer => prefixOf(key, LEVELS.depth, LEVELS.separator);
  // The full scan is the first pass. If it runs out of time, a second pass samples all prefixes.
  const passes: Pass[] = [];
  const begin: Parameters<typeof readLiveData>[2]['begin'] = () => {
    const prefixes = new Groups({ keys: 0, bytes: 0 }, ({ bytes }) => bytes);
    const pass = { prefixes, writers: new LiveKeyTally(LEVELS), recent: new LiveKeyTally(LEVELS), pages: new PageTally(), keys: 0 };
    passes.push(pass);
    return (record, keys) => {
      prefixes.add(keyPrefixOf(record.key).toString('latin1'), { keys, bytes: keys * (record.key.length + record.value.length) });
      pass.writers.take(record, keys);
      if (record.modRevision >= recentRevision) pass.recent.take(record, keys);
      pass.pages.take(record, keys);
      pass.keys += keys;
    };
  };
  try {
    const [{ missed: _, ...amount }, sample] = await Promise.all([
      readLiveData(access, endpoint, { prefixOf: keyPrefixOf, begin, limits }, signal),
      sampleHistory(access, endpoint, { revision, compactRevision }, signal),
    ]);
    // On a busy host, the samples may cover fewer keys than the scan did.
    const found = passes.reduce((a, b) => (b.keys > a.keys ? b : a));
    const coverage = found.keys / amount.keys;
    const storedBytes = found.pages.total();
    const estimate = coverage >= MIN_COVERAGE ? { estimatedBytes: Math.round(storedBytes / coverage) } : {};
    const inUseBytes = state.members.find((member) => member.endpoint === endpoint)?.dbSizeInUse ?? 0;
    const history = { bytes: inUseBytes - storedBytes / (coverage || 1), revisions: Number(revision - compactRevision) };
    const { groups } = found.prefixes.result();
    const recent = largestOfLiveBytes(found.recent);
    const isRecentTelling = recent !== undefined && recent.bytes >= MIN_RECENT_SHARE * amount.bytes;
    return {
      ...amount,
      ...(amount.whole ? { storedBytes } : estimate),
      largest: groups.slice(0, SHOWN_PREFIXES).map(({ name, counts: { keys, bytes } }) => ({
        prefix: displayPrefix(name === undefined ? undefined : Buffer.from(name, 'latin1')),
        keys: Math.round(keys),
        bytes: Math.round(bytes),
      })),
      isGrowing: await areKeysAdded(access, endpoint, { from: latestRevision, to: revision }, signal),
      writer: largestOfLiveKeys(found.writers),
      recentWriter: isRecentTelling ? recent : undefined,
      historyWriter: historyWriterOf(sample, found.writers, history),
    };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Whether these revisions have added at least one key for every two of them. Undefined if one of them is compacted. */
async function areKeysAdded(
  access: ClusterAccess,
  endpoint: string,
  { from, to }: { readonly from: bigint; readonly to: bigint },
  signal: AbortSignal,
): Promise<boolean | undefined> {
  if (from >= to) return undefined;
  try {
    const [before, after] = await withMember(access, endpoint, (client) =>
      Promise.all([countKeys(client, from, signal), countKeys(client, to, signal)]),
    );
    return 2n * (after - before) >= to - from;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Prefers a follower, which has less load than the leader. */
function sourceOf({ members }: Pick<ClusterState, 'members'>): string | undefined {
  const rank = ({ id, leader, voter, readMs }: ClusterState['members'][number]): number =>
    Number(id === leader) + 2 * Number(!voter) + 4 * Number(readMs === undefined);
  return members.filter(({ reachable }) => reachable).toSorted((a, b) => rank(a) - rank(b))[0]?.endpoint;
}

// Determines who fills the history, from its latest revisions. The live keys alone cannot show that: they lack what a
// client has deleted again, and they count every renewal of a lease since its creation.

/** Half of the limit in etcd/kv/pages.ts, because clients keep writing until etcd starts the replay. */
const SAMPLED_REVISIONS = 32n;
/** One small request can delete any number of keys, and etcd loads a record for each. */
const MAX_DELETED_KEYS = 50_000n;
const LATEST = 0n;
const TIMEOUT_MS = 2_000;
/** What the database needs for a record, in addition to its key and value. */
const RECORD_OVERHEAD_BYTES = 100;
/** Writes that are this many times smaller than the average revision have not filled the history. */
const MAX_SIZE_FACTOR = 4;

export interface HistorySample {
  readonly writes: LiveKeyTally;
  readonly revisions: number;
}

/** Returns undefined if the history cannot be read in time, or only with too much load. */
async function sampleHistory(
  access: ClusterAccess,
  endpoint: string,
  probed: { readonly revision: bigint; readonly compactRevision: bigint },
  signal: AbortSignal,
): Promise<HistorySample | undefined> {
  // Revision 1 is the empty database.
  const startOf = (last: bigint): bigint => [1n, probed.compactRevision, last - SAMPLED_REVISIONS].reduce((a, b) => (a > b ? a : b));
  if (startOf(probed.revision) >= probed.revision) return undefined;
  const deadline = abortAfter(TIMEOUT_MS, signal);
  try {
    const { deletedKeys, revision } = await withMember(access, endpoint, async (client) => {
      const [earlier, now] = await Promise.all([
        countKeys(client, startOf(probed.revision), deadline),
        countKeys(client, LATEST, deadline),
      ]);
      // The revision of the probe may be seconds old.
      return { deletedKeys: earlier - now, revision: (await client.status(deadline)).revision };
    });
    const before = startOf(revision);
    if (before >= revision || deletedKeys > MAX_DELETED_KEYS) return undefined;
    const writes = await tallyWrites(access, endpoint, { from: before + 1n, to: revision }, deadline);
    return { writes, revisions: Number(revision - before) };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/**
 * Names nobody rather than a client that only happened to write last. For example, 900 values of 1 MB are followed by
 * heartbeats. The sample then has only heartbeats, but the live keys show the large values, unless they were deleted.
 */
function historyWriterOf(
  sample: HistorySample | undefined,
  liveKeys: LiveKeyTally,
  history: { readonly bytes: number; readonly revisions: number },
): TopWriter | undefined {
  if (sample === undefined) return undefined;
  const isTypical = ({ keys, bytes }: LiveKeyCounts, revisions: number): boolean =>
    (MAX_SIZE_FACTOR * (bytes + keys * RECORD_OVERHEAD_BYTES)) / revisions >= history.bytes / history.revisions;
  if (isTypical(sample.writes.result().total, sample.revisions)) return topWriterOf(largestOfLiveBytes(sample.writes));

  const rows = liveKeys.result().rows.filter((row) => isTypical(row, row.keys));
  const overwriter = largestOf(rows.map(({ origin, bytes, writtenBytes }) => ({ origin, bytes: writtenBytes - bytes })));
  const explainsHistory = overwriter !== undefined && overwriter.bytes >= history.bytes / 2;
  return explainsHistory ? topWriterOf(overwriter) : undefined;
}

function topWriterOf(largest: TopWriter | undefined): TopWriter | undefined {
  return largest && { writer: largest.writer, place: largest.place };
}

async function tallyWrites(
  access: ClusterAccess,
  endpoint: string,
  { from, to }: { readonly from: bigint; readonly to: bigint },
  signal: AbortSignal,
): Promise<LiveKeyTally> {
  const tally = new LiveKeyTally(LEVELS);
  await watchMember(access, {
    endpoint,
    from,
    signal,
    progressIntervalMs: TIMEOUT_MS,
    onResponse({ events, canceled, fragment }) {
      const records = events.map(({ record }) => parseKeyValue(record));
      for (const record of records) if (record.modRevision <= to) tally.take(record);
      const isComplete = !fragment && records.some(({ modRevision }) => modRevision >= to);
      return canceled || isComplete ? 'stop' : undefined;
    },
  });
  return tally;
}

// Estimates the size of a defragmented database from its live keys. Two values of 1.5 KB fill a 4 KiB page, for example. Pure.

const PAGE_BYTES = 4096;
const PAGE_HEADER_BYTES = 16;
/** A defragmentation starts a new page at 90 % (defragdb in etcd), but puts at least two records on each. */
const FILLED_BYTES = 0.9 * PAGE_BYTES;
const MIN_RECORDS_PER_PAGE = 2;
/** bbolt's element header, the revision that is the record's key, and the other fields of the KeyValue. */
const LEAF_OVERHEAD_BYTES = 16 + 17 + 14;
const MAX_BUFFERED_RECORDS = 50_000;
/** A sample stands for a run of records with its size. */
const SAMPLE_RUN = 256;

class PageTally {
  #buffered: { readonly revision: number; readonly bytes: number }[] = [];
  #bytes = 0;

  /** @param weight the number of keys that the record represents */
  take({ key, value, modRevision }: Pick<KeyValue, 'key' | 'value' | 'modRevision'>, weight: number): void {
    const bytes = LEAF_OVERHEAD_BYTES + key.length + value.length;
    if (weight !== 1) this.#bytes += (weight * packedBytes(Array<number>(SAMPLE_RUN).fill(bytes))) / SAMPLE_RUN;
    else if (this.#buffered.push({ revision: Number(modRevision), bytes }) >= MAX_BUFFERED_RECORDS) this.total();
  }

  total(): number {
    // The database stores the records in the order of their revisions.
    this.#bytes += packedBytes(this.#buffered.sort((a, b) => a.revision - b.revision).map(({ bytes }) => bytes));
    this.#buffered = [];
    return Math.round(this.#bytes);
  }
}

function packedBytes(sizes: readonly number[]): number {
  let [pages, used, records] = [0, PAGE_HEADER_BYTES, 0];
  for (const size of sizes) {
    if (records >= MIN_RECORDS_PER_PAGE && used + size > FILLED_BYTES)
      [pages, used, records] = [pages + Math.ceil(used / PAGE_BYTES), PAGE_HEADER_BYTES, 0];
    used += size;
    records += 1;
  }
  return (pages + (records === 0 ? 0 : Math.ceil(used / PAGE_BYTES))) * PAGE_BYTES;
}
