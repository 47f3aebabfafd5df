import { expect, test } from 'vitest';
import type { JsonObject, StoredObject } from '../../kubernetes/types.ts';
import { changedFields } from './reader.ts';

const object = (data: JsonObject): StoredObject => ({
  apiVersion: 'v1',
  kind: 'Pod',
  namespace: 'shop',
  name: 'web',
  encoding: 'json',
  unknown: [],
  data,
});

test('list elements are compared by name, and fields that change on every write are ignored', () => {
  const before = object({
    metadata: { resourceVersion: '1', generation: 1, labels: { 'app.io/name': 'a' } },
    spec: { containers: [{ name: 'a', image: 'x:1' }, { name: 'b' }], ports: [1, 2], big: 9223372036854775807n },
  });
  const after = object({
    metadata: { resourceVersion: '2', generation: 2, labels: { 'app.io/name': 'b' } },
    spec: { containers: [{ name: 'b' }, { name: 'a', image: 'x:2' }], ports: [1], big: 9223372036854775806n, on: false },
  });
  expect(changedFields(before, after)).toEqual([
    { path: 'metadata.labels["app.io/name"]', before: 'a', after: 'b' },
    { path: 'spec.containers[a].image', before: 'x:1', after: 'x:2' },
    { path: 'spec.ports[1]', before: 2, after: undefined },
    { path: 'spec.big', before: 9223372036854775807n, after: 9223372036854775806n },
    { path: 'spec.on', before: undefined, after: false },
  ]);
  expect(changedFields(before, before)).toEqual([]);
});
