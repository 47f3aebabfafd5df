/** Chooses retention rules whose backups fit on the disk, which etcd often shares, and recognizes an earlier choice. */
import { isDeepStrictEqual } from 'node:util';
import { keptCountOf } from '../retention/forecast.ts';
import { NO_RULES, optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import { describePolicy } from '../retention/rules.ts';
import type { KeepRules } from '../retention/types.ts';
import { formatBytes, formatDuration, HOUR_MS } from '../util/units.ts';
import { optionsIn, recordOf } from './config-text.ts';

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

/**
 * What an earlier `init` chose by measuring the cluster and the disks. These change, but the same command must write the
 * same configuration. A file that differs in anything else is still refused.
 */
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
