import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { RestoreInputs } from '../restore/prepare/prepare.ts';

export interface RecoverContext extends JobContext {
  /** The settings of the cluster. Without a configured connection, they have that of this host's member. */
  readonly cluster: ClusterConfig;
  /** It has no stores if none was specified, or if none could be listed. */
  readonly inputs: RestoreInputs;
  /** Prints text for the operator at once, without wrapping it. */
  readonly print: (text: string) => void;
  /** How long to wait for the operator and for other hosts. */
  readonly waitMs: number;
  /** There is neither a terminal nor a timeout, so nothing waits for the operator. */
  readonly isUnattended?: boolean;
}

/** Returns a context in which all work on the cluster uses these settings. */
export function withCluster<Context extends JobContext>(context: Context, cluster: ClusterConfig): Context & { cluster: ClusterConfig } {
  return { ...context, cluster, config: { ...context.config, clusters: { ...context.config.clusters, [cluster.name]: cluster } } };
}

/** Reaches one member only. */
export type MemberAccess = ClusterAccess & { readonly endpoints: readonly [string] };

/** Restricts the access to an address of this host, or one that the operator named. It may receive the password. */
export function accessAt({ cluster }: Pick<RecoverContext, 'cluster'>, endpoint: string): MemberAccess {
  return { ...accessOf(cluster), endpoints: [endpoint], discover: false };
}

/** Unlike `inputs.stores`, this includes the stores that cannot be read. */
export function hasConfiguredStore({ config }: Pick<RecoverContext, 'config'>): boolean {
  return Object.keys(config.stores).length > 0;
}
