/**
 * How to renew certificates on each platform. etcd reads its own certificate and key at each new
 * connection, to clients and to peers, since 3.2. It reads the files of authorities only when it
 * starts (client/pkg/transport/listener.go).
 */
import { K3S, RKE2 } from '../../platform/rancher.ts';
import { command } from '../../quote.ts';
import type { Step } from '../../step.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import type { Finding } from '../types.ts';
import type { SeenCertificate } from './types.ts';

/** `rancher`: RKE2 or k3s. */
export type Issuer = 'kubeadm' | 'rke2' | 'k3s' | 'rancher' | undefined;

type Remedy = Pick<Finding, 'remedy' | 'remedyParts' | 'steps'>;

/**
 * Certificates show who issued them, also when etcd-warden runs on another machine. kubeadm names
 * its authority `etcd-ca`, as Kubespray does, whose certificates are for `etcd-...`. RKE2 and k3s
 * name theirs `etcd-server-ca@TIME` and `etcd-peer-ca@TIME`.
 */
export function platformOf(seen: readonly Pick<SeenCertificate, 'issuer' | 'subject'>[], files: readonly string[]): Issuer {
  for (const platform of ['rke2', 'k3s'] as const) if (files.some((file) => file.includes(`/rancher/${platform}/`))) return platform;
  if (seen.some(({ issuer }) => /^etcd-(?:server|peer)-ca@\d+$/.test(issuer))) return 'rancher';
  return seen.some(({ issuer, subject }) => issuer === 'etcd-ca' && !subject.startsWith('etcd-')) ? 'kubeadm' : undefined;
}

/** @param certificates the first to expire first */
export function renewalOf(
  owner: 'members' | 'authority' | 'us',
  certificates: readonly SeenCertificate[],
  platform: Issuer,
  nowMs: number,
): Remedy {
  const { untilMs = 0 } = certificates[0] ?? {};
  const when = untilMs > nowMs ? ` before ${new Date(untilMs).toISOString().slice(0, 10)}` : '';
  if (owner === 'authority') return authorityRemedy(platform, when);
  if (owner === 'us') return ownRemedy(certificates, platform, when);
  const machines = Map.groupBy(certificates, ({ member, place }) => member ?? place);
  const steps = (title: string, commandsOf: (ports: readonly SeenCertificate[]) => readonly string[]): Step[] =>
    [...machines].map(([member, ports]) => ({ title, where: whereOf(member, ports), commands: commandsOf(ports) }));
  if (platform === 'kubeadm')
    return {
      ...remedyWithNote(
        `Renew the certificates with kubeadm${when}.`,
        'etcd needs no restart, because it reads the files at each new connection.',
      ),
      steps: steps('renew the certificates of etcd', (ports) =>
        [...new Set(ports.map(({ kind }) => kind))].map((kind) => `kubeadm certs renew ${kind === 'peer' ? 'etcd-peer' : 'etcd-server'}`),
      ),
    };
  if (platform !== undefined)
    return {
      ...remedyWithNote(
        `Restart ${productOf(platform)} on one server after the other${when}.`,
        'At its start it renews the certificates that expire within 90 days.',
      ),
      steps: steps('restart the server, and wait until its member answers again', () => restartOf(platform)),
    };
  const flags = [
    ...new Set(certificates.map(({ kind }) => (kind === 'peer' ? '--peer-cert-file and --peer-key-file' : '--cert-file and --key-file'))),
  ];
  return remedyWithNote(
    `Replace the files of ${flags.join(', and of ')} on ${[...machines.keys()].join(', ')}${when}.`,
    'etcd needs no restart, because it reads them at each new connection.',
  );
}

/** Which of the two it is, the certificates do not show. */
const SERVERS = { rke2: [RKE2], k3s: [K3S], rancher: [RKE2, K3S] } as const;

function productOf(platform: keyof typeof SERVERS): string {
  return SERVERS[platform].map(({ product }) => product).join(' or ');
}

function restartOf(platform: keyof typeof SERVERS): string[] {
  const [first, other] = SERVERS[platform].map(({ unit }) => command('systemctl', 'restart', unit));
  return [other === undefined ? first! : `${first}  # with ${K3S.product}: ${other}`];
}

function authorityRemedy(platform: Issuer, when: string): Remedy {
  if (platform !== undefined && platform !== 'kubeadm')
    return remedyWithNote(
      `Prepare new authorities, and load them with \`${SERVERS[platform].map(({ name }) => name).join('` or `')} certificate rotate-ca\`${when}.`,
      'A restart does not renew them.',
    );
  const kubeadm = platform === 'kubeadm' ? 'kubeadm does not renew authorities. ' : '';
  return remedyWithNote(
    `Replace the authority${when}.`,
    `${kubeadm}Add a new one to the files of --trusted-ca-file and --peer-trusted-ca-file and to those of all clients. etcd reads these files only when it starts, so restart one member after the other. Then renew all certificates, and at last remove the old authority.`,
  );
}

/** Files of kubeadm in /etc/kubernetes/pki, and their names in `kubeadm certs renew`. */
const KUBEADM_FILES = {
  '/etcd/healthcheck-client.crt': 'etcd-healthcheck-client',
  '/apiserver-etcd-client.crt': 'apiserver-etcd-client',
  '/etcd/server.crt': 'etcd-server',
  '/etcd/peer.crt': 'etcd-peer',
} as const;

function ownRemedy([certificate]: readonly SeenCertificate[], platform: Issuer, when: string): Remedy {
  const file = certificate?.place ?? '';
  const reload = 'etcd-warden needs no restart, because it reads the file at each new connection.';
  const [, name] = Object.entries(KUBEADM_FILES).find(([end]) => file.endsWith(`/pki${end}`)) ?? [];
  if (name !== undefined)
    return {
      ...remedyWithNote(`Renew the certificate with kubeadm${when}.`, reload),
      steps: [{ title: 'renew our certificate', commands: [`kubeadm certs renew ${name}`] }],
    };
  if ((platform === 'rke2' || platform === 'k3s') && file.includes(`/rancher/${platform}/`))
    return {
      ...remedyWithNote(`Restart ${productOf(platform)}${when}: at its start it renews the certificate.`, reload),
      steps: [{ title: 'restart the server', commands: restartOf(platform) }],
    };
  return remedyWithNote(`Replace ${file} and its key${when}.`, reload);
}

function whereOf(member: string, [port]: readonly SeenCertificate[]): string {
  const host = URL.parse(port?.place ?? '')?.hostname;
  return host === undefined || member === port?.place ? member : `${member} (${host})`;
}
