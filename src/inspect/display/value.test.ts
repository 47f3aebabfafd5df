import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { configMapValue, kubernetesValue, secretValue } from '../../../test/support/kubernetes/kubernetes.ts';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import * as objects from '../objects/reader.ts';
import { isSecret, previewValue, showValue } from './value.ts';

const KEY = Buffer.from('/app/key');
const bytes = (text: string): Buffer => Buffer.from(text);
const lines = (value: Buffer | string, key: Buffer = KEY, options = {}): readonly string[] =>
  showValue(key, Buffer.from(value), options).lines;

describe('values', () => {
  test('text is shown as lines', () => {
    expect(showValue(KEY, bytes('a\nb'))).toEqual({
      content: 'text',
      kubernetes: undefined,
      sealedBy: undefined,
      masked: false,
      lines: ['a', 'b'],
    });
  });

  test('an empty value has no lines', () => {
    expect(showValue(KEY, Buffer.alloc(0))).toMatchObject({ content: 'empty', lines: [] });
    expect(previewValue(KEY, Buffer.alloc(0))).toBe('empty');
  });

  test('JSON is indented, and keeps its numbers, field order and duplicate fields', () => {
    expect(showValue(KEY, bytes(' {"b":18446744073709551615,"1":{},"a":[1,"x, {\\"y\\""],"a":[]} '))).toMatchObject({
      content: 'json',
      lines: ['{', '  "b": 18446744073709551615,', '  "1": {},', '  "a": [', '    1,', '    "x, {\\"y\\""', '  ],', '  "a": []', '}'],
    });
  });

  test('JSON is indented as JSON.stringify does', () => {
    fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        fc.pre(typeof value === 'object' && value !== null);
        // Other characters are escaped, see text.test.ts.
        const text = JSON.stringify(value);
        fc.pre(/^[\x20-\x7e]*$/u.test(text));
        expect(lines(text).join('\n')).toBe(JSON.stringify(value, null, 2));
      }),
      { seed: 3 },
    );
  });

  test('other text with a brace and documents that are too deep are not indented', () => {
    expect(showValue(KEY, bytes('{{ template }}')).content).toBe('text');
    const deep = `${'['.repeat(150)}${']'.repeat(150)}`;
    expect(showValue(KEY, bytes(deep))).toMatchObject({ content: 'json', lines: [deep] });
  });

  test('other values are shown as hex, truncated by default', () => {
    const value = Buffer.alloc(300, 0xff);
    const shown = lines(value);
    expect(shown[0]).toBe('binary, 300 B');
    expect(shown[1]).toBe('00000000  ff ff ff ff ff ff ff ff  ff ff ff ff ff ff ff ff  |................|');
    expect(shown.at(-1)).toBe('... 44 more bytes');
    expect(lines(value, KEY, { full: true })).toHaveLength(1 + 19);
    expect(lines(Buffer.alloc(257, 0)).at(-1)).toBe('... 1 more byte');
  });

  test('Kubernetes protobuf is recognized with its apiVersion, kind, namespace and name', () => {
    const value = configMapValue('default', 'settings', { a: 'b' });
    const shown = showValue(bytes('/registry/configmaps/default/settings'), value);
    expect(shown).toMatchObject({
      content: 'kubernetes',
      masked: false,
      kubernetes: { apiVersion: 'v1', kind: 'ConfigMap', namespace: 'default', name: 'settings' },
    });
    expect(shown.lines[0]).toBe(`v1 ConfigMap default/settings, protobuf, ${value.length} B`);
    expect(previewValue(KEY, value)).toBe('v1 ConfigMap default/settings');
  });

  test('objects may lack a namespace or metadata, or be unreadable', () => {
    const node = kubernetesValue({ apiVersion: 'v1', kind: 'Node', name: 'n1' });
    expect(lines(node)[0]).toMatch(/^v1 Node n1, protobuf/u);
    const bare = Buffer.concat([bytes('k8s\0'), encode([1, encode([1, 'x/v1'], [2, 'Odd'])], [2, Buffer.from([0xff])])]);
    expect(lines(bare)[0]).toMatch(/^x\/v1 Odd, protobuf/u);
    for (const broken of ['k8s\0\xff\xff', 'k8s\0\x0a\x02\xff\xff', 'k8s\0\x12\x00'])
      expect(lines(Buffer.from(broken, 'latin1'))[0]).toMatch(/^unreadable Kubernetes protobuf/u);
  });

  test('custom resources in JSON are recognized too', () => {
    const value = bytes('{"apiVersion":"x.io/v1","kind":"Thing","metadata":{"name":"t","namespace":"ns"}}');
    expect(showValue(KEY, value).kubernetes).toEqual({ apiVersion: 'x.io/v1', kind: 'Thing', namespace: 'ns', name: 't' });
    expect(previewValue(KEY, value)).toBe('x.io/v1 Thing ns/t');
    expect(showValue(KEY, bytes('{"apiVersion":"v1","kind":"Odd","metadata":{"name":1}}')).kubernetes).toMatchObject({
      name: '',
      namespace: '',
    });
    expect(showValue(KEY, bytes('{"apiVersion":"v1","kind":"Odd"}')).kubernetes).toMatchObject({ name: '' });
    expect(showValue(KEY, bytes('{"apiVersion":1}')).kubernetes).toBeUndefined();
  });

  test('encrypted values are recognized', () => {
    const value = Buffer.concat([bytes('k8s:enc:aescbc:v1:key1:'), Buffer.from([1, 2, 0xff])]);
    expect(showValue(KEY, value)).toMatchObject({ content: 'sealed', sealedBy: 'aescbc:v1:key1', masked: false });
    expect(lines(value)[0]).toBe(`encrypted at rest by Kubernetes (aescbc:v1:key1), ${value.length} B`);
    expect(showValue(KEY, bytes('k8s:enc:kms:garbage')).sealedBy).toBe('kms');
    expect(showValue(KEY, bytes('k8s:enc:\u0001')).sealedBy).toBe('unknown');
    expect(showValue(bytes('/registry/secrets/a/b'), value)).toMatchObject({ masked: true });
    expect(lines(value, bytes('/registry/secrets/a/b'))).toHaveLength(2);
  });

  test('a preview is one short line', () => {
    expect(previewValue(KEY, bytes('a\nb'))).toBe('a b');
    expect(previewValue(KEY, bytes('x'.repeat(100)), { length: 10 })).toBe('xxxxxxx...');
    expect(previewValue(KEY, bytes('{"a":[1]}'))).toBe('{ "a": [ 1 ] }');
    expect(previewValue(KEY, Buffer.from([0xff]))).toBe('binary, 1 B');
    expect(previewValue(bytes('/bootstrap/x'), bytes('token'))).toBe('(masked, 5 B)');
    expect(previewValue(KEY, secretValue('a', 'b', { c: 'hunter2' }))).toBe('v1 Secret a/b (masked)');
  });
});

describe('secrets are masked', () => {
  const PASSWORD = 'hunter2hunter2';
  const base64 = Buffer.from(PASSWORD).toString('base64');
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 's', namespace: 'n' }, data: { password: base64 } };

  test.each([
    ['/registry/secrets/default/db'],
    ['/kubernetes.io/secrets/default/db'],
    ['/some/other/prefix/secrets/default/db'],
    ['registry/secrets/x'],
    ['//registry//secrets//default//db'],
    ['/bootstrap/0123abcd'],
    ['bootstrap/0123abcd'],
  ])('by their key: %s', (key) => {
    for (const value of [PASSWORD, `{"a":"${PASSWORD}"}`, `\0${PASSWORD}`, `k8s\0${PASSWORD}`, `k8s:enc:x:${PASSWORD}`]) {
      const shown = showValue(bytes(key), bytes(value));
      expect(shown.masked).toBe(true);
      expect(shown.lines.join('\n')).not.toContain(PASSWORD.slice(0, 5));
      expect(previewValue(bytes(key), bytes(value))).not.toContain(PASSWORD.slice(0, 5));
      expect(isSecret(bytes(key), bytes(value))).toBe(true);
      expect(showValue(bytes(key), bytes(value), { showSecrets: true }).masked).toBe(false);
    }
  });

  test.each([
    ['/registry/pods/secrets/x'],
    ['/registry/configmaps/default/secrets'],
    ['/registry/secretstores/a/b'],
    ['/registry/pods/bootstrap/x'],
  ])('but not a similar key: %s', (key) => expect(showValue(bytes(key), bytes('x')).masked).toBe(false));

  test('by their kind in protobuf; names and lengths remain', () => {
    const value = secretValue('default', 'db', { password: PASSWORD, user: 'a' });
    const shown = showValue(KEY, value);
    expect(shown).toMatchObject({ masked: true, kubernetes: { kind: 'Secret', name: 'db' } });
    expect(shown.lines.slice(1)).toEqual(['password: (masked, 14 bytes)', 'user: (masked, 1 byte)', '--show-secrets shows it']);
    expect(lines(value, KEY, { showSecrets: true }).join('')).toContain('|');
  });

  test('in damaged or empty protobuf, and in other objects under a secret key', () => {
    const damaged = kubernetesValue({ apiVersion: 'v1', kind: 'Secret', name: 'x', rest: [[2, Buffer.from([0xff])]] });
    const empty = kubernetesValue({ apiVersion: 'v1', kind: 'Secret', name: 'x' });
    const other = configMapValue('default', 'x', { [PASSWORD]: PASSWORD });
    expect(lines(damaged)[1]).toMatch(/^\(masked, /u);
    expect(lines(empty)[1]).toMatch(/^\(masked, /u);
    expect(lines(other, bytes('/registry/secrets/default/x'))[1]).toMatch(/^\(masked, /u);
  });

  test.each([
    ['a Secret', secret],
    ['with stringData', { ...secret, data: undefined, stringData: { password: PASSWORD } }],
    [
      'with the copy that kubectl apply stores',
      { ...secret, metadata: { name: 's', annotations: { 'kubectl.kubernetes.io/last-applied-configuration': PASSWORD } } },
    ],
    ['with unexpected fields', { ...secret, extra: PASSWORD, immutable: { a: PASSWORD }, data: PASSWORD, metadata: PASSWORD }],
    ['with unexpected values', { ...secret, data: { a: { b: PASSWORD } }, metadata: { managedFields: [PASSWORD], annotations: PASSWORD } }],
    ['in a list', [1, secret]],
    ['in a List', { kind: 'List', apiVersion: 'v1', items: [{ kind: 'ConfigMap' }, secret] }],
    ['in a SecretList', { kind: 'SecretList', apiVersion: 'v1', items: [{ data: { p: PASSWORD } }, PASSWORD] }],
    ['nested in another object', { spec: { template: secret } }],
  ])('as JSON: %s', (_, document) => {
    const text = JSON.stringify(document);
    const shown = showValue(KEY, bytes(text));
    expect(shown.masked).toBe(true);
    for (const leak of [PASSWORD, base64]) {
      expect(shown.lines.join('\n')).not.toContain(leak);
      expect(previewValue(KEY, bytes(text), { length: 1e6 })).not.toContain(leak);
    }
    expect(lines(text, KEY, { showSecrets: true }).join('')).toMatch(new RegExp(`${PASSWORD}|${base64}`, 'u'));
  });

  test('a JSON Secret keeps its public fields', () => {
    const shown = lines(JSON.stringify({ ...secret, type: 'Opaque' }));
    expect(shown).toContain('    "password": "(masked, 14 bytes)"');
    expect(shown).toContain('  "type": "Opaque"');
    expect(shown).toContain('    "namespace": "n"');
  });

  test('a document that is too deep is masked', () => {
    const deep = `${'{"a":'.repeat(300)}${JSON.stringify(secret)}${'}'.repeat(300)}`;
    expect(lines(deep).join('\n')).not.toContain(base64);
    expect(showValue(KEY, bytes(deep)).masked).toBe(true);
  });

  test.each([
    ['YAML', `apiVersion: v1\nkind: Secret\nstringData:\n  password: ${PASSWORD}\n`],
    ['YAML in a list', `items:\n- kind: "Secret" # x\n  data: {p: ${PASSWORD}}\r\n`],
    ['truncated JSON', `{"kind": "Secret", "data": {"p": "${PASSWORD}"`],
    [
      'JSON with invalid UTF-8',
      Buffer.concat([bytes(`{"kind":"Secret","data":{"p":"${PASSWORD}"},"x":"`), Buffer.from([0xff]), bytes('"}')]),
    ],
  ])('as %s', (_, value) => {
    expect(showValue(KEY, Buffer.from(value)).masked).toBe(true);
    expect(lines(value).join('\n')).not.toContain(PASSWORD.slice(0, 5));
  });

  test.each([
    [
      'in a string of another document',
      JSON.stringify({ kind: 'ConfigMap', data: { a: JSON.stringify({ kind: 'Secret', data: { p: 'aHVudGVy' } }) } }),
    ],
    ['in YAML in a string', JSON.stringify({ kind: 'ConfigMap', data: { a: 'kind: Secret\ndata: {p: aHVudGVy}' } })],
    ['with a duplicate kind field', '{"kind":"Secret","kind":"ConfigMap","data":{"p":"aHVudGVy"}}'],
    ['as a string', JSON.stringify(JSON.stringify({ kind: 'Secret', data: { p: 'aHVudGVy' } }))],
    ['in YAML between braces', '{kind: Secret, data: {p: aHVudGVy}}'],
    ['in YAML with a space or a tag', 'kind : !!str Secret\ndata: {p: aHVudGVy}'],
  ])('a Secret %s is masked', (_where, text) => {
    const shown = showValue(KEY, bytes(text));
    expect(shown.masked).toBe(true);
    expect([...shown.lines, previewValue(KEY, bytes(text), { length: 1000 })].join('\n')).not.toContain('aHVudGVy');
  });

  test('text about secrets is shown', () => {
    expect(showValue(KEY, bytes('a kind: Secret of sorts\nkind: SecretStore')).masked).toBe(false);
    expect(isSecret(KEY, bytes('x'))).toBe(false);
  });
});

test('the output of any key and value has no control character', () => {
  const start = fc.constantFrom('', 'k8s\0', 'k8s:enc:', '{"kind":"Secret","data":{"a":"', '{"a":', 'k8s\0\n\x04\n\x02v1');
  const value = fc.tuple(start, fc.uint8Array({ maxLength: 200 })).map(([head, tail]) => Buffer.concat([Buffer.from(head), tail]));
  // fc.string is avoided because its setup for arbitrary characters takes a second.
  const text = fc
    .uint16Array()
    .map((units) => String.fromCharCode(...units))
    .map((one) => Buffer.from(JSON.stringify({ a: one, kind: 'x', apiVersion: one, metadata: { name: one } })));
  fc.assert(
    fc.property(fc.oneof(value, text), fc.boolean(), (bytesOf, showSecrets) => {
      const shown = showValue(KEY, bytesOf, { showSecrets, full: true });
      const all = [...shown.lines, previewValue(KEY, bytesOf, { showSecrets })].join('');
      // eslint-disable-next-line no-control-regex
      expect(/[\u0000-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/u.test(all)).toBe(false);
    }),
    { seed: 4, numRuns: 100 },
  );
});

describe('objects with their decoder', () => {
  test('are shown as YAML', () => {
    expect(lines(configMapValue('default', 'settings', { a: 'yes' }), KEY, { objects })).toEqual([
      expect.stringMatching(/^v1 ConfigMap default\/settings, protobuf, \d+ B$/u),
      'apiVersion: v1',
      'data:',
      '  a: "yes"',
      'kind: ConfigMap',
      'metadata:',
      '  creationTimestamp: "2023-11-14T22:13:20Z"',
      '  name: settings',
      '  namespace: default',
      '  uid: uid-of-settings',
    ]);
  });

  test('stay masked if they are or contain a Secret', () => {
    const secret = secretValue('default', 'db', { password: 'hunter2-hunter2' });
    expect(lines(secret, KEY, { objects }).slice(1)).toEqual(['password: (masked, 15 bytes)', '--show-secrets shows it']);
    expect(lines(secret, KEY, { objects, showSecrets: true })).toContain('  password: aHVudGVyMi1odW50ZXIy');
    const manifest = configMapValue('default', 'x', { file: 'kind: Secret\ndata: {p: aHVudGVy}' });
    expect(showValue(KEY, manifest, { objects })).toMatchObject({ masked: true });
    expect(lines(manifest, KEY, { objects }).join('\n')).not.toContain('aHVudGVy');
  });
});
