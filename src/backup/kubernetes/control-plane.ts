/**
 * Finds the files that an API server needs among those stored with a backup. This must happen while they are read,
 * because stored files are encrypted. The contents never leave the memory of this process.
 */
import { toUtf8 } from '../../config/files.ts';
import { mayBeConfiguration } from '../../kubernetes/encryption/configuration.ts';

interface SeenFile {
  readonly path: string;
  readonly text: string;
}

/** Pod manifests, certificates and configuration files are smaller than this. */
const LONGEST = 2 ** 20;
/** Matches the paths of kubeadm, then those of RKE2 and k3s. `pki/etcd/ca.crt` is a different CA. */
const CA = /\/pki\/ca\.crt$|\/server\/tls\/server-ca\.crt$/;
const ACCOUNT_KEY = /\/pki\/sa\.(?:pub|key)$|\/server\/tls\/service(?:\.current)?\.key$/;
/** Matches the flag in a static Pod manifest, or in the RKE2 or k3s configuration. */
const FLAG = /encryption-provider-config[=:]\s*["']?([^\s"',]+)/;

export class ControlPlaneFiles {
  readonly authorities: SeenFile[] = [];
  readonly accountKeys: SeenFile[] = [];
  readonly #configurations: SeenFile[] = [];
  /** The paths at which API servers expect their configuration. A path in a container can differ from the host path. */
  readonly #named = new Set<string>();
  readonly #paths = new Set<string>();

  see(path: string, content: Buffer): void {
    this.#paths.add(path);
    if (content.length > LONGEST) return;
    const text = toUtf8(content).toString();
    const file = { path, text };
    if (CA.test(path)) this.authorities.push(file);
    else if (ACCOUNT_KEY.test(path)) this.accountKeys.push(file);
    else if (mayBeConfiguration(text)) this.#configurations.push(file);
    const named = FLAG.exec(text)?.[1];
    if (named !== undefined) this.#named.add(named);
  }

  isStored(path: string): boolean {
    return this.#paths.has(path);
  }

  /**
   * Returns the encryption configuration in use. Copies of older configurations are often next to it.
   * @returns several if it cannot be determined which one the API server uses
   */
  configurations(): readonly SeenFile[] {
    const all = this.#configurations;
    const exact = all.filter(({ path }) => this.#named.has(path));
    if (exact.length > 0) return exact;
    const names = new Set([...this.#named].map(baseName));
    const alike = all.filter(({ path }) => names.has(baseName(path)));
    return alike.length > 0 ? alike : all;
  }
}

function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}
