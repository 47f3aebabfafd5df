import { describe, expect, test } from 'vitest';
import { encode } from '../../test/support/etcd/protobuf.ts';
import { writerOf } from './writes.ts';

const MANAGERS = [
  { manager: 'helm', time: '2026-11-22T10:00:00Z' },
  { manager: 'web-operator', time: '2026-11-22T10:00:07Z' },
  { manager: 'kubelet', time: '2026-11-22T10:00:03Z' },
] as const;

function managedFields(entries: readonly { readonly manager: string; readonly time: string }[]) {
  return entries.map((entry) => ({ operation: 'Update', fieldsType: 'FieldsV1', fieldsV1: { 'f:data': {} }, ...entry }));
}

function inJson(entries: readonly { readonly manager: string; readonly time: string }[]): Buffer {
  const metadata = { name: 'a', managedFields: managedFields(entries) };
  return Buffer.from(JSON.stringify({ apiVersion: 'shop.example.com/v1', kind: 'Discount', metadata }));
}

/** Encodes CBOR as an API server does, with strings as bytes. */
function cbor(value: unknown): Buffer {
  const head = (kind: number, length: number): Buffer =>
    length < 24 ? Buffer.of((kind << 5) | length) : Buffer.of((kind << 5) | 24, length);
  if (typeof value === 'string') return Buffer.concat([head(2, Buffer.byteLength(value)), Buffer.from(value)]);
  if (Array.isArray(value)) return Buffer.concat([head(4, value.length), ...value.map(cbor)]);
  const entries = Object.entries(value as object);
  return Buffer.concat([head(5, entries.length), ...entries.flat().map(cbor)]);
}

function inProtobuf(entries: readonly { readonly manager: string; readonly time: string }[]): Buffer {
  const managers = entries.map(({ manager, time }) =>
    encode([1, manager], [2, 'Update'], [4, encode([1, BigInt(Date.parse(time) / 1000)], [2, 0n])], [7, encode([1, '{"f:data":{}}'])]),
  );
  const metadata = encode([1, 'a'], ...managers.map((entry) => [17, entry] as const));
  return Buffer.concat([Buffer.from('k8s\0'), encode([1, encode([1, 'v1'], [2, 'ConfigMap'])], [2, encode([1, metadata])])]);
}

describe('the probable writer is the manager with the newest entry', () => {
  test.each([
    ['protobuf', inProtobuf],
    ['JSON', inJson],
    [
      'CBOR',
      (entries: Parameters<typeof inJson>[0]) =>
        Buffer.concat([Buffer.from('d9d9f7', 'hex'), cbor(JSON.parse(inJson(entries).toString()))]),
    ],
  ])('in %s', (_, encoded) => {
    expect(writerOf(encoded(MANAGERS))).toBe('web-operator');
    expect(writerOf(encoded([]))).toBeUndefined();
    // Entry times have a resolution of one second. The API server sorts entries by time.
    const same = MANAGERS.map(({ manager }) => ({ manager, time: MANAGERS[0].time }));
    expect(writerOf(encoded(same))).toBe('kubelet');
  });

  test.each([
    ['an encrypted value', 'k8s:enc:aescbc:v1:one:xyz'],
    ['a damaged object', 'k8s\0\xff\xff'],
    ['a value that is not an object', 'hello'],
    ['an empty value', ''],
  ])('%s has no writer', (_, value) => expect(writerOf(Buffer.from(value, 'latin1'))).toBeUndefined());
});
