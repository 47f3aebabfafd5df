/** Sets the retention rules if the operator gave none. They fit each disk, and remove no backup that is already stored. */
import { loadCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import { meanGapMs } from '../config/formats/cron.ts';
import type { StoreConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import type { KeepRules } from '../retention/types.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import type { Draft } from './draft.ts';
import type { EarlierChoices } from './earlier-choices.ts';
import { CHOICES, type RetentionChoice, retentionFor } from './retention.ts';
import { type RulesByStore, rulesThatKeepHistory } from './stored-history.ts';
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
  const keepOptions = Object.keys(cluster.retention).filter((name) => name.startsWith('keep'));
  const isGiven = keepOptions.some((name) => draft.has(draft.option(`retention.${name.replace(/Ms$/, '')}`)));
  if (isGiven) return [];

  const intervalMs = meanGapMs(cluster.backup.schedule.cron, now());
  const fitting = new Map<string, RetentionChoice>();
  for (const store of Object.values(config.stores)) fitting.set(store.name, retentionFor(databaseBytes, await readRoom(store), intervalMs));

  const common = commonRulesOf(earlier?.retention, [...fitting.values()]);
  let chosen: RulesByStore;
  if (earlier === undefined) {
    const wanted = new Map(Array.from(fitting, ([store, { rules }]) => [store, rules]));
    chosen = rulesThatKeepHistory(wanted, await readCatalogs(draft.cluster, context), cluster, now().getTime());
  } else {
    // By a later run, the backups themselves have taken free space.
    chosen = new Map(Array.from(fitting.keys(), (store) => [store, earlier.storeRetention.get(store) ?? common]));
  }

  setRules(draft, draft.option('retention'), common);
  for (const [store, rules] of chosen) if (rules !== common) setRules(draft, `stores.${store}.retention`, rules);
  const shortened = [...fitting].filter(([store, { rules }]) => rules === chosen.get(store));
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
