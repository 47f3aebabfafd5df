/** Suggests which backups to try when a backup is damaged. */
import type { Backup } from '../catalog/types.ts';
import { provesDamage, WardenError } from '../errors.ts';
import { ChangesError } from './changes/recovery-point.ts';
import type { Substitute } from './changes/recovery-point-choice.ts';
import { olderBackupsHint } from './choose-backup.ts';

/**
 * @param older from {@link ChosenBackup}
 * @param substitute an older backup plus the change log, which loses less data than an older backup alone
 * @returns the error unchanged, unless it proves damage and an alternative exists
 */
export function withFallbackHint(error: unknown, older: readonly Backup[], substitute?: Substitute): unknown {
  const hint =
    substitute === undefined
      ? olderBackupsHint(older)
      : `rerun the command with \`${substitute.id} --revision ${substitute.revision}\` instead of --latest, --at or this ID: this restores an older backup and replays the change log on top of it`;
  if (!(error instanceof WardenError) || error instanceof ChangesError || !provesDamage(error.code) || hint === undefined) return error;
  return new WardenError(error.code, error.message, { hint, cause: error });
}
