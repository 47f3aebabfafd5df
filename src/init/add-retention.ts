/** Sets the retention rules if the operator gave none. They fit each disk, and remove no backup that is already stored. */
import { loadCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import { meanGapMs } from '../config/formats/cron.ts';
import type { StoreConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import { optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import type { KeepRules } from '../retention/types.ts';
import type { Draft } from './draft.ts';
import { type RulesByStore, rulesThatKeepHistory, requireKeptHistory } from './kept-history.ts';
import { CHOICES, type RetentionChoice, retentionFor, type EarlierChoices } from './retention-choices.ts';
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
