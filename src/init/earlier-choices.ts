/**
 * Reads what an earlier `init` chose by measuring the cluster and the disks. These change, but the same command must
 * write the same configuration. A file that differs in anything else is still refused.
 */
import { parse } from 'yaml';
import { readText } from '../platform/instances/files.ts';
import type { KeepRules } from '../retention/types.ts';
import { orUndefined } from '../util/fallback.ts';
import { isRecord } from '../util/values.ts';
import { isExample } from './packaged-files.ts';
import { choiceWith } from './retention.ts';

export interface EarlierChoices {
  readonly endpoints: readonly string[];
  /** Undefined if the rules are none that `init` chooses. */
  readonly retention: KeepRules | undefined;
  /** The same for each store, by its name. */
  readonly storeRetention: ReadonlyMap<string, KeepRules | undefined>;
  readonly hasDrills: boolean;
}

/** @returns undefined if there is no file, or only the packaged example */
export async function readEarlierChoices(path: string): Promise<EarlierChoices | undefined> {
  const text = await readText(path);
  if (text === undefined || (await isExample(path))) return undefined;
  return earlierChoicesOf(text);
}

/** @returns undefined if the text is no configuration with endpoints */
function earlierChoicesOf(text: string): EarlierChoices | undefined {
  const file = orUndefined((): unknown => parse(text, { logLevel: 'error', uniqueKeys: false }));
  const clusters = recordOf(recordOf(file)['clusters']);
  const { endpoints, retention, drill } = recordOf(Object.values(clusters)[0]);
  if (!Array.isArray(endpoints)) return undefined;
  const stores = Object.entries(recordOf(recordOf(file)['stores']));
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

function recordOf(value: unknown): Record<string, unknown> {
  return isRecord(value) ? value : {};
}
