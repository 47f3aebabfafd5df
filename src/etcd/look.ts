/**
 * Probes a cluster once: fetches the member list and the status of each member. This works without quorum, because
 * members serve Status and MemberList from memory. A member that is down costs one timeout.
 */
import { asError, WardenError } from '../errors.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { isBalancer } from './balancer.ts';
import { interruption } from './call-errors.ts';
import { credentialsOf, type Credentials } from './credentials.ts';
import { whyNotDial } from './endpoint.ts';
import { memberErrorOf, upstreamMessage } from './error-causes.ts';
import { hex } from './ids.ts';
import { listOfLearner } from './learner-list.ts';
import { clusterThatCounts, distinct, type Identity, explainSilence } from './majority.ts';
import { MemberClient } from './member.ts';
import { leadsElsewhere, refuseSeparateEtcds } from './one-etcd.ts';
import { isLed, isVoter, leaderOf, learnersText } from './quorum.ts';
import type { ClusterAccess, ClusterView, ListedMember, Member, MemberError, MemberStatus, Stray } from './types.ts';
import { labelOf } from './view.ts';

const PEER_PATIENCE_MS = 2_000;
const NO_ANSWER: ReadonlySet<string> = new Set(['unreachable', 'timeout', 'login-needs-quorum']);

export interface LookOptions {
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
export async function lookAtCluster(access: ClusterAccess, options: LookOptions = {}): Promise<ClusterView> {
  const look = new Look(access, options);
  try {
    const view = await look.take();
    const { clusterId, members, quorum, notes } = view;
    const answering = members.filter(({ reachable }) => reachable).length;
    (options.logger ?? silentLogger).debug({ cluster: access.name, clusterId: hex(clusterId), answering, quorum, notes }, 'cluster probed');
    return view;
  } finally {
    look.close();
  }
}

class Look {
  readonly #access: ClusterAccess;
  readonly #options: LookOptions;
  readonly #credentials: Credentials;
  readonly #clients = new Map<string, MemberClient>();
  readonly #answers = new Map<string, MemberStatus | Error>();
  /** By address: the latency in milliseconds of a linearizable read through that voter, or its error. */
  readonly #reads = new Map<string, number | MemberError>();
  readonly #owners = new Map<string, ListedMember>();
  /** Advertised addresses that lead to a separate cluster with the same cluster ID. */
  readonly #separate = new Set<string>();
  /** Advertised addresses that must not receive a token, with the foreign member that responds there, if any. */
  readonly #unknown = new Map<string, { readonly refusal: WardenError; readonly foreign: Identity | undefined }>();
  readonly #notes: string[] = [];

  constructor(access: ClusterAccess, options: LookOptions) {
    this.#access = access;
    this.#options = options;
    this.#credentials = credentialsOf(access);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }

  async take(): Promise<ClusterView> {
    const { signal } = this.#options;
    await Promise.all(this.#credentials.endpoints.map(({ url }) => this.#ask(url)));
    this.#checkSignal();
    const answered = this.#configuredStatuses();
    if (answered.length === 0) throw await this.#silence();
    await this.#readThrough(distinct(answered));
    const clusterId = await this.#chooseCluster(answered);
    const configured = answered.filter((status) => status.clusterId === clusterId);
    this.#notes.push(...(await refuseSeparateEtcds(this.#access, configured, signal)));
    let { list, listed } = await this.#memberList(distinct(configured));
    this.#noteOwners(list);
    let found = await this.#findMembers(clusterId, list, configured);
    await this.#readThrough([...found.values()]);
    const voters = [...found.values()].filter(isVoter);
    if (!configured.some(isVoter)) {
      if (voters.length === 0) this.#notes.push(learnersText(list, listed));
      else {
        // The member list in the learner's database may be stale.
        ({ list, listed } = await this.#memberList(voters));
        this.#noteOwners(list);
        found = await this.#findMembers(clusterId, list, [...found.values()]);
        await this.#readThrough([...found.values()]);
      }
    }
    this.#checkSignal();

    const furthest = [...found.values()].reduce((index, { raftIndex }) => (raftIndex > index ? raftIndex : index), 0n);
    const members = list.map((member) => this.#member(member, found.get(member.id), furthest, listed !== undefined));
    const alarms = [...found.values()].flatMap((status) => status.alarms);
    return {
      cluster: this.#access.name,
      clusterId,
      members,
      quorum: this.#options.reads === true ? members.some(({ readMs }) => readMs !== undefined) : isLed(members),
      voters: list.filter(({ learner }) => !learner).length,
      leader: leaderOf(members),
      listed,
      alarms: [...new Map(alarms.map((alarm) => [`${alarm.type} ${alarm.memberId}`, alarm])).values()],
      strays: this.#strays(clusterId, list),
      silent: this.#credentials.endpoints.flatMap(({ url }) => {
        const answer = this.#answers.get(url);
        return answer instanceof Error && !this.#owners.has(url) ? [{ endpoint: url, error: memberErrorOf(answer) }] : [];
      }),
      notes: this.#notes,
    };
  }

  #checkSignal(): void {
    const { signal } = this.#options;
    if (signal?.aborted === true) throw interruption(signal, `probing the members of ${this.#access.name}`);
  }

  async #silence(): Promise<WardenError> {
    const { name, tls } = this.#access;
    const failures = [...this.#answers.values()].filter((answer) => answer instanceof Error);
    const silence = (await this.#wrongScheme()) ?? explainSilence(name, failures);
    if (silence.code === 'tls-failed') return silence;
    // Only a protocol error can come from a peer port. A refused connection means that nothing listens there.
    const odd = [...this.#answers].find(([, answer]) => answer instanceof WardenError && /protocol/i.test(upstreamMessage(answer)))?.[0];
    if (odd === undefined) return silence;
    const { signal = new AbortController().signal } = this.#options;
    const { clientUrlsBehind } = await import('./peers.ts');
    const clientUrls = await clientUrlsBehind(odd, tls, { signal, patienceMs: PEER_PATIENCE_MS });
    if (clientUrls === undefined) return silence;
    return new WardenError('config-invalid', `${odd} is the peer address of a member, not a client address`, {
      hint: `use the client addresses of the cluster: ${clientUrls.length === 0 ? 'they usually use port 2379' : `--endpoints ${clientUrls.join(',')}`}`,
      cause: silence,
    });
  }

  async #wrongScheme(): Promise<WardenError | undefined> {
    const { withOtherScheme } = await import('./other-scheme.ts');
    // A failed authentication gives all endpoints the same error, so the error texts are of no use here.
    const closed = [...this.#answers].flatMap(([url, answer]) =>
      answer instanceof WardenError && NO_ANSWER.has(answer.code) ? [url] : [],
    );
    const { signal = new AbortController().signal } = this.#options;
    const found = await Promise.all(
      closed.map(async (url) => ({ url, right: await withOtherScheme(url, { signal, patienceMs: PEER_PATIENCE_MS }) })),
    );
    const { url, right } = found.find((one) => one.right !== undefined) ?? {};
    if (right === undefined) return undefined;
    const { name, tls } = this.#access;
    const secure = right.startsWith('https:');
    return new WardenError('tls-failed', `cannot query any member of ${name}: ${url} ${secure ? 'requires TLS' : 'does not use TLS'}`, {
      hint: `use ${right}${secure && tls?.caFile === undefined ? ', and set tls.caFile (--cacert) to the CA of the members' : ''}`,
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

  async #ask(url: string): Promise<MemberStatus | Error> {
    const answer = await this.#client(url).status(this.#options.signal).catch(asError);
    this.#answers.set(url, answer);
    return answer;
  }

  /** Returns the statuses in configured order, which breaks ties between members. */
  #configuredStatuses(): MemberStatus[] {
    return this.#credentials.endpoints.flatMap(({ url }) => {
      const answer = this.#answers.get(url);
      return answer === undefined || answer instanceof Error ? [] : [answer];
    });
  }

  async #readThrough(statuses: readonly MemberStatus[]): Promise<void> {
    if (this.#options.reads === true) await Promise.all(statuses.filter(isVoter).map((status) => this.#agrees(status)));
  }

  /** Reads through each address only once, because without quorum each read costs one timeout. */
  async #agrees({ endpoint }: MemberStatus): Promise<boolean> {
    const result = this.#reads.get(endpoint) ?? (await this.#client(endpoint).linearizableRead(this.#options.signal).catch(memberErrorOf));
    this.#reads.set(endpoint, result);
    return typeof result === 'number';
  }

  async #chooseCluster(answered: readonly MemberStatus[]): Promise<bigint> {
    const chosen = this.#options.choose?.(answered.map(({ clusterId }) => clusterId));
    return chosen ?? clusterThatCounts(this.#access.name, answered, (status) => this.#agrees(status));
  }

  /**
   * Returns the list as confirmed by the quorum, or else a voter's local copy, preferably the leader's. If only
   * learners respond, the list comes from a learner's database. If no list can be read, for example because the member
   * just died, the list consists of the members that responded.
   */
  async #memberList(statuses: readonly MemberStatus[]): Promise<{ list: readonly ListedMember[]; listed: ClusterView['listed'] }> {
    const { signal } = this.#options;
    const [learner] = statuses;
    if (learner !== undefined && !statuses.some(isVoter)) {
      const stored = await listOfLearner(this.#access, learner, signal);
      this.#checkSignal();
      if (!(stored instanceof Error)) return { list: stored, listed: 'memory' };
      this.#notes.push(`cannot read the member list from the database of ${learner.endpoint}: ${stored.message}`);
    }
    const voters = statuses.filter(isVoter).toSorted((a, b) => Number(b.role === 'leader') - Number(a.role === 'leader'));
    // etcd 3.4 always serves the list from memory, but the successful read proves that there is a quorum.
    const agreeing = voters.filter(({ endpoint }) => typeof this.#reads.get(endpoint) === 'number');
    const attempts = [
      ...agreeing.map(({ endpoint }) => ({ endpoint, linearizable: true })),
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

  #noteOwners(list: readonly ListedMember[]): void {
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
    for (const status of distinct(configured)) if (list.some(({ id }) => id === status.memberId)) found.set(status.memberId, status);
    const { discover } = this.#access;
    await Promise.all(
      list.map(async (member) => {
        const status = found.get(member.id);
        // Behind a load balancer the next connection may reach a different member, so query this member at its own address.
        if (status !== undefined && !(await isBalancer(this.#access, status.endpoint, member, list, this.#options.signal))) return;
        const own = discover ? await this.#askAdvertised(clusterId, member, configured) : undefined;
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
  async #askAdvertised(clusterId: bigint, member: ListedMember, configured: readonly MemberStatus[]): Promise<MemberStatus | undefined> {
    for (const url of member.clientUrls) {
      const address = this.#dialable(member, url);
      if (address === undefined || this.#answers.has(address)) continue;
      const answer = await this.#ask(address);
      if (answer instanceof WardenError && answer.code === 'refused') await this.#noteUnknown(clusterId, address, answer);
      if (answer instanceof Error || answer.memberId !== member.id || answer.clusterId !== clusterId) continue;
      const refusal = await this.#refusalAt(address);
      if (refusal !== undefined) {
        await this.#noteUnknown(clusterId, address, refusal);
        continue;
      }
      const separate = await leadsElsewhere(this.#access, answer, configured, this.#options.signal);
      if (typeof separate === 'string') this.#notes.push(separate);
      if (separate !== true) return answer;
      this.#separate.add(address);
    }
    return undefined;
  }

  /** Older releases serve Status without a token, but no other call. */
  async #refusalAt(address: string): Promise<WardenError | undefined> {
    const login = { signal: this.#options.signal, optional: false };
    const error = await this.#credentials.tokenAt(this.#credentials.parse(address), login).then(() => undefined, asError);
    return error instanceof WardenError && error.code === 'refused' ? error : undefined;
  }

  /** A member that must not receive a token is not reported as absent. */
  async #noteUnknown(clusterId: bigint, address: string, refusal: WardenError): Promise<void> {
    this.#answers.delete(address);
    const identity = await this.#client(address)
      .identity(this.#options.signal)
      .catch(() => undefined);
    const foreign = identity === undefined || identity.clusterId === clusterId ? undefined : identity;
    this.#unknown.set(address, { refusal, foreign });
    if (foreign === undefined) this.#notes.push(refusal.message);
  }

  #dialable(member: ListedMember, url: string): string | undefined {
    let reason: string | undefined;
    try {
      const endpoint = this.#credentials.parse(url);
      reason = whyNotDial(endpoint, this.#credentials.endpoints);
      if (reason === undefined) return endpoint.url;
    } catch (error) {
      reason = asError(error).message;
    }
    this.#notes.push(`skipping ${url}, advertised by ${labelOf(member)}: ${reason}`);
    return undefined;
  }

  #member(member: ListedMember, found: MemberStatus | undefined, furthest: bigint, named: boolean): Member {
    const status = found === undefined ? undefined : { ...found, name: named ? member.name : '' };
    const read = found === undefined ? undefined : this.#reads.get(found.endpoint);
    const behind = found === undefined ? undefined : furthest - found.raftAppliedIndex;
    const own = [...this.#owners].flatMap(([url, owner]) => (owner.id === member.id ? [url] : []));
    const silentAt = own.find((url) => this.#answers.get(url) instanceof Error);
    return {
      ...member,
      started: member.name !== '' || status !== undefined,
      reachable: status !== undefined,
      status,
      endpoint: status?.endpoint,
      askedAt: status?.endpoint ?? silentAt,
      error: status === undefined ? this.#whySilent(member, own, silentAt) : typeof read === 'object' ? read : undefined,
      readMs: typeof read === 'number' ? read : undefined,
      lag: behind === undefined ? undefined : behind > 0n ? behind : 0n,
    };
  }

  #whySilent(member: ListedMember, own: readonly string[], silentAt: string | undefined): MemberError {
    if (member.name === '') return { code: 'unreachable', message: 'the member was added but has never been started' };
    if (silentAt !== undefined) return memberErrorOf(this.#answers.get(silentAt));
    const unknown = own.flatMap((url) => this.#unknown.get(url)?.refusal ?? [])[0];
    if (unknown !== undefined) return memberErrorOf(unknown);
    const elsewhere = own.find((url) => this.#answers.has(url));
    if (elsewhere !== undefined)
      return { code: 'unreachable', message: `a different member responds at ${elsewhere}`, otherMemberAt: elsewhere };
    return {
      code: 'unreachable',
      message: 'the member advertises no address that is reachable from this host',
      hint: 'add its client address to --endpoints',
    };
  }

  #strays(clusterId: bigint, list: readonly ListedMember[]): Stray[] {
    const foreign = [...this.#unknown.values()].flatMap((one) => (one.foreign === undefined ? [] : [{ ...one.foreign, version: '' }]));
    const answers = [...this.#answers.values()].flatMap((answer) => (answer instanceof Error ? [] : answer));
    return [...answers, ...foreign].flatMap((answer) => {
      const { endpoint } = answer;
      const removed = answer.clusterId === clusterId && !this.#separate.has(endpoint);
      if (removed && list.some(({ id }) => id === answer.memberId)) return [];
      const owner = this.#owners.get(endpoint);
      const { clusterId: its, memberId, version } = answer;
      return [{ endpoint, clusterId: its, memberId, version, advertisedBy: owner === undefined ? undefined : labelOf(owner), removed }];
    });
  }
}
