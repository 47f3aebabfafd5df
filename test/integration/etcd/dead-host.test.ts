import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { findNewestData } from '../../../src/restore/candidates/find-newest.ts';
import { type DeadHost, dropPackets } from '../../support/etcd/dead-host.ts';
import { type FakeMember, startFakeMember } from '../../support/etcd/fake-member.ts';
import { freePorts } from '../../support/network/ports.ts';

let port: number;
let deadHost: DeadHost;
let survivor: FakeMember;
let access: ClusterAccess;
/** The starts and ends of connection attempts to the dead host. */
let events: ('start' | 'end')[];

function onSocket(message: unknown): void {
  const { socket } = message as { socket: Socket };
  socket.on('connectionAttempt', (_, to) => {
    if (to !== port) return;
    const own = events;
    own.push('start');
    socket.once('close', () => own.push('end'));
  });
}

beforeAll(async () => {
  [port] = (await freePorts(1)) as [number];
  deadHost = await dropPackets([port]);
});

afterAll(() => deadHost.powerOn());

beforeEach(async () => {
  survivor = await startFakeMember({ status: { leader: 0n } });
  const dead = `http://127.0.0.1:${port}`;
  survivor.members.push({ id: 2n, name: 'dead', clientUrls: [dead] });
  const timeouts = { requestTimeoutMs: 3_000, dialTimeoutMs: 1_500, streamIdleTimeoutMs: 3_000 };
  access = { name: 'main', endpoints: [dead, survivor.endpoint], discover: true, ...timeouts };
  events = [];
  subscribe('net.client.socket', onSocket);
});

afterEach(async () => {
  unsubscribe('net.client.socket', onSocket);
  await survivor.close();
});

test('a probe waits for a dead host while the authentication waits for quorum, not afterwards', async () => {
  survivor.handlers.set('etcdserverpb.Auth/Authenticate', () => new Promise(() => {}));
  const { silent } = await probeCluster({ ...access, user: 'root', password: () => 'secret' });
  expect(silent).toMatchObject([{ endpoint: access.endpoints[0], error: { connection: 'dropped' } }]);
  // One is for the authentication, and one is the TCP check.
  expect(events.filter((event) => event === 'start')).toHaveLength(2);
});

test('the search for the newest data waits for a dead host only once', async () => {
  const search = { access, catalog: undefined, segments: async () => [], dataDir: '/nonexistent', walDir: undefined, instances: [] };
  const ranked = await findNewestData(search, new AbortController().signal);
  expect(ranked?.unknown).toBeUndefined();
  expect(events.lastIndexOf('start')).toBeLessThan(events.indexOf('end'));
});

test.each([500, 1_500, 3_000])(
  'with a request timeout of %i ms, a dead host is not taken for a member that hangs',
  async (requestTimeoutMs) => {
    const { members } = await probeCluster({ ...access, requestTimeoutMs });
    expect(members.find(({ name }) => name === 'dead')?.error).toMatchObject({ code: 'unreachable', connection: 'dropped' });
  },
);
