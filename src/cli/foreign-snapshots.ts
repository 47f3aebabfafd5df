/** Tells an operator who finds no backups what the stores hold instead. */
import { WardenError } from '../errors.ts';
import { findForeignSnapshotsHint } from '../inspect/foreign-snapshots.ts';
import type { Store } from '../store/types.ts';
import type { Invocation } from './command.ts';
import { printNote } from './output/terminal.ts';

export async function noteForeignSnapshots({ context, output }: Invocation, stores: readonly Store[]): Promise<void> {
  const hint = await findForeignSnapshotsHint(stores, context.signal);
  if (hint !== undefined) printNote(output, hint);
}

/** Replaces the hint of an error that says that there are no backups. Returns other errors unchanged. */
export async function withForeignHint(error: unknown, { context }: Invocation, stores: readonly Store[]): Promise<unknown> {
  if (!(error instanceof WardenError) || error.code !== 'nothing-found') return error;
  const hint = await findForeignSnapshotsHint(stores, context.signal);
  return hint === undefined ? error : new WardenError(error.code, error.message, { hint });
}
