/** The members and the sidecar facts of a release in `sidecar` mode, for tests of pure code. */
import type { Member } from '../../../src/etcd/types.ts';
import type { SidecarPod } from '../../../src/platform/sidecar.ts';
import { type MemberOverrides, memberView } from '../etcd/membership.ts';

/** The environment with which the chart keeps etcd from starting without data. */
export const START_GUARD = {
  ETCD_INITIAL_CLUSTER_STATE: 'existing',
  ETCD_LOGGER: 'zap',
  ETCD_LOG_OUTPUTS: 'stderr,/var/lib/etcd/data/member/wal/../../../../../../dev/null',
} as const;

const peerUrl = (ordinal: number): string => `http://etcd-${ordinal}.etcd:2380`;

export function podMember(ordinal: number, overrides: MemberOverrides = {}): Member {
  return memberView(BigInt(ordinal + 1), { name: `etcd-${ordinal}`, peerUrls: [peerUrl(ordinal)], ...overrides });
}

export function sidecarPod(ordinal: number): SidecarPod {
  return {
    name: `etcd-${ordinal}`,
    dataDir: '/var/lib/etcd-volume/data',
    peerUrls: new Map([0, 1, 2].map((each) => [`etcd-${each}`, peerUrl(each)])),
  };
}
