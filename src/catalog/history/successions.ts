/** Derives from the succession records in the stores which clusters are superseded. */
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import type { Catalog } from '../types.ts';

/** Returns the merged records, oldest first. */
export function successionsOf({ acceptances }: Pick<Catalog, 'acceptances'>): Succession[] {
  return mergeSuccessions(acceptances.flatMap(({ succession }) => succession ?? []));
}
