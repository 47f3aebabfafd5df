import { expect, test } from 'vitest';
import { configMapValue } from '../../../test/support/kubernetes/kubernetes.ts';
import { Origins, originOf } from '../../inspect/writers/origin.ts';
import { render } from '../output/text.ts';
import { writersResult } from './origins.ts';

const summary = (rows: Parameters<typeof writersResult<{ origin: ReturnType<typeof originOf>; bytes: number }>>[0]) =>
  writersResult(rows, { limit: 1, sizeOf: ({ bytes }) => bytes, columns: [{ title: 'BYTES', type: 'number', value: 'bytes' }] });
const large = { origin: { kind: 'apps', namespace: 'cd', writer: 'deployer' }, bytes: 25 };
const hundred = Array.from({ length: 100 }, (_, index) => index);

test('a writer that is spread over 100 namespaces comes first', () => {
  const spread = hundred.map((index) => ({ origin: { kind: 'reports', namespace: `team-${index}`, writer: 'reporter' }, bytes: 1 }));
  const { json, text } = summary([large, ...spread]);
  expect(render(text, Infinity)).toMatch(/100 +reporter +reports -A \(100 namespaces, most in team-0\)\n\(1 smaller row/);
  expect(json).toMatchObject({ writers: [{ namespace: 'cd' }], byWriter: [{ writer: 'reporter', bytes: 100, namespaces: 100 }] });
});

test('a writer that is spread over 100 kinds is named', () => {
  const spread = hundred.map((index) => ({ origin: { kind: `kind${index}`, namespace: '', writer: 'provider' }, bytes: 1 }));
  expect(render(summary([large, ...spread]).text, Infinity)).toContain('top writers by bytes: provider 80 %, deployer 20 %');
});

test('writes are attributed in every API server of a shared etcd', () => {
  const origins = new Origins({ depth: 2, separator: Buffer.from('/') });
  const rows = ['/a', '/b'].map((registry) => ({
    origin: originOf(origins.of(Buffer.from(`${registry}/configmaps/shop/x`), configMapValue('shop', 'x', {})).name),
    bytes: 1,
  }));
  expect(render(summary(rows).text, Infinity)).toContain('configmaps -n shop (2 API servers, most in /a)');
  expect(render(summary(rows.slice(1)).text, Infinity)).toContain('configmaps -n shop --etcd-prefix /b');
});
