/** Gathers what the start after a restart would meet, and tries what it needs while etcd still runs. */
import type { JobContext } from '../../context.ts';
import { readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterAccess, Member } from '../../etcd/types.ts';
import { readText } from '../../platform/instances/files.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { configuredQuotaOf, knownQuotaOf } from '../../platform/quota-setting.ts';
import { settingOf } from '../../platform/settings.ts';
import { readStartFacts } from '../../platform/start/facts.ts';
import { needsClientCertificate, rehearseHandshake } from '../../platform/start/handshake.ts';
import { ensureImages } from '../../platform/start/images.ts';
import { readKubeletFacts, readKubeletSockets } from '../../platform/start/kubelet.ts';
import { findStartObstacles } from '../../platform/start/obstacles.ts';
import { versionOfImage } from '../../platform/start/version.ts';
import { certificatesIn, isIssuedBy } from '../../platform/certificates.ts';
import { gate, type MemberGate } from '../rules.ts';
import type { NextStart } from './gates.ts';

export async function readNextStart(instance: EtcdInstance, next: Launch, now: Date, signal: AbortSignal): Promise<NextStart> {
  const { platform, effective, running } = instance;
  const [facts, kubelet, database] = await Promise.all([
    readStartFacts({ ...instance, next }, now, signal),
    platform === 'kubeadm' ? readKubeletFacts(signal) : undefined,
    effective.readAt && readDatabaseFacts(effective.readAt.dataDir, signal),
  ]);
  return {
    obstacles: findStartObstacles({ ...facts, kubelet }),
    version: facts.binary?.version ?? versionOfImage(next.image),
    database,
    quota: knownQuotaOf(next),
    formerQuota: configuredQuotaOf(running ?? effective),
  };
}

// Tries what the next start needs while etcd still runs: the images of a static pod, a new certificate, and our TLS handshake.

type Tls = NonNullable<ClusterAccess['tls']>;

interface Launches {
  readonly running: Launch;
  readonly next: Launch;
}

/** Pulls a missing image, as the kubelet would after the stop. */
export async function checkImages(
  { manifest }: Pick<EtcdInstance, 'manifest'>,
  { image }: Pick<Launch, 'image'>,
  context: Pick<JobContext, 'signal' | 'progress'>,
): Promise<MemberGate[]> {
  if (manifest === undefined || image === undefined) return [];
  try {
    const unchecked = await ensureImages(await readKubeletSockets('/'), [image], context);
    return unchecked.map((message) => gate('start-settings', 'warned', message));
  } catch (error) {
    context.signal.throwIfAborted();
    return [gateOf(error, 'refused')];
  }
}

/** Refuses a certificate that clients would reject at an advertised address, if it is new there and we have a CA for it. */
export async function checkNewCertificate({ running, next }: Launches, tls: Tls | undefined, signal: AbortSignal): Promise<MemberGate[]> {
  const { 'trusted-ca-file': clientCa, ...serverFiles } = next.tlsFiles ?? {};
  const isReplaced = settingOf(running, 'cert-file') !== settingOf(next, 'cert-file');
  const urls = next.clientUrls.filter((url) => url.startsWith('https:') && (isReplaced || !running.clientUrls.includes(url)));
  if (urls.length === 0 || tls?.insecureSkipVerify === true) return [];
  // etcd's CA for clients often signs its own certificate too, but need not.
  const caFile = tls?.caFile ?? ((await isSignedBy(serverFiles['cert-file'], clientCa)) ? clientCa : undefined);
  if (caFile === undefined) return [];
  // Whether etcd accepts our certificate is another question.
  const serverOnly = { ...next, settings: [], tlsFiles: serverFiles };
  try {
    for (const url of urls) await rehearseHandshake(serverOnly, url, { caFile, serverName: tls?.serverName }, signal);
    return [];
  } catch (error) {
    signal.throwIfAborted();
    return [gateOf(error, 'refused')];
  }
}

async function isSignedBy(certFile = '', caFile = ''): Promise<boolean> {
  const [served = '', cas = ''] = await Promise.all([readText(certFile), readText(caFile)]);
  return isIssuedBy(certificatesIn(served), certificatesIn(cas));
}

/**
 * A failure refuses the restart only if our TLS settings are known to fit the cluster. Otherwise they may be the fault,
 * and must not keep a member down. To start requiring client certificates is deliberate, so that is not refused either.
 * @param own undefined if the cluster cannot be queried
 */
export async function checkHandshake(
  { running, next }: Launches,
  own: Member | undefined,
  { tls = {}, direct }: Pick<ClusterAccess, 'tls'> & { readonly direct: readonly ClusterAccess[] },
  signal: AbortSignal,
): Promise<MemberGate[]> {
  const url = lastingAddressOf(own, running, next) ?? next.clientUrls[0];
  if (url === undefined) return [];
  const isTlsProven = own?.askedAt?.startsWith('https:') === true && own.status?.balanced !== true;
  const isNewlyRequired = needsClientCertificate(next) && !needsClientCertificate(running);
  const isBinding = isTlsProven && !isNewlyRequired;
  try {
    await rehearseHandshake(next, url, isNewlyRequired ? completedTlsOf(tls, { running, next }, direct) : tls, signal);
    return [];
  } catch (error) {
    signal.throwIfAborted();
    return [gateOf(error, isBinding ? 'refused' : 'warned')];
  }
}

/** A connection from before the change lacks the files that it did not need. That is no fault of the next settings. */
function completedTlsOf(tls: Tls, { running, next }: Launches, direct: readonly ClusterAccess[]): Tls {
  const accepted = direct.find((each) => each.tls?.certFile !== undefined)?.tls;
  const { certFile, keyFile } = tls.certFile === undefined ? { ...accepted } : tls;
  // A connection that uses TLS without a CA file relies on the CAs of this host.
  const usedTls = running.clientUrls.some((url) => url.startsWith('https:'));
  const caFile = usedTls ? tls.caFile : (tls.caFile ?? next.tlsFiles?.['trusted-ca-file']);
  return { ...tls, caFile, certFile, keyFile };
}

/** Returns the address at which the member is queried, unless it is a proxy or the edit gives it up. */
function lastingAddressOf(own: Member | undefined, running: Launch, next: Launch): string | undefined {
  if (own?.askedAt === undefined || own.status?.balanced === true) return undefined;
  const { askedAt } = own;
  const isDropped = (before: readonly string[], after: readonly string[]): boolean => before.includes(askedAt) && !after.includes(askedAt);
  // The list is empty if the URLs are computed at the start.
  const stopsListening = next.listenClientUrls.length > 0 && isDropped(running.listenClientUrls, next.listenClientUrls);
  const isGivenUp = isDropped(own.clientUrls, next.clientUrls) || stopsListening;
  return isGivenUp ? undefined : askedAt;
}

function gateOf(error: unknown, verdict: 'refused' | 'warned'): MemberGate {
  if (!(error instanceof WardenError)) throw error;
  return gate('start-settings', verdict, error.message, error.hint === undefined ? {} : { hint: error.hint });
}
