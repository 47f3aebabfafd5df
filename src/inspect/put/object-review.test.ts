import { expect, test } from 'vitest';
import { encryptedValue, testKey } from '../../../test/support/kubernetes/encrypted-values.ts';
import { secretValue } from '../../../test/support/kubernetes/kubernetes.ts';
import type { Provider } from '../../kubernetes/encryption/configuration.ts';
import type { ServerKeys } from '../encryption-configurations.ts';
import { readabilityOf } from './object-review.ts';

const KEY = '/registry/secrets/shop/login';
const [ONE, TWO] = [testKey('aescbc', 'one'), testKey('aescbc', 'two')];
const PLAIN = secretValue('shop', 'login', { a: 'b' });
const SEALED = encryptedValue(ONE, KEY, PLAIN);
const KMS = Buffer.from('k8s:enc:kms:v2:vault:ciphertext');

function server(...providers: Provider[]): ServerKeys {
  return { registry: '/registry', source: 'file', configuration: new Map([['secrets', providers]]) };
}

test.each([
  ['an older key that is still configured', 'readable', SEALED, [server(TWO, ONE)]],
  ['a retired key', 'unreadable', SEALED, [server(TWO), server(TWO)]],
  ['another key of the same name', 'unreadable', SEALED, [server({ ...TWO, name: 'one' })]],
  ['a key that only another kind has', 'unreadable', SEALED, [{ ...server(), configuration: new Map([['configmaps', [ONE]]]) }]],
  ['noise that starts like JSON', 'unreadable', encryptedValue(ONE, KEY, Buffer.from('{"noise')), [server(ONE)]],
  ['no encryption and no identity provider', 'unreadable', PLAIN, [server(ONE)]],
  ['no encryption and an identity provider', 'readable', PLAIN, [server(ONE, { kind: 'identity' })]],
  ['a configured KMS plugin', 'unknown', KMS, [server({ kind: 'kms', version: 'v2', name: 'vault' })]],
  ['a removed KMS plugin', 'unreadable', KMS, [server(ONE)]],
  ['API servers that differ', 'unknown', SEALED, [server(TWO), server(ONE)]],
  ['an unreadable configuration', 'unknown', SEALED, [{ ...server(), configuration: undefined }]],
  ["only another tenant's API server", 'unknown', SEALED, [{ ...server(TWO), registry: '/tenant' }]],
])('a value with %s is %s', (_, kind, value, servers) => expect(readabilityOf(servers, Buffer.from(KEY), value).kind).toBe(kind));
