/** Types of the etcd clients. Ids are bigint here, and lower-case hex without padding in output. */
import type { ErrorDetails } from '../errors.ts';

export interface ClusterAccess {
  readonly name: string;
  /**
   * `http://host:port` or `https://host:port`. A bare host:port means https when a CA or
   * certificate is configured, otherwise http.
   */
  readonly endpoints: readonly string[];
  /** If `endpoints` has addresses that were found: those that a person configured. Only they get the password. */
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
  /** Called at each login, so that a changed password file counts. */
  readonly password?: (() => string) | undefined;
  readonly requestTimeoutMs: number;
  readonly dialTimeoutMs: number;
  /** Milliseconds without a new byte after which a snapshot has failed. */
  readonly streamIdleTimeoutMs: number;
  /** Find more endpoints through the member list. */
  readonly discover: boolean;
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
  /** 0n when the member knows no leader. */
  readonly leader: bigint;
  readonly version: string;
  readonly storageVersion: string | undefined;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  /** Undefined before 3.6.6. Negative = no quota. */
  readonly dbSizeQuota: number | undefined;
  readonly raftIndex: bigint;
  readonly raftAppliedIndex: bigint;
  readonly raftTerm: bigint;
  readonly revision: bigint;
  readonly alarms: readonly Alarm[];
  readonly latencyMs: number;
  /**
   * The endpoint is a load balancer, and the member answers at no other address: the next
   * connection may lead to another member.
   */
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

/** `refused`: nothing listens on the port. `dial-timeout`: no connection was established in time. */
export type ConnectionFailure = 'refused' | 'dial-timeout';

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
  /** The address where it was asked; undefined when none of its addresses may be dialled. */
  readonly askedAt: string | undefined;
  /** Why the member does not answer, or why a linearizable read through it failed. */
  readonly error: MemberError | undefined;
  /**
   * Milliseconds of a linearizable read through the member, which proves that it takes part in the
   * quorum. Learners answer none.
   */
  readonly readMs: number | undefined;
  /** Raft entries behind the furthest member. */
  readonly lag: bigint | undefined;
}

/**
 * An address where a member of another cluster answers (perhaps with the same id), or a member that
 * is not in the list.
 */
export interface Stray {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Empty when it answers Status only after a login, because it gets none. */
  readonly version: string;
  /** Name or hex id of the member that advertises the address. */
  readonly advertisedBy: string | undefined;
  /** The member was removed from this cluster, but still runs. */
  readonly removed: boolean;
}

export interface ClusterView {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly members: readonly Member[];
  /** A linearizable read succeeded; or, where no read was tried, a voter knows a leader. */
  readonly quorum: boolean;
  readonly voters: number;
  /** Undefined when no voter knows one. */
  readonly leader: bigint | undefined;
  /**
   * `quorum`: a majority confirmed the list. `memory`: one member remembers it, perhaps from before
   * it lost touch. Undefined: no member sent the list, so `members` has only those that answer.
   */
  readonly listed: 'quorum' | 'memory' | undefined;
  readonly alarms: readonly Alarm[];
  readonly strays: readonly Stray[];
  /** Configured endpoints that do not answer, and that no listed member advertises. */
  readonly silent: readonly { readonly endpoint: string; readonly error: MemberError }[];
  /** Other remarks for people, for example addresses that were not asked. */
  readonly notes: readonly string[];
}

export interface Candidate {
  readonly status: MemberStatus;
  /** Its drawbacks, for the manifest; empty = exactly the preferred member. */
  readonly secondRate: readonly string[];
  /** Why its data may be wrong, for example CORRUPT. The backup is kept, and marked as suspect. */
  readonly suspect?: string | undefined;
}

export interface MemberHash {
  /** Of the member that answered: behind a load balancer it may be another one. */
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** CRC32C of the records at the revision. */
  readonly hash: number;
  /** -1n when the member never compacted. A remembered answer may have an older one. */
  readonly compactRevision: bigint;
  /** The newest applied revision of the member. */
  readonly currentRevision: bigint;
  /** The revision of the hash, since 3.6. If it is not the requested one, the answer is a remembered one. */
  readonly hashRevision: bigint | undefined;
  /** Round trip of the call, in which the member applied no writes. */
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
  /** Sorted by their bytes, as etcd does for the id. */
  readonly peerUrls: readonly string[];
  readonly id: bigint;
}
