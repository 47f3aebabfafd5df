import { expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { portsOf } from './gather.ts';

const configured = [parseEndpoint('https://10.0.0.1:2379', true)];

function secure(id: bigint, peerUrl: string, clientUrl: string | undefined = `https://10.0.0.${id}:2379`) {
  return { ...memberView(id, { peerUrls: [peerUrl] }), askedAt: clientUrl };
}

test('each member is checked on its client port and its peer port', () => {
  const { ports, skipped } = portsOf(clusterViewOf([secure(1n, 'https://10.0.0.1:2380'), secure(2n, 'http://10.0.0.2:2380')]), configured);
  expect(ports.map(({ kind, member, endpoint }) => `${kind} ${member} ${endpoint.url}`)).toEqual([
    'server m1 https://10.0.0.1:2379',
    'peer m1 https://10.0.0.1:2380',
    'server m2 https://10.0.0.2:2379',
  ]);
  expect(skipped).toEqual([]);
});

test('an address that points back to this host is not dialed', () => {
  const members = [secure(1n, 'https://127.0.0.1:2380'), secure(2n, 'https://0.0.0.0:2380')];
  const { ports, skipped } = portsOf(clusterViewOf(members), configured);
  expect(ports.filter(({ kind }) => kind === 'peer')).toEqual([]);
  expect(skipped).toEqual([
    expect.stringMatching(/^the peer port of m1: .*loopback/),
    expect.stringMatching(/^the peer port of m2: .*wildcard address/),
  ]);
});

test('the scheme of the client ports does not affect the peer ports', () => {
  const plain = [parseEndpoint('http://10.0.0.1:2379', false)];
  const { ports } = portsOf(clusterViewOf([memberView(1n, { peerUrls: ['https://10.0.0.1:2380'] })]), plain);
  expect(ports.map(({ endpoint }) => endpoint.url)).toEqual(['https://10.0.0.1:2380']);
});

test('if no member responds, the configured endpoints are checked', () => {
  expect(portsOf(undefined, configured).ports).toMatchObject([{ kind: 'server', member: undefined, works: false }]);
});
