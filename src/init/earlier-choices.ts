/**
 * Reads what an earlier `init` chose by measuring the cluster and the disks. These change, but the same command must
 * write the same configuration. A file that differs in anything else is still refused.
 */
import { parse } from 'yaml';
import { readText } from '../platform/instances/files.ts';
import { orUndefined } from '../util/fallback.ts';
import { isRecord } from '../util/values.ts';
import { isExample } from './packaged-files.ts';
import { isRetentionChoice, type RetentionChoice } from './retention.ts';

export interface EarlierChoices {
  readonly endpoints: readonly string[];
  /** Undefined if the rules are none that `init` chooses. */
  readonly retention: RetentionChoice['options'] | undefined;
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
  const file = orUndefined((): unknown => parse(text, { logLevel: 'error' }));
  const clusters = recordOf(recordOf(file)['clusters']);
  const { endpoints, retention, drill } = recordOf(Object.values(clusters)[0]);
  if (!Array.isArray(endpoints)) return undefined;
  const keepRules = Object.fromEntries(Object.entries(recordOf(retention)).filter(([name]) => name.startsWith('keep')));
  return {
    endpoints: endpoints.map(String),
    retention: isRetentionChoice(keepRules) ? keepRules : undefined,
    hasDrills: recordOf(drill)['schedule'] !== 'off',
  };
}

function recordOf(value: unknown): Record<string, unknown> {
  return isRecord(value) ? value : {};
}
