/** Checks that the etcd of this host could join a cluster, before a member is stopped, removed or added for it. */
import type { Refusal } from '../data-dir/data-dir.ts';
import { probePort } from '../etcd/cluster/address-probes.ts';
import type { ListedMember, MemberStatus } from '../etcd/types.ts';
import { configuredQuotaOf } from '../platform/quota-setting.ts';
import type { EtcdService } from '../platform/service/types.ts';
import { neededRelease } from '../platform/start/version.ts';
import { formatBytes } from '../util/units.ts';
import { minimum } from '../util/values.ts';

/** A member of that cluster that responds to clients. */
export interface JoinedMember extends Pick<ListedMember, 'peerUrls'> {
  readonly status: Pick<MemberStatus, 'version' | 'dbSize' | 'alarms'>;
}

type Joiner = Pick<EtcdService, 'name' | 'readLaunch' | 'readVersion'>;

export async function findJoinObstacle(
  service: Joiner,
  others: readonly JoinedMember[],
  signal: AbortSignal,
): Promise<Refusal | undefined> {
  if (others.length === 0) return undefined;
  const found = await Promise.all([
    findOlderBinary(service, others, signal),
    findSmallQuota(service, others, signal),
    findClosedPeerPorts(others, signal),
  ]);
  signal.throwIfAborted();
  return found.find((obstacle) => obstacle !== undefined);
}

/** etcd exits if the cluster version is later than its own. */
export async function findOlderBinary(
  service: Joiner,
  others: readonly Pick<JoinedMember, 'status'>[],
  signal: AbortSignal,
): Promise<Refusal | undefined> {
  const version = await service.readVersion?.(signal);
  const versions = others.map(({ status }) => status.version);
  const needed = neededRelease(version, versions);
  if (needed === undefined) return undefined;
  return {
    message: `${service.name} starts etcd ${version}, which cannot join a cluster of etcd ${needed}`,
    hint: `install etcd ${needed} on this host, then run the same command again`,
  };
}

/** The new member receives a copy of a database. If that exceeds its quota, the whole cluster gets NOSPACE. */
async function findSmallQuota(service: Joiner, others: readonly JoinedMember[], signal: AbortSignal): Promise<Refusal | undefined> {
  const isFullAlready = others.some(({ status }) => status.alarms.some(({ type }) => type === 'NOSPACE'));
  const launch = await service.readLaunch(signal);
  if (isFullAlready || !launch.complete) return undefined;
  const quota = configuredQuotaOf(launch);
  const bytes = minimum(others.map(({ status }) => status.dbSize));
  if (bytes < quota) return undefined;
  return {
    message: `${service.name} has a quota of ${formatBytes(quota)}, but the database of the cluster has ${formatBytes(bytes)}`,
    hint: 'give it the quota-backend-bytes of the other members, then run the same command again',
  };
}

/** A new member fetches the member list from a peer port, and exits if it reaches none. */
async function findClosedPeerPorts(others: readonly JoinedMember[], signal: AbortSignal): Promise<Refusal | undefined> {
  const urls = others.flatMap(({ peerUrls }) => peerUrls).filter((url) => /^https?:/.test(url));
  const states = await Promise.all(urls.map((url) => probePort(url, signal)));
  if (urls.length === 0 || states.includes('open')) return undefined;
  return {
    message: `the other members respond to clients, but this host reaches none of their peer ports: ${urls.join(', ')}`,
    hint: 'a new member could not join either. Open the peer port in the firewalls between the hosts, then run `etcd-warden doctor`',
  };
}
