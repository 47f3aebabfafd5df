// @programs debian-root etcd-3.6 ip versitygw
/** A playbook runs `init` on all hosts at once. The outcome is that of one run after the other. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Bucket, type Site, startSite } from '../support/nodes/systemd/site.ts';

const IDENTITY = '/etc/credstore/etcd-warden.age-identity';
const FORGET_SETUP = 'rm -rf /etc/etcd-warden /etc/credstore /etc/systemd/system/*/init.conf';

let site: Site;
let bucket: Bucket;
let hosts: SystemdHost[];
beforeAll(async () => {
  site = await startSite();
  bucket = await site.startS3();
  hosts = [...(await startVictim(site, ['a', 'b', 'c'], '3.6')).hosts];
});
afterAll(() => site.stop());

/** Confirms only after each host has made its plan, for which it has found the store empty. */
async function initAtOnce(flags: string): Promise<{ code: number; stdout: string }[]> {
  for (const host of hosts) await host.sh(`${FORGET_SETUP} /run/dialog /run/go /run/done`);
  const script = `
    await() { until [ -e "$1" ]; do sleep 0.1; done; }
    { await /run/go; echo y; await /run/done; } | script --quiet --flush --return --command 'etcd-warden init ${flags}; code=$?; touch /run/done; exit $code' /run/dialog`;
  const runs = hosts.map((host) => host.attempt(script, { env: bucket.env }));
  for (const host of hosts) await untilSucceeds(host, "grep 'Set up this host and' /run/dialog");
  await Promise.all(hosts.map((host) => host.sh('touch /run/go')));
  return (await Promise.all(runs)).map(({ code, stdout }) => ({ code, stdout: stdout.replaceAll(/\s+/g, ' ') }));
}

test('one host generates the key, and the others are refused until they get it', async () => {
  const store = `${bucket.address}/generated`;
  const results = await initAtOnce(`--encrypt --to ${store}`);
  const codes = results.map(({ code }) => code);
  expect(codes.toSorted((a, b) => a - b)).toEqual([0, 14, 14]);
  const identity = await hosts[codes.indexOf(0)]!.read(IDENTITY);

  for (const host of hosts.filter((_, index) => codes[index] !== 0)) {
    const init = ['etcd-warden', 'init', '--yes', '--encrypt', '--to', store];
    expect(await host.attempt(init, bucket)).toMatchObject({ code: 14, stderr: expect.stringContaining('--identity-file') });
    expect(await host.succeeds(`test -e ${IDENTITY}`)).toBe(false);
    await host.write('/home/ops/identity', identity, '600');
    expect(await host.sh([...init, '--identity-file', '/home/ops/identity'], bucket)).not.toContain('cannot decrypt');
  }
});

test('hosts with keys of their own each take a backup that they can read, and the later ones are warned', async () => {
  const { generateIdentity } = await import('age-encryption');
  for (const host of hosts) await host.write('/home/ops/identity', await generateIdentity(), '600');
  const results = await initAtOnce(`--identity-file /home/ops/identity --to ${bucket.address}/given`);
  expect(results.map(({ code }) => code)).toEqual([0, 0, 0]);
  expect(results.filter(({ stdout }) => stdout.includes('identity of this host cannot decrypt'))).toHaveLength(2);

  const { backups } = JSON.parse(await hosts[0]!.sh('etcd-warden list --json')) as { backups: { id: string }[] };
  for (const host of hosts) {
    const readable = await Promise.all(backups.map(({ id }) => host.succeeds(`etcd-warden export ${id} /var/${id}.db`)));
    expect(readable.filter(Boolean)).toHaveLength(1);
  }
});

test('without a quorum, init still keeps its key, and takes a backup that this key reads', async () => {
  const [survivor, ...others] = hosts as [SystemdHost, ...SystemdHost[]];
  await Promise.all(others.map((host) => host.sh('systemctl stop etcd')));
  await survivor.sh(FORGET_SETUP);
  const { backup } = JSON.parse(await survivor.sh(`etcd-warden init --yes --json --encrypt --to ${bucket.address}/alone`, bucket));
  expect(backup.warnings).toContainEqual(expect.objectContaining({ code: 'no-lock' }));
  await survivor.sh(`etcd-warden export ${backup.id} /var/alone.db`);
});
