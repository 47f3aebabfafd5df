/** Selects the TLS ports of a cluster whose certificates are checked. */
import { parseEndpoint, dialRefusalReason, type Endpoint } from '../../etcd/transport/endpoint.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isDropped } from '../../etcd/cluster/voters.ts';
import { pushAll } from '../../util/arrays.ts';
import { compareNames } from '../../util/values.ts';

export interface Port {
  readonly kind: 'server' | 'peer';
  /** Undefined for a configured address that no known member has. */
  readonly member: string | undefined;
  readonly endpoint: Endpoint;
  /** Whether the member participates in the cluster, which shows that its certificate is accepted. */
  readonly works: boolean;
}

export interface Ports {
  readonly ports: readonly Port[];
  /** Ports that must not be dialed from this host, with the reason. */
  readonly skipped: readonly string[];
}

/** @param view undefined if no member responds, perhaps because the certificates have expired */
export function portsOf(view: Pick<ClusterView, 'members' | 'silent'> | undefined, configured: readonly Endpoint[]): Ports {
  const skipped: string[] = [];
  const ports: Port[] = [];
  const unowned = view === undefined ? configured.map(({ url }) => url) : view.silent.map(({ endpoint }) => endpoint);
  const dropped = view?.silent.filter(({ endpoint, error }) => endpoint.startsWith('https:') && isDropped(error)) ?? [];
  pushAll(
    skipped,
    dropped.map(({ endpoint, error }) => `the client port ${endpoint}: ${error.message}`),
  );
  for (const url of unowned.filter((one) => !dropped.some(({ endpoint }) => endpoint === one)))
    ports.push({ kind: 'server', member: undefined, endpoint: parseEndpoint(url, false), works: false });
  const members = view?.members.toSorted((a, b) => compareNames(labelOf(a), labelOf(b))) ?? [];
  for (const member of members) {
    if (!member.started) continue;
    const label = labelOf(member);
    // Only this host expects the certificate of a discovered address to match its own settings.
    const works = isWorking(member) || (member.presence === 'connected' && !configured.some(({ url }) => url === member.askedAt));
    if (isDropped(member.error)) {
      if ([...member.clientUrls, ...member.peerUrls].some((url) => /^https:/i.test(url)))
        skipped.push(`the ports of ${label}: ${member.error?.message}`);
      continue;
    }
    // All addresses of a member present the same certificate (--cert-file, --peer-cert-file), so one address is enough.
    if (member.askedAt !== undefined) ports.push({ kind: 'server', member: label, endpoint: parseEndpoint(member.askedAt, false), works });
    else skipped.push(`the client port of ${label}: ${member.error?.message ?? 'its address is unknown'}`);
    const peer = peerPort(member, configured);
    if (typeof peer === 'object') ports.push({ kind: 'peer', member: label, endpoint: peer, works });
    // The peer certificate is unused in a single-member cluster.
    else if (peer !== undefined && members.length > 1) skipped.push(`the peer port of ${label}: ${peer}`);
  }
  return { ports: ports.filter(({ endpoint }) => endpoint.secure), skipped };
}

function isWorking({ reachable, error, status }: Member): boolean {
  return reachable && error === undefined && status?.leader !== 0n;
}

/** A handshake sends nothing secret, so the scheme may differ from that of the client ports. */
function peerPort({ peerUrls }: Member, configured: readonly Endpoint[]): Endpoint | string | undefined {
  let refusal: string | undefined;
  for (const url of peerUrls) {
    if (!/^https:/i.test(url)) continue;
    try {
      const endpoint = parseEndpoint(url, true);
      const why = dialRefusalReason(
        endpoint,
        configured.map((one) => ({ ...one, secure: true })),
      );
      if (why === undefined) return endpoint;
      refusal = `not connecting to ${url}: ${why}`;
    } catch {
      refusal = `${url} is not a valid address`;
    }
  }
  return refusal;
}
