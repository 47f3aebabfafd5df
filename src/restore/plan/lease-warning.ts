/** Warns that a restore brings back locks and leader keys. */

const WARNING =
  'keys with a lease return, and their TTLs restart, so a former holder can regain a lock: with Patroni, a former primary promotes itself without a check of its lag. To leave such keys out, add --without PREFIX, for Patroni `--without /service/SCOPE/leader`. `etcd-warden keys` shows which keys of a backup have a lease';

/** Kubernetes elects no leader by an etcd lease, and its keys must not be filtered. */
export function leaseWarningsOf(
  { kubernetes }: { readonly kubernetes?: boolean | undefined },
  { mayHaveLeases }: { readonly mayHaveLeases?: boolean },
): string[] {
  return kubernetes === true || mayHaveLeases === false ? [] : [WARNING];
}
