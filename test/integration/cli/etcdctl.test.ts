// @programs etcd etcd-3.6
import { execFileSync } from 'node:child_process';
import { dirname } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { docsMarkdown } from '../../../src/config/options/docs.ts';
import { ETCD_MINORS, minorsUnderTest, program } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('etcdctl');
afterAll(() => removeDirectory(directory));

/** Returns the global flags of an etcdctl release, without dashes. */
function globalFlags(minor: (typeof ETCD_MINORS)[number]): string[] {
  const help = execFileSync(program('etcdctl', minor), minor >= '3.7' ? ['options'] : ['--help'], { encoding: 'utf8' });
  return [...help.matchAll(/^\s+(?:-\w, )?--([a-z-]+)/gm)].map(([, name]) => name!).filter((name) => name !== 'help');
}

describe.each(minorsUnderTest())('the global flags of etcdctl %s', (minor) => {
  const flags = globalFlags(minor);

  test('are all documented, and either work or give an error with the correct spelling', async () => {
    expect(flags.length).toBeGreaterThan(15);
    const values: Readonly<Record<string, string>> = { endpoints: '127.0.0.1:1', user: 'root' };
    const [, documented] = docsMarkdown().split('## etcdctl flags and environment variables');
    for (const flag of flags) {
      const value = /^insecure|^debug|^hex/.test(flag) ? 'true' : (values[flag] ?? (/-time/.test(flag) ? '5s' : '/dev/null'));
      const { code, stderr } = await runInProcess(['config', 'check', `--${flag}=${value}`, '--to', directory]);
      // As in etcdctl, a certificate needs its key and a user needs a password.
      if (code !== 0 && !/ as well/.test(stderr)) expect(stderr, flag).toMatch(/unknown option .*\nhint: (?!etcd-warden)/);
      expect(documented!.split('## ')[0], flag).toContain(`\`--${flag}\``);
    }
  });
});

test('flags and environment variables that etcdctl accepts also back up a real etcd', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1, auth: true });
  // etcdctl creates a user with a colon in its name only if the password is passed separately.
  await cluster.etcdctl(['user', 'add', 'team:root', '--new-user-password', 'secret']);
  await cluster.etcdctl(['user', 'grant-role', 'team:root', 'root']);
  const endpoint = cluster.endpoints[0]!.replace('127.0.0.1', '[127.0.0.1]');
  const flags = [`--endpoints=${endpoint}`, '--command-timeout=10s', '--insecure-skip-tls-verify=false', '--insecure-transport=true'];
  const env = { ETCDCTL_USER: 'team:root', ETCDCTL_PASSWORD: 'secret' };
  // etcdctl 3.4 is built with a Go version that still accepts an IPv4 address in brackets, which kubeadm wrote for years.
  const saved = execFileSync(program('etcdctl', '3.4'), [...flags, 'snapshot', 'save', `${directory}/x.db`], { env, encoding: 'utf8' });
  expect(saved).toContain('Snapshot saved');
  const { code, stderr } = await runWarden([...flags, 'backup', '--to', `${directory}/store`], { env });
  expect([code, stderr]).toEqual([0, expect.stringContaining('the whole value is the user name')]);
  const refused = await runWarden([...flags, 'backup', '--to', `${directory}/store`], { env: { ...env, ETCDCTL_USER: 'root:hunter2' } });
  expect(refused.code).not.toBe(0);
  expect(refused.stderr).toContain('rejected user root:********');
  expect(refused.stderr).not.toContain('hunter2');

  // The command suggested to a user without permissions works in a shell with the same environment variables.
  await cluster.etcdctl(['user', 'add', 'reader:secret']);
  const reader = { ETCDCTL_USER: 'reader:secret', ETCDCTL_ENDPOINTS: cluster.endpoints[0]! };
  const denied = await runWarden(['backup', '--to', `${directory}/store`], { env: reader });
  const grant = /^hint: (.*etcdctl user grant-role .*)$/m.exec(denied.stderr)?.[1];
  const path = `${dirname(program('etcdctl', '3.6'))}:${process.env['PATH']}`;
  expect(execFileSync('sh', ['-c', `${grant} --password root`], { env: { ...reader, PATH: path }, encoding: 'utf8' })).toContain(
    'is granted',
  );
  expect(await runWarden(['backup', '--to', `${directory}/store`], { env: reader })).toMatchObject({ code: 0 });
});
