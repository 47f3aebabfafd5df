/** Plans the files of the kubelet on a rebuilt control-plane host. */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { parseDocument, stringify } from 'yaml';
import { exists, readText } from '../../platform/instances/files.ts';
import { orUndefined } from '../../util/fallback.ts';
import { KUBERNETES_DIRECTORY, readKubeconfig } from './client.ts';
import type { PlannedFile } from './install.ts';
import { KUBELET_DIRECTORY } from './kubeadm.ts';
import { replaceAddress } from './manifests.ts';

export const KUBELET_KUBECONFIG = `${KUBERNETES_DIRECTORY}/kubelet.conf`;
export const KUBELET_CONFIG = `${KUBELET_DIRECTORY}/config.yaml`;
export const KUBELET_FLAGS = `${KUBELET_DIRECTORY}/kubeadm-flags.env`;
/** Any of these can set the node's address. */
const SETTINGS = [KUBELET_FLAGS, KUBELET_CONFIG, '/etc/default/kubelet', '/etc/sysconfig/kubelet'];
const CURRENT_CERTIFICATE = `${KUBELET_DIRECTORY}/pki/kubelet-client-current.pem`;
const NEW_CERTIFICATE = `${KUBELET_DIRECTORY}/pki/kubelet-client-recovered.pem`;

/** @returns undefined unless this host's kubelet is configured, and has a client certificate */
export async function readNodeName(root: string): Promise<string | undefined> {
  const pem = (await readKubeconfig(KUBELET_KUBECONFIG, root))?.cert;
  if (pem === undefined || !(await exists(join(root, KUBELET_CONFIG)))) return undefined;
  return orUndefined(() => /^CN=system:node:(.+)$/m.exec(new X509Certificate(pem).subject)?.[1]);
}

/** Returns the settings that name an old address, corrected. */
export async function planKubeletAddress(from: readonly string[], to: string, root: string): Promise<PlannedFile[]> {
  const planned: PlannedFile[] = [];
  for (const path of SETTINGS) {
    const text = await readText(join(root, path));
    const corrected = text?.replaceAll(/--(?:node-ip|address)[= ]\S+|^address: .*/gm, (setting) =>
      from.reduce((each, old) => replaceAddress(each, old, to), setting),
    );
    if (corrected !== undefined && corrected !== text) planned.push({ path, content: Buffer.from(corrected), mode: 0o644 });
  }
  return planned;
}

/**
 * Does what `kubeadm init phase kubelet-finalize` does: the kubeconfig names the certificate that the kubelet rotates.
 * Its server is this host, so the node registers before the cluster's endpoint points here.
 * @param generated kubeadm's kubelet.conf, with its certificate and key
 */
export function planKubeletCredentials(generated: string, server: string): PlannedFile[] {
  const kubeconfig = parseDocument(generated);
  const user = ['users', 0, 'user'];
  const pem = ['certificate', 'key'].map((part) => Buffer.from(String(kubeconfig.getIn([...user, `client-${part}-data`])), 'base64'));
  kubeconfig.setIn(user, { 'client-certificate': CURRENT_CERTIFICATE, 'client-key': CURRENT_CERTIFICATE });
  kubeconfig.setIn(['clusters', 0, 'cluster', 'server'], server);
  return [
    { path: NEW_CERTIFICATE, content: Buffer.concat(pem), mode: 0o600 },
    // The kubelet replaces only a symlink.
    { path: CURRENT_CERTIFICATE, link: NEW_CERTIFICATE },
    { path: KUBELET_KUBECONFIG, content: Buffer.from(stringify(kubeconfig.toJS())), mode: 0o600 },
  ];
}
