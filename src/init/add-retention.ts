/** Sets the retention rules if the operator gave none. They fit each disk, and remove no backup that is already stored. */
import { isDeepStrictEqual } from 'node:util';
import { coversRecordedRules, rulesDigestOf } from '../backup/cleanup/rules-digest.ts';
import { backupsOfCluster } from '../catalog/generations/owner.ts';
import { loadCatalog } from '../catalog/load.ts';
import { retentionView } from '../catalog/retention-view.ts';
import type { Catalog } from '../catalog/types.ts';
import { meanGapMs } from '../config/formats/cron.ts';
import type { ClusterConfig, StoreConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import { refused, type WardenError } from '../errors.ts';
import { keptCountOf } from '../retention/forecast.ts';
import { flagsOf, NO_RULES, optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import { describePolicy, reasonsByRule } from '../retention/rules.ts';
import { longestKeptMs, policyOn, wantedBackups } from '../retention/apply.ts';
import type { ClusterPolicy, KeepRules, RetentionBackup, RetentionPolicy } from '../retention/types.ts';
import { count } from '../util/words.ts';
import { DAY_MS, formatBytes, formatDuration, HOUR_MS } from '../util/units.ts';
import { optionsIn, recordOf } from './config-text.ts';
import type { Draft } from './draft.ts';
import { findInExistingStores } from './stores.ts';

/**
 * @returns warnings
 * @throws WardenError `refused` if the operator must choose the rules
 */
export async function addRetention(
  draft: Draft,
  databaseBytes: number,
  earlier: EarlierChoices | undefined,
  context: JobContext,
): Promise<string[]> {
  const { config, now } = context;
  const cluster = config.clusters[draft.cluster]!;
  const ruleOptions = keepNamesOf(cluster.retention).map((name) => `retention.${name.replace(/Ms$/, '')}`);
  const isGiven = ruleOptions.some((option) => draft.has(draft.option(option)));
  const isInherited = ruleOptions.some((option) => draft.inherits(option));

  const intervalMs = meanGapMs(cluster.backup.schedule.cron, now());
  const fitting = new Map<string, RetentionChoice>();
  const withOwnRules = Object.values(config.stores).filter(({ retention = {} }) => keepNamesOf(retention).length > 0);
  const others = Object.values(config.stores).filter((store) => !withOwnRules.includes(store));
  if (!isGiven && !isInherited)
    for (const store of others) fitting.set(store.name, retentionFor(databaseBytes, await readRoom(store), intervalMs));

  const warnings =
    draft.existing === undefined
      ? await addRulesByStore(draft, fitting, earlier, context)
      : await addRulesOfCluster(draft, fitting, earlier, context);
  // The file has these rules for other clusters, so nobody has chosen them for the backups that are stored under this name.
  const unchosen = [...withOwnRules, ...(isInherited && !isGiven ? others : [])].map(({ name }) => name);
  if (unchosen.length > 0 && earlier === undefined)
    requireKeptHistory(unchosen, await readCatalogs(draft.cluster, context), draft.load().config.clusters[draft.cluster]!, now().getTime());
  return warnings;
}

function keepNamesOf(retention: object): string[] {
  return Object.keys(retention).filter((name) => name.startsWith('keep'));
}

type Fitting = ReadonlyMap<string, RetentionChoice>;

/** Rules of a store would also apply to the other clusters, so the cluster gets one set that fits all of its stores. */
async function addRulesOfCluster(
  draft: Draft,
  fitting: Fitting,
  earlier: EarlierChoices | undefined,
  context: JobContext,
): Promise<string[]> {
  if (fitting.size === 0) return [];
  const choices = [...fitting.values()];
  const shortest = CHOICES.findLast((each) => choices.some(({ rules }) => rules === each))!;
  const wanted = new Map(Array.from(fitting.keys(), (store) => [store, earlier?.retention ?? shortest]));
  const chosen = earlier === undefined ? await keepingHistory(wanted, draft, context) : wanted;
  const longest = CHOICES.find((each) => [...chosen.values()].includes(each))!;
  setRules(draft, draft.option('retention'), longest);
  return warningsOf(fitting, () => longest);
}

async function addRulesByStore(
  draft: Draft,
  fitting: Fitting,
  earlier: EarlierChoices | undefined,
  context: JobContext,
): Promise<string[]> {
  if (fitting.size === 0) return [];
  const common = commonRulesOf(earlier?.retention, [...fitting.values()]);
  let chosen: RulesByStore;
  if (earlier === undefined) {
    const wanted = new Map(Array.from(fitting, ([store, { rules }]) => [store, rules]));
    chosen = await keepingHistory(wanted, draft, context);
  } else {
    // By a later run, the backups themselves have taken free space.
    chosen = new Map(Array.from(fitting.keys(), (store) => [store, earlier.storeRetention.get(store) ?? common]));
  }

  setRules(draft, draft.option('retention'), common);
  for (const [store, rules] of chosen) if (rules !== common) setRules(draft, `stores.${store}.retention`, rules);
  return warningsOf(fitting, (store) => chosen.get(store));
}

async function keepingHistory(wanted: RulesByStore, { cluster }: Draft, context: JobContext): Promise<RulesByStore> {
  return rulesThatKeepHistory(wanted, await readCatalogs(cluster, context), context.config.clusters[cluster]!, context.now().getTime());
}

function warningsOf(fitting: Fitting, chosenFor: (store: string) => KeepRules | undefined): string[] {
  const shortened = [...fitting].filter(([store, { rules }]) => rules === chosenFor(store));
  return shortened.flatMap(([store, { warning }]) => (warning === undefined ? [] : `store ${store}: ${warning}`));
}

/**
 * An older `init` may have shortened the rules of the whole cluster. Rules that are shorter than any disk requires came from
 * flags or an edit instead, so this command does not repeat them.
 */
function commonRulesOf(earlier: KeepRules | undefined, fitting: readonly RetentionChoice[]): KeepRules {
  if (earlier === undefined) return RECOMMENDED;
  const isRequired = fitting.some(({ rules }) => CHOICES.indexOf(rules) >= CHOICES.indexOf(earlier));
  return isRequired ? earlier : RECOMMENDED;
}

async function readRoom(store: StoreConfig): Promise<number> {
  return store.type === 'local' ? ((await readNearestFreeBytes(store.path)) ?? Infinity) : Infinity;
}

/** A directory that is closed to root has a catalog of its own. */
async function readCatalogs(cluster: string, given: JobContext): Promise<Catalog[]> {
  const catalogs: Catalog[] = [];
  await findInExistingStores(given, async (stores, context) => {
    const catalog = await loadCatalog(stores, cluster, context);
    const [unlisted] = catalog.unreachable;
    if (unlisted !== undefined) throw unlisted.error;
    catalogs.push(catalog);
  });
  return catalogs;
}

function setRules(draft: Draft, section: string, rules: KeepRules): void {
  for (const [name, value] of Object.entries(optionsOf(rules))) draft.set(`${section}.${name}`, value);
}

// Keeps the rules that `init` chooses from removing backups that other rules have kept. Pure.

type RulesByStore = ReadonlyMap<string, KeepRules>;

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
function requireKeptHistory(stores: readonly string[], catalogs: readonly Catalog[], settings: Settings, nowMs: number): void {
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

// Chooses retention rules whose backups fit on the disk, which etcd often shares. Reads what an earlier `init` chose.

const SMALLEST: KeepRules = { ...NO_RULES, keepLast: 3, keepDaily: 2 };
/** Longest first. */
export const CHOICES: readonly KeepRules[] = [
  RECOMMENDED,
  { ...NO_RULES, keepWithinMs: 26 * HOUR_MS, keepDaily: 7, keepWeekly: 4 },
  { ...NO_RULES, keepWithinMs: 6 * HOUR_MS, keepDaily: 7, keepWeekly: 4 },
  { ...NO_RULES, keepLast: 3, keepDaily: 7 },
  SMALLEST,
];

export interface RetentionChoice {
  readonly rules: KeepRules;
  /** Set if the recommended rules do not fit. */
  readonly warning?: string;
}

/** Returns the rules that `retentionFor()` chooses for some size of the disk, if they have these options. */
function choiceWith(options: unknown): KeepRules | undefined {
  return CHOICES.find((rules) => isDeepStrictEqual(optionsOf(rules), options));
}

/**
 * Backups may take half of the free space; etcd and drills need the rest. Each counts with the size of the database,
 * so what compression saves is the room for growth.
 * @param freeBytes Infinity for an object store
 */
export function retentionFor(databaseBytes: number, freeBytes: number, intervalMs = HOUR_MS): RetentionChoice {
  // Pruning runs after the next backup has been stored.
  const neededBytesOf = (rules: KeepRules): number => 2 * (keptCountOf(rules, intervalMs) + 1) * databaseBytes;
  const fits = (rules: KeepRules): boolean => neededBytesOf(rules) <= freeBytes;
  const rules = CHOICES.find(fits) ?? SMALLEST;
  if (rules === RECOMMENDED) return { rules };
  const limit = rules.keepWithinMs > 0 ? formatDuration(rules.keepWithinMs) : `${rules.keepLast} more backups`;
  const sentences = [
    `the disk is too small for the recommended retention: a database of ${formatBytes(databaseBytes)} needs ${formatBytes(neededBytesOf(RECOMMENDED))}, and the store has ${formatBytes(freeBytes)} free`,
    `Instead, this store keeps ${keptCountOf(rules, intervalMs)} backups (${describePolicy(rules)})${fits(rules) ? '' : ', and even these may fill the disk'}`,
    `The last backup before a mistake can be removed after ${limit}`,
  ];
  return { rules, warning: sentences.join('. ') };
}

// Reads what an earlier `init` chose by measuring the cluster and the disks. These change, but the same command must
// write the same configuration. A file that differs in anything else is still refused.

export interface EarlierChoices {
  readonly endpoints: readonly string[];
  /** Undefined if the rules are none that `init` chooses. */
  readonly retention: KeepRules | undefined;
  /** The same for each store, by its name. */
  readonly storeRetention: ReadonlyMap<string, KeepRules | undefined>;
  readonly hasDrills: boolean;
}

/** @returns undefined unless the file has this cluster */
export function earlierChoicesOf(text: string, cluster: string): EarlierChoices | undefined {
  const file = optionsIn(text);
  const { endpoints, retention, drill } = recordOf(recordOf(file['clusters'])[cluster]);
  if (!Array.isArray(endpoints)) return undefined;
  const stores = Object.entries(recordOf(file['stores']));
  return {
    endpoints: endpoints.map(String),
    retention: choiceIn(retention),
    storeRetention: new Map(stores.map(([name, store]) => [name, choiceIn(recordOf(store)['retention'])])),
    hasDrills: recordOf(drill)['schedule'] !== 'off',
  };
}

function choiceIn(retention: unknown): KeepRules | undefined {
  const keepOptions = Object.entries(recordOf(retention)).filter(([name]) => name.startsWith('keep'));
  return choiceWith(Object.fromEntries(keepOptions));
}
