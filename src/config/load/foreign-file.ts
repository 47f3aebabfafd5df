/** Recognizes the files of other programs, which would otherwise get an error for each key. */

const ETCD_KEYS =
  /^(?:(?:listen|advertise|initial-advertise)-(?:client|peer|metrics)-urls|initial-cluster.*|(?:data|wal)-dir|(?:client|peer)-transport-security|quota-backend-bytes|auto-compaction-.*)$/;
const RANCHER_KEYS = /^(?:etcd-(?:snapshot|s3|arg|expose).*|tls-san|cluster-init|write-kubeconfig-mode)$/;
const OWN_KEYS = /^(?:clusters|clusterDefaults|stores|watch)$/;

/**
 * @param keys the keys at the top level
 * @returns what the file is, to follow "this is"
 */
export function foreignFileOf(keys: readonly string[], text: string): string | undefined {
  const has = (pattern: RegExp): boolean => keys.some((key) => pattern.test(key));
  // A kubeconfig has `clusters` too.
  if (keys.includes('contexts') && keys.includes('users')) return 'a kubeconfig file';
  if (has(OWN_KEYS)) return undefined;
  if (keys.includes('apiVersion') && keys.includes('kind')) return 'a Kubernetes manifest';
  if (has(RANCHER_KEYS)) return 'the configuration file of k3s or RKE2';
  if (has(ETCD_KEYS)) return "etcd's own configuration file";
  return /^(?:export )?ETCD_(?!WARDEN_)\w+=/m.test(text) ? "etcd's own environment file" : undefined;
}
