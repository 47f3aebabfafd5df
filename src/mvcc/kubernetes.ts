/**
 * Recognizes the keys of a Kubernetes API server. Its clients cache revisions, so its store must never go back to an
 * earlier revision. `/registry` is the default `--etcd-prefix`, and the other prefixes are OpenShift's. With any
 * prefix, the API server records its compactions in COMPACT_KEY.
 */
const KEY_PREFIXES = ['/registry/', '/kubernetes.io/', '/openshift.io/'].map((prefix) => Buffer.from(prefix));
const SLASH = 0x2f;
/** API servers put this prefix on values that are encrypted at rest (apiserver/pkg/storage/value). */
const ENCRYPTED_PREFIX = Buffer.from('k8s:enc:');
export const COMPACT_KEY = Buffer.from('compact_rev_key');

/** Checks the bytes from `from` to `to` without creating a view, for passes over all records. */
export function isKubernetesKey(bytes: Uint8Array, from: number, to: number): boolean {
  const first = bytes[from];
  if (first === SLASH) return KEY_PREFIXES.some((prefix) => to - from >= prefix.length && hasPrefix(bytes, from, prefix));
  return first === COMPACT_KEY[0] && to - from === COMPACT_KEY.length && hasPrefix(bytes, from, COMPACT_KEY);
}

/** Whether an API server has encrypted the value between `from` and `to`. */
export function isEncryptedAtRest(bytes: Uint8Array, from = 0, to: number = bytes.length): boolean {
  // Protobuf-encoded objects also start with `k8s`.
  return bytes[from + 3] === ENCRYPTED_PREFIX[3] && to - from >= ENCRYPTED_PREFIX.length && hasPrefix(bytes, from, ENCRYPTED_PREFIX);
}

function hasPrefix(bytes: Uint8Array, from: number, prefix: Buffer): boolean {
  for (let i = 0; i < prefix.length; i += 1) if (bytes[from + i] !== prefix[i]) return false;
  return true;
}
