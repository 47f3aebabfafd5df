import { join } from 'node:path';
import { expect, test } from 'vitest';
import { backupAt, catalogOf } from '../../test/support/backups/generations.ts';
import { sampleManifest, sampleRestore } from '../../test/support/backups/manifests.ts';
import { boltFile } from '../../test/support/database/bolt-file.ts';
import { recordsOf } from '../../test/support/database/records.ts';
import { unitOf, useFakeHost } from '../../test/support/fake-host.ts';
import { fakeProcess } from '../../test/support/fake-proc.ts';
import { withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { saltOf, takeFingerprints } from '../catalog/history/fingerprints.ts';
import type { Backup } from '../catalog/types.ts';
import { encodeRestoreRecord } from '../format/restore-record.ts';
import { identifyOwnEtcd } from './own-etcd.ts';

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

async function backupOf(keys: readonly string[]): Promise<Backup> {
  host.write({ 'backup.db': databaseOf(keys) });
  const revision = BigInt(keys.length + 1);
  const { signal } = new AbortController();
  const records = await withFile(join(host.root, 'backup.db'), async (file) => {
    const bucket = await (await openBolt(file)).bucket('key', signal);
    return takeFingerprints(bucket!, { revision }, { salt: saltOf(sampleManifest()), signal });
  });
  return backupAt(keys.length, { revision: String(revision), history: { relation: 'same', raftIndex: String(revision), records } });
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

async function identify(given: Partial<Parameters<typeof identifyOwnEtcd>[0]> = {}) {
  host.write({ 'snapshot.db': databaseOf(SAVED) });
  const source = { file: join(host.root, 'snapshot.db'), revision: undefined };
  const request = {
    source,
    dataDir: undefined,
    directory: '/',
    catalog: undefined,
    access: ACCESS,
    isAssumed: true,
    printsPlan: true,
    ...given,
  };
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

test('a preview or a restore still queries an emptied container at the default port', async () => {
  addContainer('emptied', [], { pid: 7, port: '2379' });
  expect(await identify({ printsPlan: false })).toEqual({ eligible: [], endpoints: ACCESS.endpoints });
});

test('a plain etcd at the default port is queried, although its data may not be replaced', async () => {
  fakeProcess(host.root, 7, { argv: ['etcd', '--data-dir=/plain'], environment: [] });
  expect(await identify({ dataDir: '/new' })).toEqual({ eligible: [], endpoints: ACCESS.endpoints });
});

test('an older backup with only the first writes identifies a container only if it was restored there', async () => {
  const first = await backupOf(['schema']);
  const chosen = await backupOf(SAVED);
  const given = { source: { reference: chosen.id }, catalog: catalogOf([first, chosen]) };
  addContainer('other', ['schema', 'collection']);
  expect((await identify(given)).eligible).toEqual([]);

  const record = sampleRestore({ source: { ...sampleRestore().source, backup: first.id } });
  host.write({ 'other.restore.json': encodeRestoreRecord(record) });
  expect((await identify(given)).eligible).toEqual(['other']);
});
