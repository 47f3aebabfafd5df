/** Summarizes write volume by writer, based on the live keys. */
import { count, times } from '../../util/words.ts';
import { formatBytes } from '../../util/units.ts';
import { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import type { LiveLimits } from '../../etcd/kv/live-data.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { liveSide } from '../../inspect/live.ts';
import { resolveRanges, type Target } from '../../inspect/objects/locate.ts';
import { prefixRange } from '../../inspect/range.ts';
import { clusterOf } from '../../store/stores.ts';
import { type LiveKeyRow, tallyLiveKeys } from '../../inspect/writers/live-key-tally.ts';
import type { Merged } from '../../inspect/writers/origin.ts';
import type { Column } from '../output/table.ts';
import { labelled } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { namesBuiltInKind } from './objects.ts';
import { writersResult } from './origins.ts';
import { keyJson, type SummaryOptions } from './shared.ts';

/** A user is waiting for the result. On larger clusters, whatever cannot be read in time is estimated. */
const LIMITS: LiveLimits = { maxBytes: Infinity, maxMs: 60_000, prefixes: 5_000, estimateMs: 20_000 };

/** @throws WardenError if the cluster cannot be queried */
export async function summarizeLiveKeys(
  { loaded, context }: Invocation,
  target: Target,
  { limit, depth, separator }: SummaryOptions,
): Promise<CommandResult> {
  const { signal, logger, config, progress } = context;
  const access = accessOf(clusterOf(config, chosenCluster(loaded)));
  const [source] = chooseMembers(await probeCluster(access, { signal, logger }), 'follower');
  if (source === undefined) throw new WardenError('unreachable', `no member of ${access.name} responds`);
  const { endpoint, name } = source.status;
  progress({ step: 'read', message: `reading the live keys of ${name || endpoint}` });
  const levels = { depth, separator: Buffer.from(separator) };
  const { ranges, kubernetes } = await resolveLiveRanges(access, target, signal);
  const { tally, amount } = await tallyLiveKeys(access, endpoint, { levels, limits: LIMITS, ranges }, signal);
  const { rows, total } = tally.result();
  const writers = writersResult(rows, { limit, sizeOf: ({ writtenBytes }) => writtenBytes, columns: COLUMNS });
  const { key = Buffer.alloc(0) } = target;
  return {
    json: {
      cluster: access.name,
      source: 'live',
      prefix: kubernetes || key.length === 0 ? null : keyJson(key),
      depth,
      separator,
      ...writers.json,
      total,
      estimated: !amount.whole,
      missed: amount.missed,
    },
    text: [
      writers.text,
      `${count(total.keys, 'key')} with ${formatBytes(total.bytes)}, written ${times(total.writes)}`,
      labelled('note', [
        ...(amount.whole ? [] : ['not all data could be read in time, so these numbers are estimated from a few keys of each prefix']),
        ...(amount.missed === 0 ? [] : [`${count(amount.missed, 'key')} at the end of the range could not be included: specify a prefix`]),
      ]),
    ],
  };
}

/** Kubernetes names can be resolved to key ranges only by reading keys from the cluster. */
async function resolveLiveRanges(access: ClusterAccess, target: Target, signal: AbortSignal): ReturnType<typeof resolveRanges> {
  if (!target.certain && !namesBuiltInKind(target)) return { ranges: [prefixRange(target.key ?? Buffer.alloc(0))], kubernetes: false };
  const live = new LiveRange(access);
  try {
    return await resolveRanges(target, [{ keys: liveSide(live), name: 'the cluster' }], signal);
  } finally {
    live.close();
  }
}

const COLUMNS: readonly Column<Merged<LiveKeyRow>>[] = [
  { title: 'WRITES', type: 'number', value: 'writes' },
  { title: 'WRITTEN', type: 'bytes', value: 'writtenBytes' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
];
