import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encode, type Field } from '../../test/support/etcd/protobuf.ts';
import { decodeStored } from './decode.ts';
import type { Json, StoredObject } from './types.ts';

const METADATA = encode([1, 'web'], [3, 'shop']);
const metadata = { name: 'web', namespace: 'shop' };

/** Field numbers come from the Kubernetes .proto files. */
function inProtobuf(apiVersion: string, kind: string, message: Buffer): Buffer {
  const type = encode([1, apiVersion], [2, kind]);
  return Buffer.concat([Buffer.from('k8s\0'), encode([1, type], [2, message], [3, ''], [4, ''])]);
}

function objectIn(value: Buffer): StoredObject {
  const stored = decodeStored(value);
  if (stored === undefined || stored.sealed !== undefined) throw new Error('the value is not an object');
  return stored;
}

function dataOf(apiVersion: string, kind: string, ...fields: readonly Field[]): Json {
  const { data, unknown } = objectIn(inProtobuf(apiVersion, kind, encode([1, METADATA], ...fields)));
  expect(unknown).toEqual([]);
  expect(data).toMatchObject({ apiVersion, kind, metadata });
  return data;
}

test('a decoded object has its apiVersion, kind, namespace and name', () => {
  expect(objectIn(inProtobuf('v1', 'ConfigMap', encode([1, METADATA], [2, encode([1, 'color'], [2, 'red'])])))).toEqual({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    ...metadata,
    encoding: 'protobuf',
    data: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { color: 'red' } },
    unknown: [],
  });
});

test('the fields of embedded Go structs are inlined in the enclosing struct', () => {
  const secretKey = encode([1, encode([1, 'passwords'])], [2, 'admin']);
  const container = encode([1, 'app'], [7, encode([1, 'PASSWORD'], [3, encode([4, secretKey])])]);
  const volume = encode([1, 'tmp'], [2, encode([2, encode([1, 'Memory'])])]);
  expect(dataOf('v1', 'Pod', [2, encode([1, volume], [2, container])])).toMatchObject({
    spec: {
      volumes: [{ name: 'tmp', emptyDir: { medium: 'Memory' } }],
      containers: [{ name: 'app', env: [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'passwords', key: 'admin' } } }] }],
    },
  });
});

test('absent, empty and zero fields look as in the API', () => {
  // Go writes all non-pointer fields, but no empty lists.
  const spec = encode([1, 0n], [2, encode()], [3, encode([1, encode([8, ''])], [2, encode()])]);
  expect(dataOf('apps/v1', 'Deployment', [2, spec], [3, encode([1, 0n], [2, 0n])])).toEqual({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata,
    spec: { replicas: 0, selector: {}, template: { metadata: {}, spec: { containers: null } } },
    status: {},
  });
  expect(dataOf('rbac.authorization.k8s.io/v1', 'Role')).toHaveProperty('rules', null);
});

test('Secret data is base64-encoded and sorted by key', () => {
  const entries = ['b', 'a', '__proto__', 'empty'].map(
    (key) => [2, encode([1, key], [2, key === 'empty' ? '' : Buffer.from([0, 255])])] as const,
  );
  const data = objectIn(inProtobuf('v1', 'Secret', encode([1, METADATA], ...entries))).data['data'] as object;
  expect(Object.entries(data)).toEqual([
    ['__proto__', 'AP8='],
    ['a', 'AP8='],
    ['b', 'AP8='],
    ['empty', ''],
  ]);
});

test('times, quantities, ports and 64-bit numbers are exact', () => {
  const lease = encode([2, 15n], [3, encode([1, 1_700_000_000n], [2, 123_456_789n])], [4, encode([1, 1_700_000_000n], [2, 5000n])]);
  expect(dataOf('coordination.k8s.io/v1', 'Lease', [2, lease])).toHaveProperty('spec', {
    leaseDurationSeconds: 15,
    acquireTime: '2023-11-14T22:13:20.123456Z',
    renewTime: '2023-11-14T22:13:20.000005Z',
  });
  const port = (target: Buffer) => encode([1, ''], [2, 'TCP'], [3, 80n], [4, target], [5, 0n]);
  const ports = [port(encode([1, 0n], [2, 8080n], [3, ''])), port(encode([1, 1n], [2, 0n], [3, 'http']))];
  expect(dataOf('v1', 'Service', [2, encode(...ports.map((each) => [1, each] as const))])).toHaveProperty('spec.ports', [
    { protocol: 'TCP', port: 80, targetPort: 8080 },
    { protocol: 'TCP', port: 80, targetPort: 'http' },
  ]);
  const amounts = ['1536Mi', '2500000', '1050', '100m'].map(
    (text, index) => [1, encode([1, `a${index}`], [2, encode([1, text])])] as const,
  );
  expect(dataOf('v1', 'PersistentVolume', [2, encode(...amounts)])).toHaveProperty('spec.capacity', {
    a0: '1536Mi',
    a1: '2500k',
    a2: '1050',
    a3: '100m',
  });
  const large = encode([1, encode([7, 2n ** 63n - 1n], [10, -(2n ** 63n)], [8, encode([1, -1n])])]);
  expect(objectIn(inProtobuf('v1', 'Pod', large)).data['metadata']).toEqual({
    generation: 2n ** 63n - 1n,
    deletionGracePeriodSeconds: -(2n ** 63n),
    creationTimestamp: '1969-12-31T23:59:59Z',
  });
});

test('the API server’s own records are objects too', () => {
  expect(dataOf('v1', 'RangeAllocation', [2, '10.96.0.0/12'], [3, Buffer.from([1])])).toMatchObject({
    range: '10.96.0.0/12',
    data: 'AQ==',
  });
  expect(dataOf('apiregistration.k8s.io/v1', 'APIService', [2, encode([2, 'apps'], [3, 'v1'], [7, 17800n], [8, 15n])])).toMatchObject({
    spec: { group: 'apps', version: 'v1', groupPriorityMinimum: 17_800, versionPriority: 15 },
  });
  expect(dataOf('networking.k8s.io/v1', 'ServiceCIDR', [2, encode([1, '10.96.0.0/12'])])).toHaveProperty('spec', {
    cidrs: ['10.96.0.0/12'],
  });
  const address = encode([1, encode([1, ''], [2, 'services'], [3, 'shop'], [4, 'web'])]);
  expect(dataOf('networking.k8s.io/v1', 'IPAddress', [2, address])).toHaveProperty('spec', {
    parentRef: { resource: 'services', namespace: 'shop', name: 'web' },
  });
  const version = encode([1, 'server-1'], [2, 'apps/v1'], [3, 'apps/v1']);
  expect(dataOf('internal.apiserver.k8s.io/v1alpha1', 'StorageVersion', [2, encode()], [3, encode([1, version])])).toHaveProperty(
    'status.storageVersions',
    [{ apiServerID: 'server-1', encodingVersion: 'apps/v1', decodableVersions: ['apps/v1'] }],
  );
  const subset = encode([1, encode([1, '192.0.2.7'])], [3, encode([1, 'https'], [2, 6443n], [3, 'TCP'])]);
  expect(dataOf('v1', 'Endpoints', [2, subset])).toHaveProperty('subsets', [
    { addresses: [{ ip: '192.0.2.7' }], ports: [{ name: 'https', port: 6443, protocol: 'TCP' }] },
  ]);
});

test('events have empty times, and lists have their items', () => {
  const event = encode(
    [1, METADATA],
    [2, encode([1, 'Pod'], [3, 'web'])],
    [3, 'Killing'],
    [6, encode()],
    [7, encode([1, 1n], [2, 0n])],
    [8, 2n],
  );
  expect(objectIn(inProtobuf('v1', 'Event', event)).data).toEqual({
    apiVersion: 'v1',
    kind: 'Event',
    metadata,
    involvedObject: { kind: 'Pod', name: 'web' },
    reason: 'Killing',
    firstTimestamp: null,
    lastTimestamp: '1970-01-01T00:00:01Z',
    count: 2,
  });
  const list = encode([1, encode([1, ''], [2, '17'], [3, ''])], [2, encode([1, METADATA])]);
  expect(objectIn(inProtobuf('v1', 'PodList', list)).data).toEqual({
    apiVersion: 'v1',
    kind: 'PodList',
    metadata: { resourceVersion: '17' },
    items: [{ metadata }],
  });
});

test('custom resource schemas use their short forms', () => {
  const text = encode([5, 'string']);
  const schema = encode(
    [5, 'object'],
    [8, encode([1, '{"size": 12345678901234567}'])],
    [24, encode([1, text])],
    [29, encode([1, 'name'], [2, encode([5, 'string'], [20, encode([1, '"a"'])], [24, encode([2, text])])])],
    [30, encode([1, 0n])],
    [32, encode([1, 'size'], [2, encode([2, 'name'])])],
    [33, encode([1, 1n], [2, text])],
    [38, 1n],
  );
  const version = encode([1, 'v1'], [2, 1n], [3, 1n], [4, encode([1, schema])]);
  expect(dataOf('apiextensions.k8s.io/v1', 'CustomResourceDefinition', [2, encode([1, 'example.com'], [7, version])])).toHaveProperty(
    'spec.versions.0.schema.openAPIV3Schema',
    {
      type: 'object',
      default: { size: 12_345_678_901_234_567n },
      items: { type: 'string' },
      properties: { name: { type: 'string', enum: ['a'], items: [{ type: 'string' }] } },
      additionalProperties: false,
      dependencies: { size: ['name'] },
      additionalItems: { type: 'string' },
      'x-kubernetes-preserve-unknown-fields': true,
    },
  );
});

test('fields of newer releases are shown by number, with their bytes', () => {
  const container = encode([1, 'app'], [900, 'new'], [900, 'er']);
  const limits = encode([1, 'cpu'], [2, encode([1, '1'], [9, 7n])]);
  const pod = encode([1, METADATA], [2, encode([2, container], [901, 1n], [32, limits])]);
  const { data, unknown } = objectIn(inProtobuf('v1', 'Pod', pod));
  expect(unknown).toEqual(['spec.containers.#900', 'spec.#901', 'spec.#32']);
  expect(data).toHaveProperty('spec.containers.0', {
    name: 'app',
    resources: undefined,
    '#900': encode([900, 'new'], [900, 'er']).toString('base64'),
  });
  expect(data).toHaveProperty('spec.#901', encode([901, 1n]).toString('base64'));
});

test('the metadata of kinds that are not part of Kubernetes is decoded', () => {
  const route = encode([1, METADATA], [2, encode([1, 'shop.example.com'])]);
  expect(objectIn(inProtobuf('route.openshift.io/v1', 'Route', route))).toMatchObject({
    kind: 'Route',
    name: 'web',
    namespace: 'shop',
    data: { metadata, '#2': encode([2, encode([1, 'shop.example.com'])]).toString('base64') },
    unknown: ['#2'],
  });
});

test('custom resources in JSON keep all their names and digits', () => {
  const text =
    '{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"web","namespace":"shop"},"size":9007199254740993,"__proto__":1.5}';
  expect(objectIn(Buffer.from(text))).toMatchObject({
    ...metadata,
    kind: 'Widget',
    encoding: 'json',
    data: { size: 9_007_199_254_740_993n },
  });
  expect(Object.keys(objectIn(Buffer.from(text)).data)).toContain('__proto__');
});

test('custom resources in CBOR look like those in JSON', () => {
  // As Kubernetes 1.37 encodes it.
  const stored = [
    'd9d9f7a4446b696e64465769646765744473706563aa426f6ef543626967fb7e37e43c8800759c436f6666f44468616c66f93e00446c6573733a0001116f',
    '446c69737483014161a0446e6f6e65f645636f756e741b002000000000000145656d7074798045726174696ffb3fb999999999999a486d65746164617461',
    'a4446e616d6543776562466c6162656c73a1476772c3b6c39f65414c496e616d6573706163654473686f70516372656174696f6e54696d657374616d7054',
    '323032362d30312d30325430333a30343a30355a4a61706956657273696f6e4e6578616d706c652e636f6d2f7631',
  ];
  const spec = { on: true, off: false, none: null, count: 9_007_199_254_740_993n, less: -70_000, ratio: 0.1, half: 1.5, big: 1e300 };
  expect(objectIn(Buffer.from(stored.join(''), 'hex'))).toEqual({
    apiVersion: 'example.com/v1',
    kind: 'Widget',
    ...metadata,
    encoding: 'cbor',
    data: {
      apiVersion: 'example.com/v1',
      kind: 'Widget',
      metadata: { ...metadata, creationTimestamp: '2026-01-02T03:04:05Z', labels: { größe: 'L' } },
      spec: { ...spec, list: [1, 'a', {}], empty: [] },
    },
    unknown: [],
  });
});

test('an encrypted value names its provider and key', () => {
  const encryptionOf = (prefix: string) => decodeStored(Buffer.concat([Buffer.from(prefix), Buffer.from([0xff, 0x3a, 0])]))?.sealed;
  expect(encryptionOf('k8s:enc:aescbc:v1:key1:')).toBe('aescbc:v1:key1');
  expect(encryptionOf('k8s:enc:kms:v2:vault provider:')).toBe('kms:v2:vault provider');
  expect(encryptionOf('k8s:enc:')).toBe('an unknown provider');
});

test.each([
  '',
  'plain text',
  '{"a":1}',
  '{"apiVersion":"v1"',
  '[]',
  'k8s\0',
  '{"apiVersion":"v1","kind":""}',
  `{"kind":"A","apiVersion":"b","c":${'['.repeat(100_000)}`,
])('a value from another application is not an object (%#)', (text) => {
  expect(decodeStored(Buffer.from(text))).toBeUndefined();
});

test('a truncated value yields the intact fields, and reports where it is damaged', () => {
  const value = inProtobuf(
    'v1',
    'ConfigMap',
    encode([1, METADATA], [2, encode([1, 'color'], [2, 'red'])], [2, encode([1, 'size'], [2, 'L'])]),
  );
  expect(objectIn(value.subarray(0, value.length - 8))).toMatchObject({
    ...metadata,
    data: { data: { color: 'red' } },
    unknown: ['#damaged'],
  });
});

test('damaged input neither crashes nor stalls the decoder', () => {
  const schemas = Array.from({ length: 2000 }).reduce<Buffer>((inner) => encode([28, inner]), encode([5, 'string']));
  const version = encode([4, encode([1, schemas])]);
  expect(
    objectIn(inProtobuf('apiextensions.k8s.io/v1', 'CustomResourceDefinition', encode([2, encode([7, version])]))).unknown,
  ).toHaveLength(1);

  const empty = Buffer.alloc(200_000, Buffer.from([0x12, 0x00]));
  const broken = Buffer.alloc(200_000, Buffer.from([0x12, 0x01, 0x0a]));
  for (const containers of [empty, broken]) {
    expect(objectIn(inProtobuf('v1', 'Pod', encode([2, containers])))).toBeDefined();
  }

  const pod = inProtobuf('v1', 'Pod', encode([1, METADATA], [2, encode([2, encode([1, 'app'], [2, 'image'])], [10, 'node'])]));
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(pod.length - 1), fc.nat(255)), { maxLength: 5 }), (changes) => {
      const damaged = Buffer.from(pod);
      for (const [at, byte] of changes) damaged[at] = byte;
      decodeStored(damaged);
    }),
    { numRuns: 2000 },
  );
});
