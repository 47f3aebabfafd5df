/** Marks a backup whose member was seen without quorum. The other members may have continued, so its data may be stale. */
import type { Manifest } from './types.ts';

export const NO_QUORUM_WARNING = 'no-quorum';

export function noQuorumWarningOf({ warnings }: Pick<Manifest, 'warnings'>): string | undefined {
  return warnings.find(({ code }) => code === NO_QUORUM_WARNING)?.message;
}
