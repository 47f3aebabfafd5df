/**
 * Probes a cluster once: fetches the member list and the status of each member. This works without quorum, because
 * members serve Status and MemberList from memory. Members that are down cost one timeout together.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { silentLogger, type Logger } from '../../telemetry/logger.ts';
import { detectLoadBalancer } from './load-balancer.ts';
import { interruption } from '../client/call-errors.ts';
import { credentialsOf, type Credentials } from '../client/credentials.ts';
import { dialRefusalReason } from '../transport/endpoint.ts';
import { ConnectionError, memberErrorOf, probeFailureOf, upstreamMessage } from '../error-causes.ts';
import { hex } from '../ids.ts';
import { fetchMemberListFromDatabase } from './database-member-list.ts';
import { isListening } from './address-probes.ts';
import { isBriefHang, isDropped, isHang, isMajorityDown, presenceOf, REACH_HINT } from './voters.ts';
import { selectCluster, distinctMembers, type Identity, combineEndpointErrors } from './cluster-selection.ts';
import { metricsUrlFailureText } from '../client/member-metrics.ts';
import { isProxyList, MemberClient } from '../client/member-client.ts';
import { compareWithKnown, refuseSeparateClusters } from './separate-clusters.ts';
import { hasLeader, isVoter, labelOf, leaderOf, onlyLearnersNote, partitionedIn } from './cluster-view.ts';
import type { ClusterAccess, ClusterView, ListedMember, Member, MemberError, MemberStatus, Stray } from '../types.ts';
import { getOrCreate, orUndefined, pushAll } from '../../util/values.ts';
import { clusterText, memberText } from '../../util/names.ts';
import { abortAfter, isTimeUp, raceTimeout, withTimeout } from '../../util/timeouts.ts';
import { detectDivergence } from './divergence-probe.ts';
import { type Fallback, findKnownMembers } from './known-members.ts';

const DIAGNOSIS_TIMEOUT_MS = 2_000;
/** The member has just responded, so a slow response means that it is busy. */
const SAMPLE_TIMEOUT_MS = 2_000;
const LEARNER_LIST_TIMEOUT_MS = 15_000;
/** Backups through a proxy work without the list, so they do not wait long for it. */
const PROXY_LIST_TIMEOUT_MS = 4_000;
/** If a member has not responded after this long, a plain TCP connection shows whether its host does. */
const TCP_CHECK_DELAY_MS = 500;
const NO_RESPONSE_CODES: ReadonlySet<string> = new Set(['unreachable', 'timeout', 'login-needs-quorum']);

export interface ProbeOptions {
  readonly signal?: AbortSignal | undefined;
  readonly logger?: Logger | undefined;
  /**
   * Also send a linearizable read through every voter, to find out which voters are part of the quorum. Without quorum
   * this costs one timeout.
   */
  readonly reads?: boolean;
  /** With `reads`: if another voter has proved the quorum, wait only this long for a voter without a leader. */
  readonly leaderlessGraceMs?: number;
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

interface Listing {
  readonly list: readonly ListedMember[];
  readonly listed: ClusterView['listed'];
}

/** A member that is known only from a status. */
function unlisted(id: bigint, clientUrls: readonly string[], learner: boolean): ListedMember {
  return { id, name: hex(id), peerUrls: [], clientUrls, learner };
}

function withPresence(member: Member, presence: Member['presence']): Member {
  if (presence === undefined) return member;
  const { error, askedAt } = member;
  if (presence !== 'disconnected' || askedAt !== undefined || error?.otherMemberAt !== undefined) return { ...member, presence };
  return { ...member, presence, error: { code: 'unreachable', message: 'its peers have no connection to it' } };
}

class ClusterProbe {
  readonly #access: ClusterAccess;
  readonly #options: ProbeOptions;
  readonly #credentials: Credentials;
  readonly #clients = new Map<string, MemberClient>();
  readonly #responses = new Map<string, MemberStatus | Error>();
  /** By address: the latency in milliseconds of a linearizable read through that voter, or its error. */
  readonly #reads = new Map<string, number | MemberError>();
  readonly #pendingReads = new Map<string, Promise<boolean>>();
  readonly #closed = new AbortController();
  readonly #startedMs = performance.now();
  /** The endpoints that are grpc-proxies, and the one that served the member list. */
  readonly #proxies = new Set<string>();
  #proxy: ClusterView['proxy'];
  readonly #owners = new Map<string, ListedMember>();
  /** Advertised addresses that lead to a separate cluster with the same cluster ID. */
  readonly #separate = new Set<string>();
  /** Advertised addresses that must not receive a token, with the foreign member that responds there, if any. */
  readonly #unverified = new Map<string, { readonly refusal: WardenError; readonly foreign: Identity | undefined }>();
  readonly #notes: string[] = [];
  #fallback: Fallback | undefined;

  constructor(access: ClusterAccess, options: ProbeOptions) {
    this.#access = access;
    this.#options = options;
    this.#credentials = credentialsOf(access);
  }

  close(): void {
    this.#closed.abort();
    for (const client of this.#clients.values()) client.close();
  }

  async run(): Promise<ClusterView> {
    const { signal } = this.#options;
    await Promise.all(this.#credentials.endpoints.map(({ url }) => this.#fetchStatus(url)));
    this.#checkSignal();
    if (this.#configuredStatuses().length === 0) await this.#fallBackToKnownMembers();
    const responded = this.#configuredStatuses();
    await this.#readThrough(distinctMembers(responded));
    const clusterId = await this.#chooseCluster(responded);
    const configured = responded.filter((status) => status.clusterId === clusterId);
    pushAll(this.#notes, await refuseSeparateClusters(this.#access, configured, signal));
    let { list, listed } = await this.#fetchMemberList(distinctMembers(configured));
    this.#recordOwners(list);
    let found = await this.#findMembers(clusterId, { list, listed }, configured);
    await this.#readThrough([...found.values()]);
    const voters = [...found.values()].filter(isVoter);
    const direct = voters.filter(({ endpoint }) => !this.#proxies.has(endpoint));
    const hasOnlyLearners = configured.length > 0 && !configured.some(isVoter) && voters.length === 0;
    if (hasOnlyLearners) this.#notes.push(onlyLearnersNote(list, listed));
    // The member list in a database may be stale.
    if (direct.length > 0 && (!configured.some(isVoter) || (this.#proxy !== undefined && listed !== 'quorum'))) {
      ({ list, listed } = await this.#fetchMemberList(direct));
      this.#recordOwners(list);
      found = await this.#findMembers(clusterId, { list, listed }, [...found.values()]);
      await this.#readThrough([...found.values()]);
    }
    const presences = await this.#fetchPresences(this.#buildMembers(list, found, listed));
    const build = (): Member[] => this.#buildMembers(list, found, listed).map((member) => withPresence(member, presences.get(member.id)));
    const hadQuorum = this.#quorumOf(build());
    await this.#finishReads(build());
    if (listed === 'memory' && !hadQuorum && this.#quorumOf(build()) && direct.length > 0) {
      // An election has finished in the meantime.
      ({ list, listed } = await this.#fetchMemberList(direct));
      this.#recordOwners(list);
    }
    this.#checkSignal();

    const members = build();
    const voterCount = list.filter(({ learner }) => !learner).length;
    const resample = (url: string): Promise<MemberStatus | undefined> =>
      withTimeout(SAMPLE_TIMEOUT_MS, signal, (inner) => this.#client(url).status(inner)).catch(() => undefined);
    // Without quorum, each status would first wait for an authentication.
    const divergence = this.#quorumOf(members) ? await detectDivergence({ members, voters: voterCount }, resample, signal) : undefined;
    this.#checkSignal();
    // A voter that is cut off does not learn that NOSPACE was disarmed.
    const partitioned = new Set(partitionedIn({ members }).map(({ memberId }) => memberId));
    const alarms = [...found.values()].flatMap((status) =>
      status.alarms.filter(({ type }) => type !== 'NOSPACE' || !partitioned.has(status.memberId)),
    );
    return {
      cluster: this.#access.name,
      clusterId,
      members,
      quorum: this.#quorumOf(members),
      voters: voterCount,
      leader: leaderOf(members),
      listed,
      alarms: [...new Map(alarms.map((alarm) => [`${alarm.type} ${alarm.memberId}`, alarm])).values()],
      strays: this.#strays(clusterId, members),
      silent: this.#credentials.endpoints.flatMap(({ url }) => {
        const response = this.#responses.get(url);
        const hasOwner = this.#owners.has(url) || this.#ledToAbsentMember(url, members);
        return response instanceof Error && !hasOwner ? [{ endpoint: url, error: memberErrorOf(response) }] : [];
      }),
      ...(this.#proxy && { proxy: this.#proxy }),
      ...(this.#fallback && { fallback: this.#fallback.kind }),
      ...(divergence && { divergence }),
      notes: [...new Set(this.#notes)],
    };
  }

  /** @throws WardenError the error of the configured endpoints, if no remembered member can stand in for them */
  async #fallBackToKnownMembers(): Promise<void> {
    const isRejected = [...this.#responses.values()].some(
      (response) => response instanceof Error && probeFailureOf(response) === 'rejected',
    );
    if (!isRejected) this.#fallback = await findKnownMembers(this.#access, this.#options.signal);
    this.#checkSignal();
    if (this.#fallback === undefined) throw await this.#diagnoseUnreachable();
    for (const status of this.#fallback.statuses) this.#responses.set(status.endpoint, status);
  }

  /** No member advertises an endpoint such as 127.0.0.1, but it is not wrong just because its member is down. */
  #ledToAbsentMember(url: string, members: readonly Member[]): boolean {
    const known = this.#fallback?.known.find(({ endpoint }) => endpoint === url);
    return members.some(({ id, reachable }) => hex(id) === known?.id && !reachable);
  }

  #quorumOf(members: readonly Member[]): boolean {
    return this.#options.reads === true ? members.some(({ readMs }) => readMs !== undefined) : hasLeader(members);
  }

  /** Asks the members that respond about those that do not. */
  async #fetchPresences(members: readonly Member[]): Promise<ReadonlyMap<bigint, Member['presence']>> {
    const waitedMs = performance.now() - this.#startedMs;
    const absent = members.filter(({ started, reachable, error }) => started && !reachable && !isBriefHang(error, waitedMs));
    if (absent.length === 0) return new Map();
    const { signal } = this.#options;
    const { fetchPeerLinks } = await import('./peer-links.ts');
    const endpoints = [...new Set(members.flatMap(({ endpoint }) => endpoint ?? []))];
    const { links, errors } = await fetchPeerLinks(this.#access, endpoints, { absent: absent.map(({ id }) => id), signal });
    const facts = { members, quorum: this.#quorumOf(members), links, waitedMs };
    const presences = new Map(absent.map((member) => [member.id, presenceOf(member, facts)]));
    const template = this.#access.metrics?.url;
    const wereMetricsNeeded = links.length === 0 && [...presences.values()].includes('unknown');
    if (wereMetricsNeeded && template !== undefined && errors[0] !== undefined)
      this.#notes.push(metricsUrlFailureText(template, 'the members that respond', errors[0]));
    return presences;
  }

  /**
   * A read through a member without a leader waits for an election. It is given up if this probe has already waited for
   * dead hosts, and too few voters remain for an election.
   */
  async #finishReads(members: readonly Member[]): Promise<void> {
    const isHopeless =
      members.some(({ error }) => isDropped(error)) && isMajorityDown({ members, quorum: this.#quorumOf(members), strays: [] });
    const graceMs = this.#quorumOf(members) ? this.#options.leaderlessGraceMs : undefined;
    const reads = Promise.all(this.#pendingReads.values());
    if (graceMs !== undefined) await raceTimeout(graceMs, undefined, () => reads).catch(() => undefined);
    else if (!isHopeless) await reads;
    for (const endpoint of this.#pendingReads.keys())
      if (!this.#reads.has(endpoint)) this.#reads.set(endpoint, { code: 'no-quorum', message: `the member at ${endpoint} has no leader` });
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
      response instanceof WardenError && NO_RESPONSE_CODES.has(response.code) && !isDropped(memberErrorOf(response)) ? [url] : [],
    );
    const { signal = new AbortController().signal } = this.#options;
    const found = await Promise.all(
      unreachableUrls.map(async (url) => ({ url, correctUrl: await probeOtherScheme(url, { signal, timeoutMs: DIAGNOSIS_TIMEOUT_MS }) })),
    );
    const { url, correctUrl } = found.find((one) => one.correctUrl !== undefined) ?? {};
    if (correctUrl === undefined) return undefined;
    const { name, tls } = this.#access;
    const secure = correctUrl.startsWith('https:');
    return new WardenError(
      'tls-failed',
      `cannot query any member of ${clusterText(name)}: ${url} ${secure ? 'requires TLS' : 'does not use TLS'}`,
      {
        hint: `use ${correctUrl}${secure && tls?.caFile === undefined ? ', and set tls.caFile (--cacert) to the CA of the members, or with --auto-tls to DATA_DIR/fixtures/client/cert.pem' : ''}`,
      },
    );
  }

  #client(url: string): MemberClient {
    return getOrCreate(this.#clients, url, () => new MemberClient(this.#access, url));
  }

  async #fetchStatus(url: string): Promise<MemberStatus | Error> {
    const { dialTimeoutMs, user } = this.#access;
    const settled = new AbortController();
    const callerSignals = this.#options.signal === undefined ? [] : [this.#options.signal];
    const signal = AbortSignal.any([settled.signal, this.#closed.signal, ...callerSignals]);
    const delayMs = Math.min(TCP_CHECK_DELAY_MS, Math.floor(dialTimeoutMs / 4));
    const tcpCheck = sleep(delayMs, undefined, { signal })
      .then(async () => {
        const limited = abortAfter(dialTimeoutMs - delayMs, signal);
        const listens = await isListening(url, { signal: limited, timeoutMs: dialTimeoutMs });
        return { listens, hasTimedOut: !listens && isTimeUp(limited) };
      })
      .catch(() => ({ listens: true, hasTimedOut: false }));
    const status = this.#client(url).status(signal).catch(asError);
    const droppedError = (): Error => new ConnectionError('dropped', `no connection to ${url} within ${dialTimeoutMs} ms`);
    // Without quorum, the call waits for the authentication to fail, and would only then start to wait for a dead host.
    const dropped = tcpCheck.then(({ hasTimedOut }) => (hasTimedOut && user !== undefined ? droppedError() : status));
    let response = await Promise.race([status, dropped]);
    // The request timeout can expire before the dial timeout, so neither shows whether the host accepted the connection.
    const seemsToHang = response instanceof Error && isHang(memberErrorOf(response));
    if (seemsToHang && !(await tcpCheck).listens) response = droppedError();
    settled.abort();
    this.#responses.set(url, response);
    return response;
  }

  /** Returns the statuses in configured order, which breaks ties between members. Remembered members may stand in. */
  #configuredStatuses(): readonly MemberStatus[] {
    if (this.#fallback !== undefined) return this.#fallback.statuses;
    return this.#credentials.endpoints.flatMap(({ url }) => {
      const response = this.#responses.get(url);
      return response === undefined || response instanceof Error ? [] : [response];
    });
  }

  /** Reads through members without a leader continue in the background, until `#finishReads`. */
  async #readThrough(statuses: readonly MemberStatus[]): Promise<void> {
    if (this.#options.reads !== true) return;
    const reads = statuses.filter(isVoter).map((status) => ({ leader: status.leader, read: this.#hasQuorum(status) }));
    await Promise.all(reads.flatMap(({ leader, read }) => (leader === 0n ? [] : [read])));
  }

  /** Reads through each address only once, because without quorum each read costs one timeout. */
  #hasQuorum({ endpoint }: MemberStatus): Promise<boolean> {
    const { signal } = this.#options;
    const read = async (): Promise<boolean> => {
      const stop = AbortSignal.any([this.#closed.signal, ...(signal === undefined ? [] : [signal])]);
      const result = await this.#client(endpoint).linearizableRead(stop).catch(memberErrorOf);
      this.#reads.set(endpoint, result);
      return typeof result === 'number';
    };
    return getOrCreate(this.#pendingReads, endpoint, () => read());
  }

  async #chooseCluster(responded: readonly MemberStatus[]): Promise<bigint> {
    const chosen = this.#options.choose?.(responded.map(({ clusterId }) => clusterId));
    return chosen ?? selectCluster(this.#access.name, responded, (status) => this.#hasQuorum(status));
  }

  /**
   * Returns the list as confirmed by the quorum, or else a voter's local copy, preferably the leader's. If only
   * learners or a grpc-proxy respond, the list comes from a database. If no list can be read, for example because the member
   * just died, the list consists of the members that responded.
   */
  async #fetchMemberList(statuses: readonly MemberStatus[]): Promise<Listing> {
    const { signal } = this.#options;
    const [learner] = statuses;
    if (learner !== undefined && !statuses.some(isVoter)) {
      const stored = await fetchMemberListFromDatabase(this.#access, learner, {
        signal,
        timeoutMs: LEARNER_LIST_TIMEOUT_MS,
        retries: true,
      });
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
    let proxied: MemberStatus | undefined;
    for (const { endpoint, linearizable } of attempts) {
      try {
        const { members } = await this.#client(endpoint).memberList({ linearizable, signal });
        if (!isProxyList(members)) return { list: members, listed: linearizable ? 'quorum' : 'memory' };
        proxied ??= voters.find((one) => one.endpoint === endpoint);
        this.#proxies.add(endpoint);
      } catch (error) {
        this.#checkSignal();
        failures.add(asError(error).message);
      }
    }
    if (proxied !== undefined) return this.#fetchMemberListThroughProxy(proxied, statuses);
    if (voters.length > 0) this.#notes.push(`no member returned the member list: ${[...failures].join('; ')}`);
    return { list: statuses.map(({ memberId, endpoint, role }) => unlisted(memberId, [endpoint], role === 'learner')), listed: undefined };
  }

  async #fetchMemberListThroughProxy(status: MemberStatus, statuses: readonly MemberStatus[]): Promise<Listing> {
    const { signal } = this.#options;
    const { endpoint, leader } = status;
    const [stored, namespaced] = await Promise.all([
      fetchMemberListFromDatabase(this.#access, status, { signal, timeoutMs: PROXY_LIST_TIMEOUT_MS, retries: false }),
      leader !== 0n &&
        this.#client(endpoint)
          .isNamespaced(signal)
          .catch(() => false),
    ]);
    this.#checkSignal();
    this.#proxy = { endpoint, namespaced };
    if (namespaced)
      this.#notes.push(
        `${endpoint} is an etcd grpc-proxy with --namespace: a backup contains all keys of the cluster, and the cluster lock excludes only processes that use the same namespace`,
      );
    const ids = [...new Set([...statuses.map(({ memberId }) => memberId), ...(leader === 0n ? [] : [leader])])];
    if (!(stored instanceof Error) && ids.every((id) => stored.some((member) => member.id === id)))
      return { list: stored, listed: 'memory' };
    const why = stored instanceof Error ? stored.message : 'it is out of date';
    this.#notes.push(`${endpoint} is an etcd grpc-proxy, which hides the member list, and the list in the database is of no use: ${why}`);
    return { list: ids.map((id) => unlisted(id, [], false)), listed: undefined };
  }

  #recordOwners(list: readonly ListedMember[]): void {
    for (const member of list) for (const url of this.#addressesOf(member)) this.#owners.set(url, member);
  }

  /** Several members may advertise the same address, such as localhost. */
  #addressesOf({ clientUrls }: ListedMember): string[] {
    // #dialable reports invalid URLs.
    return clientUrls.flatMap((url) => orUndefined(() => this.#credentials.parse(url).url) ?? []);
  }

  async #findMembers(
    clusterId: bigint,
    { list, listed }: Listing,
    configured: readonly MemberStatus[],
  ): Promise<ReadonlyMap<bigint, MemberStatus>> {
    const found = new Map<bigint, MemberStatus>();
    // The last status of a member wins.
    const ordered = configured.toSorted((a, b) => Number(this.#proxies.has(b.endpoint)) - Number(this.#proxies.has(a.endpoint)));
    for (const status of distinctMembers(ordered)) if (list.some(({ id }) => id === status.memberId)) found.set(status.memberId, status);
    const { discover } = this.#access;
    await Promise.all(
      list.map(async (member) => {
        const status = found.get(member.id);
        // Behind a load balancer the next connection may reach a different member, so query this member at its own address.
        const isProxy = status !== undefined && this.#proxies.has(status.endpoint);
        if (isProxy && list.length === 1 && listed !== undefined) return;
        if (
          status !== undefined &&
          !isProxy &&
          !(await detectLoadBalancer(this.#access, status.endpoint, member, list, this.#options.signal))
        )
          return;
        const own =
          this.#respondedAtOwnAddress(clusterId, member) ??
          (discover ? await this.#probeAdvertised(clusterId, member, configured) : undefined);
        if (own !== undefined) found.set(member.id, own);
        else if (status !== undefined) {
          const what = isProxy ? 'an etcd grpc-proxy' : 'a load balancer';
          this.#notes.push(`${status.endpoint} is ${what}, and ${memberText(labelOf(member))} does not respond at its own address`);
          found.set(member.id, { ...status, balanced: true });
        }
      }),
    );
    return found;
  }

  #respondedAtOwnAddress(clusterId: bigint, { id }: ListedMember): MemberStatus | undefined {
    return this.#configuredStatuses().find(
      (one) =>
        one.clusterId === clusterId && one.memberId === id && this.#owners.get(one.endpoint)?.id === id && !this.#proxies.has(one.endpoint),
    );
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
      const comparison = await compareWithKnown(this.#access, response, configured, this.#options.signal);
      if (comparison.kind === 'unknown') this.#notes.push(comparison.note);
      if (comparison.kind !== 'separate') return response;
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
    this.#notes.push(`skipping ${url}, advertised by ${memberText(labelOf(member))}: ${reason}`);
    return undefined;
  }

  #buildMembers(list: readonly ListedMember[], found: ReadonlyMap<bigint, MemberStatus>, listed: ClusterView['listed']): Member[] {
    const highestIndex = [...found.values()].reduce((index, { raftIndex }) => (raftIndex > index ? raftIndex : index), 0n);
    return list.map((member) => this.#buildMember(member, found.get(member.id), highestIndex, listed !== undefined));
  }

  #buildMember(member: ListedMember, found: MemberStatus | undefined, highestIndex: bigint, named: boolean): Member {
    const status = found === undefined ? undefined : { ...found, name: named ? member.name : '' };
    const read = found === undefined ? undefined : this.#reads.get(found.endpoint);
    const behind = found === undefined ? undefined : highestIndex - found.raftAppliedIndex;
    const own = this.#addressesOf(member);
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
      hint: REACH_HINT,
    };
  }

  #strays(clusterId: bigint, list: readonly Member[]): Stray[] {
    const foreign = [...this.#unverified.values()].flatMap((one) => (one.foreign === undefined ? [] : [{ ...one.foreign, version: '' }]));
    const responses = [...this.#responses.values()].flatMap((response) => (response instanceof Error ? [] : response));
    return [...responses, ...foreign].flatMap((response) => {
      const { endpoint } = response;
      const removed = response.clusterId === clusterId && !this.#separate.has(endpoint);
      if (removed && list.some(({ id }) => id === response.memberId)) return [];
      const owner = this.#owners.get(endpoint);
      // The member is running elsewhere, so on this host its address means something else, as localhost does behind a tunnel.
      const isElsewhere = list.some((member) => member.presence === 'connected' && this.#addressesOf(member).includes(endpoint));
      if (isElsewhere && !this.#credentials.endpoints.some(({ url }) => url === endpoint)) return [];
      const { clusterId: strayClusterId, memberId, version } = response;
      return [
        { endpoint, clusterId: strayClusterId, memberId, version, advertisedBy: owner === undefined ? undefined : labelOf(owner), removed },
      ];
    });
  }
}
