/**
 * Distinguishes etcd-warden's own keys from user keys. `put` never copies them from a backup: a copied lock has no
 * lease, and would block every defragmentation until it is deleted manually. Not all keys under the prefix are ours, because
 * other clients may use it too.
 */
export function ownKeys(keyPrefix: string): (key: Buffer) => boolean {
  const prefix = keyPrefix.replace(/\/+$/, '');
  // `advance` is no longer written, but may still exist.
  const exactKeys = ['lock', 'identity', 'advance', 'probe', 'succession', 'voters', 'recovering'].map((name) =>
    Buffer.from(`${prefix}/${name}`),
  );
  const prefixes = ['leader', 'slots', 'maintenance', 'replace'].map((name) => Buffer.from(`${prefix}/${name}/`));
  return (key) => exactKeys.some((own) => key.equals(own)) || prefixes.some((own) => key.subarray(0, own.length).equals(own));
}

export function lockKey(keyPrefix: string): string {
  return `${keyPrefix.replace(/\/+$/, '')}/lock`;
}

export function identityKey(keyPrefix: string): string {
  return `${keyPrefix.replace(/\/+$/, '')}/identity`;
}

export function successionKey(keyPrefix: string): string {
  return `${keyPrefix.replace(/\/+$/, '')}/succession`;
}

export function votersKey(keyPrefix: string): string {
  return `${keyPrefix.replace(/\/+$/, '')}/voters`;
}

export function recoveringKey(keyPrefix: string): string {
  return `${keyPrefix.replace(/\/+$/, '')}/recovering`;
}
