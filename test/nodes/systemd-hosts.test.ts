// @programs debian-root ip
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { partition } from '../support/nodes/host.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import { startSite } from '../support/nodes/systemd/site.ts';
import { run, until } from '../support/processes.ts';

/** Cgroups of other tests may disappear during the search. */
const cgroupsOf = (pid: number): Promise<string> =>
  run('sh', ['-c', `find /sys/fs/cgroup -type d -name 'etcd-warden-test-${pid}-*' -prune 2>/dev/null; true`]);

test('an etcd cluster under systemd survives a partition and a power cut, and leaves no cgroup behind', async () => {
  const site = await startSite();
  try {
    const [a, b, c] = await Promise.all([site.addHost('a'), site.addHost('b'), site.addHost('c')]);
    const etcd = await startEtcd([a, b, c], { tls: true });
    expect(await a.sh('systemctl is-system-running --wait')).toBe('running\n');
    const heal = await partition([c], [a, b]);
    // The server gets the deadline too, and may report it first.
    await expect(etcd.etcdctl(c, 'put', 'lost', 'value', '--command-timeout=1s')).rejects.toThrow(/deadline exceeded|request timed out/);
    await heal();
    await c.powerOff();
    await until(async () => (await etcd.etcdctl(a, 'put', 'key', 'value').catch(String)) === 'OK\n', 'the majority took no write');
    await c.boot();
    await until(async () => (await etcd.etcdctl(c, 'get', 'key').catch(String)) === 'key\nvalue\n', 'the member did not return');
  } finally {
    await site.stop();
  }
  expect(await cgroupsOf(site.network.pid)).toBe('');
});

test('the cgroups are removed when their owner is killed', async () => {
  const script = `
    const site = await (await import(process.argv[1])).startSite();
    await site.addHost('a');
    console.log(String(site.network.pid));
    setInterval(() => {}, 1000);`;
  const owner = spawn(process.execPath, [
    '--input-type=module',
    '-e',
    script,
    join(import.meta.dirname, '../support/nodes/systemd/site.ts'),
  ]);
  const pid = Number(String((await once(owner.stdout, 'data'))[0]));
  const before = await cgroupsOf(pid);
  owner.kill('SIGKILL');
  expect(before).not.toBe('');
  await until(async () => (await cgroupsOf(pid)) === '', 'the cgroups outlived their owner');
});
