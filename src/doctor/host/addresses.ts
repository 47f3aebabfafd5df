/** Finds out why nothing responds at a peer URL of the member list: the member may have moved, or only that port may be closed. */
import { probePeers, probePort } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ListedMember } from '../../etcd/types.ts';
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { settingOf } from '../../platform/settings.ts';
import type { Peer } from './types.ts';

const PROBE_TIMEOUT_MS = 2_000;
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

export async function probeOtherSigns(
  instance: EtcdInstance,
  voter: Voter,
  tls: ClusterAccess['tls'],
  signal: AbortSignal,
): Promise<OtherSigns> {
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
export function withOtherSigns(peer: Peer, { isHostUp, movedTo }: OtherSigns, servesClients: boolean): Peer {
  if (peer.state !== 'stopped' && peer.state !== 'unreachable') return peer;
  if (movedTo !== undefined) return { ...peer, state: 'moved', detail: movedTo };
  const isDropped = peer.state === 'unreachable' && isHostUp;
  return servesClients || isDropped ? { ...peer, state: 'blocked' } : peer;
}

/**
 * @param listed the peer URLs of this host's member in the member list
 * @returns the first of them, if they no longer lead to this host
 */
export async function findLostUrl(
  { effective, pid }: EtcdInstance,
  listed: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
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
