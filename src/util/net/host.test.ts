import { expect, test } from 'vitest';
import { canonicalHostOf, hostOf } from './host.ts';

test.each([
  ['https://10.0.0.1:2380', '10.0.0.1'],
  ['http://[2001:db8::1]:2380', '2001:db8::1'],
  ['https://[2001:db8::1]', '2001:db8::1'],
  ['https://etcd-1.example:2380', 'etcd-1.example'],
])('the host of %s is %s, as ssh accepts it', (url, host) => {
  expect([hostOf(url), canonicalHostOf(url)]).toEqual([host, host]);
});

test('only the canonical host is independent of the spelling of the URL', () => {
  const urls = ['https://[FD00:0:0::01]:2380', 'https://Etcd-1:2380'];
  expect(urls.map(hostOf)).toEqual(['FD00:0:0::01', 'Etcd-1']);
  expect(urls.map(canonicalHostOf)).toEqual(['fd00::1', 'etcd-1']);
});
