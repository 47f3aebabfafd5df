/**
 * The calls to one particular member, each with a deadline and a signal. Only a refused token is
 * replaced once, and reads are repeated during an election.
 */
import { WardenError } from '../errors.ts';
import { bugAffecting } from '../etcd-bugs.ts';
import { AUTH_REVISION } from './auth-status.ts';
import { explainCall } from './call-errors.ts';
import { Channel, type Codec } from './channel.ts';
import * as calls from './codecs.ts';
import { type Credentials, credentialsOf } from './credentials.ts';
import { throughElections } from './elections.ts';
import type { Endpoint } from './endpoint.ts';
import { upstreamMessage } from './error-causes.ts';
import { hex } from './ids.ts';
import { LEASE_TTL, type LeaseTtl } from './lease-ttl.ts';
import type { Claim, Identity } from './majority.ts';
import type { Member, StatusResponse } from './proto/rpc_pb.ts';
import { type PageRequest, RANGE_PAGE, type RangePage } from './range-page.ts';
import { callSnapshot, SNAPSHOT_METHOD } from './snapshot-call.ts';
import { snapshotBatches } from './snapshot-stream.ts';
import type { Alarm, ClusterAccess, ListedMember, MemberHash, MemberList, MemberStatus, SnapshotMessage } from './types.ts';

/** Replies are small; this only protects the memory from a broken server. */
const MAX_REPLY = 64 * 1024 * 1024;

/** Milliseconds for a change of the leader: an election timeout (1 s by default) with room to spare. */
const HANDOVER_MS = 3_000;

const DEACTIVATE = 2;
const NOSPACE = 1;

export interface SnapshotOptions {
  readonly signal?: AbortSignal | undefined;
  readonly maxRate?: number | undefined;
}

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
    this.#calls = new Channel(this.#address, this.#credentials.tls, { 'grpc.max_receive_message_length': MAX_REPLY });
  }

  /** A local read, which works without quorum and on learners. */
  async status(signal?: AbortSignal): Promise<MemberStatus> {
    const started = performance.now();
    const reply = await this.#call(calls.STATUS, {}, signal);
    return statusOf(this.endpoint, reply, performance.now() - started);
  }

  /** Who answers here, asked without a login: every etcd answers an empty transaction. Learners refuse. */
  async identity(signal?: AbortSignal): Promise<Identity> {
    const { requestTimeoutMs: timeoutMs } = this.#access;
    const { header } = await this.#attempt(calls.TXN, {}, { signal, token: undefined, timeoutMs });
    return { endpoint: this.endpoint, clusterId: header?.clusterId ?? 0n, memberId: header?.memberId ?? 0n };
  }

  /**
   * From the member's memory, or confirmed by a majority when `linearizable`. 3.4 always answers
   * from memory. Learners refuse.
   */
  async memberList(options: { readonly linearizable?: boolean; readonly signal?: AbortSignal | undefined } = {}): Promise<MemberList> {
    const reply = await this.#read(calls.MEMBER_LIST, { linearizable: options.linearizable ?? false }, options.signal);
    return { clusterId: reply.header?.clusterId ?? 0n, members: reply.members.map(listed) };
  }

  /** After a lost answer only the member list tells what happened, see `changedNothing`. */
  async memberAdd(options: {
    readonly peerUrls: readonly string[];
    readonly learner: boolean;
    readonly signal?: AbortSignal | undefined;
  }): Promise<{ readonly member: ListedMember; readonly members: readonly ListedMember[] }> {
    const reply = await this.#call(calls.MEMBER_ADD, { peerUrls: [...options.peerUrls], isLearner: options.learner }, options.signal);
    if (reply.member === undefined)
      throw new WardenError('etcd-failed', `Cluster/MemberAdd at ${this.endpoint}: an answer without a member`);
    return { member: listed(reply.member), members: reply.members.map(listed) };
  }

  /** The id of a removed member never comes back, and its process ends when it hears of the removal. */
  async memberRemove(memberId: bigint, signal?: AbortSignal): Promise<readonly ListedMember[]> {
    return (await this.#call(calls.MEMBER_REMOVE, { id: memberId }, signal)).members.map(listed);
  }

  /** Ask the leader, which alone knows how far the learner is. */
  async memberPromote(memberId: bigint, signal?: AbortSignal): Promise<readonly ListedMember[]> {
    return (await this.#call(calls.MEMBER_PROMOTE, { id: memberId }, signal)).members.map(listed);
  }

  /** Goes through raft, so it needs quorum; {@link status} lists the alarms without. */
  async alarms(signal?: AbortSignal): Promise<Alarm[]> {
    const reply = await this.#read(calls.ALARM, { action: 0, memberId: 0n, alarm: 0 }, signal);
    return reply.alarms.flatMap((one): Alarm[] => {
      const type = one.alarm === 1 ? 'NOSPACE' : one.alarm === 2 ? 'CORRUPT' : undefined;
      return type === undefined ? [] : [{ type, memberId: one.memberId }];
    });
  }

  /**
   * @returns milliseconds. Success proves that this member takes part in the quorum, even if the
   *   user may not read the key.
   */
  async linearizableRead(signal?: AbortSignal): Promise<number> {
    const started = performance.now();
    try {
      await this.#read(calls.RANGE, { key: Buffer.from('health'), limit: 1n, keysOnly: true }, signal);
    } catch (error) {
      if (!(error instanceof WardenError && error.code === 'permission-denied')) throw error;
    }
    return performance.now() - started;
  }

  /** A serializable page is a local read, which works without quorum. */
  page(request: PageRequest, signal?: AbortSignal): Promise<RangePage> {
    return this.#read(RANGE_PAGE, request, signal);
  }

  /** Through raft's leader, which alone knows how long a lease still lives. */
  leaseTtl(id: bigint, signal?: AbortSignal): Promise<LeaseTtl> {
    return this.#read(LEASE_TTL, id, signal);
  }

  /**
   * It grows with each change of a user or role, and is 1 before the first one. The call is an entry of raft.
   * @throws WardenError `permission-denied` without the role root, `unsupported` before etcd 3.5
   */
  authRevision(signal?: AbortSignal): Promise<bigint> {
    return this.#read(AUTH_REVISION, undefined, signal);
  }

  /**
   * Scans the whole bucket of the member, which applies no writes meanwhile. The member (3.4 to
   * 3.7) continues even if the caller gives up.
   * @param options.timeoutMs gigabytes that are not in memory take minutes
   * @throws WardenError `revision-compacted`, `revision-future` (the member lags), `learner`
   */
  async hashKv(revision: bigint, options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }): Promise<MemberHash> {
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
   * Rewrites the member's database without its free pages. The member applies and answers nothing
   * meanwhile, and ignores deadlines and the end of the call. So the call has no deadline, and the
   * caller watches the member by other calls. The request is never repeated: after a lost answer the
   * member may still be frozen. A refused token would end it too, so the token is renewed first.
   * @param options.signal ends the waiting, not the defragmentation
   * @param options.onSent called when the request is on its way
   * @param options.memberId the expected member; a load balancer may lead to another one
   * @throws WardenError `learner`, `permission-denied`, `interrupted`, `unreachable` when the connection
   *   broke (the member may continue), `refused` when another member answers (nothing was sent)
   */
  async defragment(
    options: { readonly signal?: AbortSignal | undefined; readonly memberId?: bigint; readonly onSent?: () => void } = {},
  ): Promise<void> {
    const { signal, memberId, onSent } = options;
    // A member that lags refuses a new token until it has applied the login, and a linearizable
    // read waits for that.
    if (await this.#credentials.renew(this.#address, signal)) await this.linearizableRead(signal);
    const token = await this.#credentials.tokenAt(this.#address, { signal, optional: false });
    const channel = new Channel(this.#address, this.#credentials.tls, {});
    const { dialTimeoutMs, requestTimeoutMs } = this.#access;
    try {
      if (memberId !== undefined) {
        const { header } = await channel.unary(calls.STATUS, {}, { token, signal, timeoutMs: requestTimeoutMs, dialTimeoutMs });
        if (header?.memberId !== memberId)
          throw new WardenError('refused', `${this.endpoint} leads to another member than ${hex(memberId)}; nothing was sent`);
      }
      const answer = channel.unary(calls.DEFRAGMENT, {}, { token, signal, timeoutMs: undefined, dialTimeoutMs });
      onSent?.();
      await answer;
    } catch (error) {
      throw this.#explain(error, calls.DEFRAGMENT.path, signal, undefined);
    } finally {
      channel.close();
    }
  }

  /**
   * Hands the leadership over. etcd answers when this member follows the new leader, otherwise only
   * at the caller's deadline, although raft gives up after an election timeout (MoveLeader in
   * server/etcdserver/server.go). So the deadline is short, and then the member is asked who leads.
   * @throws WardenError `refused` when this member does not lead, `timeout` when it still leads
   */
  async moveLeader(memberId: bigint, signal?: AbortSignal): Promise<void> {
    const timeoutMs = Math.min(HANDOVER_MS, this.#access.requestTimeoutMs);
    try {
      await this.#call(calls.MOVE_LEADER, { targetId: memberId }, signal, timeoutMs);
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      if (/etcdserver: not leader/.test(upstreamMessage(error)))
        throw new WardenError('refused', `${this.endpoint} does not lead, so it cannot hand over to ${hex(memberId)}`, { cause: error });
      if (error.code !== 'timeout' && !/leader transfer/.test(upstreamMessage(error))) throw error;
      const { leader } = await this.status(signal);
      if (leader === memberId) return;
      const who = leader === 0n ? 'knows no leader' : `names ${hex(leader)} as the leader`;
      throw new WardenError('timeout', `${this.endpoint} ${who} and did not hand over to ${hex(memberId)}: ${error.message}`, {
        hint: 'check whether that member is overloaded or cut off',
        cause: error,
      });
    }
  }

  /**
   * Never disarms CORRUPT.
   * @param memberId not 0n, which names no member
   * @throws WardenError `refused` for 0n
   */
  async disarmNoSpace(memberId: bigint, signal?: AbortSignal): Promise<void> {
    if (memberId === 0n) throw new WardenError('refused', 'member id 0 names no member, so its alarm is never disarmed');
    await this.#call(calls.ALARM, { action: DEACTIVATE, memberId, alarm: NOSPACE }, signal);
  }

  /**
   * Compacts the history before a revision, and waits until this member has deleted it; the others
   * continue by themselves. For a revision that is compacted already, it waits for a compaction
   * that still runs: etcd queues a barrier behind it (updateCompactRev in mvcc/kvstore.go).
   * @param options.timeoutMs millions of revisions take minutes
   * @throws WardenError `revision-future`, `timeout` (the member continues)
   */
  async compact(
    revision: bigint,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<'compacted' | 'already'> {
    try {
      await this.#call(calls.COMPACT, { revision, physical: true }, options.signal, options.timeoutMs);
      return 'compacted';
    } catch (error) {
      if (error instanceof WardenError && error.code === 'revision-compacted') return 'already';
      throw error;
    }
  }

  /**
   * Streams the whole database of this member in batches, without quorum. Compare the trailer: the
   * stream may end too early. Stop iterating to end the read transaction on the member.
   */
  async *snapshot(options: SnapshotOptions = {}): AsyncGenerator<readonly SnapshotMessage[], void, undefined> {
    if (options.signal?.aborted) throw this.#explain(options.signal.reason, SNAPSHOT_METHOD, options.signal, undefined);
    const login = { signal: options.signal, optional: false };
    // A refusal comes before the first batch. Later the database has changed, and a second stream
    // would not fit the first.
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

  /** Repeats a call that changes nothing during an election, within the one deadline. */
  #read<Request, Reply>(codec: Codec<Request, Reply>, request: Request, signal: AbortSignal | undefined): Promise<Reply> {
    const { requestTimeoutMs: timeoutMs } = this.#access;
    return throughElections({ timeoutMs, signal }, (leftMs) => this.#call(codec, request, signal, leftMs));
  }

  async #call<Request, Reply>(
    codec: Codec<Request, Reply>,
    request: Request,
    signal: AbortSignal | undefined,
    timeoutMs: number = this.#access.requestTimeoutMs,
  ): Promise<Reply> {
    // Older releases answer Status without a login, which may be impossible without quorum.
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
    return explainCall(thrown, { endpoint: this.endpoint, method, user: this.#access.user, signal, deadlineMs });
  }
}

export async function withMember<T>(access: ClusterAccess, endpoint: string, work: (client: MemberClient) => Promise<T>): Promise<T> {
  const client = new MemberClient(access, endpoint);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

function listed(member: Member): ListedMember {
  return { id: member.id, name: member.name, peerUrls: member.peerUrls, clientUrls: member.clientUrls, learner: member.isLearner };
}

export function claimOf(endpoint: string, reply: StatusResponse): Claim {
  const memberId = reply.header?.memberId ?? 0n;
  return {
    endpoint,
    clusterId: reply.header?.clusterId ?? 0n,
    memberId,
    role: reply.isLearner ? 'learner' : reply.leader === memberId ? 'leader' : 'follower',
    leader: reply.leader,
  };
}

function statusOf(endpoint: string, reply: StatusResponse, latencyMs: number): MemberStatus {
  return {
    ...claimOf(endpoint, reply),
    name: '',
    version: reply.version,
    storageVersion: reply.storageVersion || undefined,
    dbSize: Number(reply.dbSize),
    dbSizeInUse: Number(reply.dbSizeInUse),
    dbSizeQuota: quotaOf(reply),
    raftIndex: reply.raftIndex,
    raftAppliedIndex: reply.raftAppliedIndex,
    raftTerm: reply.raftTerm,
    revision: reply.header?.revision ?? 0n,
    alarms: reply.errors.flatMap(alarmIn),
    latencyMs,
  };
}

/** Since 3.6. Negative if --quota-backend-bytes is. */
function quotaOf(reply: StatusResponse): number | undefined {
  if (reply.dbSizeQuota === 0n || bugAffecting('quota', reply.version) !== undefined) return undefined;
  return Number(reply.dbSizeQuota);
}

/** Status lists alarms as text, for example `memberID:4025405850709594487 alarm:NOSPACE `. */
function alarmIn(text: string): Alarm[] {
  const type = /alarm:(NOSPACE|CORRUPT)/.exec(text)?.[1];
  if (type !== 'NOSPACE' && type !== 'CORRUPT') return [];
  // etcd omits the id if it is 0, as CORRUPT may have since 3.5.7 and 3.4.23.
  return [{ type, memberId: BigInt(/memberID:(\d+)/.exec(text)?.[1] ?? 0) }];
}
