/** Asks the peers of this host's member who runs, whether they have a quorum, and why a peer URL is silent. Sends no password. */
import { asError } from '../../errors.ts';
import { fetchMetricsPage } from '../../etcd/client/metrics-page.ts';
import { probePeers, probePort } from '../../etcd/cluster/address-probes.ts';
import { healthyOf } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { TlsMaterial } from '../../etcd/transport/tls.ts';
import type { ClusterAccess, ClusterView, ListedMember } from '../../etcd/types.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { findLocalConnection, type LocalConnection } from '../../platform/instances/connection.ts';
import { readText } from '../../platform/instances/files.ts';
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { type MemberResponse, probeAddresses } from '../../backup/succession/member-responses.ts';
import { settingOf } from '../../platform/settings.ts';
import { raceTimeout, withTimeout } from '../../util/timeouts.ts';
import { findUpdateBug } from '../members/peer-steps.ts';
import { isExcluded } from '../members/presence.ts';
import { compareNames } from '../../util/values.ts';
import type { Peer, Peers } from './types.ts';

const PROBE_TIMEOUT_MS = 2_000;
const VOTER_PROBE_TIMEOUT_MS = 4_000;
const ANY_CONTENT = { push: () => undefined, end: () => true };

type Tls = NonNullable<ClusterAccess['tls']>;

export interface PeerOptions {
  readonly keyPrefix: string;
  /** The etcd user for printed commands. */
  readonly user?: string | undefined;
  /** What members that respond have reported, with the configured credentials. */
  readonly view?: ClusterView | undefined;
  readonly readSuccessions?: (() => Promise<readonly Succession[] | undefined>) | undefined;
}

/** @returns the error, if the port accepts connections but the request fails */
export async function probeHttp(
  url: string,
  tls: Tls,
  signal: AbortSignal,
): Promise<'responds' | 'silent' | 'refused' | 'unknown' | Error> {
  const request = (limited: AbortSignal) =>
    fetchMetricsPage(new URL('/version', url), new TlsMaterial(tls), ANY_CONTENT, limited).then(
      () => 'responds' as const,
      (error: unknown) => (limited.aborted ? 'silent' : asError(error)),
    );
  const [port, response] = await Promise.all([probePort(url, signal, PROBE_TIMEOUT_MS), withTimeout(PROBE_TIMEOUT_MS, signal, request)]);
  return port === 'open' ? response : port;
}

/** @param stored the member list on its disk; without one, the settings count */
export async function probeOthers(
  instance: EtcdInstance,
  stored: readonly StoredMember[],
  options: PeerOptions,
  signal: AbortSignal,
): Promise<Peers> {
  const { effective, identity } = instance;
  const { view, readSuccessions } = options;
  const known = view?.listed === undefined ? stored : view.members.map((member) => ({ ...member, isLearner: member.learner }));
  const listed = known.filter(({ id, isLearner }) => !isLearner && hex(id) !== identity?.memberId);
  const isOther = ({ name, peerUrls }: Voter): boolean =>
    name !== effective.name && !peerUrls.some((url) => effective.peerUrls.includes(url));
  const voters = (known.length > 0 ? listed : votersInSettings(instance))
    .filter((voter) => isOther(voter) && isHttp(voter.peerUrls[0]))
    .toSorted((a, b) => compareNames(a.name, b.name));
  const tls = await readPeerTls(effective);
  const { connection } = await findLocalConnection(instance);
  const isOwn = ({ id }: { readonly id: bigint }): boolean => hex(id) === identity?.memberId;
  const withoutIds = voters.map((voter) => ({ ...voter, id: 0n }));
  const [lostUrl, signs, responses, observations, memberResponses, inStores = []] = await Promise.all([
    findLostUrl(instance, known.find(isOwn)?.peerUrls ?? [], signal),
    Promise.all(voters.map((voter) => probeOtherSigns(instance, voter, tls, signal))),
    Promise.all(voters.map(({ peerUrls }) => probeHttp(peerUrls[0]!, tls ?? { insecureSkipVerify: true }, signal))),
    probePeers(withoutIds, tls, { signal, timeoutMs: PROBE_TIMEOUT_MS }),
    withTimeout(VOTER_PROBE_TIMEOUT_MS, signal, (limited) => probeVoters(instance, connection, voters, options, limited)).catch(() => []),
    raceTimeout(VOTER_PROBE_TIMEOUT_MS, signal, async () => readSuccessions?.()).catch(() => []),
  ]);
  const isOwnCluster = (clusterId: string): boolean => identity === undefined || clusterId === identity.clusterId;
  const others = voters.map(({ name, peerUrls: [url = ''] }, index): Peer => {
    const peer = { name: name || url, url };
    const response = responses[index]!;
    const clusterId = observations.find((each) => each.url === url)?.clusterId;
    if (clusterId !== undefined && !isOwnCluster(hex(clusterId))) return { ...peer, state: 'foreign', detail: hex(clusterId) };
    const servesClients = listed.some(
      ({ id, peerUrls }) => peerUrls.includes(url) && memberResponses.some(({ memberId }) => memberId === hex(id)),
    );
    if (!(response instanceof Error)) return withOtherSigns({ ...peer, state: PEER_STATES[response] }, signs[index]!, servesClients);
    // Without the member's certificate, a rejection is expected.
    const isExpected = tls === undefined && url.startsWith('https:');
    return isExpected ? { ...peer, state: 'running' } : { ...peer, state: 'tls-failed', detail: reasonOf(response) };
  });
  const lists = observations.filter(({ voters: list }) => list !== undefined);
  const hasLeader = ({ clusterId, status }: MemberResponse): boolean =>
    isOwnCluster(clusterId) && status !== undefined && status.leader !== 0n;
  const records = mergeSuccessions([...inStores, ...memberResponses.flatMap((each) => each.records ?? [])]);
  const clusterId = identity && graphOf(records).supersededBy(identity.clusterId);
  const host = records.findLast(({ successor }) => successor === clusterId)?.host;
  const inQuorum = [...memberResponses.filter(hasLeader), ...(view === undefined ? [] : healthyOf(view))].flatMap(
    ({ endpoint }) => endpoint ?? [],
  );
  const versions = [...memberResponses, ...(view?.members ?? [])].flatMap(({ status }) => status?.version ?? []);
  return {
    others,
    lostUrl,
    updateBug: findUpdateBug(known.find(isOwn)?.isLearner === true, versions),
    isExcluded: view?.members.some((member) => isOwn(member) && isExcluded(member)) === true,
    quorumAccess: inQuorum.length === 0 ? undefined : { endpoints: [...new Set(inQuorum)], tls: connection, user: options.user },
    haveQuorum: view !== undefined && isOwnCluster(hex(view.clusterId)) ? view.quorum : memberResponses.some(hasLeader),
    knowMember: lists.length === 0 ? undefined : lists.some(({ started }) => started.some((url) => effective.peerUrls.includes(url))),
    successor: clusterId === undefined || host === undefined ? undefined : { clusterId, host },
  };
}

const PEER_STATES = { responds: 'running', silent: 'hung', refused: 'stopped', unknown: 'unreachable' } as const;

/** Returns the files with which etcd itself connects to its peers, if this user may read them. */
export async function readPeerTls({ tlsFiles = {} }: Launch): Promise<Tls | undefined> {
  const [certFile, keyFile] = ['cert', 'key'].map((kind) => tlsFiles[`peer-client-${kind}-file`] ?? tlsFiles[`peer-${kind}-file`]);
  const caFile = tlsFiles['peer-trusted-ca-file'];
  const tls = { caFile, certFile, keyFile, insecureSkipVerify: caFile === undefined };
  if (keyFile === undefined || (await readText(keyFile)) === undefined) return undefined;
  try {
    new TlsMaterial(tls).context();
    return tls;
  } catch {
    return undefined; // the start obstacles name the file
  }
}

async function probeVoters(
  instance: EtcdInstance,
  connection: LocalConnection | undefined,
  voters: readonly Voter[],
  { keyPrefix }: PeerOptions,
  signal: AbortSignal,
) {
  if (connection === undefined) return [];
  const { endpoints, ...files } = connection;
  const own = instance.effective.clientUrls.filter((url) => isHttp(url));
  // The settings have no client URLs of the others. Members usually share the scheme and the port.
  const guess = (peerUrl: string): string =>
    Object.assign(new URL(own[0] ?? endpoints[0]!), { hostname: new URL(peerUrl).hostname }).origin;
  const urls = voters.flatMap(({ clientUrls, peerUrls }) => (clientUrls.length > 0 ? clientUrls : guess(peerUrls[0]!)));
  const timeouts = { requestTimeoutMs: PROBE_TIMEOUT_MS, dialTimeoutMs: PROBE_TIMEOUT_MS, streamIdleTimeoutMs: PROBE_TIMEOUT_MS };
  const tls = { ...files, insecureSkipVerify: false };
  return probeAddresses({ name: '', endpoints: [...endpoints, ...own], tls, discover: false, ...timeouts }, urls, { keyPrefix, signal });
}

/** OpenSSL puts addresses and source files around its reason. */
function reasonOf(error: NodeJS.ErrnoException): string {
  if (error.code === 'ECONNRESET' || error.code === 'EPIPE') return 'it closes the connection';
  const reason = /:SSL routines:\w*:([^:]+)/.exec(error.message)?.[1] ?? error.message;
  return reason === 'wrong version number' || reason === 'packet length too long' ? 'it serves plain HTTP' : reason;
}

// Finds out why nothing responds at a peer URL of the member list: the member may have moved, or only that port may be closed.

/** The ranges of RFC 1918. */
const PRIVATE_ADDRESS = /^(?:10\.\d+|192\.168|172\.(?:1[6-9]|2\d|3[01]))\.\d+\.\d+$/;

export type Voter = Pick<ListedMember, 'name' | 'peerUrls' | 'clientUrls'>;

export interface OtherSigns {
  /** The host of the peer URL accepts or refuses connections to the client port. */
  readonly isHostUp: boolean;
  /** Its URL in this host's `initial-cluster`, if that is another one, and this cluster responds there. */
  readonly movedTo: string | undefined;
}

export function votersInSettings({ effective }: EtcdInstance): Voter[] {
  const pairs = (settingOf(effective, 'initial-cluster') ?? '').split(',').map((pair) => pair.trim().split('='));
  const byName = Map.groupBy(pairs, ([name = '']) => name);
  return Array.from(byName, ([name, own]) => ({ name, peerUrls: own.flatMap(([, url]) => url ?? []), clientUrls: [] }));
}

export function isHttp(url = ''): boolean {
  return /^https?:/.test(url) && URL.canParse(url);
}

async function probeOtherSigns(instance: EtcdInstance, voter: Voter, tls: ClusterAccess['tls'], signal: AbortSignal): Promise<OtherSigns> {
  const inSettings = votersInSettings(instance).find(({ name }) => name === voter.name)?.peerUrls ?? [];
  const newUrls = inSettings.filter((url) => isHttp(url) && !voter.peerUrls.includes(url));
  const clientUrl = clientPortAtPeerHost(instance, voter);
  const [clientPort, observations] = await Promise.all([
    clientUrl === undefined ? 'unknown' : probePort(clientUrl, signal, PROBE_TIMEOUT_MS),
    probePeers([{ name: voter.name, peerUrls: newUrls }], tls, { signal, timeoutMs: PROBE_TIMEOUT_MS }),
  ]);
  const moved = observations.find(({ clusterId }) => clusterId !== undefined && hex(clusterId) === instance.identity?.clusterId);
  return { isHostUp: clientPort !== 'unknown', movedTo: moved?.url };
}

/** The advertised client URL may be that of a load balancer. If it is unknown, members usually share the port. */
export function clientPortAtPeerHost({ effective }: EtcdInstance, { peerUrls: [peerUrl = ''], clientUrls }: Voter): string | undefined {
  const clientUrl = [...clientUrls, ...effective.clientUrls].find((url) => isHttp(url));
  if (clientUrl === undefined) return undefined;
  const url = new URL(clientUrl);
  url.hostname = new URL(peerUrl).hostname;
  return url.origin;
}

/** @param servesClients the member itself has responded at a client URL */
function withOtherSigns(peer: Peer, { isHostUp, movedTo }: OtherSigns, servesClients: boolean): Peer {
  if (peer.state !== 'stopped' && peer.state !== 'unreachable') return peer;
  if (movedTo !== undefined) return { ...peer, state: 'moved', detail: movedTo };
  const isDropped = peer.state === 'unreachable' && isHostUp;
  return servesClients || isDropped ? { ...peer, state: 'blocked' } : peer;
}

/**
 * @param listed the peer URLs of this host's member in the member list
 * @returns the first of them, if they no longer lead to this host
 */
async function findLostUrl({ effective, pid }: EtcdInstance, listed: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  const [url] = listed;
  if (url === undefined || !isHttp(url)) return undefined;
  const [hasAddress, port] = await Promise.all([isAnyOnThisHost(listed, signal), probePort(url, signal, PROBE_TIMEOUT_MS)]);
  if (port === 'open') return undefined;
  const advertisesOther = Boolean(settingOf(effective, 'initial-advertise-peer-urls')) && !effective.peerUrls.includes(url);
  if (hasAddress) return advertisesOther && pid !== undefined && port === 'refused' ? url : undefined;
  // Behind NAT, a host never has the public address that it advertises, but then it is not set to listen there either.
  const isSetToListen = settingOf(effective, 'listen-peer-urls')?.includes(url) === true;
  const shouldRespond = pid !== undefined && PRIVATE_ADDRESS.test(new URL(url).hostname);
  return advertisesOther || isSetToListen || shouldRespond ? url : undefined;
}
