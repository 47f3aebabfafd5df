/** Tells users whose rules discard most of what their schedule takes what they are left with. */
import { meanGapMs } from '../config/formats/cron.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { keptCountOf } from '../retention/forecast.ts';
import { optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import { describePolicy } from '../retention/rules.ts';
import { policyOn } from '../retention/apply.ts';
import { targetStoresOf } from '../store/stores.ts';
import { DAY_MS } from '../util/units.ts';

export function sparseRetentionNotesOf({ clusters }: Pick<Config, 'clusters'>, now: Date): string[] {
  return Object.values(clusters).flatMap((cluster) => noteOf(cluster, now) ?? []);
}

/** The store that keeps the most decides: a short rule for a small disk is harmless next to a bucket that keeps more. */
function noteOf(cluster: ClusterConfig, now: Date): string | undefined {
  const { name, backup, retention } = cluster;
  const intervalMs = meanGapMs(backup.schedule.cron, now);
  if (!backup.enabled || intervalMs === undefined) return undefined;
  const [spanMs, span] = intervalMs < DAY_MS / 2 ? [DAY_MS, 'day'] : [7 * DAY_MS, 'week'];
  const taken = Math.ceil(spanMs / intervalMs);
  const [best] = targetStoresOf(cluster)
    .map((store) => policyOn(retention, store))
    .map((policy) => ({ policy, kept: keptCountOf(policy, intervalMs, spanMs) }))
    .toSorted((a, b) => b.kept - a.kept);
  if (best === undefined || best.kept >= taken / 2) return undefined;
  const within = optionsOf(RECOMMENDED)['keepWithin'];
  return `cluster ${name}: retention (${describePolicy(best.policy)}) keeps only ${best.kept} of the ${taken} backups of a ${span}, so the backups after a mistake can remove the last one before it; keepWithin: ${within} (--keep-within ${within}) prevents that`;
}
