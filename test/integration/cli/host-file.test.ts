// @programs etcd-3.6
/** Tests which settings of the default file a call with flags gets, where only etcd or the backups show whose data it is. */
import { globSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DEFAULT_FILE } from '../../../src/config/load/default-file.ts';
import { OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { runBesideFile } from '../../support/default-file.ts';
import type { CliResult } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('host-file');
const file = join(directory, 'config.yaml');
let own: Cluster;
let second: Cluster;

beforeAll(async () => {
  [own, second] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startCluster({ minor: '3.6', members: 1 })]);
  await Promise.all([own, second].map((cluster) => cluster.etcdctl(['put', 'a', 'b'])));
});
afterAll(async () => {
  await Promise.all([own?.stop(), second?.stop()]);
  removeDirectory(directory);
});

const warden = (...args: string[]): Promise<CliResult> => runBesideFile(args, { STATE_DIRECTORY: join(directory, 'state') }, file);
const configure = (prod: object): void => {
  const stores = { disk: { type: 'local', path: join(directory, 'disk') } };
  writeFileSync(file, JSON.stringify({ stores, clusters: { prod: { endpoints: own.endpoints, ...prod } } }));
};

async function backUp(endpoint: string, name: string): Promise<string> {
  expect(await warden('backup', '--endpoints', endpoint, '--to', join(directory, name))).toMatchObject({ code: 0 });
  return join(directory, name);
}

test("encrypts at any address of the file's etcd, but not for a second etcd", async () => {
  configure({ encryption: { recipients: [await identityToRecipient(await generateIdentity())] } });
  await using otherAddress = await startTcpProxy(own.endpoints[0]!);
  const isEncrypted = (store: string): boolean => globSync('*/*.db.zst.age', { cwd: store }).length > 0;
  expect(isEncrypted(await backUp(otherAddress.endpoint, 'encrypted'))).toBe(true);
  expect(isEncrypted(await backUp(second.endpoints[0]!, 'plain'))).toBe(false);
});

test("keeps the history in unnamed backups only if they have the ID of the file's cluster", async () => {
  configure({ maintenance: { compaction: 'off' } });
  const target = ['--endpoints', second.endpoints[0]!, '--initial-cluster', `default=${second.endpoints[0]!}`, '--plan'];
  const restore = (store: string): Promise<CliResult> => warden('restore', '--latest', '--from', store, ...target);
  const [ofOwn, ofSecond] = [
    await restore(await backUp(own.endpoints[0]!, 'own')),
    await restore(await backUp(second.endpoints[0]!, 'second')),
  ];
  expect(ofOwn.stdout + ofOwn.stderr).toContain('maintenance.compaction is off');
  expect(ofSecond.code).toBe(0);
  expect(ofSecond.stdout + ofSecond.stderr).not.toContain('maintenance.compaction is off');
});

test('names the file if its keys reject every backup, and does not deny that there is one', async () => {
  configure({});
  const store = await backUp(second.endpoints[0]!, 'unsigned');
  configure({ signing: { trusted: [OPENSSH_PUBLIC] } });
  const withEtcd = ['status', 'doctor'].map((name) => [name, '--endpoints', own.endpoints[0]!]);
  for (const args of [['list'], ['verify'], ['get', 'latest', 'a'], ...withEtcd]) {
    const { stdout, stderr } = await warden(...args, '--from', store);
    expect(stdout + stderr).toContain(`${DEFAULT_FILE}, which --no-config ignores, have not signed the only backup`);
    expect(stdout + stderr).not.toMatch(/no (complete |verified )?backup/i);
  }
});
