import { expect, test, vi } from 'vitest';
import { clusterConfig } from '../../test/support/daemon-fakes.ts';
import type { StoredMember } from '../mvcc/members.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { fetchAdvertisedUrls, listUsableUrls } from './identify-etcd.ts';

// No endpoint responds, and this host has a stopped member.
vi.mock(import('../etcd/cluster/address-probes.ts'), async (original) => ({
  ...(await original()),
  probeEndpoints: () => Promise.resolve([]),
}));
vi.mock(import('../platform/instances/list.ts'), () => ({
  listInstances: () => Promise.resolve([{ effective: { listenClientUrls: ['http://127.0.0.1:2379'] } } as unknown as EtcdInstance]),
}));
vi.mock(import('../platform/instances/match.ts'), async (original) => ({
  ...(await original()),
  readMembersOf: () => Promise.resolve([7, 8].map((host) => ({ clientUrls: [`http://192.0.2.${host}:2379`] }) as unknown as StoredMember)),
}));

const { signal } = new AbortController();
const [HERE, THERE] = ['127.0.0.1', '192.0.2.7'];

test.each([
  ['the address of any host counts', THERE, THERE, THERE, true],
  ['the loopback of an etcd on this host counts', HERE, 'localhost', 'localhost', true],
  ['the loopback of an etcd on another host does not count', THERE, 'localhost', 'localhost', false],
  ['the loopback of a peer on another host does not count', HERE, THERE, HERE, false],
  ['a wildcard does not count', HERE, 'localhost', '0.0.0.0', false],
  ['an IPv6 wildcard does not count', HERE, 'localhost', '[::]', false],
])('of the advertised URLs, %s', async (_, endpoint, peer, client, counts) => {
  const member = { peerUrls: [`http://${peer}:2380`], clientUrls: [`http://${client}:2379`] };
  expect(await listUsableUrls([member], `http://${endpoint}:12379`, signal)).toEqual(counts ? member.clientUrls : []);
});

test.each([
  ["another member leads to the file's endpoint", 'http://192.0.2.8:2379', true],
  ['an address that is no member leads nowhere', 'http://192.0.2.9:2379', false],
])("while etcd is down, by the data of this host's member, %s", async (_, endpoint, isOfFile) => {
  const urls = await fetchAdvertisedUrls({ ...clusterConfig(), endpoints: [endpoint] }, ['http://127.0.0.1:2379'], signal);
  expect(urls.includes('http://127.0.0.1:2379')).toBe(isOfFile);
});
