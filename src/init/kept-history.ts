/** Keeps the rules that `init` chooses from removing backups that other rules have kept. Pure. */
import { coversRecordedRules, rulesDigestOf } from '../backup/cleanup/rules-digest.ts';
import { backupsOfCluster } from '../catalog/generations/owner.ts';
import { retentionView } from '../catalog/retention-view.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import { refused, type WardenError } from '../errors.ts';
import { longestKeptMs, policyOn, wantedBackups } from '../retention/apply.ts';
import { flagsOf, NO_RULES, RECOMMENDED } from '../retention/recommended.ts';
import { describePolicy, reasonsByRule } from '../retention/rules.ts';
import type { ClusterPolicy, KeepRules, RetentionBackup, RetentionPolicy } from '../retention/types.ts';
import { DAY_MS } from '../util/units.ts';
import { count } from '../util/words.ts';
import { CHOICES } from './retention-choices.ts';

export type RulesByStore = ReadonlyMap<string, KeepRules>;

type Settings = Pick<ClusterConfig, 'retention' | 'changes'>;

/** The backups of one store, with the one that `init` is about to take. */
interface StoredHistory {
  readonly store: string;
  readonly view: ReturnType<typeof retentionView>;
  readonly next: RetentionBackup;
}

/**
 * @param wanted the rules that fit each store
 * @returns these rules, or longer ones that an earlier `init` chose for the same stores
 * @throws WardenError `refused` if stored backups would be removed
 */
export function rulesThatKeepHistory(wanted: RulesByStore, catalogs: readonly Catalog[], settings: Settings, nowMs: number): RulesByStore {
  const chosen = new Map(wanted);
  const policyOf = (rules: KeepRules): RetentionPolicy => ({ ...settings.retention, ...rules });
  const unknown: StoredHistory[] = [];
  for (const catalog of catalogs) {
    for (const [store, rules] of wanted) {
      const history = historyOf(catalog, store, nowMs);
      if (history === undefined) continue;
      // Under the rules that took them, backups only expire as they did before.
      const scheduled = scheduledBackupsOn(catalog, store);
      const recorded = recordedChoiceOf(scheduled, [...wanted.keys()], settings)?.get(store);
      if (recorded !== undefined) chosen.set(store, longerOf(rules, recorded));
      else if (!coversRecordedRules(scheduled, policyOf(rules), settings.changes.keepMs)) unknown.push(history);
    }
  }
  const endangered = unknown.find((history) => lostBy(policyOf(wanted.get(history.store)!), history).length > 0);
  if (endangered === undefined) return chosen;
  const keepingAll = unknown.reduce((policy, history) => widened(policy, history), policyOf(RECOMMENDED));
  throw refusalOf(endangered, policyOf(wanted.get(endangered.store)!), keepingAll);
}

/**
 * For rules that `init` cannot choose.
 * @throws WardenError `refused` if they would remove stored backups
 */
export function requireKeptHistory(stores: readonly string[], catalogs: readonly Catalog[], settings: Settings, nowMs: number): void {
  for (const catalog of catalogs) {
    for (const store of stores) {
      const history = historyOf(catalog, store, nowMs);
      const policy = policyOn(settings.retention, store);
      if (history === undefined || lostBy(policy, history).length === 0) continue;
      if (coversRecordedRules(scheduledBackupsOn(catalog, store), settings.retention, settings.changes.keepMs)) continue;
      const { message, hint } = refusalOf(history, policy, widened(policy, history));
      throw refused(message, `${hint}. If the store has keep rules of its own, change those instead, or choose another --cluster`);
    }
  }
}

function historyOf(catalog: Catalog, store: string, nowMs: number): StoredHistory | undefined {
  const view = retentionView(catalog, store);
  const newest = view.backups.at(-1);
  if (newest === undefined) return undefined;
  return { store, view, next: { id: 'next', timeMs: nowMs, generationId: newest.generationId, verified: true, suspect: false } };
}

/** More backups without rules than these are a schedule that keeps everything. */
const MAX_MANUAL_BACKUPS = 3;
const KEEP_ALL_DIGEST = rulesDigestOf({ ...NO_RULES, timeZone: 'UTC', maxRemovals: 0 }, undefined);

/** Leaves out the last backups if they were taken without rules, as by a recovery on a host without a configuration. */
function scheduledBackupsOn(catalog: Catalog, store: string): Catalog {
  const backups = catalog.backups.filter(({ copies }) => copies.some((copy) => copy.store === store && copy.manifest === 'present'));
  const end = backups.findLastIndex(({ manifest }) => manifest.retention !== KEEP_ALL_DIGEST) + 1;
  return { ...catalog, backups: backups.length - end > MAX_MANUAL_BACKUPS ? backups : backups.slice(0, end) };
}

function longerOf(a: KeepRules, b: KeepRules): KeepRules {
  return CHOICES.indexOf(a) <= CHOICES.indexOf(b) ? a : b;
}

/** A manifest has only a digest of its rules, so this tries what `init` chooses. */
function recordedChoiceOf(catalog: Catalog, stores: readonly string[], { retention, changes }: Settings): RulesByStore | undefined {
  const digest = backupsOfCluster(catalog, undefined).at(-1)?.manifest.retention;
  if (digest === undefined) return undefined;
  const matches = (policy: ClusterPolicy): boolean =>
    [changes.keepMs, undefined].some((keepMs) => rulesDigestOf(policy, keepMs) === digest);
  const common = CHOICES.find((rules) => matches({ ...retention, ...rules }));
  if (common !== undefined) return new Map(stores.map((store) => [store, common]));
  return combinationsOf(stores).find((byStore) => {
    const policies = Array.from(byStore, ([store, rules]) => [store, { ...retention, ...rules }] as const);
    return matches({ ...retention, ...RECOMMENDED, stores: Object.fromEntries(policies) });
  });
}

/** Each store multiplies the search by five. */
const MAX_SEARCHED_STORES = 5;

function combinationsOf([store, ...others]: readonly string[]): RulesByStore[] {
  if (store === undefined) return [new Map()];
  if (others.length >= MAX_SEARCHED_STORES) return [];
  return combinationsOf(others).flatMap((rest) => CHOICES.map((rules) => new Map([[store, rules], ...rest])));
}

/**
 * Returns what the first prune removes, and what is older than the rules reach. A rule counts only periods that have a
 * backup, so `keepDaily: 7` keeps five yearly backups today, and none of them in a week.
 */
function lostBy(policy: RetentionPolicy, { view, next }: StoredHistory): RetentionBackup[] {
  const kept = wantedBackups({ ...view, backups: [...view.backups, next], policy });
  const isPinned = ({ id, undated }: RetentionBackup): boolean => undated === true || view.pins.some((pin) => pin.id === id);
  const isDisplacedSoon = (backup: RetentionBackup): boolean =>
    backup.generationId === next.generationId && !isPinned(backup) && next.timeMs - backup.timeMs > longestKeptMs(policy);
  return view.backups.filter((backup) => !kept.has(backup.id) || isDisplacedSoon(backup));
}

/** Coarsest first, each with its shortest period. */
const CALENDAR_RULES = [
  ['keepMonthly', 30 * DAY_MS],
  ['keepWeekly', 7 * DAY_MS],
  ['keepDaily', DAY_MS],
] as const;

/** For each lost backup, extends the coarsest rule that selects it back to its time. That keeps the fewest future backups. */
function widened(policy: RetentionPolicy, history: StoredHistory): RetentionPolicy {
  const { view, next } = history;
  const newestFirst = [...view.backups, next].toSorted((a, b) => b.timeMs - a.timeMs);
  const selections = CALENDAR_RULES.map(([rule, periodMs]) => {
    const reasons = reasonsByRule(newestFirst, { ...policy, ...NO_RULES, [rule]: Infinity });
    return { rule, periodMs, reasons };
  });
  const wider = { ...policy };
  for (const { id, timeMs } of lostBy(policy, history)) {
    // The first and the last period may be partial.
    const periodsSince = (periodMs: number): number => Math.ceil((next.timeMs - timeMs) / periodMs) + 1;
    const selection = selections.find(({ reasons }) => reasons.get(id)!.length > 0);
    if (selection === undefined) wider.keepWithinMs = Math.max(wider.keepWithinMs, periodsSince(DAY_MS) * DAY_MS);
    else wider[selection.rule] = Math.max(wider[selection.rule], periodsSince(selection.periodMs));
  }
  return wider;
}

function refusalOf(history: StoredHistory, policy: RetentionPolicy, keepingAll: KeepRules): WardenError {
  const lost = lostBy(policy, history);
  const share = `${lost.length} of the ${count(history.view.backups.length, 'backup')}`;
  return refused(
    `the default retention (${describePolicy(policy)}) would remove ${share} in store ${history.store}, starting with ${lost[0]!.id}`,
    `add the --keep-* flags that these backups were taken with. To keep all of them, add \`${flagsOf(keepingAll)}\`. To let them go, add \`${flagsOf(policy)}\``,
  );
}
