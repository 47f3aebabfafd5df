/** Finds the addresses of the old control plane, and chooses that of the new one. */
import { BlockList, isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { refused } from '../../errors.ts';
import { manifestPathOf } from '../../platform/static-pods.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { DEFAULT_PORT } from './api-server.ts';
import { endpointUrlOf } from './client.ts';
import { describeApiServer, type FileSet, generatedText, textIn } from './file-sets.ts';
import { describePod } from './manifests.ts';

/** How nodes and clients reached the old control plane. */
export type OldEndpoint =
  /** A load balancer, a DNS name or a virtual IP, which stays in use. */
  | { readonly kind: 'stable'; readonly url: string }
  /** The `controlPlaneEndpoint` is the address of a lost host. */
  | { readonly kind: 'lost'; readonly url: string }
  /** There is no `controlPlaneEndpoint`, so they used the IP address of one API server. */
  | { readonly kind: 'direct'; readonly url: string }
  | { readonly kind: 'unknown' };

export interface OldNetwork {
  /** The IP addresses that the new host's address replaces. */
  readonly addresses: readonly string[];
  readonly port: number;
  readonly endpoint: OldEndpoint;
}

interface EndpointSources {
  /** From the ClusterConfiguration. */
  readonly controlPlaneEndpoint: string | undefined;
  /** The kubeconfig in the ConfigMap `cluster-info`. */
  readonly clusterInfo: string | undefined;
  readonly lostHosts: readonly string[];
}

export async function describeOldNetwork(oldHost: FileSet, sources: EndpointSources): Promise<OldNetwork> {
  const { flags } = await describeApiServer(oldHost);
  const securePort = flags.get('secure-port');
  const endpoint = oldEndpointOf(sources, portOf(securePort));
  const candidates = await listenAddressesOf(textIn(oldHost, manifestPathOf('etcd')) ?? '');
  const advertised = flags.get('advertise-address');
  if (advertised !== undefined) candidates.push(advertised);
  if (endpoint.kind === 'direct') candidates.push(canonicalHostOf(endpoint.url));
  const addresses = [...new Set(candidates)].filter((address) => isIP(address) !== 0);
  const publishedPort = endpoint.kind === 'direct' ? new URL(endpoint.url).port : undefined;
  return { addresses, port: portOf(securePort ?? publishedPort), endpoint };
}

function portOf(text: string | undefined): number {
  return Number(text) || DEFAULT_PORT;
}

function oldEndpointOf({ controlPlaneEndpoint, clusterInfo = '', lostHosts }: EndpointSources, port: number): OldEndpoint {
  if (controlPlaneEndpoint !== undefined) {
    const url = endpointUrlOf(controlPlaneEndpoint, port);
    const isLost = lostHosts.includes(canonicalHostOf(url)) && !isOwnAddress(canonicalHostOf(url));
    return { kind: isLost ? 'lost' : 'stable', url };
  }
  const url = /^\s*server: (https:\/\/\S+)/m.exec(clusterInfo)?.[1];
  if (url === undefined) return { kind: 'unknown' };
  return { kind: isIP(canonicalHostOf(url)) === 0 ? 'stable' : 'direct', url };
}

/** Returns the URL that nodes and clients have to replace with that of the new API server, if any. */
export function obsoleteUrlOf(endpoint: OldEndpoint, server: string): string | undefined {
  if (endpoint.kind === 'lost') return endpoint.url;
  if (endpoint.kind === 'direct' && endpoint.url !== server) return endpoint.url;
  return undefined;
}

/**
 * Prefers the old address, then one in its subnet: the nodes' network is often not that of the default route.
 * @returns undefined if kubeadm has to choose
 */
export function chooseAddress(given: string | undefined, old: readonly string[]): string | undefined {
  const own = ownAddresses().filter(({ internal }) => !internal);
  if (given !== undefined && !own.some(({ address }) => address === given))
    throw refused(`${given} is not an IP address of this host`, `its addresses are: ${own.map(({ address }) => address).join(', ')}`);
  const isNeighbor = ({ address, cidr }: (typeof own)[number]): boolean => {
    const family = isIP(address) === 6 ? 'ipv6' : 'ipv4';
    const addressBits = family === 'ipv6' ? 128 : 32;
    const subnet = new BlockList();
    subnet.addSubnet(address, Number(cidr?.split('/')[1] ?? addressBits), family);
    return old.some((each) => isIP(each) === isIP(address) && subnet.check(each, family));
  };
  return given ?? (own.find(({ address }) => address === old[0]) ?? own.find(isNeighbor))?.address;
}

/** Returns the address that kubeadm has chosen. `extraArgs` can override the flag, but not this annotation. */
export function advertisedIn(generated: FileSet): string {
  const manifest = generatedText(generated, manifestPathOf('kube-apiserver'));
  const endpoint = /advertise-address\.endpoint: ['"]?([^\s'"]+)/.exec(manifest)?.[1];
  if (endpoint === undefined) throw new TypeError('kubeadm has not annotated the API server with its address');
  return canonicalHostOf(`https://${endpoint}`);
}

export function refuseOtherFamily(address: string, old: readonly string[]): void {
  if (old.length === 0 || old.some((each) => isIP(each) === isIP(address))) return;
  throw refused(`the cluster used ${old[0]}, and ${address} is of another IP family`, 'give this host an address of that family');
}

/** Whether an etcd manifest listens on an address that this host does not have, so that etcd cannot start. */
export async function hasLostAddress(etcdManifest: string): Promise<boolean> {
  return (await listenAddressesOf(etcdManifest)).some((address) => !isOwnAddress(address));
}

export function isOwnAddress(address: string): boolean {
  return ownAddresses().some((own) => own.address === address);
}

async function listenAddressesOf(etcdManifest: string): Promise<string[]> {
  const urls = (await describePod(etcdManifest)).flags.get('listen-peer-urls')?.split(',') ?? [];
  return urls
    .filter((url) => URL.canParse(url))
    .map(canonicalHostOf)
    .filter((host) => isIP(host) !== 0 && !/^(?:0\.0\.0\.0|::1?|127\..*)$/.test(host));
}

function ownAddresses(): { readonly address: string; readonly cidr: string | null; readonly internal: boolean }[] {
  return Object.values(networkInterfaces()).flatMap((each = []) => each);
}
