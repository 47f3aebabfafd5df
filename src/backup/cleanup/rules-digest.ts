/** A manifest records a digest of the retention rules of its backup. Other rules may be those of another cluster. */
import { createHash } from 'node:crypto';
import { backupsOfCluster } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { NO_RULES } from '../../retention/recommended.ts';
import { describePolicy, isEmptyPolicy } from '../../retention/rules.ts';
import { rulesByStore } from '../../retention/apply.ts';
import type { ClusterPolicy, KeepRules } from '../../retention/types.ts';
import type { StoreNote } from '../../store/types.ts';
import { DAY_MS, HOUR_MS } from '../../util/units.ts';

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

/** The search takes a fraction of a second, and a digest of 32 bits matches by chance in less than one of 80 000 searches. */
const MAX_CANDIDATES = 50_000;
const LONGEST_TRIED_WINDOW_MS = 90 * DAY_MS;
const RULE_NAMES = ['keepWithinMs', 'keepLast', 'keepHourly', 'keepDaily', 'keepWeekly', 'keepMonthly', 'keepYearly'] as const;

/**
 * Whether these rules keep all that the rules of the newest backup keep. False if that is unknown.
 *
 * Only a digest is recorded, so this tries the rules that keep no more. For example, `keepLast 2, keepDaily 1` covers
 * itself, `keepLast 2`, `keepLast 1, keepDaily 1`, `keepLast 1` and `keepDaily 1`.
 */
export function coversRecordedRules(catalog: Catalog, policy: ClusterPolicy, changesKeepMs: number | undefined): boolean {
  const byStore = rulesByStore(policy);
  const removesNothing = isEmptyPolicy(policy) && byStore.length === 0 && changesKeepMs === undefined;
  if (removesNothing) return true;

  const recorded = backupsOfCluster(catalog, undefined).at(-1)?.manifest.retention;
  if (recorded === undefined) return false;
  let tried = 0;
  for (const { rules, keepMs } of candidatesOf(policy, changesKeepMs)) {
    if (digestOf(describePolicy(rules), byStore, keepMs) === recorded) return true;
    tried += 1;
    if (tried === MAX_CANDIDATES) break;
  }
  return false;
}

/** Shortens either the window of the change log or the rules. Without a window, the whole change log is kept. */
function* candidatesOf(rules: KeepRules, keepMs: number | undefined): Generator<{ rules: KeepRules; keepMs: number | undefined }> {
  yield { rules, keepMs };
  for (const shorterMs of countDown(keepMs ?? LONGEST_TRIED_WINDOW_MS, HOUR_MS)) yield { rules, keepMs: shorterMs };
  for (const shorter of rulesUpTo(rules, RULE_NAMES)) {
    // Without any rule, everything is kept.
    if (!isEmptyPolicy(shorter)) yield { rules: shorter, keepMs };
  }
}

function* rulesUpTo(rules: KeepRules, [name, ...others]: readonly (typeof RULE_NAMES)[number][]): Generator<KeepRules> {
  if (name === undefined) {
    yield rules;
    return;
  }
  const step = name === 'keepWithinMs' ? HOUR_MS : 1;
  for (const value of countDown(rules[name], step)) yield* rulesUpTo({ ...rules, [name]: value }, others);
}

/** Yields the start, and then each smaller multiple of the step. */
function* countDown(start: number, step: number): Generator<number> {
  yield start;
  for (let steps = Math.ceil(start / step) - 1; steps >= 0; steps--) yield steps * step;
}

function digestOf(rules: string, byStore: ReturnType<typeof rulesByStore>, changesKeepMs: number | undefined): string {
  const text = JSON.stringify([rules, byStore, changesKeepMs]);
  return createHash('sha256').update(text).digest('hex').slice(0, 8);
}
