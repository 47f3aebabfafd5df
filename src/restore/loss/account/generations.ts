/** Chooses the generations of backups that an account has to cover. */

interface Standing {
  readonly accepted: boolean;
  /** Its newest backup came after the last acceptance, so the operator has not seen those writes. */
  readonly hasUnseenBackup?: boolean;
}

/**
 * Accepting a generation gives up the earlier ones, as far as the operator saw them. So the last accepted generation
 * still counts, even after a cluster that was rolled back has taken newer backups.
 * @param generations oldest first
 */
export function openGenerationsOf<Generation extends Standing>(generations: readonly Generation[]): Generation[] {
  const lastAccepted = generations.findLastIndex(({ accepted }) => accepted);
  return generations.filter(({ hasUnseenBackup }, index) => index >= lastAccepted || hasUnseenBackup === true);
}
