import { afterEach, beforeEach, expect, test } from 'vitest';
import { fakeNetwork, fakeProcess } from '../../test/support/fake-proc.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { CRC, METADATA } from '../local-data/wal.ts';
import { numberField } from '../restore/directory/encoding.ts';
import { recordEncoder } from '../restore/directory/wal.ts';
import { findDataDirsInUse, type WantedEtcd } from './data-dirs-in-use.ts';

let proc: string;
beforeEach(() => {
  proc = temporaryDirectory('proc');
  fakeNetwork(proc, ['10.0.0.1', '10.0.0.9']);
});
afterEach(() => removeDirectory(proc));

async function dataDirs(wanted: WantedEtcd): Promise<string[]> {
  return (await findDataDirsInUse(wanted, proc)).map(({ dataDir }) => dataDir).toSorted();
}

const EVERYWHERE = '--listen-client-urls=http://0.0.0.0:2379';

test('the data and WAL directories of a running etcd are found if it serves an endpoint of the cluster', async () => {
  fakeProcess(proc, 17, { argv: ['etcd', '--name=m1', '--data-dir=/srv/m1', '--wal-dir=/fast/m1', EVERYWHERE] });
  fakeProcess(proc, 18, { argv: ['etcd', '--listen-client-urls=http://10.0.0.1:2999', '--data-dir=/srv/other'] });
  expect(await findDataDirsInUse({ endpoints: ['http://10.0.0.1:2379'] }, proc)).toEqual([
    { member: 'm1', dataDir: '/srv/m1', walDir: '/fast/m1', root: `${proc}/17/root` },
  ]);
});

test('an etcd that only prints its version is not a member', async () => {
  fakeProcess(proc, 17, { argv: ['etcd', '--data-dir=/srv/m1'], environment: [] });
  fakeProcess(proc, 18, { argv: ['/usr/bin/etcd', '--version'], environment: [] });
  expect(await dataDirs({ endpoints: ['localhost:2379'] })).toEqual(['/srv/m1']);
});

test('of several etcd processes with the same port, only the one behind the endpoint counts', async () => {
  fakeProcess(proc, 17, { argv: ['etcd', '--data-dir=/local'] });
  fakeProcess(proc, 18, { argv: ['etcd', '--data-dir=/lan', '--listen-client-urls=http://10.0.0.1:2379'] });
  fakeProcess(proc, 19, { argv: ['etcd', '--data-dir=/pod', EVERYWHERE], addresses: ['10.244.0.5', '172.17.0.2'] });
  fakeProcess(proc, 20, { argv: ['etcd', '--data-dir=/other-pod', EVERYWHERE], addresses: ['10.244.0.6', '172.17.0.2'] });
  const at = (...hosts: string[]): Promise<string[]> => dataDirs({ endpoints: hosts.map((host) => `http://${host}:2379`) });
  expect(await at('127.0.0.1')).toEqual(['/local']);
  expect(await at('localhost')).toEqual(['/local']);
  expect(await at('10.0.0.1')).toEqual(['/lan']);
  expect(await at('10.244.0.5')).toEqual(['/pod']);
  expect(await at('10.244.0.5', '10.244.0.6')).toEqual(['/other-pod', '/pod']);
  // Two networks have the first address, the second has no etcd, and the third belongs to another host.
  expect(await at('172.17.0.2', '10.0.0.9', '10.0.0.2')).toEqual([]);
});

test('a readable WAL shows whether an etcd belongs to the cluster, even behind a forwarded port', async () => {
  const log = (clusterId: bigint): Buffer => {
    const record = recordEncoder();
    return Buffer.concat([record(CRC), record(METADATA, Buffer.concat([numberField(1, 7n), numberField(2, clusterId)]))]);
  };
  const argv = ['etcd', '--data-dir=/data', EVERYWHERE];
  fakeProcess(proc, 17, {
    argv: ['etcd', '--data-dir=/ours'],
    files: { 'ours/member/wal/0-0.wal': log(0xa1n) },
    addresses: ['172.17.0.2'],
  });
  fakeProcess(proc, 18, { argv, files: { 'data/member/wal/0-0.wal': log(0xb2n) } });
  expect(await dataDirs({ endpoints: ['http://10.0.0.1:2379'], clusterIds: ['a1'] })).toEqual(['/ours']);
});
