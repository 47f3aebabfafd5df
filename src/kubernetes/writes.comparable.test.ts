import { describe, expect, test } from 'vitest';
import { encode, type Field } from '../../test/support/etcd/protobuf.ts';
import { comparable, contentOf } from './writes.ts';

interface Node {
  readonly manager?: string;
  readonly ready?: string;
  /** The heartbeat time in seconds. */
  readonly heartbeat?: number;
  readonly label?: string;
  readonly applied?: string;
}

const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

function inProtobuf({ manager = 'kubelet', ready = 'True', heartbeat = 1, label = 'a', applied = '1' }: Node): Buffer {
  const condition = encode([1, 'Ready'], [2, ready], ...(heartbeat === 0 ? [] : [[3, encode([1, BigInt(heartbeat)], [2, 0n])] as Field]));
  const metadata = encode(
    [1, 'n1'],
    [7, BigInt(manager.length)],
    [11, encode([1, 'app'], [2, label])],
    [12, encode([1, LAST_APPLIED], [2, applied])],
    [17, encode([1, manager])],
  );
  const object = encode([1, metadata], [2, encode([1, '10.0.0.0/24'])], [3, encode([4, condition])]);
  return Buffer.concat([Buffer.from('k8s\0'), encode([1, encode([1, 'v1'], [2, 'Node'])], [2, object])]);
}

function inJson({ manager = 'kubelet', ready = 'True', heartbeat = 1, label = 'a', applied = '1' }: Node): Buffer {
  const annotations = { [LAST_APPLIED]: applied };
  const condition = { type: 'Ready', status: ready, ...(heartbeat === 0 ? {} : { lastHeartbeatTime: `2026-11-22T10:00:0${heartbeat}Z` }) };
  const metadata = { name: 'n1', generation: manager.length, labels: { app: label }, annotations, managedFields: [{ manager }] };
  return Buffer.from(JSON.stringify({ apiVersion: 'example.com/v1', kind: 'Node', metadata, status: { conditions: [condition] } }));
}

describe.each([
  ['protobuf', inProtobuf],
  ['JSON', inJson],
])('a write of an object in %s', (_, encoded) => {
  const before = comparable(encoded({}));

  test.each([
    ['the field managers', { manager: 'another' }],
    ['a time in the status', { heartbeat: 5 }],
    ['the last-applied-configuration annotation', { applied: '2' }],
  ])('changed nothing if it only changed %s', (_field, after) => expect(comparable(encoded(after))).toEqual(before));

  test.each([
    ['the status', { ready: 'False' }],
    ['whether there is a time', { heartbeat: 0 }],
    ['a label', { label: 'b' }],
  ])('counts if it changed %s', (_field, after) => expect(comparable(encoded(after))).not.toEqual(before));
});

test('field order does not matter, because JSON and CBOR order fields differently', () => {
  const one = { apiVersion: 'example.com/v1', kind: 'Node', spec: { a: 1, b: ['2026-11-22T10:00:00Z'] } };
  const other = { spec: { b: ['2026-11-22T10:00:00Z'], a: 1 }, kind: 'Node', apiVersion: 'example.com/v1' };
  expect(comparable(Buffer.from(JSON.stringify(other)))).toBe(comparable(Buffer.from(JSON.stringify(one))));
  const later = JSON.stringify(one).replace('10:00:00', '10:00:01');
  expect(comparable(Buffer.from(later))).not.toBe(comparable(Buffer.from(JSON.stringify(one))));
});

test('other values are compared as they are', () => {
  for (const value of ['k8s:enc:aescbc:v1:one:xyz', 'k8s\0\u00ff\u00ff', '{"a":1}', ''])
    expect(comparable(Buffer.from(value, 'latin1'))).toEqual(Buffer.from(value, 'latin1'));
});

test('the content of an object excludes the fields that change on every write', () => {
  const data = { metadata: { name: 'a', resourceVersion: '1', annotations: { [LAST_APPLIED]: '{}' } } };
  expect(contentOf({ data })).toEqual({ metadata: { name: 'a' } });
});
