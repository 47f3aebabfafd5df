/**
 * The client for one specific member. Each call has a deadline and a signal. There are only two kinds of retries: a
 * rejected token is replaced once, and reads are retried during a raft election.
 */
import { WardenError } from '../../errors.ts';
import type { Permission } from '../../mvcc/login-types.ts';
import { bugAffecting } from '../known-bugs.ts';
import * as calls from '../transport/codecs.ts';
import {
  AUTH_REVISION,
  COMPARE_EMPTY_KEY,
  LEASE_KEYS,
  LEASE_TTL,
  leaseListCodec,
  type LeaseTtl,
  type PageRequest,
  RANGE_PAGE,
  type RangePage,
  ROLE_LIST,
} from '../transport/codecs.ts';
import { authDisabled, explainCall } from './call-errors.ts';
import { Channel, type Codec } from '../transport/channel.ts';
import { type Credentials, credentialsOf } from './credentials.ts';
import { retryDuringElection } from './transient-retry.ts';
import type { Endpoint } from '../transport/endpoint.ts';
import { upstreamMessage } from '../error-causes.ts';
import { hex } from '../ids.ts';
import type { ReportedIdentity, Identity } from '../cluster/cluster-selection.ts';
import type { Member, StatusResponse } from '../proto/rpc_pb.ts';
import { callSnapshot, SNAPSHOT_METHOD } from '../transport/snapshot-call.ts';
import { snapshotBatches } from './snapshot-stream.ts';
import type { Alarm, ClusterAccess, ListedMember, MemberHash, MemberList, MemberStatus, SnapshotMessage } from '../types.ts';

/** Responses are small. This limit only protects memory from a broken server. */
const MAX_REPLY_BYTES = 64 * 1024 * 1024;

/** A leadership transfer gets one election timeout (1 s by default) plus a margin. */
const LEADERSHIP_TRANSFER_TIMEOUT_MS = 3_000;

/** No provider of tokens can parse it. */
const NO_TOKEN = 'etcd-warden';
/** Early releases of 3.4, and 3.5.0 to 3.5.9, also reject it while authentication is off (AuthInfoFromCtx in auth/store.go). */
const MAY_CHECK_TOKENS_WITHOUT_AUTH = /^3\.(?:4\.|5\.\d(?!\d))/;

const DEACTIVATE = 2;
const NOSPACE = 1;

export interface SnapshotOptions {
  readonly signal?: AbortSignal | undefined;
  readonly maxRate?: number | undefined;
}

type CallLimits = { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined };

export class MemberClient {
  readonly endpoint: string;
  readonly #access: ClusterAccess;
  readonly #address: Endpoint;
  readonly #credentials: Credentials;
  readonly #calls: Channel;

  /** @throws WardenError `config-invalid` */
  constructor(access: ClusterAccess, endpoint: string) {
    this.#access = access;
    this.#credentials = credentialsOf(access);
    this.#address = this.#credentials.parse(endpoint);
    this.endpoint = this.#address.url;
    this.#calls = new Channel(this.#address, this.#credentials.tls, { 'grpc.max_receive_message_length': MAX_REPLY_BYTES });
  }

  /** A local read, which works without quorum and on learners. */
  async status(signal?: AbortSignal): Promise<MemberStatus> {
    const reply = await this.#call(calls.STATUS, {}, signal);
    return statusOf(this.endpoint, reply);
  }

  /** Identifies the member without authentication, because etcd serves an empty transaction to any client. Learners reject it. */
  async identity(signal?: AbortSignal): Promise<Identity> {
    const { requestTimeoutMs: timeoutMs } = this.#access;
    const { header } = await this.#attempt(calls.TXN, {}, { signal, token: undefined, timeoutMs });
    return { endpoint: this.endpoint, clusterId: header?.clusterId ?? 0n, memberId: header?.memberId ?? 0n };
  }

  /**
   * Returns the member's local copy of the list, or the list confirmed by a quorum if `linearizable` is set. etcd 3.4
   * always returns the local copy. Learners reject the call.
   */
  async memberList(options: { readonly linearizable?: boolean; readonly signal?: AbortSignal | undefined } = {}): Promise<MemberList> {
    const reply = await this.#read(calls.MEMBER_LIST, { linearizable: options.linearizable ?? false }, options.signal);
    return { clusterId: reply.header?.clusterId ?? 0n, members: reply.members.map(toListedMember) };
  }

  /** After a lost response, only the member list shows what happened. See `changedNothing`. */
  async memberAdd(options: {
    readonly peerUrls: readonly string[];
    readonly learner: boolean;
    readonly signal?: AbortSignal | undefined;
  }): Promise<{ readonly member: ListedMember; readonly members: readonly ListedMember[] }> {
    const reply = await this.#call(calls.MEMBER_ADD, { peerUrls: [...options.peerUrls], isLearner: options.learner }, options.signal);
    if (reply.member === undefined)
      throw new WardenError('etcd-failed', `Cluster/MemberAdd at ${this.endpoint}: the response contains no member`);
    return { member: toListedMember(reply.member), members: reply.members.map(toListedMember) };
  }

  /** The ID of a removed member is never reused, and its process exits when it learns of the removal. */
  async memberRemove(memberId: bigint, signal?: AbortSignal): Promise<readonly ListedMember[]> {
    return (await this.#call(calls.MEMBER_REMOVE, { id: memberId }, signal)).members.map(toListedMember);
  }

  /** Call this on the leader, because only the leader knows the learner's progress. */
  async memberPromote(memberId: bigint, signal?: AbortSignal): Promise<readonly ListedMember[]> {
    return (await this.#call(calls.MEMBER_PROMOTE, { id: memberId }, signal)).members.map(toListedMember);
  }

  /** Goes through raft, so it needs quorum. {@link status} lists the alarms without quorum. */
  async alarms(signal?: AbortSignal): Promise<Alarm[]> {
    const reply = await this.#read(calls.ALARM, { action: 0, memberId: 0n, alarm: 0 }, signal);
    return reply.alarms.flatMap((one): Alarm[] => {
      const type = one.alarm === 1 ? 'NOSPACE' : one.alarm === 2 ? 'CORRUPT' : undefined;
      return type === undefined ? [] : [{ type, memberId: one.memberId }];
    });
  }

  /** @returns the latency in milliseconds. Success proves that this member is part of the quorum, even if the user may not read the key. */
  async linearizableRead(signal?: AbortSignal): Promise<number> {
    const started = performance.now();
    try {
      await this.#read(calls.RANGE, { key: Buffer.from('health'), limit: 1n, keysOnly: true }, signal);
    } catch (error) {
      if (!(error instanceof WardenError && error.code === 'permission-denied')) throw error;
    }
    return performance.now() - started;
  }

  /** Whether the endpoint is a grpc-proxy that adds a prefix to every key. Without quorum, such a proxy does not respond. */
  async isNamespaced(signal?: AbortSignal): Promise<boolean> {
    try {
      return await this.#read(COMPARE_EMPTY_KEY, undefined, signal);
    } catch (error) {
      if (/key is not provided/.test(upstreamMessage(error))) return false;
      // etcd checks permissions only for a valid key.
      if (error instanceof WardenError && error.code === 'permission-denied') return true;
      throw error;
    }
  }

  /** Whether etcd would allow a snapshot, without starting one. This needs quorum. */
  async hasRootRole(signal?: AbortSignal): Promise<boolean> {
    try {
      await this.#call(ROLE_LIST, undefined, signal);
      return true;
    } catch (error) {
      if (error instanceof WardenError && error.code === 'permission-denied') return false;
      throw error;
    }
  }

  /**
   * Needs neither credentials nor a quorum: with authentication, etcd rejects a local read that has no user. A client
   * certificate can name a user, so the read then carries an invalid token, which etcd checks first.
   */
  async hasAuthentication(signal?: AbortSignal): Promise<boolean> {
    const { requestTimeoutMs: timeoutMs, tls } = this.#access;
    const read = { key: Buffer.from('health'), limit: 1n, keysOnly: true, serializable: true };
    const isRejected = (token: string | undefined): Promise<boolean> =>
      this.#attempt(calls.RANGE, read, { signal, token, timeoutMs }).then(() => false, showsAuthentication);
    if (await isRejected(undefined)) return true;
    if (tls?.certFile === undefined || !(await isRejected(NO_TOKEN))) return false;
    if (!MAY_CHECK_TOKENS_WITHOUT_AUTH.test((await this.status(signal)).version)) return true;
    // A login tells, but needs a quorum.
    const login = this.#attempt(calls.AUTHENTICATE, {}, { signal, token: undefined, timeoutMs });
    return login.then(
      () => true,
      (error: unknown) => !authDisabled(upstreamMessage(error)) && showsAuthentication(error),
    );
  }

  /** This call and the next two each append a raft entry, and need the root role. */
  authNames(list: 'UserList' | 'RoleList', signal?: AbortSignal): Promise<string[]> {
    return this.#read(list === 'UserList' ? calls.USER_LIST : ROLE_LIST, undefined, signal);
  }

  rolesOfUser(name: string, signal?: AbortSignal): Promise<string[]> {
    return this.#read(calls.USER_ROLES, name, signal);
  }

  permissionsOfRole(name: string, signal?: AbortSignal): Promise<Permission[]> {
    return this.#read(calls.ROLE_PERMISSIONS, name, signal);
  }

  /** A serializable page is a local read, which works without quorum. */
  page(request: PageRequest, signal?: AbortSignal): Promise<RangePage> {
    return this.#read(RANGE_PAGE, request, signal);
  }

  /** Returns the IDs of the first leases in the member's list. */
  leases(limit: number, signal?: AbortSignal): Promise<bigint[]> {
    return this.#read(leaseListCodec(limit), undefined, signal);
  }

  /** The call is forwarded to the leader, because only the leader knows a lease's remaining TTL. */
  leaseTtl(id: bigint, signal?: AbortSignal): Promise<LeaseTtl> {
    return this.#read(LEASE_TTL, id, signal);
  }

  /** Lists the keys that are attached to a lease. The leader has them in memory. */
  leaseKeys(id: bigint, signal?: AbortSignal): Promise<Buffer[]> {
    return this.#read(LEASE_KEYS, id, signal);
  }

  /**
   * The auth revision starts at 1 and increases with each change to a user or role. The call appends a raft entry, and
   * exists since etcd 3.5.
   * @throws WardenError `permission-denied` without the root role
   */
  authRevision(signal?: AbortSignal): Promise<bigint> {
    return this.#read(AUTH_REVISION, undefined, signal);
  }

  /**
   * Scans the member's entire key bucket, which blocks writes on the member. The member (3.4 to 3.7) continues even if
   * the caller aborts.
   * @param options.timeoutMs gigabytes that are not in memory take minutes
   * @throws WardenError `revision-compacted`, `revision-future` (the member lags), `learner`
   */
  async hashKv(revision: bigint, options: CallLimits): Promise<MemberHash> {
    const started = performance.now();
    const reply = await this.#call(calls.HASH_KV, { revision }, options.signal, options.timeoutMs);
    return {
      clusterId: reply.header?.clusterId ?? 0n,
      memberId: reply.header?.memberId ?? 0n,
      hash: reply.hash,
      compactRevision: reply.compactRevision,
      currentRevision: reply.header?.revision ?? 0n,
      hashRevision: reply.hashRevision > 0n ? reply.hashRevision : undefined,
      tookMs: performance.now() - started,
    };
  }

  /**
   * Rewrites the member's database without its free pages. In the meantime the member neither applies entries nor
   * responds, and it ignores deadlines and cancellation. So the call has no deadline, and the caller monitors the
   * member with other calls. The request is never retried, because after a lost response the member may still be
   * blocked. A rejected token would therefore fail the call too, so the token is renewed first.
   * @param options.signal stops the waiting, not the defragmentation
   * @param options.onSent called once the request has been sent
   * @param options.memberId the expected member; a load balancer may lead to a different one
   * @throws WardenError `learner`, `permission-denied`, `interrupted`, `unreachable` if the connection was lost (the
   *   member may continue), `refused` if a different member responds (nothing was sent)
   */
  async defragment(
    options: { readonly signal?: AbortSignal | undefined; readonly memberId?: bigint; readonly onSent?: () => void } = {},
  ): Promise<void> {
    const { signal, memberId, onSent } = options;
    // A lagging member rejects a new token until it has applied the authentication entry. A linearizable read waits for that.
    if (await this.#credentials.renew(this.#address, signal)) await this.linearizableRead(signal);
    const token = await this.#credentials.fetchToken(this.#address, { signal, optional: false });
    const channel = new Channel(this.#address, this.#credentials.tls, {});
    const { dialTimeoutMs, requestTimeoutMs } = this.#access;
    try {
      if (memberId !== undefined) {
        const { header } = await channel.unary(calls.STATUS, {}, { token, signal, timeoutMs: requestTimeoutMs, dialTimeoutMs });
        if (header?.memberId !== memberId)
          throw new WardenError('refused', `${this.endpoint} leads to a member other than ${hex(memberId)}; nothing was sent`);
      }
      const response = channel.unary(calls.DEFRAGMENT, {}, { token, signal, timeoutMs: undefined, dialTimeoutMs });
      onSent?.();
      await response;
    } catch (error) {
      throw this.#explain(error, calls.DEFRAGMENT.path, signal, undefined);
    } finally {
      channel.close();
    }
  }

  /**
   * Transfers leadership. etcd responds once this member follows the new leader. Otherwise it responds only at the
   * caller's deadline, although raft gives up after an election timeout (MoveLeader in server/etcdserver/server.go). So
   * the deadline is short, and after it the member's status shows who leads.
   * @throws WardenError `refused` if this member is not the leader, `timeout` if it is still the leader
   */
  async moveLeader(memberId: bigint, signal?: AbortSignal): Promise<void> {
    const timeoutMs = Math.min(LEADERSHIP_TRANSFER_TIMEOUT_MS, this.#access.requestTimeoutMs);
    try {
      await this.#call(calls.MOVE_LEADER, { targetId: memberId }, signal, timeoutMs);
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      if (/etcdserver: not leader/.test(upstreamMessage(error)))
        throw new WardenError('refused', `${this.endpoint} is not the leader, so it cannot transfer leadership to ${hex(memberId)}`, {
          cause: error,
        });
      if (error.code !== 'timeout' && !/leader transfer/.test(upstreamMessage(error))) throw error;
      const { leader } = await this.status(signal);
      if (leader === memberId) return;
      const leaderText = leader === 0n ? 'has no leader' : `reports ${hex(leader)} as the leader`;
      const message = `${this.endpoint} ${leaderText} and did not transfer leadership to ${hex(memberId)}: ${error.message}`;
      throw new WardenError('timeout', message, { hint: 'check whether the target member is overloaded or partitioned', cause: error });
    }
  }

  /**
   * Never disarms CORRUPT.
   * @param memberId must not be 0n, which identifies no member
   * @throws WardenError `refused` for 0n
   */
  async disarmNoSpace(memberId: bigint, signal?: AbortSignal): Promise<void> {
    if (memberId === 0n) throw new WardenError('refused', 'member ID 0 identifies no member, so its alarm is never disarmed');
    await this.#call(calls.ALARM, { action: DEACTIVATE, memberId, alarm: NOSPACE }, signal);
  }

  /**
   * Compacts the history before a revision, and waits until this member has deleted it. The other members continue in
   * the background. If the revision is already compacted, the call waits for any running compaction, because etcd
   * queues a barrier behind it (updateCompactRev in mvcc/kvstore.go).
   * @param options.timeoutMs millions of revisions take minutes
   * @throws WardenError `revision-future`, `timeout` (the member continues)
   */
  async compact(revision: bigint, options: CallLimits): Promise<'compacted' | 'already'> {
    try {
      await this.#call(calls.COMPACT, { revision, physical: true }, options.signal, options.timeoutMs);
      return 'compacted';
    } catch (error) {
      if (error instanceof WardenError && error.code === 'revision-compacted') return 'already';
      throw error;
    }
  }

  /**
   * Streams the complete database of this member in batches. It needs no quorum. Verify the trailer, because the stream
   * may end early. Stop iterating to end the read transaction on the member.
   */
  async *snapshot(options: SnapshotOptions = {}): AsyncGenerator<readonly SnapshotMessage[], void, undefined> {
    if (options.signal?.aborted) throw this.#explain(options.signal.reason, SNAPSHOT_METHOD, options.signal, undefined);
    const login = { signal: options.signal, optional: false };
    // A token is rejected before the first batch. A later retry is impossible: the database has changed, so a second
    // stream would not match the first.
    const { batches, first } = await this.#credentials.authenticated(this.#address, login, async (token) => {
      const batches = this.#snapshotWith(token, options);
      return { batches, first: await batches.next() };
    });
    try {
      if (first.done !== true) yield first.value;
      yield* batches;
    } finally {
      await batches.return();
    }
  }

  close(): void {
    this.#calls.close();
  }

  #snapshotWith(token: string | undefined, options: SnapshotOptions): AsyncGenerator<readonly SnapshotMessage[], void, undefined> {
    const { dialTimeoutMs, streamIdleTimeoutMs } = this.#access;
    const explain = (thrown: unknown): WardenError => this.#explain(thrown, SNAPSHOT_METHOD, options.signal, undefined);
    return snapshotBatches((sink) => callSnapshot(this.#address, this.#credentials.tls, { token, dialTimeoutMs }, sink), {
      endpoint: this.endpoint,
      idleTimeoutMs: streamIdleTimeoutMs,
      maxRate: options.maxRate ?? 0,
      signal: options.signal,
      explain,
    });
  }

  /** Retries a read-only call during a raft election, within a single deadline. */
  #read<Request, Reply>(codec: Codec<Request, Reply>, request: Request, signal: AbortSignal | undefined): Promise<Reply> {
    const { requestTimeoutMs: timeoutMs } = this.#access;
    return retryDuringElection({ timeoutMs, signal }, (leftMs) => this.#call(codec, request, signal, leftMs));
  }

  async #call<Request, Reply>(
    codec: Codec<Request, Reply>,
    request: Request,
    signal: AbortSignal | undefined,
    timeoutMs: number = this.#access.requestTimeoutMs,
  ): Promise<Reply> {
    // Older releases serve Status without authentication, which may be impossible without quorum.
    const options = { signal, optional: codec.path === calls.STATUS.path };
    return await this.#credentials.authenticated(this.#address, options, (token) =>
      this.#attempt(codec, request, { signal, token, timeoutMs }),
    );
  }

  async #attempt<Request, Reply>(
    codec: Codec<Request, Reply>,
    request: Request,
    limits: { readonly signal: AbortSignal | undefined; readonly token: string | undefined; readonly timeoutMs: number },
  ): Promise<Reply> {
    try {
      return await this.#calls.unary(codec, request, { ...limits, dialTimeoutMs: this.#access.dialTimeoutMs });
    } catch (error) {
      throw this.#explain(error, codec.path, limits.signal, limits.timeoutMs);
    }
  }

  #explain(thrown: unknown, path: string, signal: AbortSignal | undefined, deadlineMs: number | undefined): WardenError {
    const method = path.replace(/^\/etcdserverpb\./, '');
    const { user } = this.#access;
    return explainCall(thrown, { endpoint: this.endpoint, method, user, signal, deadlineMs, tls: this.#credentials.tls });
  }
}

/** @throws any other error */
function showsAuthentication(error: unknown): true {
  if (error instanceof WardenError && ['login-failed', 'permission-denied'].includes(error.code)) return true;
  throw error;
}

export async function withMember<T>(access: ClusterAccess, endpoint: string, work: (client: MemberClient) => Promise<T>): Promise<T> {
  const client = new MemberClient(access, endpoint);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

/** A grpc-proxy lists itself, or all registered proxies, without IDs (grpcproxy/cluster.go). */
export function isProxyList(members: readonly ListedMember[]): boolean {
  return members.length > 0 && members.every(({ id }) => id === 0n);
}

function toListedMember(member: Member): ListedMember {
  return { id: member.id, name: member.name, peerUrls: member.peerUrls, clientUrls: member.clientUrls, learner: member.isLearner };
}

export function identityOf(endpoint: string, reply: StatusResponse): ReportedIdentity {
  const memberId = reply.header?.memberId ?? 0n;
  return {
    endpoint,
    clusterId: reply.header?.clusterId ?? 0n,
    memberId,
    role: reply.isLearner ? 'learner' : reply.leader === memberId ? 'leader' : 'follower',
    leader: reply.leader,
  };
}

function statusOf(endpoint: string, reply: StatusResponse): MemberStatus {
  return {
    ...identityOf(endpoint, reply),
    name: '',
    version: reply.version,
    storageVersion: reply.storageVersion || undefined,
    downgradeTarget: reply.downgradeInfo?.enabled === true ? reply.downgradeInfo.targetVersion : undefined,
    dbSize: Number(reply.dbSize),
    dbSizeInUse: Number(reply.dbSizeInUse),
    dbSizeQuota: quotaOf(reply),
    raftIndex: reply.raftIndex,
    raftAppliedIndex: reply.raftAppliedIndex,
    raftTerm: reply.raftTerm,
    revision: reply.header?.revision ?? 0n,
    alarms: reply.errors.flatMap(parseAlarm),
  };
}

/** etcd reports the quota since 3.6. It is negative if --quota-backend-bytes is negative. */
function quotaOf(reply: StatusResponse): number | undefined {
  if (reply.dbSizeQuota === 0n || bugAffecting('quota', reply.version) !== undefined) return undefined;
  return Number(reply.dbSizeQuota);
}

/** Status lists alarms as text, for example `memberID:4025405850709594487 alarm:NOSPACE `. */
function parseAlarm(text: string): Alarm[] {
  const type = /alarm:(NOSPACE|CORRUPT)/.exec(text)?.[1];
  if (type !== 'NOSPACE' && type !== 'CORRUPT') return [];
  // etcd omits the ID if it is 0, which is possible for CORRUPT since 3.5.7 and 3.4.23.
  return [{ type, memberId: BigInt(/memberID:(\d+)/.exec(text)?.[1] ?? 0) }];
}
