/** Finds how a client on this host connects to an instance. */
import { X509Certificate } from 'node:crypto';
import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import { isForClients } from '../../util/net/certificates.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { succeeds } from '../../util/waiting.ts';
import { certificatesIn, isNamed, isIssuedBy } from '../certificates.ts';
import { usesAutoTls } from '../settings.ts';
import { isInOtherNetwork } from './endpoints.ts';
import { isMissing, readText } from './files.ts';
import type { Certificates, EtcdInstance, Launch } from './types.ts';

export interface LocalConnection {
  readonly endpoints: readonly string[];
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
}

type Found =
  | { readonly connection: LocalConnection; readonly obstacle?: undefined }
  | { readonly connection?: undefined; readonly obstacle: string };

/**
 * A member may serve plain HTTP on loopback and TLS at its address, as with kubeasz. Clients reach the other members
 * only with the scheme that those advertise, so TLS is preferred then, if its files work.
 * @param root replaces `/` in tests
 * @returns the connection, or why there is none
 */
export async function findLocalConnection(instance: EtcdInstance, root = '/', prefersTls = advertisesTls(instance)): Promise<Found> {
  const urls = await listClientUrls(instance, root);
  if (urls.length === 0) return { obstacle: `the client URLs of ${instance.label} are unknown` };
  const [plain, secure] = ['http:', 'https:'].map((scheme) => urls.find((url) => url.startsWith(scheme)));
  if (plain === undefined) return findCertificates(instance, secure!, root);
  const { connection } = prefersTls && secure !== undefined ? await findCertificates(instance, secure, root) : {};
  return { connection: connection !== undefined && (await verifies(instance, connection, root)) ? connection : { endpoints: [plain] } };
}

function advertisesTls({ effective }: EtcdInstance): boolean {
  return effective.clientUrls.some((url) => url.startsWith('https:'));
}

async function verifies({ effective }: EtcdInstance, { endpoints, caFile, certFile }: LocalConnection, root: string): Promise<boolean> {
  const served = await readCertificates(effective.tlsFiles?.['cert-file'], root);
  const [cas, own] = await Promise.all([readCertificates(caFile, root), readCertificates(certFile, root)]);
  const isCurrent = [...served, ...own].every(({ validToDate }) => validToDate.getTime() > Date.now());
  return isCurrent && isIssuedBy(served, cas) && namesHost(served, endpoints[0]!);
}

async function findCertificates({ effective, label }: EtcdInstance, url: string, root: string): Promise<Found> {
  let denied: string | undefined;
  let serverOnly: string | undefined;
  for (const candidate of effective.certificates) {
    const { ca, cert, key } = candidate;
    const paths = [ca, cert, key].filter((path) => path !== undefined);
    if ((await Promise.all(paths.map((path) => isMissing(join(root, path))))).includes(true)) continue;
    const readable = await Promise.all(paths.map((path) => succeeds(access(join(root, path), constants.R_OK))));
    if (readable.includes(false)) denied ??= paths[readable.indexOf(false)];
    else if (await isAccepted(candidate, root))
      return { connection: { endpoints: [url], caFile: ca, ...(cert && key ? { certFile: cert, keyFile: key } : {}) } };
    else if (await lacksClientUsage(cert, root)) serverOnly ??= cert;
  }
  if (usesAutoTls(effective, 'client')) return { obstacle: await describeAutoTls(effective, url, root) };
  if (denied !== undefined) return { obstacle: `this user may not read ${denied}: run as root` };
  const reason = serverOnly === undefined ? '' : `: ${serverOnly} lacks the extended key usage clientAuth`;
  return { obstacle: `no client certificate of ${label} was found${reason}` };
}

async function lacksClientUsage(path: string | undefined, root: string): Promise<boolean> {
  const [certificate] = await readCertificates(path, root);
  return certificate !== undefined && !isForClients(certificate);
}

/** The generated certificate is not used unasked: it verifies only this member, so the others would seem to be down. */
async function describeAutoTls({ dataDir }: Launch, url: string, root: string): Promise<string> {
  const cause = 'it runs with --auto-tls, so each member has a self-signed certificate, and there is no CA';
  const unverified = command('--endpoints', url, '--insecure-skip-tls-verify');
  const file = dataDir && join(dataDir, 'fixtures/client/cert.pem');
  const served = await readCertificates(file, root);
  // etcd names the hosts of its listen URLs in the certificate, even 0.0.0.0.
  const name = /^(?:DNS|IP Address):([^,]+)/.exec(served[0]?.subjectAltName ?? '')?.[1];
  if (file === undefined || name === undefined) return `${cause}. Use \`${unverified}\``;
  const verified = command('--endpoints', url, '--cacert', file, ...(namesHost(served, url) ? [] : ['--tls-server-name', name]));
  return `${cause}. For a single member, use \`${verified}\`; for several, \`${unverified}\``;
}

/** Returns the URLs at which this host reaches the instance, loopback first. With TLS, the server certificate must name the host. */
export async function listClientUrls({ effective, pid }: EtcdInstance, root = '/'): Promise<string[]> {
  // A container with its own network has its own loopback address.
  const listening = pid !== undefined && (await isInOtherNetwork(pid, root)) ? [] : effective.listenClientUrls;
  const isLoopback = (url: string): boolean => /\/\/(?:127\.|localhost\b|\[::1\])/.test(url);
  const isWildcard = (url: string): boolean => /\/\/(?:0\.0\.0\.0|\[::\]|):/.test(url);
  const own = listening.map((url) => (isWildcard(url) ? url.replace(/\/\/.*:/, '//127.0.0.1:') : url));
  const advertised = effective.clientUrls.filter((url) => !isWildcard(url) && !isLoopback(url));
  const urls = [...new Set([...own.filter(isLoopback), ...own, ...advertised])].filter((url) => /^https?:/.test(url) && URL.canParse(url));
  const served = await readCertificates(effective.tlsFiles?.['cert-file'], root);
  return [...new Set([...urls.filter((url) => url.startsWith('http:') || namesHost(served, url)), ...urls])];
}

function namesHost([certificate]: readonly X509Certificate[], url: string): boolean {
  return certificate !== undefined && isNamed(certificate, canonicalHostOf(url));
}

/** A server certificate works for a client only if it says so, and a file with the usual name can belong to another CA. */
async function isAccepted({ ca, cert }: Certificates, root: string): Promise<boolean> {
  if (cert === undefined) return true;
  const [chain, cas] = await Promise.all([readCertificates(cert, root), readCertificates(ca, root)]);
  return chain[0] !== undefined && isForClients(chain[0]) && isIssuedBy(chain, cas);
}

async function readCertificates(path: string | undefined, root: string): Promise<X509Certificate[]> {
  return path === undefined ? [] : certificatesIn((await readText(join(root, path))) ?? '');
}

export function tlsFlagsOf({ caFile, certFile, keyFile }: LocalConnection): string[] {
  return Object.entries({ cacert: caFile, cert: certFile, key: keyFile }).flatMap(([flag, path]) =>
    path === undefined ? [] : [`--${flag}`, path],
  );
}
