import { join } from 'node:path';
import { expect, test } from 'vitest';
import { boltFile } from '../../../test/support/database/bolt-file.ts';
import { recordsOf } from '../../../test/support/database/records.ts';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { identifyOwnEtcd } from './identify.ts';

const host = useFakeHost();
const SAVED = ['schema', 'route'];
const ACCESS = {
  name: 'main',
  endpoints: ['http://127.0.0.1:2379'],
  requestTimeoutMs: 1,
  dialTimeoutMs: 1,
  streamIdleTimeoutMs: 1,
  discover: true,
};

function databaseOf(keys: readonly string[]): Buffer {
  const changes = keys.map((key, index) => {
    const main = BigInt(index + 2);
    return {
      key: Buffer.from(key),
      main,
      sub: 0n,
      tombstone: false,
      createRevision: main,
      version: 1n,
      lease: 0n,
      value: Buffer.from('x'),
    };
  });
  return boltFile({ key: recordsOf(changes), meta: [] }).bytes;
}

function addContainer(name: string, keys: readonly string[], { pid, port }: { pid?: number; port?: string } = {}): void {
  const args = [`--data-dir=/${name}`, '--listen-client-urls=http://0.0.0.0:2379'];
  host.write({
    [`${name}/member/snap/db`]: databaseOf(keys),
    [`var/lib/docker/containers/${name}/hostconfig.json`]: JSON.stringify({ PortBindings: { '2379/tcp': [{ HostPort: port }] } }),
    [`var/lib/docker/containers/${name}/config.v2.json`]: JSON.stringify({
      Name: `/${name}`,
      Path: 'etcd',
      Args: args,
      State: { Running: pid !== undefined },
      MountPoints: { [`/${name}`]: { Source: `/${name}` } },
      NetworkSettings: { Networks: { net: { IPAddress: '172.18.0.2' } } },
    }),
  });
  if (pid !== undefined)
    fakeProcess(host.root, pid, { argv: ['etcd', ...args], environment: [], cgroup: `0::/docker/${name}`, addresses: ['172.18.0.2'] });
}

async function identify({ dataDir, isAssumed = true }: { dataDir?: string; isAssumed?: boolean } = {}) {
  host.write({ 'snapshot.db': databaseOf(SAVED) });
  const source = { file: join(host.root, 'snapshot.db'), revision: undefined };
  const request = { source, dataDir, directory: '/', catalog: undefined, access: ACCESS, isAssumed };
  const { instances, access } = await identifyOwnEtcd(request, { signal: new AbortController().signal, now: () => new Date() }, host.root);
  return { eligible: instances.filter(({ isUnproved }) => isUnproved !== true).map(({ unit }) => unit), endpoints: access?.endpoints };
}

test.each([
  ['other writes', ['schema', 'collection']],
  ['only the first writes in common', ['schema']],
  ['no writes', []],
])('a neighbor with %s may not be replaced', async (_, keys) => {
  addContainer('own', [...SAVED, 'later']);
  addContainer('neighbor', keys);
  expect((await identify()).eligible).toEqual(['own']);
});

test('only --data-dir chooses between two containers with the history of the source', async () => {
  addContainer('own', SAVED);
  addContainer('copy', SAVED);
  expect((await identify()).eligible).toEqual([]);
  expect((await identify({ dataDir: '/copy' })).eligible).toEqual(['copy']);
});

test("an empty unit with default settings needs no evidence while it is the host's only etcd", async () => {
  host.write({ 'etc/systemd/system/etcd.service': unitOf('ExecStart=/usr/bin/etcd --data-dir=/var/lib/etcd') });
  expect((await identify()).eligible).toEqual(['etcd']);
  addContainer('own', SAVED);
  expect((await identify()).eligible).toEqual(['own']);
});

test.each([
  ['its published port', '12379', 'http://127.0.0.1:12379'],
  ['its IP, if Docker chooses the port', '', 'http://172.18.0.2:2379'],
])('unless an option names the endpoints, a container is queried at %s', async (_, port, endpoint) => {
  addContainer('own', SAVED, { pid: 7, port });
  expect((await identify()).endpoints).toEqual([endpoint]);
  expect((await identify({ isAssumed: false })).endpoints).toEqual(ACCESS.endpoints);
});

test('a neighbor that has published the default port is not queried', async () => {
  addContainer('neighbor', ['collection'], { pid: 7, port: '2379' });
  expect(await identify()).toEqual({ eligible: [], endpoints: undefined });
});
