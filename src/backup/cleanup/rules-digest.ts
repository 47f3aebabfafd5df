/** A manifest records a digest of the retention rules of its backup. Other rules may be those of another cluster. */
import { createHash } from 'node:crypto';
import { backupsOfCluster } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { NO_RULES } from '../../retention/recommended.ts';
import { describePolicy } from '../../retention/rules.ts';
import { rulesByStore } from '../../retention/stores.ts';
import type { ClusterPolicy } from '../../retention/types.ts';
import type { StoreNote } from '../../store/types.ts';

const KEEP_ALL_TEXT = describePolicy(NO_RULES);

export function rulesDigestOf(policy: ClusterPolicy, changesKeepMs: number | undefined): string {
  return digestOf(describePolicy(policy), rulesByStore(policy), changesKeepMs);
}

/** Is silent if either side has no rules, as when cron runs `backup` without them and a separate `prune`. */
export function differingRulesNotesOf(catalog: Catalog, policy: ClusterPolicy, changesKeepMs: number | undefined): StoreNote[] {
  const newest = backupsOfCluster(catalog, undefined).at(-1);
  const recorded = newest?.manifest.retention;
  if (newest === undefined || recorded === undefined) return [];
  const rules = describePolicy(policy);
  const byStore = rulesByStore(policy);
  if (rules === KEEP_ALL_TEXT && byStore.length === 0) return [];

  // `--from` changes the order of the stores.
  const positionOf = ({ store }: { readonly store: string }): number => [...newest.manifest.stores, store].indexOf(store);
  const inRecordedOrder = byStore.toSorted((a, b) => positionOf(a) - positionOf(b));
  const harmless = [changesKeepMs, undefined].flatMap((keepMs) => [
    digestOf(rules, byStore, keepMs),
    digestOf(rules, inRecordedOrder, keepMs),
    digestOf(KEEP_ALL_TEXT, [], keepMs),
  ]);
  if (harmless.includes(recorded)) return [];
  const message = `the retention rules of this run (${rules}) or its changes.keep differ from those of the newest backup ${newest.id}: check that they are meant for ${catalog.cluster}`;
  return [{ code: 'rules-differ', message }];
}

function digestOf(rules: string, byStore: ReturnType<typeof rulesByStore>, changesKeepMs: number | undefined): string {
  const text = JSON.stringify([rules, byStore, changesKeepMs]);
  return createHash('sha256').update(text).digest('hex').slice(0, 8);
}
