/** Finds the members of the cluster that this host belongs to, and what runs at their addresses. Changes nothing. */
import { once } from 'node:events';
import { type MemberResponse, probeAddresses } from '../backup/succession/member-responses.ts';
import { asError, errorDetails, type ErrorDetails, WardenError } from '../errors.ts';
import { accessOf, accessThrough } from '../etcd/client/access.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { probePort } from '../etcd/cluster/address-probes.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { NO_QUORUM_CODES } from '../etcd/error-causes.ts';
import { hex } from '../etcd/ids.ts';
import { hostAndPort, isLoopback, parseEndpoint } from '../etcd/transport/endpoint.ts';
import type { ClusterAccess, ClusterView, ListedMember } from '../etcd/types.ts';
import { type Claim, CLAIM_MAX_BYTES, decodeClaim, encodeClaim } from '../format/claim.ts';
import { mergeSuccessions, type Succession } from '../format/succession.ts';
import { sendRequest } from '../util/net/http-request.ts';
import { abortAfter, withTimeout } from '../util/timeouts.ts';
import { compareNames } from '../util/values.ts';
import type { RecoverContext } from './context.ts';
import { majorityOf } from './decide/members.ts';
import type { Observation, OldCluster, OldMember, Read } from './decide/types.ts';
import { withHostOf } from './host/local-member.ts';
import type { LocalMember } from './host/types.ts';

const LIST_TIMEOUT_MS = 3_000;

/** What the stores, or an earlier run, know about other recoveries. */
export interface Recorded {
  readonly successions: readonly Succession[];
  readonly claims: readonly Claim[];
}

export interface Reads {
  readonly reads: readonly Read[];
  /** Set if a read has succeeded. */
  readonly quorum: { readonly view: ClusterView; readonly access: ClusterAccess } | undefined;
}

/** Queries each address only once, because every host that is off costs a timeout. */
export class AddressProbe {
  readonly #context: RecoverContext;
  readonly #member: LocalMember;
  readonly #access: ClusterAccess;
  readonly #memberResponses = new Map<string, Promise<MemberResponse | undefined>>();
  readonly #ports = new Map<string, ReturnType<typeof probePort>>();
  readonly #claims = new Map<string, Promise<Claim | undefined>>();

  constructor(member: LocalMember, context: RecoverContext) {
    this.#member = member;
    this.#context = context;
    const configured = accessOf(context.cluster);
    const isListed = configured.endpoints.includes(member.localUrl);
    this.#access = isListed ? configured : { ...configured, endpoints: [...configured.endpoints, member.localUrl] };
  }

  /** Returns the addresses at which this host can query a member. etcd advertises `localhost` by default. */
  clientUrlsOf({ peerUrls: [peerUrl], clientUrls }: Pick<ListedMember, 'peerUrls' | 'clientUrls'>): string[] {
    const isRemote = (url: string): boolean => URL.canParse(url) && /^https?:/.test(url) && !isLoopback(parseEndpoint(url, false));
    // What a container advertises may lead to a neighbor on this host, such as its loopback address.
    const isOwnContainer = this.#member.operated?.network !== undefined && this.#member.peerUrls.includes(peerUrl ?? '');
    if (isOwnContainer) return [this.#member.localUrl];
    if (peerUrl === undefined || !isRemote(peerUrl)) return [...clientUrls];
    const usable = clientUrls.filter((url) => isRemote(url) && !/\/\/(?:0\.0\.0\.0|\[::\])/.test(url));
    return usable.length > 0 ? usable : [withHostOf(peerUrl, this.#member.clientUrl)];
  }

  /** Probes the configured endpoints and these members, and returns everything that has responded so far. */
  async probeMembers(members: readonly Pick<ListedMember, 'peerUrls' | 'clientUrls'>[]): Promise<MemberResponse[]> {
    const { signal, cluster } = this.#context;
    for (const url of [...this.#access.endpoints, ...members.flatMap((member) => this.clientUrlsOf(member))])
      if (!this.#memberResponses.has(url))
        this.#memberResponses.set(
          url,
          probeAddresses(this.#access, [url], { keyPrefix: cluster.keyPrefix, signal }).then(([found]) => found),
        );
    for (const url of members.flatMap(({ peerUrls }) => peerUrls))
      if (!this.#ports.has(url) && /^https?:/.test(url)) this.#ports.set(url, probePort(url, signal));
    const found = await Promise.all(this.#memberResponses.values());
    return found.filter((each) => each !== undefined);
  }

  /** Returns what has responded so far, at the configured endpoints and at all probed addresses. */
  responses(): Promise<MemberResponse[]> {
    return this.probeMembers([]);
  }

  get access(): ClusterAccess {
    return this.#access;
  }

  /** Returns what responds at one of these addresses, whatever its IDs are. */
  async responseAt(clientUrls: readonly string[]): Promise<MemberResponse | undefined> {
    await this.probeMembers([{ peerUrls: [], clientUrls }]);
    const [first] = await this.#responsesAt(clientUrls);
    return first;
  }

  async #responsesAt(clientUrls: readonly string[]): Promise<MemberResponse[]> {
    const found = await Promise.all(clientUrls.flatMap((url) => this.#memberResponses.get(url) ?? []));
    return found.filter((each) => each !== undefined);
  }

  /** Hosts that were restored with etcdutl's defaults all have one member ID. Only the local address is certainly this member. */
  async withoutDuplicatesOfSelf(memberResponses: readonly MemberResponse[]): Promise<MemberResponse[]> {
    const own = await this.#memberResponses.get(this.#member.localUrl);
    const hasOwnIds = ({ clusterId, memberId }: MemberResponse): boolean => clusterId === own?.clusterId && memberId === own.memberId;
    return memberResponses.filter((each) => each === own || own?.status === undefined || !hasOwnIds(each));
  }

  /** Returns the records that any responding cluster has. */
  async successions(): Promise<Succession[]> {
    return mergeSuccessions((await this.responses()).flatMap(({ records = [] }) => records));
  }

  /** @returns an empty list if the member does not report it */
  async fetchMembers({ endpoint }: MemberResponse): Promise<readonly ListedMember[]> {
    const { signal } = this.#context;
    const list = await withTimeout(LIST_TIMEOUT_MS, signal, (limited) =>
      withMember(this.#access, endpoint, (client) => client.memberList({ signal: limited })),
    ).catch(() => undefined);
    signal.throwIfAborted();
    return list?.members ?? [];
  }

  isSelf({ id, peerUrls }: Pick<ListedMember, 'id' | 'peerUrls'>): boolean {
    return hex(id) === this.#member.identity?.memberId || peerUrls.some((url) => this.#member.peerUrls.includes(url));
  }

  async describe(clusterId: string | undefined, members: readonly ListedMember[]): Promise<OldCluster> {
    const memberResponses = await this.probeMembers(members);
    const described = await Promise.all(
      members.map(async (member) => ({
        id: hex(member.id),
        name: member.name || hex(member.id),
        peerUrls: member.peerUrls,
        clientUrls: this.isSelf(member) ? member.clientUrls : this.clientUrlsOf(member),
        learner: member.learner,
        state: await this.#probeState(member, clusterId, memberResponses),
      })),
    );
    return { clusterId, members: described.toSorted((a, b) => compareNames(a.name, b.name)) };
  }

  async #probeState(
    member: ListedMember,
    clusterId: string | undefined,
    memberResponses: readonly MemberResponse[],
  ): Promise<OldMember['state']> {
    if (this.isSelf(member)) return 'self';

    // The member is whatever has its ID, or responds at its address with the ID of its cluster.
    const hasItsId = ({ memberId }: MemberResponse): boolean => memberId === hex(member.id);
    const atAddress = await this.#responsesAt(this.clientUrlsOf(member));
    const matching = [...memberResponses.filter(hasItsId), ...atAddress.filter((each) => each.clusterId === clusterId || hasItsId(each))];
    if (matching.some(({ status }) => status !== undefined)) return 'responds';
    if (matching.length > 0) return 'listens';
    if (atAddress.length > 0) return 'replaced';

    // No client port responds. An open peer port is either the member, or another recovery that serves its claim.
    const ports = await Promise.all(member.peerUrls.flatMap((url) => this.#ports.get(url) ?? []));
    const [peerUrl] = member.peerUrls;
    if (peerUrl === undefined || ports.length === 0) return 'unknown';
    if (ports.includes('open')) {
      const claim = await this.#fetchClaim(peerUrl);
      return claim === undefined ? 'listens' : 'replaced';
    }
    return ports.every((port) => port === 'refused') ? 'stopped' : 'unknown';
  }

  /** Returns the access to the members of this cluster that respond. */
  async accessTo(clusterId: string | undefined): Promise<ClusterAccess | undefined> {
    const memberResponses = await this.withoutDuplicatesOfSelf(await this.responses());
    const endpoints = memberResponses.flatMap((each) => (each.clusterId === clusterId && each.status ? [each.endpoint] : []));
    return endpoints.length === 0 ? undefined : accessThrough(this.#access, [...new Set(endpoints)]);
  }

  #fetchClaim(peerUrl: string): Promise<Claim | undefined> {
    const claim = this.#claims.get(peerUrl) ?? fetchClaim(peerUrl, this.#context.signal);
    this.#claims.set(peerUrl, claim);
    return claim;
  }

  /** Describes clusters that an earlier observation has listed, as they are now. */
  async describeAgain(clusters: readonly OldCluster[]): Promise<OldCluster[]> {
    await this.probeMembers(clusters.flatMap(({ members }) => members));
    return Promise.all(clusters.map(({ clusterId, members }) => this.describe(clusterId, members.map(listedOf))));
  }

  /** Adds what has responded so far to what is recorded. */
  async observe(clusters: readonly OldCluster[], reads: readonly Read[], recorded: Recorded): Promise<Observation> {
    const live = (await Promise.all(this.#claims.values())).flatMap((claim) => (claim === undefined ? [] : [{ ...claim, isLive: true }]));
    return {
      clusters,
      reads,
      running: (await this.responses()).map(({ clusterId, endpoint, records }) => ({
        clusterId,
        endpoint,
        isIdentified: records !== undefined,
      })),
      successions: mergeSuccessions([...recorded.successions, ...(await this.successions())]),
      claims: [...live, ...recorded.claims.map((claim) => ({ ...claim, isLive: false }))],
    };
  }

  /** Sends a linearizable read through the voters. That waits for an election, so it is skipped if none can succeed. */
  async readThrough(cluster: OldCluster): Promise<Reads> {
    const [found, own] = await Promise.all([this.#probeResponding(cluster), this.#readOwnMember(cluster)]);
    const reads = (found?.view.members ?? []).flatMap(({ id, name, reachable, learner, readMs, error }): Read[] => {
      const member = cluster.members.find((each) => each.id === hex(id))?.name ?? name;
      if (!reachable || learner) return [];
      if (readMs !== undefined) return [{ member, outcome: 'ok' }];
      return [failedReadOf(member, error ?? { code: 'timeout', message: '' })];
    });
    return { reads: [...reads, ...own], quorum: found?.view.quorum === true ? found : undefined };
  }

  async #probeResponding({ clusterId, members }: OldCluster): Promise<Reads['quorum']> {
    const { signal } = this.#context;
    const statuses = (await this.responses()).flatMap((each) => (each.clusterId === clusterId ? (each.status ?? []) : []));
    const responding = new Set(statuses.filter(({ role }) => role !== 'learner').map(({ memberId }) => memberId));
    const all = await this.accessTo(clusterId);
    const hasLeader = statuses.some(({ leader }) => leader !== 0n);
    const mayHaveQuorum = hasLeader || responding.size >= majorityOf(members);
    if (all === undefined || !mayHaveQuorum) return undefined;
    // A member that started on an empty directory can be a cluster of its own, with the same ID.
    const others = statuses.filter(({ memberId }) => hex(memberId) !== members.find(({ state }) => state === 'self')?.id);
    const endpoints = others.map(({ endpoint }) => endpoint);
    // After --force-new-cluster on each host, the others are separate from each other too.
    const alone = members.length === 1 ? [accessThrough(all, [this.#member.localUrl])] : [];
    const attempts = others.length > 0 ? [all, accessThrough(all, endpoints), ...alone] : [all];
    for (const access of attempts) {
      const view = await probeCluster(access, { signal, reads: true }).catch(asError);
      signal.throwIfAborted();
      if (!(view instanceof Error)) return { view, access };
      const isSplit = view instanceof WardenError && view.code === 'separate-clusters';
      if (!isSplit || (access !== all && access === attempts.at(-1))) throw view;
    }
    return undefined;
  }

  /** A local member that listens but reports no status may only reject our certificate or password. */
  async #readOwnMember({ members }: OldCluster): Promise<Read[]> {
    const { localUrl } = this.#member;
    const own = members.find(({ state }) => state === 'self');
    const hasStatus = (await this.#memberResponses.get(localUrl))?.status !== undefined;
    if (own === undefined || hasStatus || (await probePort(localUrl, this.#context.signal)) !== 'open') return [];
    return [await this.readSilent(own.name, localUrl)];
  }

  /** Sends a linearizable read to a member that has reported no status. */
  async readSilent(name: string, url: string): Promise<Read> {
    const { signal } = this.#context;
    const result = await withMember(this.#access, url, (client) => client.linearizableRead(signal)).catch(errorDetails);
    signal.throwIfAborted();
    // A member that has begun to serve since its status was requested is part of a quorum that this run has not examined.
    return failedReadOf(name, typeof result === 'number' ? { code: 'failed', message: 'it has only just started' } : result);
  }
}

function failedReadOf(member: string, error: ErrorDetails): Read {
  return NO_QUORUM_CODES.has(error.code)
    ? { member, outcome: 'no-quorum' }
    : { member, outcome: 'unknown', reason: error.message, hint: error.hint };
}

export function listedOf({ id, state: _state, ...member }: OldMember): ListedMember {
  return { ...member, id: BigInt(`0x${id}`) };
}

// Shows a claim at the peer port of the stopped member, which firewalls leave open between the hosts of a cluster. It
// uses no TLS: a claim holds no secret, and a forged one can only make a recovery refuse.

// Importing node:http would load undici.
const { createServer } = process.getBuiltinModule('node:http');

const PATH = '/etcd-warden/claim';
const FETCH_TIMEOUT_MS = 2_000;

/** @returns a function that frees the port for etcd */
export async function serveClaim(claim: Claim, urls: readonly string[]): Promise<() => Promise<void>> {
  const servers = urls.map((url) => {
    const { host, port } = parseEndpoint(url, false);
    // An old member takes the status 403 or 410 for its removal, and exits.
    const server = createServer((request, response) => response.writeHead(request.url === PATH ? 200 : 503).end(encodeClaim(claim)));
    // etcd listens on both address families for 0.0.0.0, and so does Node without a host.
    return server.listen(host === '0.0.0.0' ? { port } : { port, host });
  });
  const results = await Promise.allSettled(servers.map((server) => once(server, 'listening')));
  const close = async (): Promise<void> => {
    const closed = servers.filter(({ listening }) => listening).map((server) => once(server.close(), 'close'));
    for (const server of servers) server.closeAllConnections();
    await Promise.all(closed);
  };
  if (results.some(({ status }) => status === 'fulfilled') || servers.length === 0) return close;
  const { reason } = results[0] as PromiseRejectedResult;
  throw new WardenError('failed', `cannot listen at the peer address ${urls[0]}: ${asError(reason).message}`, {
    hint: 'etcd needs that address too: stop the process that uses it',
    cause: reason,
  });
}

/** @returns undefined if anything else listens there, such as etcd */
async function fetchClaim(peerUrl: string, signal: AbortSignal): Promise<Claim | undefined> {
  const url = `http://${hostAndPort(parseEndpoint(peerUrl, false))}${PATH}`;
  const options = { signal: abortAfter(FETCH_TIMEOUT_MS, signal), maxBytes: CLAIM_MAX_BYTES };
  try {
    const { body, isTooLarge } = await sendRequest(url, options);
    return isTooLarge ? undefined : decodeClaim(body);
  } catch {
    return undefined;
  }
}
