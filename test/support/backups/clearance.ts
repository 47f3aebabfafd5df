import { type Clearance, clearanceByOperator, clearanceOf } from '../../../src/catalog/removal/clearance.ts';
import { readCatalog } from '../../../src/catalog/load.ts';
import type { Catalog } from '../../../src/catalog/types.ts';

/** The clearance of a process that has no evidence of another owner. */
export function withoutEvidence(catalog: Catalog, now = new Date()): Clearance {
  return clearanceOf(catalog, { relation: undefined, refusals: [] }, now.getTime());
}

/** The clearance of `delete ID`. */
export async function clearanceToDelete(id: string): Promise<Clearance> {
  return clearanceByOperator(await readCatalog([], 'prod', { signal: new AbortController().signal }), id);
}

/** For a join by the only cluster of a store. */
export function askSoleOwner(): Promise<Pick<Clearance, 'coversChangeLog'>> {
  return Promise.resolve({ coversChangeLog: () => true });
}
