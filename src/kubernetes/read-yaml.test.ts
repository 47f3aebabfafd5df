import { describe, expect, test } from 'vitest';
import { readManifests } from './read-yaml.ts';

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

  test('the last of two equal keys wins, as in Kubernetes', () => {
    expect(kinds('kind: Pod\nkind: StatefulSet')).toEqual(['StatefulSet']);
  });

  const laughs = Array.from({ length: 9 }, (_, n) => `a${n + 1}: &a${n + 1} [${`*a${n},`.repeat(9)}]`).join('\n');
  test.each([
    ['a tab', 'kind: Pod\ndata:\n\tpassword: hunter2', 'line 3: expected spaces instead of tabs'],
    ['a Helm template', 'kind: Pod\n{{- if .Values.hunter2 }}\na: b', 'render it with `helm template`'],
    ['an undefined alias', 'kind: Pod\npassword: *hunter2', 'has a YAML alias'],
    ['a circular alias', 'kind: Pod\na: &hunter2 [*hunter2]', 'has a YAML alias'],
    ['aliases that expand', `a0: &a0 hunter2\n${laughs}`, 'has a YAML alias'],
    ['deep YAML', '- '.repeat(10_000), 'is nested more than 200 levels deep'],
    ['deep JSON', '['.repeat(100_000) + ']'.repeat(100_000), 'is nested more than 200 levels deep'],
  ])('%s is refused with the cause, and without the content', (_, text, cause) => {
    expect(() => kinds(text)).toThrow(expect.objectContaining({ code: 'usage', message: expect.stringContaining(cause) }));
    expect(() => kinds(text)).not.toThrow('hunter2');
  });

  test('other input is refused with an error that names the file', () => {
    expect(() => kinds('kind: [')).toThrow(/^etcd\.yaml is not valid YAML or JSON: line 1: expected /);
    for (const text of ['', 'hello', 'a: b'])
      expect(() => kinds(text)).toThrow(
        expect.objectContaining({ code: 'usage', message: expect.stringContaining('etcd.yaml contains no Kubernetes object') }),
      );
  });
});
