/** The retention options of a store. They have no flags, and no defaults, because a store without them follows its cluster. */
import { CLUSTER_OPTIONS } from './cluster.ts';
import type { Option } from './option.ts';

export const RETENTION = 'retention.';

export const STORE_RETENTION_OPTIONS: readonly Option[] = (CLUSTER_OPTIONS as readonly Option[])
  .filter(({ path }) => path.startsWith(RETENTION))
  .map((option) => {
    const { flag: _, default: __, filled: ___, ...rest } = option;
    const isRule = option.path.startsWith(`${RETENTION}keep`);
    return { ...rest, computed: isRule ? "the cluster's, unless the store sets any keep rule" : "the cluster's" };
  });
