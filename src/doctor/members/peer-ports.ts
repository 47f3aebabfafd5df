/**
 * Compares the member list with the settings of this host, and with the peer ports that respond. A member that no peer
 * can connect to keeps working over its own connections, until it needs a snapshot. Pure.
 */
import { labelOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { healthyOf } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { isSameList } from '../../platform/service/settings-text.ts';
import { settingOf } from '../../platform/settings.ts';
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import type { CommandBuilders } from '../rolling/command-builders.ts';
import type { Finding } from '../types.ts';
import { findUpdateBug, firewallStep, laterUpdateStep, memberUpdateStep, type MovedMember } from './peer-steps.ts';
import { type Condition, RESTART_GRACE_MS } from './types.ts';
import { memberText } from '../../util/names.ts';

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
