/** Tells an operator who looks for backups about deleted ones that a store still keeps, and about snapshots of other tools. */
import { findHiddenBackups, type HiddenBackups, hiddenText, recoveryCommands, searchHiddenDuring } from '../catalog/hidden-backups.ts';
import type { Catalog } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { findForeignSnapshotsHint } from '../inspect/foreign-snapshots.ts';
import type { Store } from '../store/types.ts';
import type { Invocation } from './command.ts';
import { printNote } from './output/terminal.ts';

/** @param catalog undefined if the stores show no cluster */
export async function findHidden(
  { context }: Invocation,
  stores: readonly Store[],
  catalog: Pick<Catalog, 'cluster' | 'unreachable'> | undefined,
): Promise<readonly HiddenBackups[]> {
  const reachable = stores.filter(({ name }) => catalog?.unreachable.some(({ store }) => store === name) !== true);
  return (await findHiddenBackups(reachable, catalog?.cluster, context.signal)).hidden;
}

export async function withHiddenWarnings(
  invocation: Invocation,
  { stores, cluster }: { readonly stores: readonly Store[]; readonly cluster: string },
  loadCatalog: () => Promise<Catalog>,
): Promise<Catalog> {
  const found = await searchHiddenDuring(loadCatalog(), stores, cluster, invocation.context.signal);
  for (const hidden of found.hidden) {
    const isShown = invocation.context.config.includeDeleted === true && hidden.undelete.length === 0;
    if (!isShown) printNote(invocation.output, `${hiddenText(hidden)}; ${recoveryHint(hidden)}`, 'warning');
  }
  return found.catalog;
}

/** Corrects an error that says that there are no backups. Returns other errors unchanged. */
export async function withHiddenHint(error: unknown, invocation: Invocation, stores: readonly Store[]): Promise<unknown> {
  if (!(error instanceof WardenError) || error.code !== 'nothing-found') return error;
  const [hidden] = await findHidden(invocation, stores, undefined);
  return hidden === undefined ? error : new WardenError(error.code, hiddenText(hidden), { hint: recoveryHint(hidden), cause: error });
}

function recoveryHint(hidden: HiddenBackups): string {
  return `to restore it, run ${recoveryCommands(hidden)
    .map((line) => `\`${line}\``)
    .join(', then ')}`;
}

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
