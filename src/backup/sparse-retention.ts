/** Tells users whose rules discard most of what their schedule takes what they are left with. */
import { meanGapMs } from '../config/formats/cron.ts';
import { hasRule } from '../config/load/build-retention.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { keptCountOf } from '../retention/forecast.ts';
import { optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import { describePolicy } from '../retention/rules.ts';
import { policyOn } from '../retention/apply.ts';
import { targetStoresOf } from '../store/stores.ts';
import { DAY_MS } from '../util/units.ts';

export function sparseRetentionNotesOf({ clusters, stores }: Pick<Config, 'clusters' | 'stores'>, now: Date): string[] {
  return Object.values(clusters).flatMap((cluster) => noteOf(cluster, stores, now) ?? []);
}

/**
 * The store that keeps the most decides: a short rule for a small disk is harmless next to a bucket that keeps more.
 * The recommended `keepWithin` suffices for any schedule, so rules that have it need no note.
 */
function noteOf(cluster: ClusterConfig, configured: Config['stores'], now: Date): string | undefined {
  const { name, backup, retention } = cluster;
  const intervalMs = meanGapMs(backup.schedule.cron, now);
  if (!backup.enabled || intervalMs === undefined) return undefined;
  const [spanMs, span] = intervalMs < DAY_MS / 2 ? [DAY_MS, 'day'] : [7 * DAY_MS, 'week'];
  const taken = Math.ceil(spanMs / intervalMs);
  const stores = targetStoresOf(cluster).map((store) => {
    const policy = policyOn(retention, store);
    return { store, policy, kept: keptCountOf(policy, intervalMs, spanMs) };
  });
  const isSafe = stores.some(({ policy, kept }) => kept >= taken / 2 || policy.keepWithinMs >= RECOMMENDED.keepWithinMs);
  const [best] = stores.toSorted((a, b) => b.kept - a.kept);
  if (best === undefined || isSafe) return undefined;

  const within = optionsOf(RECOMMENDED)['keepWithin'];
  // A keep rule of a store disables those of the cluster.
  const hasOwnRules = hasRule(configured[best.store]?.retention ?? {});
  const advice = hasOwnRules
    ? `keepWithin: ${within} in the retention of store ${best.store}`
    : `keepWithin: ${within} (--keep-within ${within})`;
  return `cluster ${name}: retention (${describePolicy(best.policy)}) keeps only ${best.kept} of the ${taken} backups of a ${span}, so the backups after a mistake can remove the last one before it; ${advice} prevents that`;
}
