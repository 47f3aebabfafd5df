import { expect, test } from 'vitest';
import { listUsableUrls } from './identify-etcd.ts';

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
