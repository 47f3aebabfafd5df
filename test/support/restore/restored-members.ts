/** The responses of a restored cluster's members, for tests that query no real members. */
import type { ListedMember, MemberStatus } from '../../../src/etcd/types.ts';
import type { RestoreRecord } from '../../../src/format/types.ts';
import type { RestoredClusterProbe, ObservedMember } from '../../../src/restore/check/probe.ts';

/** Every member matches the record. The first member is the leader. */
export function healthyProbe(record: RestoreRecord): RestoredClusterProbe {
  return {
    observed: record.members.map((_, index) => healthyMember(record, index)),
    members: [],
    leader: undefined,
    strays: [],
    silent: [],
    notes: [],
  };
}

export function healthyMember(record: RestoreRecord, index: number, changes: Partial<MemberStatus> = {}): ObservedMember {
  const { id, name } = record.members[index]!;
  const status: MemberStatus = {
    endpoint: `https://10.0.0.${index + 1}:2379`,
    clusterId: BigInt(`0x${record.clusterId}`),
    memberId: BigInt(`0x${id}`),
    name,
    role: index === 0 ? 'leader' : 'follower',
    leader: BigInt(`0x${record.members[0]!.id}`),
    version: '3.6.16',
    storageVersion: undefined,
    dbSize: 20_480,
    dbSizeInUse: 20_480,
    dbSizeQuota: undefined,
    raftIndex: 5n,
    raftAppliedIndex: 5n,
    raftTerm: 2n,
    revision: BigInt(record.revision),
    alarms: [],
    ...changes,
  };
  return { status, listed: healthyMemberList(record), failures: [] };
}

export function healthyMemberList(record: RestoreRecord): ListedMember[] {
  return record.members.map(({ id, name, peerUrls }, index) => ({
    id: BigInt(`0x${id}`),
    name,
    peerUrls,
    clientUrls: [`https://10.0.0.${index + 1}:2379`],
    learner: false,
  }));
}
