/**
 * Reads what an earlier `init` chose by measuring the cluster and the disks. These change, but the same command must
 * write the same configuration. A file that differs in anything else is still refused.
 */
import type { KeepRules } from '../retention/types.ts';
import { optionsIn, recordOf } from './config-text.ts';
import { choiceWith } from './retention.ts';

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
