/** Finds the keys that `--only` and `--without` leave out, while the operator can still cancel. The build only counts them. */
import type { JobContext } from '../../context.ts';
import { count } from '../../util/plural.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { hasPrefixes, isWanted } from '../build/database/records.ts';
import { KeySample } from '../build/key-sample.ts';
import { hasKeysOutsideDatabase } from '../prepare/leases.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { ADVISORY_SEARCH_MS, readSourceKeys } from '../prepare/source-keys.ts';

const MAX_LEFT_OUT_NAMES = 5;

/** @throws only when the signal aborts */
export async function findLeftOutNotes(
  options: Pick<RestoreOptions, 'source' | 'store'>,
  { request: { source, content }, chosen, survivor }: PreparedRestore,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<string[]> {
  if (!hasPrefixes(content)) return [];
  const signal = abortAfter(ADVISORY_SEARCH_MS, context.signal);
  const leftOut = new KeySample(MAX_LEFT_OUT_NAMES);
  try {
    for await (const { key } of readSourceKeys(options, { source, chosen, revision: content.revision }, inputs, { ...context, signal }))
      if (!isWanted(key, content)) leftOut.add(key);
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error }, 'could not search the keys of the data');
    return [];
  }
  if (leftOut.size === 0) return [];
  const isEstimate = survivor !== undefined && hasKeysOutsideDatabase(survivor);
  return [`the prefixes leave out ${isEstimate ? 'about ' : ''}${count(leftOut.size, 'key')}: ${leftOut.text()}`];
}
