import { expect, test } from 'vitest';
import type { Setting } from '../../platform/settings.ts';
import { autoTlsPortsOf, plainPortsText } from './gather.ts';

const HTTPS = { 'listen-client-urls': 'https://10.0.0.1:2379', 'listen-peer-urls': 'https://10.0.0.1:2380' };

test.each([
  [{ ...HTTPS, 'auto-tls': '1', 'peer-auto-tls': 'True' }, ['server', 'peer']],
  [{ ...HTTPS, 'auto-tls': 'true', 'peer-auto-tls': 'true', 'cert-file': '/server.crt' }, ['peer']],
  [{ ...HTTPS, 'auto-tls': 'false' }, []],
  [{ 'listen-client-urls': 'http://10.0.0.1:2379', 'auto-tls': 'true' }, []],
])('with %j, etcd generates the certificates of %j', (values, kinds) => {
  const settings = Object.entries(values).map(([name, value]): Setting => ({ name, value, source: 'variable' }));
  expect(autoTlsPortsOf({ settings })).toEqual(kinds);
});

test('a cluster with a TLS port that was not dialed is not called plain', () => {
  const member = { clientUrls: ['http://10.0.0.1:2379'], peerUrls: ['https://localhost:2380'] };
  expect(plainPortsText([member])).toBe('etcd-warden connects without TLS; not checked: the certificates at https://localhost:2380');
});
