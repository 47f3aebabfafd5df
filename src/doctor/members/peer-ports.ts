/** Probes the peer URLs, and compares the member list with the settings of this host and with the ports that respond. */
import { type PortState, probePort } from '../../etcd/cluster/address-probes.ts';
import { labelOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { healthyOf } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { isInOwnNetwork } from '../../platform/instances/endpoints.ts';
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { isSameList } from '../../platform/service/settings-text.ts';
import { settingOf } from '../../platform/settings.ts';
import { memberLocation } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { hostOf } from '../../util/net/host.ts';
import type { LocalMembers } from '../local-members.ts';
import type { CommandBuilders } from '../rolling/command-builders.ts';
import type { Finding } from '../types.ts';
import { findUpdateBug, firewallStep, laterUpdateStep, memberUpdateStep, type MovedMember } from './peer-steps.ts';
import { type Condition, RESTART_GRACE_MS } from './types.ts';

// Compares the member list with the settings of this host, and with the peer ports that respond. A member that no peer
// can connect to keeps working over its own connections, until it needs a snapshot.

export interface ClosedPeerPort {
  readonly member: Member;
  readonly state: 'refused' | 'unknown';
  /** Set for a member of this host. */
  readonly local?: {
    readonly instance: Pick<EtcdInstance, 'platform' | 'effective'>;
    /** The peer URL in its settings accepts connections. */
    readonly isAdvertisedOpen: boolean;
    /** This host has the address in the member list. */
    readonly hasAddress: boolean;
  };
}

export function peerPortConditions(view: ClusterView, closed: readonly ClosedPeerPort[], etcdctl: CommandBuilders['etcdctl']): Condition[] {
  return closed.flatMap((port) => {
    const finding = movedFinding(view, port, etcdctl) ?? (view.members.length > 1 ? closedFinding(view, port) : undefined);
    return finding === undefined ? [] : [{ key: `peer ${hex(port.member.id)}`, graceMs: RESTART_GRACE_MS, finding }];
  });
}

/** etcd reads `initial-advertise-peer-urls` only when it has no data. */
function movedFinding(view: ClusterView, { member, local }: ClosedPeerPort, etcdctl: CommandBuilders['etcdctl']): Finding | undefined {
  if (local?.isAdvertisedOpen !== true) return undefined;
  const { platform, effective } = local.instance;
  const [listed, advertised] = [member.peerUrls.join(','), effective.peerUrls.join(',')];
  // A loopback URL, which is etcd's default, helps only members on the same host.
  const hasLocalPeers = view.members.length > 1 && view.members.every(({ peerUrls }) => areLocal(peerUrls));
  if (isSameList(listed, advertised) || (areLocal(effective.peerUrls) && !hasLocalPeers)) return undefined;
  const healthy = healthyOf(view);
  const inContainer = healthy.includes(member) ? PLATFORM_TABLE[platform].etcdctl : undefined;
  const throughQuorum = inContainer ?? ((...args: string[]): string => etcdctl(healthy[0]?.endpoint, ...args));
  return {
    code: 'peer-url-stale',
    subject: labelOf(member),
    measured: `the member list has the peer URL ${listed} for ${memberText(labelOf(member))}, but it listens at ${advertised}`,
    steps: [memberUpdateStep(movedMemberOf(view, member), effective.peerUrls, throughQuorum)],
  };
}

function movedMemberOf(view: ClusterView, { id, learner }: Member): MovedMember {
  const versions = statusesOf(view).map(({ version }) => version);
  return { id: hex(id), updateBug: findUpdateBug(learner, versions) };
}

function closedFinding(view: ClusterView, port: ClosedPeerPort): Finding | undefined {
  const { member, state, local } = port;
  if (local === undefined || (local.hasAddress && state === 'unknown')) return unreachableFinding(port);
  const listening = settingOf(local.instance.effective, 'listen-peer-urls') ?? 'http://localhost:2380';
  const isSetToListen = member.peerUrls.some((url) => listening.includes(url));
  if (local.hasAddress && isSetToListen) return unreachableFinding(port);
  // Behind NAT, a host may not reach its own public address.
  if (!local.hasAddress && !isSetToListen) return undefined;
  const fault = local.hasAddress ? `it has listen-peer-urls=${listening}` : 'this host no longer has that address';
  const correct = { title: 'correct the URLs in its settings, and restart etcd', commands: [], decision: true };
  return {
    code: 'peer-url-stale',
    subject: labelOf(member),
    measured: `the member list has the peer URL ${member.peerUrls.join(',')} for ${memberText(labelOf(member))}, but ${fault}`,
    steps: [correct, laterUpdateStep(movedMemberOf(view, member))],
  };
}

function unreachableFinding({ member, state, local }: ClosedPeerPort): Finding {
  const name = labelOf(member);
  const how = state === 'refused' ? 'refuses connections' : 'does not respond';
  const compare = {
    title: 'check that the member listens at its peer URL',
    where: memberLocation(name, hostOf(member.endpoint ?? member.askedAt ?? '')),
    commands: ['etcd-warden doctor'],
  };
  return {
    code: 'peer-port-unreachable',
    subject: name,
    measured: `the client port of ${name} is open, but its peer URL ${member.peerUrls.join(',')} ${how}`,
    steps: [...(local === undefined ? [compare] : []), firewallStep(member.peerUrls)],
  };
}

// Probes the peer URLs of the member list. Only the host of a member has to reach them, so other hosts probe nothing.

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
