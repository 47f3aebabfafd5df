/** Types of the etcd clients. IDs are bigint here, and lowercase hex without padding in output. */
import type { KnownMembersUse } from '../config/types.ts';
import type { ErrorDetails } from '../errors.ts';

export interface ClusterAccess {
  readonly name: string;
  /**
   * `http://host:port` or `https://host:port`. A bare host:port means https when a CA or
   * certificate is configured, otherwise http.
   */
  readonly endpoints: readonly string[];
  /** The configured endpoints, if `endpoints` contains discovered addresses. Only these receive the password. */
  readonly configured?: readonly string[];
  readonly tls?:
    | {
        readonly caFile?: string | undefined;
        readonly certFile?: string | undefined;
        readonly keyFile?: string | undefined;
        readonly serverName?: string | undefined;
        readonly insecureSkipVerify?: boolean | undefined;
      }
    | undefined;
  readonly user?: string | undefined;
  /** Called at each authentication, so that a changed password file takes effect. */
  readonly password?: (() => string) | undefined;
  readonly requestTimeoutMs: number;
  readonly dialTimeoutMs: number;
  /** A snapshot fails if no data arrives for this long. */
  readonly streamIdleTimeoutMs: number;
  readonly discover: boolean;
  /** If set, remembered members stand in while no endpoint responds. */
  readonly knownMembers?: KnownMembersUse | undefined;
  /** Where members serve their metrics, and the TLS files for that address. Defaults to the client address. */
  readonly metrics?: MetricsAccess | undefined;
}

export interface MetricsAccess {
  /** `{host}` stands for the member's host. */
  readonly url?: string | undefined;
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

export type Role = 'leader' | 'follower' | 'learner';

export interface Alarm {
  readonly type: 'NOSPACE' | 'CORRUPT';
  readonly memberId: bigint;
}

export interface MemberStatus {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly name: string;
  readonly role: Role;
  /** 0n if the member has no leader. */
  readonly leader: bigint;
  readonly version: string;
  readonly storageVersion: string | undefined;
  /** Such as `3.5.0`, while a downgrade is enabled. Members before etcd 3.6 do not report it. */
  readonly downgradeTarget?: string | undefined;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  /** Undefined before 3.6.6. Negative = no quota. */
  readonly dbSizeQuota: number | undefined;
  readonly raftIndex: bigint;
  readonly raftAppliedIndex: bigint;
  readonly raftTerm: bigint;
  readonly revision: bigint;
  readonly alarms: readonly Alarm[];
  /** The endpoint is a load balancer or a grpc-proxy, and the member responds at no other address. The next call may reach a different member. */
  readonly balanced?: true;
}

export interface ListedMember {
  readonly id: bigint;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly learner: boolean;
}

export interface MemberList {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
}

/**
 * `refused`: nothing listens on the port. `dial-timeout`: no connection was established in time. `dropped`: not even the
 * TCP handshake finished, so the host is off or a firewall drops the packets. Only a probe tells the last two apart.
 */
export type ConnectionFailure = 'refused' | 'dial-timeout' | 'dropped';

/** The fields beyond {@link ErrorDetails} are internal: do not spread this into JSON output. */
export interface MemberError extends ErrorDetails {
  readonly connection?: ConnectionFailure;
  /** The advertised address of this member at which a different member responds. */
  readonly otherMemberAt?: string;
}

/** An entry of the member list, with the state of the process behind it. */
export interface Member extends ListedMember {
  readonly started: boolean;
  readonly reachable: boolean;
  readonly status: MemberStatus | undefined;
  readonly endpoint: string | undefined;
  /** The address at which the member was queried. Undefined if none of its addresses may be dialed. */
  readonly askedAt: string | undefined;
  /** Why the member does not respond, or why a linearizable read through it failed. */
  readonly error: MemberError | undefined;
  /** The latency of a linearizable read through the member, which proves that it is part of the quorum. Learners serve no such reads. */
  readonly readMs: number | undefined;
  /** The number of raft entries by which it trails the most advanced member. */
  readonly lag: bigint | undefined;
  /**
   * What is known about a member that does not respond, beyond its error. `connected` and `disconnected` come from the
   * metrics of its peers. `unknown`: its error may be due to the network between this host and the member.
   */
  readonly presence?: 'connected' | 'disconnected' | 'unknown' | undefined;
  /** Set by `probeWrites` if reads work and writes time out. `dropped`: the entries are committed, but have no effect. */
  readonly writeFailure?: 'dropped' | 'stalled' | undefined;
}

/** Members whose revisions fit each other, and contradict those of the other sides. */
export interface Side {
  /** A member without a name has its hex ID as `name`. */
  readonly members: readonly { readonly id: bigint; readonly name: string }[];
  readonly revision: bigint;
  readonly raftIndex: bigint;
  readonly isMajority: boolean;
}

/** At least two sides: the majority first, then by descending revision. */
export type Divergence = readonly Side[];

/**
 * An address at which a member of a different cluster responds (possibly with the same cluster ID), or a member that is
 * not in the member list.
 */
export interface Stray {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Empty if it requires authentication for Status, because it receives no credentials. */
  readonly version: string;
  /** The name or hex ID of the member that advertises the address. */
  readonly advertisedBy: string | undefined;
  /** The member was removed from this cluster, but is still running. */
  readonly removed: boolean;
}

export interface ClusterView {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly members: readonly Member[];
  /** Whether a linearizable read succeeded or, if none was attempted, a voter reports a leader. */
  readonly quorum: boolean;
  readonly voters: number;
  /** Undefined if no voter reports a leader. */
  readonly leader: bigint | undefined;
  /**
   * `quorum`: a majority confirmed the list. `memory`: it is one member's local copy, which may be stale. Undefined: no
   * member returned the list, so `members` contains only those that responded.
   */
  readonly listed: 'quorum' | 'memory' | undefined;
  readonly alarms: readonly Alarm[];
  readonly strays: readonly Stray[];
  /** Configured endpoints that are unreachable, and that no listed member advertises. */
  readonly silent: readonly { readonly endpoint: string; readonly error: MemberError }[];
  /** Set if the member list was requested from an `etcd grpc-proxy`. `namespaced`: it adds a prefix to every key. */
  readonly proxy?: { readonly endpoint: string; readonly namespaced: boolean } | undefined;
  /** Set if no configured endpoint responds, and remembered members do. `unconfirmed`: they may be a clone. */
  readonly fallback?: 'confirmed' | 'unconfirmed';
  /** Set if members have different revisions for the same raft entries. */
  readonly divergence?: Divergence | undefined;
  /** Additional notes for the operator, for example about addresses that were skipped. */
  readonly notes: readonly string[];
}

export interface Candidate {
  readonly status: MemberStatus;
  /** The drawbacks of this member, for the manifest. Empty if it is the preferred member and has none. */
  readonly drawbacks: readonly string[];
  /** Why its data may be wrong, for example CORRUPT. The backup is kept, and marked as suspect. */
  readonly suspect?: string | undefined;
}

export interface MemberHash {
  /** These IDs identify the member that responded. Behind a load balancer it may not be the intended member. */
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** CRC32C of the records at the revision. */
  readonly hash: number;
  /** -1n if the member has never compacted. A cached hash may have an older compact revision. */
  readonly compactRevision: bigint;
  /** The member's latest applied revision. */
  readonly currentRevision: bigint;
  /** The revision of the hash, since 3.6. If it differs from the requested revision, the hash is a cached one. */
  readonly hashRevision: bigint | undefined;
  /** The round-trip time of the call, during which the member applied no writes. */
  readonly tookMs: number;
}

export interface SnapshotMessage {
  /** A view into the HTTP/2 buffers: copy it to keep it beyond the next message. */
  readonly blob: Buffer;
  /** Bytes of the database after this blob, without the trailer. */
  readonly remaining: number;
  /** The storage version, since 3.6. */
  readonly version: string | undefined;
}

export interface NewMember {
  readonly name: string;
  /** Sorted bytewise, as etcd sorts them to derive the ID. */
  readonly peerUrls: readonly string[];
  readonly id: bigint;
}
