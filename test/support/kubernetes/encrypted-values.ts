/**
 * Encrypts values as an API server does, with keys that the test chooses. Values from real servers are in
 * test/fixtures/encrypted-values.
 */
import { createCipheriv, createHash } from 'node:crypto';
import { basename, dirname } from 'node:path';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';

export interface TestKey {
  readonly kind: 'aescbc' | 'aesgcm' | 'secretbox';
  readonly name: string;
  readonly key: Buffer;
}

export function testKey(kind: TestKey['kind'], name: string, letter = name): TestKey {
  return { kind, name, key: Buffer.alloc(32, letter) };
}

/** @param etcdKey the full key, which aesgcm authenticates */
export function encryptedValue({ kind, name, key }: TestKey, etcdKey: string, plain: Buffer): Buffer {
  const prefix = Buffer.from(`k8s:enc:${kind}:v1:${name}:`);
  // The IV depends on the etcd key and the plaintext, so it is the same in every run.
  const digest = createHash('sha256').update(etcdKey).update(plain).digest();
  if (kind === 'secretbox') {
    const nonce = digest.subarray(0, 24);
    return Buffer.concat([prefix, nonce, xsalsa20poly1305(key, nonce).encrypt(plain)]);
  }
  const isGcm = kind === 'aesgcm';
  const start = digest.subarray(0, isGcm ? 12 : 16);
  if (!isGcm) {
    const cipher = createCipheriv('aes-256-cbc', key, start);
    return Buffer.concat([prefix, start, cipher.update(plain), cipher.final()]);
  }
  const cipher = createCipheriv('aes-256-gcm', key, start).setAAD(Buffer.from(etcdKey));
  return Buffer.concat([prefix, start, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

/** The first key of a provider encrypts new values. */
export function configurationText(
  rules: readonly { readonly resources: readonly string[]; readonly keys: readonly TestKey[]; readonly identity?: boolean }[],
): string {
  return JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: rules.map(({ resources, keys, identity = true }) => ({
      resources,
      providers: [
        ...keys.map(({ kind, name, key }) => ({ [kind]: { keys: [{ name, secret: key.toString('base64') }] } })),
        ...(identity ? [{ identity: {} }] : []),
      ],
    })),
  });
}

/** Returns a static pod manifest whose API server reads this file of the host through a mount. */
export function apiServerManifest(configuration?: string): string {
  const flags = configuration === undefined ? [] : [`--encryption-provider-config=/config/${basename(configuration)}`];
  const container = {
    name: 'kube-apiserver',
    command: ['kube-apiserver', ...flags],
    volumeMounts: [{ name: 'keys', mountPath: '/config' }],
  };
  const volumes = [{ name: 'keys', hostPath: { path: dirname(configuration ?? '/etc/kubernetes/enc') } }];
  return JSON.stringify({ apiVersion: 'v1', kind: 'Pod', spec: { containers: [container], volumes } });
}
