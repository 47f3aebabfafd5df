/** Tells where the newest backup of `verify` or `status` is not the one that `restore --latest` takes. Pure. */
import { defectOf, newestFor } from './choice.ts';
import { dataLossOf } from './generations/emptied.ts';
import { acceptedAlternativeTo } from './latest-checks.ts';
import type { Backup, Catalog } from './types.ts';
import { discreditedAfter, unsignedAfter } from './unsigned-marks.ts';

export interface OtherRestoreChoice {
  /** The backup that `restore --latest` takes. Undefined if it refuses. */
  readonly id: string | undefined;
  readonly message: string;
}

/** @returns undefined if `restore --latest` takes this backup */
export function otherRestoreChoiceOf(
  catalog: Pick<Catalog, 'backups' | 'cluster' | 'generations' | 'discreditedIds' | 'anomalies' | 'trust'>,
  backup: Backup,
): OtherRestoreChoice | undefined {
  const loss = dataLossOf(catalog, newestFor('data-loss', catalog.backups));
  if (loss !== undefined) {
    const message = `\`restore --latest\` would refuse, because ${loss.emptied.id} is emptied: it lacks the data of ${loss.lastWithData.id}`;
    return { id: undefined, message };
  }

  const chosen = newestFor('restore', catalog.backups);
  const unsigned = chosen && unsignedAfter(catalog, { id: chosen.id });
  if (unsigned !== undefined) {
    const message = `\`restore --latest\` would refuse, because ${unsigned} is newer, but no trusted key has signed it`;
    return { id: undefined, message };
  }
  const discredited = chosen && discreditedAfter(catalog, { id: chosen.id });
  if (discredited !== undefined) {
    const message = `\`restore --latest\` would refuse, because only an unsigned record speaks against ${discredited.id}`;
    return { id: undefined, message };
  }
  const accepted = chosen && acceptedAlternativeTo(chosen, catalog);
  if (chosen !== undefined && accepted !== undefined) {
    const message = `\`restore --latest\` would refuse, because ${chosen.id} may be of a different cluster than ${accepted.id}`;
    return { id: undefined, message };
  }
  if (chosen?.id === backup.id) return undefined;
  const reason = defectOf(backup) ?? 'it is older';
  if (chosen === undefined)
    return { id: undefined, message: `\`restore --latest\` would refuse. It does not take ${backup.id}: ${reason}` };
  return { id: chosen.id, message: `\`restore --latest\` would take ${chosen.id}, and not ${backup.id}: ${reason}` };
}
