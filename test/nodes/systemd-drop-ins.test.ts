// @programs debian-root ip
/** What `init` writes does no harm. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SHARED } from '../support/nodes/network.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
/** Test hosts have no block devices. To systemd, a loop of links is like a failed disk: an error other than ENOENT. */
const BREAK_DISK = `systemctl stop etcd; mv ${DATA}/member ${DATA}/kept; ln -s member ${DATA}/member`;
const REPAIR_DISK = `rm ${DATA}/member; mv ${DATA}/kept ${DATA}/member; systemctl start etcd`;
const DAEMON = '/proc/$(systemctl show --value -p MainPID etcd-warden)';
const SEEN_BY_DAEMON = `${DAEMON}/root`;
const SEES_DISK = `grep -q 'member/snap /run/etcd-warden-disk-1' ${DAEMON}/mountinfo`;
const START = 'systemctl daemon-reload; systemctl start etcd-warden';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function addHost(name: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  onTestFinished(() => host.powerOff());
  await site.installProduct(host);
  await host.sh(`mkdir ${DATA}; mount -t tmpfs -o size=300m,mode=700,uid=$(id -u etcd) disk ${DATA}`);
  await startEtcd([host]);
  return host;
}

async function readWarnings(host: SystemdHost, args: string): Promise<string[]> {
  const { warnings = [], error } = JSON.parse((await host.attempt(`etcd-warden ${args} --json`)).stdout);
  expect(error).toBeUndefined();
  return warnings;
}

/** Runs the first command of a warning twice. */
async function follow(host: SystemdHost, warnings: readonly string[], topic: string): Promise<void> {
  expect(warnings).toContainEqual(expect.stringContaining(topic));
  const fix = /`([^`]+)`/.exec(warnings.find((warning) => warning.includes(topic))!)![1]!;
  await host.sh(fix);
  await host.sh(fix);
}

test("the daemon starts while etcd's disk fails or hangs, and measures it again after the repair", async () => {
  const host = await addHost('disk');
  expect(await host.sh('etcd-warden init --yes')).not.toContain('cannot see the disk');
  await host.sh(`${START}; ${SEES_DISK}; ${BREAK_DISK}; systemctl kill --signal=KILL etcd-warden`);
  await untilSucceeds(host, 'systemctl show -p NRestarts etcd-warden | grep -x NRestarts=1 && systemctl is-active etcd-warden');
  expect(await host.journal('etcd-warden-disks')).toContain(`${DATA}/member/snap has failed`);
  await host.sh(`${REPAIR_DISK}; systemctl restart etcd-warden; ${SEES_DISK}`);

  await host.write('/usr/local/bin/stat', '#!/bin/sh\nsetsid sleep 1000\n', '755');
  await host.sh('systemctl restart etcd-warden');
  expect(await host.succeeds(SEES_DISK)).toBe(false);

  // The `timeout` of uutils waits for a process that does not die.
  await host.sh(`rm /usr/local/bin/stat; systemctl restart etcd-warden; ${SEES_DISK}`);
  const waits = '#!/bin/sh\ncase "$*" in "-s KILL 10 stat"* | "10 grep"*) exec sleep 1000;; esac\nexec /usr/bin/timeout "$@"\n';
  await host.write('/usr/local/bin/timeout', waits, '755');
  await host.sh('systemctl restart etcd-warden; systemctl is-active etcd-warden');
  expect(await host.sh('systemctl show --value -p Result etcd-warden-disks')).toBe('timeout\n');
  expect(await host.succeeds(SEES_DISK)).toBe(false);
  await host.sh(`rm /usr/local/bin/timeout; systemctl restart etcd-warden; ${SEES_DISK}`);
});

test('the daemon sees only its own files of a home directory, and the fixes of doctor renew a drop-in and remove a dead proxy', async () => {
  const host = await addHost('home');
  for (const path of ['/home/ops/a', '/home/ops/pki/b', '/home/ops/c', '/home/ops/.ssh/key']) await host.write(path, 'text', '600');
  const init = 'init --yes --encrypt --to /home/ops/backups --backup-files /home/ops/a,/home/ops/pki/b,/home/ops/c';
  await host.sh(`chmod 700 /home/ops; http_proxy=http://user:secret@127.0.0.1:7890 etcd-warden ${init}`);
  await host.sh(`${START} etcd-warden-once; ${SEES_DISK}`);
  await host.write(
    '/etc/systemd/system/etcd-warden.service.d/etcd-disks.conf',
    `[Service]\nBindReadOnlyPaths=-${DATA}/member/snap:/run/a\n`,
  );
  const [ofInit, ofDoctor] = [await readWarnings(host, `${init} --dry-run`), await readWarnings(host, 'doctor')];
  expect(ofInit.join()).toContain('proxy of an earlier init');
  expect([ofInit, ofDoctor].join()).not.toContain('secret');

  await follow(host, ofDoctor, 'etcd-disks.conf');
  await host.sh('systemctl daemon-reload');
  await follow(host, ofDoctor, 'proxy http://127.0.0.1:7890');
  expect(await host.sh(`${SEES_DISK}; ls -A ${SEEN_BY_DAEMON}/home/ops`)).toBe('a\nbackups\nc\npki\n');
  expect(await host.sh(`cat ${DAEMON}/environ`)).not.toContain('proxy');
  expect(await readWarnings(host, 'doctor')).toEqual([]);
  expect((await readWarnings(host, init)).join()).not.toMatch(/proxy|inside etcd-warden/);
});

test('init installs the units of a tarball in /opt, with the path of its binary', async () => {
  const host = await addHost('opt');
  await host.sh(`
    rm /etc/systemd/system/etcd-warden* /usr/local/bin/etcd-warden; systemctl daemon-reload
    mkdir -p /opt/lib/systemd; tar -c -C ${SHARED}/etcd-warden --exclude=./node . | tar -x -C /opt; mv /opt/systemd /opt/lib/systemd/system`);
  const init = '/opt/bin/etcd-warden init --yes';
  expect(await host.sh(`${init}; ${init}`)).not.toMatch(/not installed|will not|not probed/);
  await host.sh(`${START} etcd-warden-once`);
});

test('a first secret gets the warning to restart, also without the empty credentials directory that systemd 254 omits', async () => {
  const host = await addHost('secret');
  await host.sh(`etcd-warden init --yes; ${START}`);
  await host.write('/etc/credstore/etcd-warden.notify-webhook-url', 'http://127.0.0.1:8080/', '600');
  const check = ['unshare', '--mount', 'sh', '-ec', 'mount -t tmpfs none /run/credentials; etcd-warden config check 2>&1'];
  expect(await host.sh(check)).toContain('lacks the credential notify-webhook-url');
  await host.sh('systemctl stop etcd-warden');
  expect(await host.sh(check)).not.toContain('lacks the credential');
});

test('before systemd 247, init does not advise a drop-in for the path of the binary', async () => {
  const host = await addHost('old-systemd');
  await host.write('/usr/local/bin/systemctl', '#!/bin/sh\n[ "$1" = --version ] && echo systemd 239 || exec /bin/systemctl "$@"\n', '755');
  const output = await host.sh('mkdir -p /opt; mv /usr/local/bin/etcd-warden /opt/; /opt/etcd-warden init --dry-run --json');
  expect(output).toContain('systemctl edit --full etcd-warden');
});
