/**
 * On Kubernetes nodes, the etcd certificates are mounted into the container as individual files. When such a file is
 * deleted and recreated, as by `k3s certificate rotate`, the mount keeps showing the old file. Only a new container
 * gets the new file, so the daemon exits.
 *
 * It must not exit too early: container runtimes create a directory in place of a missing file, and k3s could then not
 * write its certificate. k3s and RKE2 renew all etcd certificates together, so the new files exist once the member
 * presents a different certificate.
 */
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { parseEndpoint } from '../etcd/transport/endpoint.ts';
import { type Mount, readMounts } from '../util/mounts.ts';

export type MountedCluster = Pick<ClusterConfig, 'name' | 'endpoints' | 'dialTimeoutMs' | 'tls' | 'kubernetes'>;

export interface MountedFilesPorts {
  readonly mounts: () => Promise<readonly Mount[]>;
  /** Returns the fingerprint of the certificate that the member presents, or undefined if it currently presents none. */
  readonly fetchFingerprint: (cluster: MountedCluster, signal: AbortSignal) => Promise<string | undefined>;
  readonly hasExpired: (certFile: string) => Promise<boolean>;
  readonly monotonicMs: () => number;
}

/** etcd logs each of these handshakes as rejected, because they send no client certificate. */
const HANDSHAKE_INTERVAL_MS = 60 * 60_000;

export class MountedFiles {
  readonly #ports: MountedFilesPorts;
  /** Per cluster: the certificate that the member presented while all files existed. */
  readonly #before = new Map<string, { readonly fingerprint: string; readonly atMs: number }>();

  constructor(ports: Partial<MountedFilesPorts> = {}) {
    this.#ports = {
      mounts: readMounts,
      fetchFingerprint: fetchMemberFingerprint,
      hasExpired,
      monotonicMs: () => performance.now(),
      ...ports,
    };
  }

  /** @returns why this container must exit, or undefined if it can keep running */
  async check(clusters: readonly MountedCluster[], signal: AbortSignal): Promise<WardenError | undefined> {
    const mounts = new Map((await this.#ports.mounts()).map((mount) => [mount.path, mount]));
    // Daemon startup waits for this, so one unreachable member must not delay the check of the next.
    const reasons = await Promise.all(clusters.map((cluster) => this.#checkCluster(cluster, mounts, signal)));
    return reasons.find((reason) => reason !== undefined);
  }

  async #checkCluster(cluster: MountedCluster, mounts: ReadonlyMap<string, Mount>, signal: AbortSignal): Promise<WardenError | undefined> {
    const { tls, kubernetes } = cluster;
    const { encryptionConfig } = kubernetes;
    // This file is replaced by an atomic rename, so the new file always exists.
    if (encryptionConfig !== undefined && mounts.get(encryptionConfig)?.isDeleted === true) return fileReplacedError(encryptionConfig);
    const files = [tls.caFile, tls.certFile, tls.keyFile].filter((file) => file !== undefined && mounts.has(file));
    if (files.length === 0) return undefined;
    const deleted = files.find((file) => mounts.get(file!)?.isDeleted === true);
    return (await this.#isReplaced(cluster, deleted !== undefined, signal)) ? fileReplacedError(deleted!) : undefined;
  }

  async #isReplaced(cluster: MountedCluster, isDeleted: boolean, signal: AbortSignal): Promise<boolean> {
    const { name, tls } = cluster;
    const before = this.#before.get(name);
    const atMs = this.#ports.monotonicMs();
    if (!isDeleted && before !== undefined && atMs - before.atMs < HANDSHAKE_INTERVAL_MS) return false;
    // The old certificate is no longer usable, and it may be the only one that was replaced.
    if (isDeleted && tls.certFile !== undefined && (await this.#ports.hasExpired(tls.certFile))) return true;
    const fingerprint = await this.#ports.fetchFingerprint(cluster, signal);
    if (fingerprint === undefined) return false;
    if (isDeleted && before !== undefined) return fingerprint !== before.fingerprint;
    this.#before.set(name, { fingerprint, atMs });
    return false;
  }
}

function fileReplacedError(file: string): WardenError {
  return new WardenError('failed', `${file} was replaced on the node, and this container still sees the old file`, {
    hint: 'the daemon exits so that Kubernetes starts a new container with the new file',
  });
}

async function fetchMemberFingerprint({ endpoints, tls, dialTimeoutMs }: MountedCluster, signal: AbortSignal): Promise<string | undefined> {
  const { fetchCertificate } = await import('../doctor/certificates/handshake.ts');
  const response = await fetchCertificate(parseEndpoint(endpoints[0]!, true), {
    signal,
    timeoutMs: dialTimeoutMs,
    serverName: tls.serverName,
  });
  return typeof response === 'string' ? undefined : response.fingerprint256;
}

async function hasExpired(certFile: string): Promise<boolean> {
  const { readCertificateFile } = await import('../doctor/certificates/chain.ts');
  const [own] = readCertificateFile(certFile);
  return own !== undefined && Date.parse(own.validTo) < Date.now();
}
