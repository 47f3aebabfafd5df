/**
 * Finds the files that an API server needs among those stored with a backup. This must happen while they are read,
 * because stored files are encrypted. The contents never leave the memory of this process.
 */
import { basename } from 'node:path';
import { mayBeConfiguration } from '../../kubernetes/encryption/configuration.ts';
import { pathsInManifests } from '../../platform/encryption-config.ts';
import type { FlagFile } from '../../platform/instances/api-server.ts';
import { decodeText } from '../../util/decode-text.ts';

export interface ControlPlaneFile {
  readonly path: string;
  readonly text: string;
}

/** Pod manifests, certificates and configuration files are smaller than this. */
const MAX_FILE_BYTES = 2 ** 20;
/** Matches the paths of kubeadm, then those of RKE2 and k3s. `pki/etcd/ca.crt` is a different CA. */
const CA_PATH = /\/pki\/ca\.crt$|\/server\/tls\/server-ca\.crt$/;
const SERVICE_ACCOUNT_KEY_PATH = /\/pki\/sa\.(?:pub|key)$|\/server\/tls\/service(?:\.current)?\.key$/;
/** The kubelet reads every file in this directory that is not hidden. */
const POD_MANIFEST_PATH = /\/(?:pod-)?manifests\/[^./][^/]*$/;
/** Matches the flag outside of comments, as in a systemd unit, or in the RKE2 or k3s configuration. */
const ENCRYPTION_CONFIG_FLAG = /^[^#\n]*?encryption-provider-config(?:[=:] *| +)["']?(\/[^\s"',\]]+)/m;
/** RKE2 and k3s pass this file to their API server without a visible flag. */
const RANCHER_CONFIG_PATH = /\/server\/cred\/encryption-config\.json$/;

export class ControlPlaneFiles {
  /** Set this before files are added. */
  flagFiles: readonly FlagFile[] = [];
  readonly caCertificates: ControlPlaneFile[] = [];
  readonly accountKeys: ControlPlaneFile[] = [];
  /** Includes outdated copies, which are often next to the file in use. */
  readonly configurations: ControlPlaneFile[] = [];
  readonly #manifests: ControlPlaneFile[] = [];
  readonly #referencedPaths = new Set<string>();
  readonly #paths = new Set<string>();

  add(path: string, content: Buffer): void {
    this.#paths.add(path);
    if (content.length > MAX_FILE_BYTES) return;
    const text = decodeText(content);
    const file = { path, text };
    if (CA_PATH.test(path) && !this.#isOtherCa(path)) this.caCertificates.push(file);
    else if (SERVICE_ACCOUNT_KEY_PATH.test(path)) this.accountKeys.push(file);
    else if (mayBeConfiguration(text)) this.configurations.push(file);
    else if (POD_MANIFEST_PATH.test(path) && text.includes('kube-apiserver')) this.#manifests.push(file);
    const named = RANCHER_CONFIG_PATH.test(path) ? path : ENCRYPTION_CONFIG_FLAG.exec(text)?.[1];
    if (named !== undefined) this.#referencedPaths.add(named);
  }

  /** The CA of an external etcd can be in a directory `pki` too. */
  #isOtherCa(path: string): boolean {
    const flags = this.flagFiles.filter((file) => file.path === path).map(({ flag }) => flag);
    return flags.length > 0 && !flags.includes('client-ca-file');
  }

  get paths(): readonly string[] {
    return [...this.#paths];
  }

  isStored(path: string): boolean {
    return this.#paths.has(path);
  }

  /** Returns all encryption configurations, for a recovery to try. Those with a name that any stored setting has come first. */
  candidates(): readonly ControlPlaneFile[] {
    const names = [...this.#referencedPaths].map((path) => basename(path));
    const rank = ({ path }: ControlPlaneFile): number => Number(this.#referencedPaths.has(path)) + Number(names.includes(basename(path)));
    return this.configurations.toSorted((a, b) => rank(b) - rank(a));
  }

  /**
   * Returns the paths that the stored settings of the API server name. A static pod manifest takes precedence, because
   * kubeadm leaves copies of older manifests and of its own configuration behind.
   */
  async namedPaths(): Promise<readonly string[]> {
    return (await pathsInManifests(this.#manifests)) ?? [...this.#referencedPaths];
  }
}
