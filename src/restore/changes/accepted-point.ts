/** Keeps a restore or an export from taking the data of a cluster that nobody has accepted, unless its backup is named. */
import { acceptedBackups } from '../../catalog/choice.ts';
import { acceptedAlternativeTo, type Point, unacceptedError } from '../../catalog/latest-checks.ts';
import type { Catalog } from '../../catalog/types.ts';
import { WardenError } from '../../errors.ts';
import type { BackupSelector } from '../choose-backup.ts';
import { chooseRecoveryPoint, type ChooseRecoveryPointOptions, type ChosenRecoveryPoint } from './recovery-point-choice.ts';

/**
 * The refusal repeats the choice in the accepted cluster, because its newest backup alone would lack the change log.
 * @throws WardenError `refused`
 */
export async function requireAcceptedPoint(
  catalog: Catalog,
  selector: BackupSelector,
  chosen: ChosenRecoveryPoint,
  options: ChooseRecoveryPointOptions,
): Promise<void> {
  const newestAccepted = acceptedAlternativeTo(chosen.backup, catalog);
  if (newestAccepted === undefined) return;
  const accepted = { ...catalog, backups: acceptedBackups(catalog) };
  const alternative = await chooseRecoveryPoint(accepted, selector, { ...options, note: undefined }).then(pointOf, (error: unknown) => {
    options.signal.throwIfAborted();
    if (!(error instanceof WardenError)) throw error;
    return { backup: newestAccepted };
  });
  throw unacceptedError(pointOf(chosen), alternative, options.rerun ?? options.command);
}

function pointOf({ backup, recoveryPoint, revision }: ChosenRecoveryPoint): Point {
  return { backup, revision: recoveryPoint?.revision ?? revision };
}
