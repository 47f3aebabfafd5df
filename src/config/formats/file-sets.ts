/**
 * Files that a control plane node needs besides the etcd data: certificates and their keys, the key that encrypts
 * Secrets, the server token, Kubernetes manifests and kubeconfigs.
 */

/**
 * Presets for `backup.files`. A backup adds to `kubeadm` what the host's flags name (backup/files/selection.ts). RKE2
 * and k3s also have a data directory, of which only the parts without etcd data, images and snapshots are included.
 */
export const FILE_SETS: Readonly<Record<string, readonly string[]>> = {
  kubeadm: ['/etc/kubernetes'],
  rke2: rancherPaths('rke2'),
  k3s: rancherPaths('k3s'),
};

function rancherPaths(name: string): readonly string[] {
  const server = `/var/lib/rancher/${name}/server`;
  return [`/etc/rancher/${name}`, ...['token', 'tls', 'cred', 'manifests'].map((part) => `${server}/${part}`)];
}

/** Returns the paths of `backup.files`, with presets expanded and duplicates removed. */
export function pathsOfFiles(files: readonly string[]): readonly string[] {
  return [...new Set(files.flatMap((each) => FILE_SETS[each] ?? [each]))];
}
