/** Shows what a restore would undo. Nothing is changed. */
import type { JobContext } from '../../context.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import type { Preview, PreviewInputs } from '../preview/preview.ts';
import { v2WarningsOf } from '../prepare/v2-data.ts';
import { findLeftOutNotes } from './left-out-keys.ts';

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
    return await previewPrepared(prepared, inputs, { ...preview, store: options.store }, context);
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
