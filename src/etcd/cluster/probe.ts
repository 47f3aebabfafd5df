/**
 * Probes a cluster once: fetches the member list and the status of each member. This works without quorum, because
 * members serve Status and MemberList from memory. A member that is down costs one timeout.
 */
import { asError, WardenError } from '../../errors.ts';
import { silentLogger, type Logger } from '../../telemetry/logger.ts';
import { detectLoadBalancer } from './load-balancer.ts';
import { interruption } from '../client/call-errors.ts';
import { credentialsOf, type Credentials } from '../client/credentials.ts';
import { dialRefusalReason } from '../transport/endpoint.ts';
import { memberErrorOf, upstreamMessage } from '../error-causes.ts';
import { hex } from '../ids.ts';
import { fetchMemberListFromLearner } from './learner-member-list.ts';
import { selectCluster, distinctMembers, type Identity, combineEndpointErrors } from './cluster-selection.ts';
import { MemberClient } from '../client/member-client.ts';
import { leadsToSeparateCluster, refuseSeparateClusters } from './separate-clusters.ts';
import { hasLeader, isVoter, leaderOf, onlyLearnersNote } from './quorum.ts';
import type { ClusterAccess, ClusterView, ListedMember, Member, MemberError, MemberStatus, Stray } from '../types.ts';
import { labelOf } from './cluster-view.ts';

const DIAGNOSIS_TIMEOUT_MS = 2_000;
const NO_RESPONSE_CODES: ReadonlySet<string> = new Set(['unreachable', 'timeout', 'login-needs-quorum']);

export interface ProbeOptions {
  readonly signal?: AbortSignal | undefined;
  readonly logger?: Logger | undefined;
  /**
   * Also send a linearizable read through every voter, to find out which voters are part of the quorum. Without quorum
   * this costs one timeout.
   */
  readonly reads?: boolean;
  /** Chooses among the clusters that respond. If it is absent or returns undefined, the majority of the endpoints decides. */
  readonly choose?: (clusterIds: readonly bigint[]) => bigint | undefined;
}

/**
 * @throws WardenError the most informative error if no member responds; `cluster-ids-disagree` if the endpoints belong
 *   to different clusters and none has a majority; `separate-clusters` if endpoints with the same cluster ID belong to
 *   separate clusters; `interrupted`
 */
export async function probeCluster(access: ClusterAccess, options: ProbeOptions = {}): Promise<ClusterView> {
  const probe = new ClusterProbe(access, options);
  try {
    const view = await probe.run();
    const { clusterId, members, quorum, notes } = view;
    const answering = members.filter(({ reachable }) => reachable).length;
    (options.logger ?? silentLogger).debug({ cluster: access.name, clusterId: hex(clusterId), answering, quorum, notes }, 'cluster probed');
    return view;
  } finally {
    probe.close();
  }
}

class ClusterProbe {
  readonly #access: ClusterAccess;
  readonly #options: ProbeOptions;
  readonly #credentials: Credentials;
  readonly #clients = new Map<string, MemberClient>();
  readonly #responses = new Map<string, MemberStatus | Error>();
  /** By address: the latency in milliseconds of a linearizable read through that voter, or its error. */
  readonly #reads = new Map<string, number | MemberError>();
  readonly #owners = new Map<string, ListedMember>();
  /** Advertised addresses that lead to a separate cluster with the same cluster ID. */
  readonly #separate = new Set<string>();
  /** Advertised addresses that must not receive a token, with the foreign member that responds there, if any. */
  readonly #unverified = new Map<string, { readonly refusal: WardenError; readonly foreign: Identity | undefined }>();
  readonly #notes: string[] = [];

  constructor(access: ClusterAccess, options: ProbeOptions) {
    this.#access = access;
    this.#options = options;
    this.#credentials = credentialsOf(access);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }

  async run(): Promise<ClusterView> {
    const { signal } = this.#options;
    await Promise.all(this.#credentials.endpoints.map(({ url }) => this.#fetchStatus(url)));
    this.#checkSignal();
    const responded = this.#configuredStatuses();
    if (responded.length === 0) throw await this.#diagnoseUnreachable();
    await this.#readThrough(distinctMembers(responded));
    const clusterId = await this.#chooseCluster(responded);
    const configured = responded.filter((status) => status.clusterId === clusterId);
    this.#notes.push(...(await refuseSeparateClusters(this.#access, configured, signal)));
    let { list, listed } = await this.#fetchMemberList(distinctMembers(configured));
    this.#recordOwners(list);
    let found = await this.#findMembers(clusterId, list, configured);
    await this.#readThrough([...found.values()]);
    const voters = [...found.values()].filter(isVoter);
    if (!configured.some(isVoter)) {
      if (voters.length === 0) this.#notes.push(onlyLearnersNote(list, listed));
      else {
        // The member list in the learner's database may be stale.
        ({ list, listed } = await this.#fetchMemberList(voters));
        this.#recordOwners(list);
        found = await this.#findMembers(clusterId, list, [...found.values()]);
        await this.#readThrough([...found.values()]);
      }
    }
    this.#checkSignal();

    const highestIndex = [...found.values()].reduce((index, { raftIndex }) => (raftIndex > index ? raftIndex : index), 0n);
    const members = list.map((member) => this.#buildMember(member, found.get(member.id), highestIndex, listed !== undefined));
    const alarms = [...found.values()].flatMap((status) => status.alarms);
    return {
      cluster: this.#access.name,
      clusterId,
      members,
      quorum: this.#options.reads === true ? members.some(({ readMs }) => readMs !== undefined) : hasLeader(members),
      voters: list.filter(({ learner }) => !learner).length,
      leader: leaderOf(members),
      listed,
      alarms: [...new Map(alarms.map((alarm) => [`${alarm.type} ${alarm.memberId}`, alarm])).values()],
      strays: this.#strays(clusterId, list),
      silent: this.#credentials.endpoints.flatMap(({ url }) => {
        const response = this.#responses.get(url);
        return response instanceof Error && !this.#owners.has(url) ? [{ endpoint: url, error: memberErrorOf(response) }] : [];
      }),
      notes: this.#notes,
    };
  }

  #checkSignal(): void {
    const { signal } = this.#options;
    if (signal?.aborted === true) throw interruption(signal, `probing the members of ${this.#access.name}`);
  }

  async #diagnoseUnreachable(): Promise<WardenError> {
    const { name, tls } = this.#access;
    const failures = [...this.#responses.values()].filter((response) => response instanceof Error);
    const failure = (await this.#detectWrongScheme()) ?? combineEndpointErrors(name, failures);
    if (failure.code === 'tls-failed') return failure;
    // Only a protocol error can come from a peer port. A refused connection means that nothing listens there.
    const peerPortCandidate = [...this.#responses].find(
      ([, response]) => response instanceof WardenError && /protocol/i.test(upstreamMessage(response)),
    )?.[0];
    if (peerPortCandidate === undefined) return failure;
    const { signal = new AbortController().signal } = this.#options;
    const { fetchClientUrlsFromPeer } = await import('./address-probes.ts');
    const clientUrls = await fetchClientUrlsFromPeer(peerPortCandidate, tls, { signal, timeoutMs: DIAGNOSIS_TIMEOUT_MS });
    if (clientUrls === undefined) return failure;
    return new WardenError('config-invalid', `${peerPortCandidate} is the peer address of a member, not a client address`, {
      hint: `use the client addresses of the cluster: ${clientUrls.length === 0 ? 'they usually use port 2379' : `--endpoints ${clientUrls.join(',')}`}`,
      cause: failure,
    });
  }

  async #detectWrongScheme(): Promise<WardenError | undefined> {
    const { probeOtherScheme } = await import('../client/scheme-probe.ts');
    // A failed authentication gives all endpoints the same error, so the error texts are of no use here.
    const unreachableUrls = [...this.#responses].flatMap(([url, response]) =>
      response instanceof WardenError && NO_RESPONSE_CODES.has(response.code) ? [url] : [],
    );
    const { signal = new AbortController().signal } = this.#options;
    const found = await Promise.all(
      unreachableUrls.map(async (url) => ({ url, correctUrl: await probeOtherScheme(url, { signal, timeoutMs: DIAGNOSIS_TIMEOUT_MS }) })),
    );
    const { url, correctUrl } = found.find((one) => one.correctUrl !== undefined) ?? {};
    if (correctUrl === undefined) return undefined;
    const { name, tls } = this.#access;
    const secure = correctUrl.startsWith('https:');
    return new WardenError('tls-failed', `cannot query any member of ${name}: ${url} ${secure ? 'requires TLS' : 'does not use TLS'}`, {
      hint: `use ${correctUrl}${secure && tls?.caFile === undefined ? ', and set tls.caFile (--cacert) to the CA of the members' : ''}`,
    });
  }

  #client(url: string): MemberClient {
    let client = this.#clients.get(url);
    if (client === undefined) {
      client = new MemberClient(this.#access, url);
      this.#clients.set(url, client);
    }
    return client;
  }

  async #fetchStatus(url: string): Promise<MemberStatus | Error> {
    const response = await this.#client(url).status(this.#options.signal).catch(asError);
    this.#responses.set(url, response);
    return response;
  }

  /** Returns the statuses in configured order, which breaks ties between members. */
  #configuredStatuses(): MemberStatus[] {
    return this.#credentials.endpoints.flatMap(({ url }) => {
      const response = this.#responses.get(url);
      return response === undefined || response instanceof Error ? [] : [response];
    });
  }

  async #readThrough(statuses: readonly MemberStatus[]): Promise<void> {
    if (this.#options.reads === true) await Promise.all(statuses.filter(isVoter).map((status) => this.#hasQuorum(status)));
  }

  /** Reads through each address only once, because without quorum each read costs one timeout. */
  async #hasQuorum({ endpoint }: MemberStatus): Promise<boolean> {
    const result = this.#reads.get(endpoint) ?? (await this.#client(endpoint).linearizableRead(this.#options.signal).catch(memberErrorOf));
    this.#reads.set(endpoint, result);
    return typeof result === 'number';
  }

  async #chooseCluster(responded: readonly MemberStatus[]): Promise<bigint> {
    const chosen = this.#options.choose?.(responded.map(({ clusterId }) => clusterId));
    return chosen ?? selectCluster(this.#access.name, responded, (status) => this.#hasQuorum(status));
  }

  /**
   * Returns the list as confirmed by the quorum, or else a voter's local copy, preferably the leader's. If only
   * learners respond, the list comes from a learner's database. If no list can be read, for example because the member
   * just died, the list consists of the members that responded.
   */
  async #fetchMemberList(statuses: readonly MemberStatus[]): Promise<{ list: readonly ListedMember[]; listed: ClusterView['listed'] }> {
    const { signal } = this.#options;
    const [learner] = statuses;
    if (learner !== undefined && !statuses.some(isVoter)) {
      const stored = await fetchMemberListFromLearner(this.#access, learner, signal);
      this.#checkSignal();
      if (!(stored instanceof Error)) return { list: stored, listed: 'memory' };
      this.#notes.push(`cannot read the member list from the database of ${learner.endpoint}: ${stored.message}`);
    }
    const voters = statuses.filter(isVoter).toSorted((a, b) => Number(b.role === 'leader') - Number(a.role === 'leader'));
    // etcd 3.4 always serves the list from memory, but the successful read proves that there is a quorum.
    const inQuorum = voters.filter(({ endpoint }) => typeof this.#reads.get(endpoint) === 'number');
    const attempts = [
      ...inQuorum.map(({ endpoint }) => ({ endpoint, linearizable: true })),
      ...voters.map(({ endpoint }) => ({ endpoint, linearizable: false })),
    ];
    const failures = new Set<string>();
    for (const { endpoint, linearizable } of attempts) {
      try {
        const { members } = await this.#client(endpoint).memberList({ linearizable, signal });
        return { list: members, listed: linearizable ? 'quorum' : 'memory' };
      } catch (error) {
        this.#checkSignal();
        failures.add(asError(error).message);
      }
    }
    if (voters.length > 0) this.#notes.push(`no member returned the member list: ${[...failures].join('; ')}`);
    const list = statuses.map(({ memberId, endpoint, role }) => ({
      id: memberId,
      name: hex(memberId),
      peerUrls: [],
      clientUrls: [endpoint],
      learner: role === 'learner',
    }));
    return { list, listed: undefined };
  }

  #recordOwners(list: readonly ListedMember[]): void {
    for (const member of list)
      for (const url of member.clientUrls) {
        try {
          this.#owners.set(this.#credentials.parse(url).url, member);
        } catch {
          // #dialable reports it.
        }
      }
  }

  async #findMembers(
    clusterId: bigint,
    list: readonly ListedMember[],
    configured: readonly MemberStatus[],
  ): Promise<ReadonlyMap<bigint, MemberStatus>> {
    const found = new Map<bigint, MemberStatus>();
    for (const status of distinctMembers(configured)) if (list.some(({ id }) => id === status.memberId)) found.set(status.memberId, status);
    const { discover } = this.#access;
    await Promise.all(
      list.map(async (member) => {
        const status = found.get(member.id);
        // Behind a load balancer the next connection may reach a different member, so query this member at its own address.
        if (status !== undefined && !(await detectLoadBalancer(this.#access, status.endpoint, member, list, this.#options.signal))) return;
        const own = discover ? await this.#probeAdvertised(clusterId, member, configured) : undefined;
        if (own !== undefined) found.set(member.id, own);
        else if (status !== undefined) {
          this.#notes.push(`${status.endpoint} is a load balancer, and ${labelOf(member)} does not respond at its own address`);
          found.set(member.id, { ...status, balanced: true });
        }
      }),
    );
    return found;
  }

  /** Tries the advertised addresses of a member one at a time. Credentials are never sent to an address that must not be dialed. */
  async #probeAdvertised(clusterId: bigint, member: ListedMember, configured: readonly MemberStatus[]): Promise<MemberStatus | undefined> {
    for (const url of member.clientUrls) {
      const address = this.#dialable(member, url);
      if (address === undefined || this.#responses.has(address)) continue;
      const response = await this.#fetchStatus(address);
      if (response instanceof WardenError && response.code === 'refused') await this.#recordUnverified(clusterId, address, response);
      if (response instanceof Error || response.memberId !== member.id || response.clusterId !== clusterId) continue;
      const refusal = await this.#checkTokenRefusal(address);
      if (refusal !== undefined) {
        await this.#recordUnverified(clusterId, address, refusal);
        continue;
      }
      const separate = await leadsToSeparateCluster(this.#access, response, configured, this.#options.signal);
      if (typeof separate === 'string') this.#notes.push(separate);
      if (separate !== true) return response;
      this.#separate.add(address);
    }
    return undefined;
  }

  /** Older releases serve Status without a token, but no other call. */
  async #checkTokenRefusal(address: string): Promise<WardenError | undefined> {
    const login = { signal: this.#options.signal, optional: false };
    const error = await this.#credentials.fetchToken(this.#credentials.parse(address), login).then(() => undefined, asError);
    return error instanceof WardenError && error.code === 'refused' ? error : undefined;
  }

  /** A member that must not receive a token is not reported as absent. */
  async #recordUnverified(clusterId: bigint, address: string, refusal: WardenError): Promise<void> {
    this.#responses.delete(address);
    const identity = await this.#client(address)
      .identity(this.#options.signal)
      .catch(() => undefined);
    const foreign = identity === undefined || identity.clusterId === clusterId ? undefined : identity;
    this.#unverified.set(address, { refusal, foreign });
    if (foreign === undefined) this.#notes.push(refusal.message);
  }

  #dialable(member: ListedMember, url: string): string | undefined {
    let reason: string | undefined;
    try {
      const endpoint = this.#credentials.parse(url);
      reason = dialRefusalReason(endpoint, this.#credentials.endpoints);
      if (reason === undefined) return endpoint.url;
    } catch (error) {
      reason = asError(error).message;
    }
    this.#notes.push(`skipping ${url}, advertised by ${labelOf(member)}: ${reason}`);
    return undefined;
  }

  #buildMember(member: ListedMember, found: MemberStatus | undefined, highestIndex: bigint, named: boolean): Member {
    const status = found === undefined ? undefined : { ...found, name: named ? member.name : '' };
    const read = found === undefined ? undefined : this.#reads.get(found.endpoint);
    const behind = found === undefined ? undefined : highestIndex - found.raftAppliedIndex;
    const own = [...this.#owners].flatMap(([url, owner]) => (owner.id === member.id ? [url] : []));
    const failedAt = own.find((url) => this.#responses.get(url) instanceof Error);
    return {
      ...member,
      started: member.name !== '' || status !== undefined,
      reachable: status !== undefined,
      status,
      endpoint: status?.endpoint,
      askedAt: status?.endpoint ?? failedAt,
      error: status === undefined ? this.#unreachableReason(member, own, failedAt) : typeof read === 'object' ? read : undefined,
      readMs: typeof read === 'number' ? read : undefined,
      lag: behind === undefined ? undefined : behind > 0n ? behind : 0n,
    };
  }

  #unreachableReason(member: ListedMember, own: readonly string[], failedAt: string | undefined): MemberError {
    if (member.name === '') return { code: 'unreachable', message: 'the member was added but has never been started' };
    if (failedAt !== undefined) return memberErrorOf(this.#responses.get(failedAt));
    const refusal = own.flatMap((url) => this.#unverified.get(url)?.refusal ?? [])[0];
    if (refusal !== undefined) return memberErrorOf(refusal);
    const elsewhere = own.find((url) => this.#responses.has(url));
    if (elsewhere !== undefined)
      return { code: 'unreachable', message: `a different member responds at ${elsewhere}`, otherMemberAt: elsewhere };
    return {
      code: 'unreachable',
      message: 'the member advertises no address that is reachable from this host',
      hint: 'add its client address to --endpoints',
    };
  }

  #strays(clusterId: bigint, list: readonly ListedMember[]): Stray[] {
    const foreign = [...this.#unverified.values()].flatMap((one) => (one.foreign === undefined ? [] : [{ ...one.foreign, version: '' }]));
    const responses = [...this.#responses.values()].flatMap((response) => (response instanceof Error ? [] : response));
    return [...responses, ...foreign].flatMap((response) => {
      const { endpoint } = response;
      const removed = response.clusterId === clusterId && !this.#separate.has(endpoint);
      if (removed && list.some(({ id }) => id === response.memberId)) return [];
      const owner = this.#owners.get(endpoint);
      const { clusterId: strayClusterId, memberId, version } = response;
      return [
        { endpoint, clusterId: strayClusterId, memberId, version, advertisedBy: owner === undefined ? undefined : labelOf(owner), removed },
      ];
    });
  }
}
