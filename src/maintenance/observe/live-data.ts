/** Measures the live keys while NOSPACE is active: their total size, the largest prefixes, and the largest writer. */
import { QUICK_SCAN_LIMITS, readLiveData } from '../../etcd/kv/live-data.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { Groups } from '../../inspect/groups.ts';
import { displayPrefix, prefixOf } from '../../inspect/summary.ts';
import { largestOfLiveKeys, LEVELS } from '../../writers/largest-writer.ts';
import { LiveKeyTally } from '../../writers/live-key-tally.ts';
import type { ClusterState } from '../planner/types.ts';

const SHOWN_PREFIXES = 4;

/** NOSPACE recovery works without these measurements, so errors are ignored. */
export async function measureLiveData(access: ClusterAccess, state: ClusterState, signal: AbortSignal): Promise<ClusterState['live']> {
  const endpoint = sourceOf(state);
  if (endpoint === undefined) return undefined;
  const keyPrefixOf = (key: Buffer): Buffer => prefixOf(key, LEVELS.depth, LEVELS.separator);
  const start = () => ({ prefixes: new Groups({ keys: 0, bytes: 0 }, ({ bytes }) => bytes), writers: new LiveKeyTally(LEVELS) });
  let found = start();
  const begin: Parameters<typeof readLiveData>[2]['begin'] = () => {
    const { prefixes, writers } = (found = start());
    return (record, keys) => {
      prefixes.add(keyPrefixOf(record.key).toString('latin1'), { keys, bytes: keys * (record.key.length + record.value.length) });
      writers.take(record, keys);
    };
  };
  try {
    const { missed, ...amount } = await readLiveData(access, endpoint, { prefixOf: keyPrefixOf, begin, limits: QUICK_SCAN_LIMITS }, signal);
    const { groups, total } = found.prefixes.result();
    return {
      ...amount,
      ...(amount.whole || missed > 0 ? {} : { estimatedBytes: Math.round(total.bytes) }),
      largest: groups.slice(0, SHOWN_PREFIXES).map(({ name, counts: { keys, bytes } }) => ({
        prefix: displayPrefix(name === undefined ? undefined : Buffer.from(name, 'latin1')),
        keys: Math.round(keys),
        bytes: Math.round(bytes),
      })),
      writer: largestOfLiveKeys(found.writers),
    };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Prefers a follower, which has less load than the leader. */
function sourceOf({ members }: ClusterState): string | undefined {
  const rank = ({ id, leader, voter, readMs }: ClusterState['members'][number]): number =>
    Number(id === leader) + 2 * Number(!voter) + 4 * Number(readMs === undefined);
  return members.filter(({ reachable }) => reachable).toSorted((a, b) => rank(a) - rank(b))[0]?.endpoint;
}
