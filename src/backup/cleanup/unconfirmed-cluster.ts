import type { JobContext } from '../../context.ts';
import type { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { knownMembersPath, readKnownMembers } from '../../etcd/cluster/known-members-file.ts';

/**
 * Returns a refusal while the daemon reaches only members that may be a clone, whose backups must not displace others.
 * @throws only when the signal aborts
 */
export async function detectUnconfirmedCluster(name: string, { config, logger, signal }: JobContext): Promise<WardenError | undefined> {
  const cluster = config.clusters[name];
  if (cluster?.knownMembers === undefined) return undefined;
  const access = accessOf(cluster);
  const path = knownMembersPath(access);
  if (path === undefined || (await readKnownMembers(path, signal)) === undefined) return undefined;

  const [{ probeCluster }, { unconfirmedError }] = await Promise.all([
    import('../../etcd/cluster/probe.ts'),
    import('../../etcd/cluster/known-members.ts'),
  ]);
  const view = await probeCluster(access, { signal, logger }).catch(() => undefined);
  signal.throwIfAborted();
  return view?.fallback === 'unconfirmed' ? unconfirmedError(access) : undefined;
}
