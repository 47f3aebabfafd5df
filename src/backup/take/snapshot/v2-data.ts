/** A snapshot contains only the v3 data. Up to etcd 3.5, clients such as older Patroni and flannel can use the v2 store instead. */
import { probeV2Api } from '../../../etcd/client/v2-api.ts';
import { statusesOf } from '../../../etcd/cluster/cluster-view.ts';
import type { ClusterAccess, ClusterView } from '../../../etcd/types.ts';
import { count } from '../../../util/plural.ts';

/**
 * Queries all members, because each has its own `--enable-v2` flag. Never rejects.
 * @returns a warning, or undefined if no member serves v2 data
 */
export async function findV2Data(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<string | undefined> {
  const old = statusesOf(view).filter(({ version }) => /^3\.[0-5]\./.test(version));
  const apis = await Promise.all(old.map(({ endpoint }) => probeV2Api(access, endpoint, signal).catch(() => undefined)));
  const api = apis.find((each) => each !== undefined && each.entries !== 0);
  if (api === undefined) return undefined;
  const { entries } = api;
  return entries === undefined
    ? 'the v2 API is enabled and its keys cannot be listed; the backup contains no data of the v2 store'
    : `the v2 store has ${count(entries, 'top-level entry', 'top-level entries')}; the backup contains none of that data`;
}
