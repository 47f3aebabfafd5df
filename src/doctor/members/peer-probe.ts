/** Probes the peer URLs of the member list. Only the host of a member has to reach them, so other hosts probe nothing. */
import { type PortState, probePort } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { isInOwnNetwork } from '../../platform/instances/endpoints.ts';
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { LocalMembers } from '../local-members.ts';
import type { ClosedPeerPort } from './peer-ports.ts';

/** Returns the members whose client port is open, but whose peer port is not. */
export async function findClosedPeerPorts(view: ClusterView, local: LocalMembers, signal: AbortSignal): Promise<ClosedPeerPort[]> {
  // Without a quorum, the diagnosis of the host looks at the peers.
  if (!view.quorum) return [];
  const instances = new Map<Member, EtcdInstance>();
  for (const { name, instance } of local.members) {
    const member = view.members.find((each) => hex(each.id) === instance.identity?.memberId || each.name === name);
    const sharesNetwork = instance.pid !== undefined && (await isInOwnNetwork(instance.pid, '/'));
    if (member !== undefined && sharesNetwork) instances.set(member, instance);
  }
  if (instances.size === 0) return [];
  const found = await Promise.all(view.members.map((member) => probeMember(member, instances.get(member), signal)));
  signal.throwIfAborted();
  return found.filter((each) => each !== undefined);
}

async function probeMember(member: Member, instance: EtcdInstance | undefined, signal: AbortSignal): Promise<ClosedPeerPort | undefined> {
  const clientUrl = member.endpoint ?? member.askedAt;
  if (clientUrl === undefined) return undefined;
  const [state, clientState] = await Promise.all([probeAny(member.peerUrls, signal), probePort(clientUrl, signal)]);
  if (state === undefined || state === 'open' || clientState !== 'open') return undefined;
  // A proxy accepts connections for a member that is down. A member that starts without its peers serves no clients either.
  const isSameHost = member.peerUrls.some((url) => URL.parse(url)?.hostname === URL.parse(clientUrl)?.hostname);
  const isWaiting = state === 'unknown' && isSameHost;
  if (!member.reachable && !isWaiting) return undefined;
  if (instance === undefined) return { member, state };
  const isAdvertisedOpen = (await probeAny(instance.effective.peerUrls, signal)) === 'open';
  return { member, state, local: { instance, isAdvertisedOpen, hasAddress: await isAnyOnThisHost(member.peerUrls, signal) } };
}

/** @returns undefined if none of the URLs has a TCP port */
async function probeAny(urls: readonly string[], signal: AbortSignal): Promise<PortState | undefined> {
  const states = await Promise.all(urls.filter((url) => /^https?:/.test(url)).map((url) => probePort(url, signal)));
  return states.includes('open') ? 'open' : states[0];
}
