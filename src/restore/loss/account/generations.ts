/** Chooses the generations of backups that an account has to cover. */

/**
 * Accepting a generation gives up the earlier ones. So the last accepted generation still counts, even after a
 * cluster that was rolled back has taken newer backups.
 * @param generations oldest first
 */
export function openGenerationsOf<Generation extends { readonly accepted: boolean }>(generations: readonly Generation[]): Generation[] {
  const lastAccepted = generations.findLastIndex(({ accepted }) => accepted);
  return generations.slice(Math.max(0, lastAccepted));
}
