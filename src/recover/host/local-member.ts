/** Finds the member that a recovery works on, and checks that this host can stop and start it. */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { isLoopback, parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { hasData } from '../../local-data/data-dir.ts';
import { exists } from '../../local-data/files.ts';
import { findLocalApiServer } from '../../platform/instances/api-server.ts';
import { findLocalConnection, type LocalConnection } from '../../platform/instances/connection.ts';
import { isInOwnNetwork } from '../../platform/instances/endpoints.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { describeInstance } from '../../platform/instances/list.ts';
import { isAnyOnThisHost, matchInstances, type WantedCluster } from '../../platform/instances/match.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { valueOf } from '../../platform/settings.ts';
import { refused } from '../../restore/errors.ts';
import { command } from '../../util/quote.ts';
import { hasStoppedHost, readJournal } from '../journal.ts';
import { serviceOf } from './service.ts';
import { CONTROL_PLANE, findPodsObstacle, locateManifest } from './static-pods.ts';
import { listDependents, readUnitUser } from './systemd.ts';
import type { LocalMember } from './types.ts';

export interface MemberChoice extends WantedCluster {
  /** From `--member`. */
  readonly name: string | undefined;
  readonly dataDir: string | undefined;
}

/**
 * @returns undefined if this host has no etcd
 * @throws WardenError `refused` unless exactly one instance can be meant
 */
export async function chooseInstance(
  all: readonly EtcdInstance[],
  { name, dataDir, ...wanted }: MemberChoice,
  signal: AbortSignal,
): Promise<EtcdInstance | undefined> {
  const isNamed = async ({ effective, next }: EtcdInstance): Promise<boolean> => {
    const path = dataDir?.replaceAll('{member}', () => effective.name ?? '');
    const own = (next ?? effective).dataDir;
    const hasPath = path === undefined || (own !== undefined && (await isSameFile('/', own, resolve(path))));
    return hasPath && (name === undefined || name === effective.name);
  };
  const flagged = await Promise.all(all.map(isNamed));
  const named = all.filter((_, index) => flagged[index]);
  const matched = named.length > 1 ? (await matchInstances(named, wanted, signal)).filter(({ isForeign }) => !isForeign) : [];
  // A distribution package leaves a unit that was never used.
  const isUsed = ({ pid, identity, platform }: EtcdInstance): boolean =>
    pid !== undefined || identity !== undefined || platform !== 'systemd';
  // Halfway through a recovery, the data shows no identity.
  const journals = await Promise.all(
    named.map(async (each) => (isManaged(each) && named.length > 1 ? readJournal(each).catch(() => undefined) : undefined)),
  );
  const unfinished = named.filter((_, index) => hasStoppedHost(journals[index]));
  const own = matched.map(({ instance }) => instance);
  const preferred = [own.filter((each) => unfinished.includes(each)), own.filter(isUsed), unfinished, own, named.filter(isUsed), named];
  const [only, another] = preferred.find(({ length }) => length > 0) ?? [];
  if (all.length === 0 || (only !== undefined && another === undefined)) return only;
  throw refused(
    `${only === undefined ? 'no etcd on this host has that name and data directory' : 'several etcd instances on this host could be meant'}: ${all.map(describeInstance).join('; ')}`,
    'choose one with --member NAME or --data-dir DIRECTORY',
  );
}

export type ManagedInstance = EtcdInstance & { readonly platform: LocalMember['platform']; readonly unit: string; readonly next: Launch };

export function isManaged(instance: EtcdInstance): instance is ManagedInstance {
  return ['kubeadm', 'systemd'].includes(instance.platform) && instance.unit !== undefined && instance.next !== undefined;
}

/** Prefers TLS, because the other members can be reached only with the same scheme. */
export async function findConnection(instance: ManagedInstance): ReturnType<typeof findLocalConnection> {
  const { next } = instance;
  const isSecure = (url: string): boolean => url.startsWith('https:');
  const secure = { ...next, listenClientUrls: next.listenClientUrls.filter(isSecure), clientUrls: next.clientUrls.filter(isSecure) };
  const found = secure.listenClientUrls.length > 0 ? await findLocalConnection({ ...instance, effective: secure }) : undefined;
  return found?.connection === undefined ? findLocalConnection({ ...instance, effective: next }) : found;
}

/**
 * @param connection the one that was found on this host, unless the configuration has another
 * @throws WardenError `refused` if the settings are in doubt
 */
export async function readLocalMember(
  instance: ManagedInstance,
  { all, connection }: { readonly all: readonly EtcdInstance[]; readonly connection: LocalConnection | undefined },
  signal: AbortSignal,
): Promise<LocalMember> {
  const { platform, label, unit, next, conflict, identity, pid } = instance;
  const manually = 'follow `etcd-warden restore --latest --plan` instead';
  if (conflict !== undefined) throw refused(conflict, 'correct the settings, so that they name the directory that holds the data');
  const { name, dataDir, walDir, peerUrls } = next;
  if (dataDir === undefined || name === undefined || !next.complete || peerUrls.length === 0)
    throw refused(`the settings of ${label} are not fully known${next.unknown === undefined ? '' : `: ${next.unknown}`}`, manually);
  if (pid !== undefined && !(await isInOwnNetwork(pid, '/'))) throw refused(`${label} runs in a network of its own`, manually);
  const advertised = next.clientUrls.find((url) => !isLoopback(parseEndpoint(url, false)));
  const localUrl = connection?.endpoints[0] ?? advertised ?? next.clientUrls[0]!;
  const hasApiServer = (await findLocalApiServer(all, [instance], next.clientUrls))?.usesThisEtcd === true;
  const manifests = await Promise.all(CONTROL_PLANE.map(locateManifest));
  return {
    platform,
    label,
    unit,
    name,
    dataDir,
    walDir,
    peerUrls,
    localUrl,
    clientUrl: advertised ?? withHostOf(peerUrls[0]!, localUrl),
    hasData: await hasData(dataDir),
    owner: platform === 'systemd' && !(await exists(dataDir)) ? await readUnitUser(unit, signal) : undefined,
    identity,
    pods: hasApiServer ? CONTROL_PLANE.filter((_, index) => manifests[index] !== undefined) : [],
    dependents: platform === 'systemd' ? await listDependents(unit, signal) : [],
  };
}

/** Returns the second URL with the host of the first. Members of a cluster nearly always use the same scheme and port. */
export function withHostOf(peerUrl: string, clientUrl: string): string {
  const { host } = parseEndpoint(peerUrl, false);
  const { secure, port } = parseEndpoint(clientUrl, false);
  return `${secure ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/**
 * Finds what would keep etcd from stopping, or from starting again.
 * @throws WardenError `refused`
 */
export async function checkHost(member: LocalMember, now: Date, signal: AbortSignal): Promise<void> {
  const service = serviceOf(member);
  const obstacle = (await service.findObstacle(signal)) ?? (await findPodsObstacle(member.pods, signal));
  if (obstacle !== undefined) throw refused(obstacle, 'fix that, or follow `etcd-warden restore --latest --plan`');
  const launch = await service.readLaunch(signal);
  for (const flag of ['listen-peer-urls', 'listen-client-urls'])
    for (const url of (valueOf(launch, flag) ?? '').split(',').filter((each) => /^https?:/.test(each))) {
      const { host } = parseEndpoint(url, false);
      if (isIP(host) !== 0 && !['0.0.0.0', '::'].includes(host) && !(await isAnyOnThisHost([url], signal)))
        throw refused(`${member.label} has ${flag}=${url}, but this host does not have that address`, 'correct the URLs in its settings');
    }
  // In another container than kubeadm's, the paths need not be those of the host.
  const isHostPath = (path: string): boolean =>
    member.platform === 'kubeadm' ? path.startsWith('/etc/kubernetes/') : path.startsWith('/');
  for (const flag of ['cert-file', 'key-file', 'trusted-ca-file'].flatMap((each) => [each, `peer-${each}`])) {
    const path = valueOf(launch, flag) ?? '';
    if (isHostPath(path) && (member.platform === 'kubeadm' || launch.inside?.dataDir === launch.dataDir))
      await checkPemFile(path, { isLeaf: flag.endsWith('cert-file'), platform: member.platform }, now);
  }
  if (member.pods.length === 0) return;
  for (const name of ['apiserver', 'apiserver-etcd-client'])
    await checkPemFile(`/etc/kubernetes/pki/${name}.crt`, { isLeaf: true, isOptional: true, platform: 'kubeadm' }, now);
}

async function checkPemFile(
  path: string,
  { isLeaf, isOptional, platform }: { readonly isLeaf: boolean; readonly isOptional?: true; readonly platform: LocalMember['platform'] },
  now: Date,
): Promise<void> {
  const text = await readFile(path, 'utf8').catch(asError);
  if (text instanceof Error) {
    if (isOptional) return;
    throw refused(
      `etcd needs ${path}, which cannot be read: ${text.message}`,
      'put the file back; `etcd-warden show latest` lists the files of a backup',
    );
  }
  if (!isLeaf) return;
  const renew = platform === 'kubeadm' ? `renew it with \`${command('kubeadm', 'certs', 'renew', 'all')}\`` : 'renew it';
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(text);
  } catch (error) {
    throw new WardenError('refused', `${path} is not a certificate`, { hint: renew, cause: error });
  }
  const { validFromDate: from, validToDate: to } = certificate;
  if (to < now)
    throw refused(`the certificate ${path} expired at ${to.toISOString()}`, `${renew}, and restart etcd: that may be all it needs`);
  if (from > now) throw refused(`the certificate ${path} is not valid before ${from.toISOString()}`, "check this host's clock");
}
