// @programs debian-root etcd-3.6 ip versitygw
/** Three hosts with a shared bucket. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RestorePlan } from '../../src/restore/plan/types.ts';
import { HOME } from '../support/nodes/shell.ts';
import { startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, listBackups, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { startSite, type Bucket, type Site } from '../support/nodes/systemd/site.ts';

const IDENTITY = '/etc/credstore/etcd-warden.age-identity';

let site: Site;
let bucket: Bucket;
let etcd: SystemdEtcd;
let [a, b, c] = [] as unknown as [SystemdHost, SystemdHost, SystemdHost];
beforeAll(async () => {
  site = await startSite();
  [a, b, c, bucket] = await Promise.all([site.addHost('a'), site.addHost('b'), site.addHost('c'), site.startS3()]);
  await site.installProduct(a, b, c);
  // The services must not look for an instance role.
  for (const host of [a, b, c]) await host.sh('systemctl set-environment AWS_EC2_METADATA_DISABLED=true');
  etcd = await startEtcd([a, b, c], { minor: '3.6', tls: true });
  await etcd.etcdctl(a, 'put', 'key', 'before');
});
afterAll(() => site.stop());

test('init keeps no key that the bucket rejects', async () => {
  const env = { ...bucket.env, AWS_SECRET_ACCESS_KEY: 'mistyped' };
  const { code, stderr } = await a.attempt(['etcd-warden', 'init', '--yes', '--encrypt', '--to', bucket.address], { env });
  expect({ code, stderr }).toMatchObject({ code: 1, stderr: expect.stringContaining('failed its test') });
  expect(await a.succeeds('test -e /etc/credstore || test -e /etc/etcd-warden')).toBe(false);
});

test('the service reaches the bucket with the keys from the environment of init, and knows all members', async () => {
  const output = await initAndStart(a, ['--to', bucket.address, '--encrypt'], { env: bucket.env });
  expect(output.endpoints).toEqual(expect.arrayContaining([etcd.clientUrl(b), etcd.clientUrl(c)]));
  expect(JSON.stringify(output)).not.toContain(bucket.env['AWS_SECRET_ACCESS_KEY']);
  expect(await listBackups(a)).toContain(output.backup.id);
});

test('a further host must use the key of the first', async () => {
  const refused = await b.attempt(['etcd-warden', 'init', '--yes', '--encrypt', '--to', bucket.address], { env: bucket.env });
  expect(refused).toMatchObject({ code: 14, stderr: expect.stringContaining('--identity-file') });
  const flags = ['--to', bucket.address, '--identity-file', `${HOME}/identity`];
  for (const host of [b, c]) await host.write(`${HOME}/identity`, await a.read(IDENTITY), '600');
  await initAndStart(b, flags, { env: bucket.env });
  // This host has the keys in its home directory, which the service cannot read.
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, ...env } = bucket.env;
  await c.write(`${HOME}/.aws/credentials`, `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`, '600');
  await initAndStart(c, flags, { env });
  expect(await c.sh(`rm -r ${HOME}/.aws ${HOME}/identity; etcd-warden get latest key`)).toContain('before');
});

test('member replace stops and starts the unit of a member whose database is damaged', async () => {
  const idOfC = async (): Promise<string | undefined> => /^(\w+), started, c,.*false$/m.exec(await etcd.etcdctl(a, 'member', 'list'))?.[1];
  const before = await idOfC();
  await c.sh('systemctl stop etcd; head -c 65536 /dev/urandom >/var/lib/etcd/default/member/snap/db; ! systemctl start etcd');
  await c.sh(
    'etcd-warden member replace c --yes --data-dir /var/lib/etcd/default --unit etcd.service --environment-file /etc/default/etcd',
  );
  expect([undefined, before]).not.toContain(await idOfC());
  expect(await etcd.etcdctl(c, 'get', 'key')).toBe('key\nbefore\n');
});

test('the commands of a restore plan bring back the cluster, and backups continue', async () => {
  const hosts = [a, b, c];
  await a.sh('etcd-warden backup');
  await etcd.etcdctl(a, 'put', 'key', 'accident');
  const { steps } = JSON.parse(await a.sh('etcd-warden restore --latest --plan --json')) as RestorePlan;
  for (const { name, where, member, commands } of steps) {
    const on = member === undefined ? (/\b(every|each)\b/.test(where) ? hosts : [a]) : hosts.filter((host) => host.name === member);
    if (commands.length > 0) await Promise.all(on.map((host) => host.sh(`# ${name}\n${commands.join('\n')}`, { timeoutMs: 120_000 })));
  }
  for (const host of hosts) expect(await etcd.etcdctl(host, 'get', 'key')).toBe('key\nbefore\n');
  // The daemon also backs up and prunes after a restore, so the two can overlap.
  const { code } = await b.attempt('systemctl start etcd-warden-once');
  if (code !== 0) throw new Error(`the backup failed:\n${await b.journal('etcd-warden*')}`);
  await untilSucceeds(a, 'etcd-warden status');
});
