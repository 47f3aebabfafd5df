/** With several clusters, a warning or a missing file concerns only the commands that use its cluster. */
import type { ClusterConfig, Config } from '../types.ts';
import type { ConfigError, ConfigProblem } from './problems.ts';

/** Which clusters a command uses. Without `--cluster`, `selected` means none, and `selected-or-all` means all. */
export type ClusterScope = 'all' | 'selected' | 'selected-or-all';

/** What loading has found about one of several clusters. */
export interface ClusterNotes {
  readonly warnings: readonly string[];
  /** A file or a secret of the cluster, or of one of its stores, cannot be read. */
  readonly error: ConfigError | undefined;
  /** The stores of its backups and its change log, whatever `--from` and `--to` say. */
  readonly storesInFile: readonly string[];
}

export function usedClustersOf({ clusters }: Config, scope: ClusterScope, selected: string | undefined): string[] {
  const names = Object.keys(clusters);
  const usesAll = scope === 'all' || (scope === 'selected-or-all' && selected === undefined);
  return usesAll ? names : names.filter((name) => name === selected);
}

/** Returns `prod` for `clusters.prod.endpoints`. */
export function clusterOfPath(path: string): string | undefined {
  return /^clusters\.([^.]+)\./.exec(path)?.[1];
}

/**
 * Returns the clusters that a problem affects, if it spares the others. A mistake in the file or in a flag spares none.
 * @param namedStores the stores of `--from` and `--to`
 */
export function affectedClustersOf(problem: ConfigProblem, config: Config, namedStores: readonly string[]): string[] | undefined {
  if (problem.isUnreadable !== true || problem.origin.kind === 'flag') return undefined;
  const cluster = clusterOfPath(problem.path);
  if (cluster !== undefined) return [cluster];

  const store = /^stores\.([^.]+)\./.exec(problem.path)?.[1];
  if (store === undefined || namedStores.includes(store) || config.watched !== undefined) return undefined;
  const clusters = Object.values(config.clusters);
  const users = clusters.filter((each) => usesStore(each, store));
  return users.length === clusters.length ? undefined : users.map(({ name }) => name);
}

/** Commands use all stores for a cluster that has none. */
export function usesStore({ backup: { stores } }: ClusterConfig, store: string): boolean {
  return stores.length === 0 || stores.includes(store);
}
