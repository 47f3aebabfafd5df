/** Finds the members of a cluster that run on this host, and examines them for `doctor`, `status` and the daemon. */
import type { ClusterConfig } from '../../config/types.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { isAnyOnThisHost, matchInstances } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { readOpenJournals } from '../../platform/recovery-journal.ts';
import type { Finding } from '../types.ts';
import { findInJournal, findUnfinished } from './recoveries.ts';

export interface HostSubject {
  readonly cluster: Pick<ClusterConfig, 'endpoints'>;
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
}

export interface HostReport {
  readonly causes: readonly Finding[];
  /** What this user or pod cannot see. */
  readonly gaps: readonly string[];
}

/** @throws only when the signal aborts */
export async function examineHost(subject: HostSubject, signal: AbortSignal): Promise<HostReport> {
  const journals = await readOpenJournals();
  const found: (Finding | undefined)[] = [];
  // A host that gets a new control plane has a journal before it has an etcd.
  for (const journal of journals.open) {
    const { peerUrls, localUrl, clientUrl } = journal.member;
    if (await isOfCluster({ peerUrls, clientUrls: [localUrl, clientUrl] }, subject, signal)) found.push(await findInJournal(journal));
  }
  if (journals.unreadable.length > 0)
    for (const instance of await findMembers(subject, signal))
      found.push(await findUnfinished(instance, { ...journals, open: [] }, signal));
  return { causes: found.flatMap((finding) => (finding === undefined ? [] : [{ ...finding, role: 'cause' as const }])), gaps: [] };
}

async function findMembers(subject: HostSubject, signal: AbortSignal): Promise<EtcdInstance[]> {
  const { cluster, view } = subject;
  const instances = await listInstances(signal);
  const wanted = { clusterIds: view && [hex(view.clusterId)], members: view?.members, endpoints: cluster.endpoints };
  const matches = await matchInstances(instances, wanted, signal);
  if (matches.length > 0) return matches.map(({ instance }) => instance);
  // A member that listens at the wrong address, or at one that the host lacks, is behind no endpoint.
  const fits = await Promise.all(
    instances.map(({ effective: { peerUrls, clientUrls, listenClientUrls } }) =>
      isOfCluster({ peerUrls, clientUrls: [...clientUrls, ...listenClientUrls] }, subject, signal),
    ),
  );
  return instances.filter((_, index) => fits[index]);
}

async function isOfCluster(
  own: Readonly<Record<'peerUrls' | 'clientUrls', readonly string[]>>,
  { cluster: { endpoints }, view }: HostSubject,
  signal: AbortSignal,
): Promise<boolean> {
  if (view?.listed !== undefined) {
    const isListed = view.members.some(({ peerUrls }) => peerUrls.some((url) => own.peerUrls.includes(url)));
    return isListed && (!areLocal(own.peerUrls) || isAnyOnThisHost(endpoints, signal));
  }
  const withoutScheme = (url: string): string => url.replace(/^\w+:\/\//, '');
  const portOf = (url: string): string | undefined => /:\d+$/.exec(url)?.[0];
  const onItsPorts = endpoints.filter((endpoint) => own.clientUrls.some((url) => portOf(url) === portOf(endpoint)));
  const isNamed = onItsPorts.some((endpoint) => own.clientUrls.map(withoutScheme).includes(withoutScheme(endpoint)));
  return isNamed || isAnyOnThisHost(onItsPorts, signal);
}
