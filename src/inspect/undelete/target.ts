/** Tells whether the arguments of `undelete` name Kubernetes objects or keys. */
import { WardenError } from '../../errors.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { liveSide } from '../live.ts';
import type { Target } from '../objects/locate.ts';
import { findApiServers } from '../objects/registry.ts';

/** In an etcd without Kubernetes, a name such as `services/web` is a plain key. */
export async function namesObjects(target: Target, isPrefix: boolean, access: ClusterAccess, signal: AbortSignal): Promise<boolean> {
  if (target.certain) return true;
  if (target.selection === undefined || isPrefix) return false;
  const live = new LiveRange(access);
  try {
    return (await findApiServers({}, liveSide(live), signal)).length > 0;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'permission-denied') return false;
    throw error;
  } finally {
    live.close();
  }
}
