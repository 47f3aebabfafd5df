/** Measures the live keys of a cluster near its quota: their total size, the largest prefixes, and the largest writer. */
import { withMember } from '../../etcd/client/member-client.ts';
import { countKeys, type LiveLimits, QUICK_SCAN_LIMITS, readLiveData } from '../../etcd/kv/live-data.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { displayPrefix, Groups, prefixOf } from '../../inspect/summary.ts';
import { largestOfLiveBytes, largestOfLiveKeys, LEVELS } from '../../inspect/writers/largest-writer.ts';
import { LiveKeyTally } from '../../inspect/writers/live-key-tally.ts';
import type { ClusterState } from '../planner/types.ts';
import { sampleHistory, historyWriterOf } from './history-writer.ts';
import { PageTally } from './page-tally.ts';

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
