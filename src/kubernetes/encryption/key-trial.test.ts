import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { configurationText, encryptedValue, testKey, type TestKey } from '../../../test/support/kubernetes/encrypted-values.ts';
import { secretValue } from '../../../test/support/kubernetes/kubernetes.ts';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import { parseConfiguration } from './configuration.ts';
import { KeyTrial } from './key-trial.ts';

const PLAIN = secretValue('default', 'login', { password: 'x' });
const [cbc, gcm, box] = [testKey('aescbc', 'one'), testKey('aesgcm', 'two'), testKey('secretbox', 'three')];

const fixture = (name: string): string => readFileSync(new URL(`../../../test/fixtures/encrypted-values/${name}`, import.meta.url), 'utf8');

interface Values {
  /** The key prefix, including the registry prefix. */
  readonly prefix?: string;
  readonly key?: TestKey;
  readonly count?: number;
  readonly value?: Buffer;
}

function needs(configuration: string | undefined, ...all: readonly Values[]) {
  const trial = new KeyTrial(configuration === undefined ? undefined : parseConfiguration(configuration));
  for (const { prefix = '/registry/secrets/default', key, count = 1, value } of all)
    for (let index = 0; index < count; index += 1) {
      const name = `${prefix}/name-${index}`;
      trial.take(Buffer.from(name), value ?? (key === undefined ? PLAIN : encryptedValue(key, name, PLAIN)));
    }
  return trial.end();
}

const ofSecrets = (...keys: readonly TestKey[]): string => configurationText([{ resources: ['secrets'], keys }]);

test('values that a real API server wrote are decrypted, even under a custom prefix', () => {
  const trial = new KeyTrial(parseConfiguration(fixture('configuration.json')));
  const written = JSON.parse(fixture('values.json')) as readonly { key: string; value: string }[];
  const plain = written.map(({ key, value }) => trial.take(Buffer.from(key), Buffer.from(value, 'base64')));
  expect(plain.map((value) => value?.toString('latin1', 0, 4))).toEqual(['k8s\0', 'k8s\0', 'k8s\0', undefined]);
  expect(trial.end()).toEqual([
    { resource: 'secrets', provider: 'aescbc', key: 'one', values: 1, tried: 1 },
    { resource: 'configmaps', provider: 'aesgcm', key: 'two', values: 1, tried: 1 },
    { resource: 'limitranges', provider: 'secretbox', key: 'three', values: 1, tried: 1 },
    { resource: 'resourcequotas', provider: 'kms v2', key: 'vault', keyId: 'keys/7', values: 1 },
  ]);
});

test.each(['/registry', '/own'])('a custom resource under %s is not mistaken for the built-in kind with its plural name', (registry) => {
  const configuration = configurationText([{ resources: ['networkpolicies.crd.projectcalico.org'], keys: [cbc] }]);
  expect(needs(configuration, { prefix: `${registry}/crd.projectcalico.org/networkpolicies/shop`, key: cbc })).toEqual([
    { resource: 'networkpolicies.crd.projectcalico.org', provider: 'aescbc', key: 'one', values: 1, tried: 1 },
  ]);
});

describe('the keys of an API server', () => {
  test.each([cbc, gcm, box])('of $kind decrypt their values', (key) => {
    expect(needs(ofSecrets(key), { key, count: 3 })).toEqual([
      { resource: 'secrets', provider: key.kind, key: key.name, values: 3, tried: 3 },
    ]);
  });

  test('that encrypt no new values are marked as old', () => {
    expect(needs(ofSecrets(gcm, cbc), { key: cbc, count: 2 }, { key: gcm })).toMatchObject([
      { key: 'one', values: 2, old: true },
      { key: 'two', values: 1 },
    ]);
    expect(needs(ofSecrets(gcm, cbc), { key: gcm })[0]).not.toHaveProperty('old');
  });

  test('are missing if the configuration does not name them', () => {
    expect(needs(ofSecrets(gcm), { key: gcm }, { key: cbc, count: 240 })).toEqual([
      { resource: 'secrets', provider: 'aescbc', key: 'one', values: 240, tried: 240, unreadable: 240, fault: 'missing' },
      { resource: 'secrets', provider: 'aesgcm', key: 'two', values: 1, tried: 1 },
    ]);
  });

  // With many values, some have a valid padding by chance.
  test.each([cbc, gcm, box])('of $kind are wrong if a different key has taken the name', (key) => {
    const other = { ...key, key: Buffer.alloc(32, 'other') };
    expect(needs(ofSecrets(other), { key, count: 600 })).toMatchObject([{ values: 600, unreadable: 600, fault: 'wrong' }]);
  });

  test('of aescbc are wrong even if they yield valid padding and a brace by chance', () => {
    // With the wrong key, this is the first value of the series that does.
    const value = encryptedValue(cbc, 'name-92286', PLAIN);
    const other = { ...cbc, key: Buffer.alloc(32, 'other') };
    expect(needs(ofSecrets(other), { value })).toMatchObject([{ unreadable: 1, fault: 'wrong' }]);
  });

  test.each([gcm, box])('of $kind, which authenticates, also read JSON with white space', (key) => {
    const value = encryptedValue(key, '/registry/secrets/default/name-0', Buffer.from('{ "kind": "Secret" }'));
    expect(needs(ofSecrets(key), { value })).toEqual([{ resource: 'secrets', provider: key.kind, key: key.name, values: 1, tried: 1 }]);
  });

  test('with the same name are distinguished by their position', () => {
    const second = { ...cbc, key: Buffer.alloc(32, 'second') };
    expect(needs(ofSecrets(cbc, second), { key: second })).toMatchObject([{ key: 'one', places: [2], old: true }]);
    expect(needs(ofSecrets(cbc, second), { key: second }, { key: cbc })).toMatchObject([{ values: 2, places: [1, 2], old: true }]);
  });

  test('only count for the resources that they are configured for', () => {
    const prefix = '/registry/configmaps/default';
    expect(needs(ofSecrets(cbc), { key: cbc, prefix })).toMatchObject([{ resource: 'configmaps', fault: 'missing' }]);
  });

  test('can have colons and letters of any language in their names', () => {
    const key = testKey('aescbc', 'schlüssel:2026');
    expect(needs(ofSecrets(key), { key })).toMatchObject([{ key: 'schlüssel:2026', tried: 1 }]);
  });
});

test('unencrypted values need the identity provider', () => {
  const only = configurationText([{ resources: ['secrets'], keys: [cbc], identity: false }]);
  expect(needs(only, { count: 2 })).toEqual([
    { resource: 'secrets', provider: 'identity', values: 2, tried: 2, unreadable: 2, fault: 'missing' },
  ]);
  expect(needs(ofSecrets(cbc), { count: 2 })).toEqual([{ resource: 'secrets', provider: 'identity', values: 2, tried: 2 }]);
  const custom = configurationText([{ resources: ['discounts.shop.example.com'], keys: [cbc], identity: false }]);
  const value = Buffer.from('{"kind":"Discount"}');
  expect(needs(custom, { prefix: '/registry/shop.example.com/discounts/a', value })).toMatchObject([
    { provider: 'identity', fault: 'missing' },
  ]);
  expect(needs(custom, { prefix: '/other/shop.example.com/discounts/a', value })).toEqual([]);
  // Other resources are never encrypted, so there is nothing to report about them.
  expect(needs(only, { prefix: '/registry/pods/default' })).toEqual([]);
});

test.each([
  ['/registry/apps.example.com/discounts/shop', 'discounts.apps.example.com'],
  ['/registry/deployments/shop', 'deployments.apps'],
  ['/registry/services/specs/shop', 'services'],
  ['/my/own prefix/secrets/shop', 'secrets'],
  ['/kubernetes.io/secrets/shop', 'secrets'],
  ['/openshift.io/routes/shop', 'routes.route.openshift.io'],
])('values under %s belong to %s, and aesgcm authenticates their full key', (prefix, resource) => {
  const configuration = configurationText([{ resources: ['*.*'], keys: [gcm] }]);
  expect(needs(configuration, { prefix, key: gcm })).toMatchObject([{ resource, values: 1, tried: 1 }]);
  const moved = encryptedValue(gcm, `${prefix}/elsewhere`, PLAIN);
  expect(needs(configuration, { prefix, value: moved })).toMatchObject([{ resource, fault: 'wrong' }]);
});

test('custom resources under a custom prefix are found once other objects have revealed the prefix', () => {
  const configuration = configurationText([{ resources: ['*.*'], keys: [cbc] }]);
  const found = needs(configuration, { prefix: '/own/secrets/a', key: cbc }, { prefix: '/own/shop.example.com/discounts/a', key: cbc });
  expect(found.map(({ resource }) => resource).toSorted()).toEqual(['discounts.shop.example.com', 'secrets']);
});

describe('KMS', () => {
  const encrypted = (version: string, rest: Buffer): Buffer => Buffer.concat([Buffer.from(`k8s:enc:kms:${version}:vault:`), rest]);
  const kms = (name: string): string =>
    JSON.stringify({
      kind: 'EncryptionConfiguration',
      resources: [{ resources: ['secrets'], providers: [{ identity: {} }, { kms: { apiVersion: 'v2', name } }] }],
    });

  test('reports the plugin and, from v2 on, the key ID', () => {
    const second = encrypted('v2', encode([1, Buffer.alloc(40, 1)], [2, 'projects/a/key/7'], [3, 'x']));
    expect(needs(undefined, { value: second }, { value: encrypted('v1', Buffer.from([0, 1, 9, 9])) })).toEqual([
      { resource: 'secrets', provider: 'kms v2', key: 'vault', keyId: 'projects/a/key/7', values: 1 },
      { resource: 'secrets', provider: 'kms v1', key: 'vault', values: 1 },
    ]);
    expect(needs(kms('vault'), { value: second })).toMatchObject([{ provider: 'kms v2', values: 1, old: true }]);
  });

  test('is missing if the configuration names a different plugin', () => {
    const value = encrypted('v2', encode([1, 'x'], [2, 'id']));
    expect(needs(kms('aws'), { value })).toMatchObject([{ key: 'vault', fault: 'missing' }]);
  });
});

test('without a configuration, values are counted by the name of their key', () => {
  expect(needs(undefined, { key: cbc, count: 3 }, { key: box }, { count: 5 })).toEqual([
    { resource: 'secrets', provider: 'aescbc', key: 'one', values: 3 },
    { resource: 'secrets', provider: 'secretbox', key: 'three', values: 1 },
  ]);
});

test('in a very long series of values, the oldest, the newest and a sample are tried', () => {
  const first = encryptedValue(cbc, '', PLAIN);
  const last = encryptedValue({ ...cbc, key: Buffer.alloc(32, 'other') }, '', PLAIN);
  const [found] = needs(ofSecrets(cbc), { value: first, count: 60_000 }, { value: last });
  expect(found).toMatchObject({ values: 60_001, unreadable: 1, fault: 'wrong' });
  expect(found!.tried).toBeGreaterThan(10_500);
  expect(found!.tried).toBeLessThan(13_000);
});

test('damaged values count as unreadable and cause no error', () => {
  const after = needs(ofSecrets(cbc), { value: Buffer.from('k8s:enc:x') }, { key: cbc });
  expect(after).toMatchObject([{ unreadable: 1 }, { key: 'one', values: 1 }]);
  for (const text of ['k8s:enc:', 'k8s:enc:aescbc:v1:one:', 'k8s:enc:aesgcm:v1:two:short', 'k8s:enc:secretbox:v1:three:', 'k8s:enc:new:v9'])
    expect(needs(ofSecrets(cbc, gcm, box), { value: Buffer.from(text) })).toMatchObject([{ values: 1, unreadable: 1 }]);
});
