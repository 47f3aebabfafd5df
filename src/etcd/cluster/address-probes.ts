/**
 * Probes whether etcd is running at the addresses of a planned restore. Usually nothing responds, so each probe has a
 * timeout. The clients are loaded only after a connection succeeds, because the gRPC modules take 250 ms to load.
 */
import { lookup } from 'node:dns/promises';
import type { RequestOptions } from 'node:http';
import { connect } from 'node:net';
import type { SecureContext } from 'node:tls';
import { asError } from '../../errors.ts';
import { compareNames, orUndefined, tryParseJson } from '../../util/values.ts';
import { readOwnAddresses } from '../../util/own-addresses.ts';
import { abortAfter, raceTimeout } from '../../util/timeouts.ts';
import { aliasLookup } from '../../util/net/host-aliases.ts';
import { withoutLogin } from '../client/access.ts';
import { isLoopback, parseEndpoint } from '../transport/endpoint.ts';
import type { ClusterAccess, ListedMember, NewMember } from '../types.ts';

export type ListedVoter = Pick<NewMember, 'name' | 'peerUrls'>;

export interface MemberAddresses extends ListedVoter {
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface PeerObservation {
  readonly member: string;
  readonly url: string;
  readonly clusterId: bigint | undefined;
  readonly why?: string;
  /** The peer URLs of members that have been started. Only those members have client URLs in the member list. */
  readonly started: readonly string[];
  /** The started voters in its member list. Undefined if it did not return the list. */
  readonly voters?: readonly ListedVoter[] | undefined;
  /** Those voters and the started learners. */
  readonly members?: readonly MemberAddresses[] | undefined;
}

export interface EndpointObservation extends Pick<PeerObservation, 'voters' | 'members'> {
  readonly endpoint: string;
  readonly clusterId: bigint;
  /** Empty when unknown. */
  readonly peerUrls: readonly string[];
  readonly started: readonly string[];
  /** The value of `quota-backend-bytes`, which etcd reports since 3.6.6. */
  readonly dbSizeQuota?: number | undefined;
  readonly revision?: bigint;
}

export interface ProbeLimits {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
}

/** Returns only the peer URLs that accept connections. */
export async function probePeers(
  members: readonly ListedVoter[],
  tls: ClusterAccess['tls'],
  limits: ProbeLimits,
): Promise<PeerObservation[]> {
  const observations = await Promise.all(
    members.flatMap(({ name, peerUrls }) =>
      peerUrls.map(async (url): Promise<PeerObservation[]> => {
        const result = await probePeer(url, tls, limits);
        if (result === undefined) return [];
        const { clusterId, started, voters, why } = result;
        return [{ member: name, url, clusterId, started, voters, members: result.members, ...(why === undefined ? {} : { why }) }];
      }),
    ),
  );
  return observations.flat();
}

interface PeerProbeResult extends Pick<PeerObservation, 'clusterId' | 'why' | 'started' | 'voters' | 'members'> {
  readonly clientUrls?: readonly string[];
}

type MemberUrls = Pick<PeerProbeResult, 'started' | 'clientUrls' | 'voters' | 'members'>;

/**
 * Returns the cluster's client URLs if the address is a member's peer port. Since 3.6, that port serves no client
 * calls.
 * @returns undefined if the address is not a peer port
 */
export async function fetchClientUrlsFromPeer(
  url: string,
  tls: ClusterAccess['tls'],
  limits: ProbeLimits,
): Promise<readonly string[] | undefined> {
  const result = await probePeer(url, tls, limits);
  return result?.clusterId === undefined ? undefined : (result.clientUrls ?? []);
}

/** A member takes about 200 bytes. */
const MAX_MEMBER_LIST_BYTES = 64 * 1024;

/** Returns undefined if nothing listens at the URL. */
async function probePeer(url: string, tls: ClusterAccess['tls'], { signal, timeoutMs }: ProbeLimits): Promise<PeerProbeResult | undefined> {
  const { promise, resolve } = Promise.withResolvers<PeerProbeResult | undefined>();
  let connected = false;
  const secure = url.startsWith('https:');
  const options: RequestOptions & { rejectUnauthorized?: boolean } = {
    agent: false,
    signal: abortAfter(timeoutMs, signal),
    ...(secure ? { ...(await loadClientContext(tls)), rejectUnauthorized: false } : {}),
  };
  // Importing node:http reads all its exports, and some of them load undici, which takes 70 ms.
  const { request: send } = process.getBuiltinModule(secure ? 'node:https' : 'node:http');
  const request = send(`${url}/members`, options, (response) => {
    const id = String(response.headers['x-etcd-cluster-id'] ?? '');
    if (!/^[0-9a-f]{1,16}$/.test(id)) {
      resolve({ clusterId: undefined, why: `HTTP status ${response.statusCode}, not a response from an etcd member`, started: [] });
      response.destroy();
      return;
    }
    const resolveMember = (found: MemberUrls): void => resolve({ clusterId: BigInt(`0x${id}`), ...found });
    let body = '';
    response.setEncoding('utf8');
    response.on('data', (text: string) => {
      body += text;
      if (body.length > MAX_MEMBER_LIST_BYTES) response.destroy();
    });
    response.on('end', () => resolveMember(parseMemberUrls(body)));
    // The headers already contained the cluster ID.
    response.on('close', () => resolveMember({ started: [] }));
    response.on('error', () => resolveMember({ started: [] }));
  });
  request.on('socket', (socket) => socket.once('connect', () => (connected = true)));
  request.on('error', (error) => resolve(connected ? { clusterId: undefined, why: reasonOf(error, timeoutMs), started: [] } : undefined));
  request.end();
  return promise;
}

/** Members are identified by URL, because JSON.parse would round their IDs. */
function parseMemberUrls(body: string): MemberUrls {
  const list = tryParseJson(body);
  const strings = (value: unknown): string[] => (Array.isArray(value) ? value.filter((each) => typeof each === 'string') : []);
  const members = (Array.isArray(list) ? list : []).map((member: unknown) => {
    const { name, peerURLs, clientURLs, isLearner } = Object(member) as Readonly<Record<string, unknown>>;
    return {
      name: typeof name === 'string' ? name : '',
      peerUrls: strings(peerURLs),
      clientUrls: strings(clientURLs),
      learner: isLearner === true,
    };
  });
  return { ...startedAmong(members), clientUrls: members.flatMap(({ clientUrls }) => clientUrls) };
}

function startedAmong(listed: readonly Omit<ListedMember, 'id'>[]): Pick<PeerObservation, 'started' | 'voters' | 'members'> {
  const named = listed.filter(({ name }) => name !== '');
  const voters = named.flatMap(({ name, peerUrls, learner }) => (learner ? [] : [{ name, peerUrls }]));
  return {
    started: listed.flatMap(({ peerUrls, clientUrls }) => (clientUrls.length > 0 ? peerUrls : [])),
    voters: voters.length === 0 ? undefined : voters.toSorted((a, b) => compareNames(a.name, b.name)),
    members: named.map(({ name, peerUrls, clientUrls, learner }) => ({ name, peerUrls, clientUrls, isLearner: learner })),
  };
}

/**
 * Sends the client certificate if there is one. The server certificate is not verified: peers often use a different CA,
 * nothing secret is sent, and a forged response adds no host to a restore.
 */
async function loadClientContext(tls: ClusterAccess['tls']): Promise<{ readonly secureContext?: SecureContext }> {
  if (tls === undefined) return {};
  const { TlsMaterial } = await import('../transport/tls.ts');
  // The files may have been lost together with the cluster.
  return orUndefined(() => ({ secureContext: new TlsMaterial(tls).context() })) ?? {};
}

function reasonOf(error: Error, timeoutMs: number): string {
  return error.name === 'AbortError' || error.name === 'TimeoutError' ? `no response within ${timeoutMs} ms` : asError(error).message;
}

/** Returns only the endpoints that respond. Tries without authentication first, because authentication waits for quorum. */
export async function probeEndpoints(access: ClusterAccess, { signal, timeoutMs }: ProbeLimits): Promise<EndpointObservation[]> {
  const probeAccess: ClusterAccess = { ...access, requestTimeoutMs: timeoutMs, dialTimeoutMs: timeoutMs };
  const observations = await Promise.all(
    access.endpoints.map(async (endpoint) => {
      const observation = await probeEndpoint(withoutLogin(probeAccess), endpoint, signal);
      if (access.user === undefined || (observation !== undefined && observation.peerUrls.length > 0)) return observation;
      // Since 3.5.28 and 3.6.9, etcd reports less to unauthenticated clients.
      return (await probeEndpoint(probeAccess, endpoint, signal)) ?? observation;
    }),
  );
  return observations.filter((observation) => observation !== undefined);
}

async function probeEndpoint(access: ClusterAccess, address: string, signal: AbortSignal): Promise<EndpointObservation | undefined> {
  try {
    if (!(await isListening(address, { signal, timeoutMs: access.dialTimeoutMs }))) return undefined;
    const { withMember } = await import('../client/member-client.ts');
    const [status, list] = await withMember(access, address, (client) =>
      Promise.all([client.status(signal), client.memberList({ signal }).catch(() => undefined)]),
    );
    const listed = list?.members ?? [];
    const peerUrls = listed.find(({ id }) => id === status.memberId)?.peerUrls ?? [];
    const { endpoint, clusterId, dbSizeQuota, revision } = status;
    return { endpoint, clusterId, peerUrls, ...startedAmong(listed), dbSizeQuota, revision };
  } catch {
    return undefined; // the peer URLs are probed too
  }
}

/** Opens a TCP connection and sends nothing. @throws WardenError `config-invalid` */
export async function isListening(address: string, { signal, timeoutMs }: ProbeLimits): Promise<boolean> {
  return (await probePort(address, signal, timeoutMs)) === 'open';
}

export async function resolvesToThisHost(url: string, { signal, timeoutMs }: ProbeLimits): Promise<boolean> {
  const endpoint = parseEndpoint(url, false);
  if (isLoopback(endpoint)) return true;
  const own = readOwnAddresses();
  if (own.has(endpoint.host)) return true;
  const found = await raceTimeout(timeoutMs, signal, () => lookup(endpoint.host, { all: true })).catch(() => undefined);
  return found?.some(({ address }) => own.has(address)) === true;
}

// Tells a port on which nothing listens from one that this host cannot reach.

/** `refused`: the port refuses connections. `unknown`: it neither accepts nor refuses them. */
export type PortState = 'open' | 'refused' | 'unknown';

const PORT_PROBE_TIMEOUT_MS = 2_000;

/** Connects without sending any data. */
export function probePort(url: string, signal: AbortSignal, timeoutMs = PORT_PROBE_TIMEOUT_MS): Promise<PortState> {
  const { host, port } = parseEndpoint(url, false);
  const { promise, resolve } = Promise.withResolvers<PortState>();
  // A host name may resolve to two addresses, so each gets half of the timeout.
  const socket = connect({
    host,
    port,
    ...aliasLookup(),
    signal: abortAfter(timeoutMs, signal),
    autoSelectFamilyAttemptTimeout: Math.ceil(timeoutMs / 2),
  });
  socket.once('connect', () => resolve('open'));
  // A powered-off host, or a firewall that drops packets, does not prove that no etcd is running there.
  socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED' ? 'refused' : 'unknown'));
  return promise.finally(() => socket.destroy());
}
