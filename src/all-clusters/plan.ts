/** Decides which clusters a command without `--cluster` works on. */
import { usesStore } from '../config/load/cross-checks.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import type { ClusterConfig } from '../config/types.ts';
import { usageError } from '../errors.ts';
import type { Load } from './pace.ts';
import type { ClusterState } from './ranking.ts';

/** How a command covers all clusters. */
export interface Coverage {
  readonly load: Load;
  /** `overview`: a line for each cluster, and details only where something is wrong. `each`: the whole output of each cluster. */
  readonly output: 'overview' | 'each';
  /** The overview has these words for the states, and the details of every cluster. A cluster whose command fails is `unknown`. */
  readonly verdicts?: Readonly<Record<ClusterState, string>>;
  /** The command skips clusters with `backup.enabled: false`. */
  readonly needsBackups?: true;
  /** The command skips clusters that do not use this store. */
  readonly store?: string | undefined;
  /** The command writes to the stores that it is given, or removes from them. It skips the clusters that the file keeps elsewhere. */
  readonly changesStores?: true;
  /** Further flags that need `--cluster` with this command. */
  readonly flagsOfOneCluster?: readonly string[];
}

export interface PlannedCluster {
  readonly name: string;
  /** Why the command skips the cluster. */
  readonly notRun: string | undefined;
}

/** These describe one cluster, or a file that does. */
const FLAGS_OF_ONE_CLUSTER: ReadonlySet<string> = new Set(['--endpoints', '--encryption-config', '--metrics-file']);

/**
 * @param flags the given flags, with their dashes
 * @throws WardenError `usage` for flags that need `--cluster`, or if every cluster would be skipped
 */
export function planClusters(loaded: LoadedConfig, coverage: Coverage, flags: Iterable<string>): PlannedCluster[] {
  const { clusters } = loaded.config;
  refuseFlagsOfOneCluster(flags, coverage, `the configuration has several clusters: ${Object.keys(clusters).join(', ')}`);
  const planned = Object.values(clusters).map((cluster) => ({ name: cluster.name, notRun: reasonToSkip(cluster, coverage, loaded) }));
  if (planned.some(({ notRun }) => notRun === undefined)) return planned;
  const reasons = new Set(planned.map(({ notRun }) => notRun));
  throw usageError(
    `every cluster would be skipped: ${[...reasons].join(', or ')}`,
    'choose one with --cluster; `etcd-warden config print` shows their settings',
  );
}

/**
 * Like {@link planClusters}, for the names in the stores of a command without a configuration file.
 * @throws WardenError `usage` for flags that need `--cluster`
 */
export function planNames(names: readonly string[], coverage: Coverage, flags: Iterable<string>): PlannedCluster[] {
  refuseFlagsOfOneCluster(flags, coverage, `there are backups of several clusters: ${names.join(', ')}`);
  return names.map((name) => ({ name, notRun: undefined }));
}

function refuseFlagsOfOneCluster(flags: Iterable<string>, coverage: Coverage, several: string): void {
  const misplaced = [...flags].find((flag) => needsOneCluster(flag, coverage));
  if (misplaced !== undefined) throw usageError(`${misplaced} applies to one cluster, but ${several}`, 'choose one with --cluster');
}

/** An operator accepts a risk after looking at one cluster, so no acceptance applies to all. */
function needsOneCluster(flag: string, { flagsOfOneCluster = [] }: Coverage): boolean {
  return flag.startsWith('--accept-') || FLAGS_OF_ONE_CLUSTER.has(flag) || flagsOfOneCluster.includes(flag);
}

function reasonToSkip(cluster: ClusterConfig, { needsBackups, store, changesStores }: Coverage, loaded: LoadedConfig): string | undefined {
  if (needsBackups === true && !cluster.backup.enabled) return 'backup.enabled is false';
  if (store !== undefined && !usesStore(cluster, store)) return `it does not use store ${store}`;
  return changesStores === true ? reasonToAvoidDestinations(cluster.name, loaded) : undefined;
}

/**
 * Other people may read the store of another cluster, and other rules may apply to an archive.
 * @throws WardenError `usage` if the cluster uses only some of the stores, because a skip would hide that its own got no work
 */
function reasonToAvoidDestinations(cluster: string, { selected, byCluster }: LoadedConfig): string | undefined {
  const storesInFile = byCluster?.get(cluster)?.storesInFile ?? [];
  const foreign = selected.to.find((store) => !storesInFile.includes(store));
  if (foreign === undefined) return undefined;
  const own = selected.to.find((store) => storesInFile.includes(store));
  if (own === undefined) return `it does not use store ${foreign}`;
  throw usageError(
    `cluster ${cluster} uses store ${own}, but not store ${foreign}`,
    'run the command once for each store, or choose a cluster with --cluster',
  );
}
