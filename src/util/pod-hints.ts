/** Advice for our image in a pod, which has no systemd, no kernel log and no tar, and writes only to its volumes. */

export const READ_ONLY_POD_HINT =
  'a pod can write only to volumes that are mounted read-write (`volumes` and `volumeMounts` in the Helm chart). If this path is on one, check its disk on the node';

export const COPY_OUT_HINT =
  'to copy a backup out of a pod, export it to `-`: `kubectl -n NAMESPACE exec POD -c etcd-warden -- etcd-warden export ID - > snapshot.db`';

/** The chart mounts a Secret as the credentials directory. */
export function secretKeyHint(credential: string): string {
  return `add the key ${credential} to the pod's Secret (existingSecret in the Helm chart)`;
}
