import type { ClusterView } from '../../etcd/types.ts';
import type { Differences } from './membership.ts';
import type { Target } from './releases.ts';
import type { UsedSettings } from '../../platform/settings.ts';
import type { V2Api } from '../../etcd/client/http-json.ts';

/** What `--upgrade` measured, as input for the evaluation. The maps are keyed by member ID. */
export interface UpgradeFacts {
  readonly view: ClusterView;
  readonly target: Target;
  /** Contains only the members whose database was read. */
  readonly stored: ReadonlyMap<bigint, Differences>;
  readonly settings: ReadonlyMap<bigint, UsedSettings>;
  readonly v2: ReadonlyMap<bigint, V2Api>;
  readonly auth: boolean;
}
