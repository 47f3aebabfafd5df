import { describe, expect, test } from 'vitest';
import { readManifests } from './read-manifests.ts';

const kinds = (text: string): unknown[] => readManifests(text, 'etcd.yaml').map(({ kind }) => kind);

describe('manifests that users supply', () => {
  test.each([
    ['one object in YAML', 'kind: StatefulSet\nmetadata: {name: a}\n'],
    ['one object in JSON', '\n{"kind": "StatefulSet"}'],
    ['a kubectl List', 'apiVersion: v1\nkind: List\nitems:\n- kind: StatefulSet\n'],
    ['a list with its own kind', '{"kind":"StatefulSetList","items":[{"kind":"StatefulSet"}]}'],
    ['a bare array, as jq prints it', '[{"kind":"StatefulSet"}]'],
    ['Helm output, with comments and an empty document', '---\n# Source: a.yaml\n---\nkind: StatefulSet\n---\n'],
    ['Windows line endings', 'kind: StatefulSet\r\nmetadata:\r\n  name: a\r\n'],
  ])('are read from %s', (_what, text) => {
    expect(kinds(text)).toEqual(['StatefulSet']);
  });

  test('numbers with a leading zero are octal, as in Kubernetes', () => {
    expect(readManifests('kind: Pod\nmode: 0440', 'a')[0]).toMatchObject({ mode: 0o440 });
  });

  test('other input is refused with an error that names the file', () => {
    expect(() => kinds('kind: [')).toThrow(/^etcd\.yaml is neither YAML nor JSON: /);
    for (const text of ['', 'hello', 'a: b'])
      expect(() => kinds(text)).toThrow(
        expect.objectContaining({ code: 'usage', message: expect.stringContaining('etcd.yaml contains no Kubernetes object') }),
      );
  });
});
