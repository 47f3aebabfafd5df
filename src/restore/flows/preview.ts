/** Shows what a restore would undo, and which data it would leave out. Nothing is changed. */
import type { JobContext } from '../../context.ts';
import { count } from '../../util/words.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { KeySample } from '../build/database/omitted-keys.ts';
import { hasPrefixes, isWanted } from '../build/database/records.ts';
import { hasKeysOutsideDatabase } from '../prepare/leases.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import { ADVISORY_SEARCH_MS, readSourceKeys } from '../prepare/source-keys.ts';
import type { Preview, PreviewInputs } from '../preview/preview.ts';
import { previewLogins } from './logins.ts';

export type PreviewOptions = Pick<PreviewInputs, 'keyPrefix' | 'names' | 'timeoutMs'>;

export async function runPreview(
  options: RestoreOptions,
  inputs: RestoreInputs,
  { note, ...preview }: PreviewOptions & { readonly note: (text: string) => void },
  context: JobContext,
): Promise<Preview> {
  const prepared = await prepareRestore(options, inputs, context);
  try {
    const leftOutNotes = await findLeftOutNotes(options, prepared, inputs, context);
    const warnings = [...prepared.warnings, ...v2WarningsOf(prepared), ...prepared.leases.notes, ...prepared.leases.warnings];
    for (const text of [...(prepared.chosen?.notes ?? []), ...warnings, ...leftOutNotes]) note(text);
    const ofKeys = await previewPrepared(prepared, inputs, { ...preview, store: options.store }, context);
    return { ...ofKeys, logins: await previewLogins(prepared, inputs, context) };
  } finally {
    await prepared.close();
  }
}

export async function previewPrepared(
  prepared: PreparedRestore,
  inputs: RestoreInputs,
  options: PreviewOptions & Pick<RestoreOptions, 'store'>,
  context: JobContext,
): Promise<Preview> {
  const { previewRestore } = await import('../preview/preview.ts');
  return previewRestore(prepared, { ...inputs, changeStores: inputs.changeStores ?? inputs.stores, ...options }, context);
}

// Finds the keys that `--only` and `--without` leave out, while the operator can still cancel. The build only counts them.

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

// A snapshot has no data of the v2 API. The manifest of a backup records whether the cluster had any.

const V2_WARNING =
  'the cluster had data of the v2 API, which no backup contains, so the restored cluster lacks it. Save it from an old member: `curl ENDPOINT/v2/keys?recursive=true`';

export function lacksV2Data({ request }: PreparedRestore): boolean {
  const warnings = request.source.backup?.manifest.warnings ?? [];
  return warnings.some(({ code }) => code === 'v2-data-not-backed-up');
}

export function v2WarningsOf(prepared: PreparedRestore): string[] {
  return lacksV2Data(prepared) ? [V2_WARNING] : [];
}
