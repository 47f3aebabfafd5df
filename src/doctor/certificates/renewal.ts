/**
 * How to renew certificates on each platform. Since 3.2, etcd reads its certificate and key for each new client or peer
 * connection. It reads CA files only at startup (client/pkg/transport/listener.go).
 */
import { K3S, RKE2 } from '../../platform/rancher.ts';
import { command } from '../../util/quote.ts';
import type { Step } from '../../step.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import type { Finding } from '../types.ts';
import type { ObservedCertificate } from './types.ts';

/** `rancher` stands for either RKE2 or k3s. */
export type Issuer = 'kubeadm' | 'rke2' | 'k3s' | 'rancher' | undefined;

type Remedy = Pick<Finding, 'remedy' | 'remedyParts' | 'steps'>;

/**
 * Certificates show who issued them, even when etcd-warden runs on a different host. kubeadm names its CA `etcd-ca`. So
 * does Kubespray, but its certificates have the subject `etcd-...`. RKE2 and k3s name their CAs `etcd-server-ca@TIME`
 * and `etcd-peer-ca@TIME`.
 */
export function platformOf(seen: readonly Pick<ObservedCertificate, 'issuer' | 'subject'>[], files: readonly string[]): Issuer {
  for (const platform of ['rke2', 'k3s'] as const) if (files.some((file) => file.includes(`/rancher/${platform}/`))) return platform;
  if (seen.some(({ issuer }) => /^etcd-(?:server|peer)-ca@\d+$/.test(issuer))) return 'rancher';
  return seen.some(({ issuer, subject }) => issuer === 'etcd-ca' && !subject.startsWith('etcd-')) ? 'kubeadm' : undefined;
}

/** @param certificates ordered by expiry, the earliest first */
export function renewalOf(
  owner: 'members' | 'ca' | 'client',
  certificates: readonly ObservedCertificate[],
  platform: Issuer,
  nowMs: number,
): Remedy {
  const { untilMs = 0 } = certificates[0] ?? {};
  const when = untilMs > nowMs ? ` before ${new Date(untilMs).toISOString().slice(0, 10)}` : '';
  if (owner === 'ca') return caRemedy(platform, when);
  if (owner === 'client') return clientCertificateRemedy(certificates, platform, when);
  const hosts = Map.groupBy(certificates, ({ member, place: location }) => member ?? location);
  const steps = (title: string, commandsOf: (ports: readonly ObservedCertificate[]) => readonly string[]): Step[] =>
    [...hosts].map(([member, ports]) => ({ title, where: whereOf(member, ports), commands: commandsOf(ports) }));
  if (platform === 'kubeadm')
    return {
      ...remedyWithNote(
        `Renew the certificates with kubeadm${when}.`,
        'etcd needs no restart, because it reads the files for each new connection.',
      ),
      steps: steps('renew the etcd certificates', (ports) =>
        [...new Set(ports.map(({ kind }) => kind))].map((kind) => `kubeadm certs renew ${kind === 'peer' ? 'etcd-peer' : 'etcd-server'}`),
      ),
    };
  if (platform !== undefined)
    return {
      ...remedyWithNote(
        `Restart ${productOf(platform)} on one server at a time${when}.`,
        'At startup it renews the certificates that expire within 90 days.',
      ),
      steps: steps('restart the server, and wait until its member responds again', () => restartOf(platform)),
    };
  const flags = [
    ...new Set(certificates.map(({ kind }) => (kind === 'peer' ? '--peer-cert-file and --peer-key-file' : '--cert-file and --key-file'))),
  ];
  return remedyWithNote(
    `Replace the files of ${flags.join(', and of ')} on ${[...hosts.keys()].join(', ')}${when}.`,
    'etcd needs no restart, because it reads them for each new connection.',
  );
}

/** The certificates do not show whether the platform is RKE2 or k3s. */
const SERVERS = { rke2: [RKE2], k3s: [K3S], rancher: [RKE2, K3S] } as const;

function productOf(platform: keyof typeof SERVERS): string {
  return SERVERS[platform].map(({ product }) => product).join(' or ');
}

function restartOf(platform: keyof typeof SERVERS): string[] {
  const [first, other] = SERVERS[platform].map(({ unit }) => command('systemctl', 'restart', unit));
  return [other === undefined ? first! : `${first}  # with ${K3S.product}: ${other}`];
}

function caRemedy(platform: Issuer, when: string): Remedy {
  if (platform !== undefined && platform !== 'kubeadm')
    return remedyWithNote(
      `Prepare new CAs, and load them with \`${SERVERS[platform].map(({ name }) => name).join('` or `')} certificate rotate-ca\`${when}.`,
      'A restart does not renew them.',
    );
  const kubeadm = platform === 'kubeadm' ? 'kubeadm does not renew CAs. ' : '';
  return remedyWithNote(
    `Rotate the CA${when}.`,
    `${kubeadm}Add the new CA to the files of --trusted-ca-file and --peer-trusted-ca-file, and to the CA files of all clients. etcd reads these files only at startup, so restart the members one at a time. Then renew all certificates, and finally remove the old CA.`,
  );
}

/** Maps kubeadm's files in /etc/kubernetes/pki to their names in `kubeadm certs renew`. */
const KUBEADM_FILES = {
  '/etcd/healthcheck-client.crt': 'etcd-healthcheck-client',
  '/apiserver-etcd-client.crt': 'apiserver-etcd-client',
  '/etcd/server.crt': 'etcd-server',
  '/etcd/peer.crt': 'etcd-peer',
} as const;

function clientCertificateRemedy([certificate]: readonly ObservedCertificate[], platform: Issuer, when: string): Remedy {
  const file = certificate?.place ?? '';
  const reload = 'etcd-warden needs no restart, because it reads the file for each new connection.';
  const [, name] = Object.entries(KUBEADM_FILES).find(([end]) => file.endsWith(`/pki${end}`)) ?? [];
  if (name !== undefined)
    return {
      ...remedyWithNote(`Renew the certificate with kubeadm${when}.`, reload),
      steps: [{ title: 'renew the etcd-warden client certificate', commands: [`kubeadm certs renew ${name}`] }],
    };
  if ((platform === 'rke2' || platform === 'k3s') && file.includes(`/rancher/${platform}/`))
    return {
      ...remedyWithNote(`Restart ${productOf(platform)}${when}: it renews the certificate at startup.`, reload),
      steps: [{ title: 'restart the server', commands: restartOf(platform) }],
    };
  return remedyWithNote(`Replace ${file} and its key${when}.`, reload);
}

function whereOf(member: string, [port]: readonly ObservedCertificate[]): string {
  const host = URL.parse(port?.place ?? '')?.hostname;
  return host === undefined || member === port?.place ? member : `${member} (${host})`;
}
