/** Searches for hidden backups while the catalog is read. Each takes a round trip for every thousand objects. */
import type { Store } from '../store/types.ts';
import { findHiddenBackups, type HiddenBackups, type HiddenReport, sortHidden } from './hidden-backups.ts';
import type { Catalog } from './types.ts';

/** On a thin link, the two would time each other out. After this time the search stops, and is repeated after the catalog. */
const MAX_OVERLAP_MS = 5_000;

interface CatalogWithHidden<Listed> {
  readonly catalog: Listed;
  /** Those in the stores that the catalog could list. */
  readonly hidden: readonly HiddenBackups[];
}

/** @throws the error of `reading` */
export async function searchHiddenDuring<Listed extends Pick<Catalog, 'unreachable'>>(
  reading: Promise<Listed>,
  stores: readonly Store[],
  cluster: string,
  signal: AbortSignal,
): Promise<CatalogWithHidden<Listed>> {
  const stop = new AbortController();
  const overlapping = AbortSignal.any([signal, stop.signal]);
  const timer = setTimeout(() => stop.abort(), MAX_OVERLAP_MS);
  const early = new Map(stores.map((store) => [store, searchEarly(store)]));

  async function searchEarly(store: Store): Promise<HiddenReport | undefined> {
    const report = await findHiddenBackups([store], cluster, overlapping).catch(() => undefined);
    // A search that is stopped while it reads the locks returns only the newest backups.
    return overlapping.aborted ? undefined : report;
  }

  async function finishSearch(store: Store): Promise<readonly HiddenBackups[]> {
    const report = (await early.get(store)) ?? (await findHiddenBackups([store], cluster, signal));
    return report.hidden;
  }

  try {
    const catalog = await reading.finally(() => clearTimeout(timer));
    const reachable = stores.filter(({ name }) => !catalog.unreachable.some(({ store }) => store === name));
    const found = await Promise.all(reachable.map(finishSearch));
    return { catalog, hidden: sortHidden(found.flat()) };
  } finally {
    stop.abort();
  }
}
