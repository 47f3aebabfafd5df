// @programs debian-root ip
/** A store whose mount is away costs only itself. */
import { dirname } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SHARED } from '../support/nodes/network.ts';
import { HOME } from '../support/nodes/shell.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type InitOutput, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { buildCommit, LAST_RELEASE } from '../support/releases.ts';
import { temporaryDirectory } from '../support/watchdog.ts';

const DISK = '/opt/backups';
/** The directory of the file server. */
const EXPORT = '/var/export';
/** The file /var/server has the state of the file server. */
const MOUNT_HELPER = `#!/bin/sh
while grep -q slow /var/server; do sleep 1; done
grep -q up /var/server && exec mount -i --bind ${EXPORT} "$2"
exit 32
`;

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function addHost(name: string, mountPoint: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  onTestFinished(() => host.powerOff());
  await site.installProduct(host);
  await startEtcd([host]);
  await host.write('/sbin/mount.share', MOUNT_HELPER, '755');
  // systemd gives the NFS option `bg` this timeout.
  const options = '_netdev,nofail,x-systemd.mount-timeout=infinity';
  await host.write('/etc/fstab', `nas:/export ${mountPoint.replaceAll(' ', '\\040')} share ${options} 0 0\n`);
  await host.sh(`mkdir -p ${EXPORT} '${mountPoint}'; echo up >/var/server; systemctl daemon-reload; systemctl start '${mountPoint}'`);
  return host;
}

async function init(host: SystemdHost, flags: readonly string[], binary = 'etcd-warden'): Promise<InitOutput> {
  const output = JSON.parse(await host.sh([binary, 'init', '--yes', '--json', ...flags])) as InitOutput;
  await host.sh('systemctl daemon-reload');
  return output;
}

async function untilNewBackup(host: SystemdHost, directory: string): Promise<void> {
  await host.sh('touch /run/mark');
  await untilSucceeds(host, `find ${directory} -name '*.r[0-9]*.json' -newer /run/mark | grep .`);
}

/** Runs the service of the timer, and returns the directories that got its backup. */
async function listStoresServed(host: SystemdHost): Promise<string[]> {
  await host.sh(`touch /run/mark; systemctl start etcd-warden-once || true`, { timeoutMs: 120_000 });
  const manifests = await host.sh(`find ${DISK} ${EXPORT} -name '*.r[0-9]*.json' -newer /run/mark`);
  return [DISK, EXPORT].filter((directory) => manifests.includes(directory));
}

/** Lists a directory as the service sees it in its mount namespace. */
async function listAsService(host: SystemdHost, directory: string): Promise<string> {
  return host.sh(`ls -A /proc/${await host.property('etcd-warden', 'MainPID')}/root${directory}`);
}

test.each([
  ['deep', '/srv/my nas'],
  ['top', '/nas'],
])('the daemon outlasts a failed mount at boot and an unmount, and uses each new mount (%s: %s)', async (name, mountPoint) => {
  const host = await addHost(name, mountPoint);
  const flags = ['--to', DISK, '--to', `${mountPoint}/etcd`, '--schedule=*/10 * * * * *'];
  expect((await init(host, flags)).warnings.join()).not.toMatch(/will not start|inside etcd-warden/);
  await host.sh('systemctl enable etcd-warden; echo down >/var/server');
  await host.powerOff();
  await host.boot();
  await untilNewBackup(host, DISK);
  const daemon = await host.property('etcd-warden', 'MainPID');

  await host.sh(`echo up >/var/server; systemctl start '${mountPoint}'`);
  await untilNewBackup(host, EXPORT);
  await untilSucceeds(host, `systemctl stop '${mountPoint}'`);
  await untilNewBackup(host, DISK);
  expect(await host.sh(['ls', '-A', mountPoint])).toBe('');
  await host.sh(['systemctl', 'start', mountPoint]);
  await untilNewBackup(host, EXPORT);
  expect(await host.property('etcd-warden', 'MainPID')).toBe(daemon);
});

test("a timer's service mounts the share, and starts without a mount that fails, never ends or has errors", async () => {
  const host = await addHost('timers', '/srv/nas');
  const flags = ['--to', DISK, '--to', '/srv/nas/etcd'];
  await init(host, flags);
  await host.sh('systemctl stop /srv/nas');
  expect(await listStoresServed(host)).toEqual([DISK, EXPORT]);

  await host.sh('systemctl mask --runtime --now srv-nas.mount');
  expect(await listStoresServed(host)).toEqual([DISK]);

  await host.sh('systemctl unmask --runtime srv-nas.mount; echo down >/var/server');
  expect(await listStoresServed(host)).toEqual([DISK]);
  const refused = await host.attempt(['etcd-warden', 'init', '--yes', ...flags]);
  expect(refused).toMatchObject({ code: 14, stderr: expect.stringContaining('systemctl start /srv/nas') });
  expect(await host.sh('ls -A /srv/nas')).toBe('');

  await host.sh('echo slow >/var/server');
  expect(await listStoresServed(host)).toEqual([DISK]);

  // To systemd, a loop of links is like a stale share: an error other than ENOENT.
  await host.sh(`mv ${EXPORT}/etcd ${EXPORT}/kept; ln -s etcd ${EXPORT}/etcd; echo up >/var/server; systemctl start /srv/nas`);
  expect(await listStoresServed(host)).toEqual([DISK]);
});

test('a store in a home directory is bound without the files beside its mount, and gets the timeout of that mount', async () => {
  const host = await addHost('home', '/home/ops/backup/nas');
  await host.sh('echo secret >/home/ops/backup/admin.conf; sed -i s/infinity/200/ /etc/fstab; systemctl daemon-reload');
  await host.sh('systemctl stop /home/ops/backup/nas; systemctl daemon-reload; systemctl start /home/ops/backup/nas');
  const { warnings } = await init(host, ['--to', DISK, '--to', '/home/ops/backup/nas/etcd']);
  expect(warnings.join()).toContain('needs a restart whenever /home/ops/backup/nas is mounted');
  expect(await host.sh('systemctl cat etcd-warden-mounts')).toContain('timeout 200 systemctl start /home/ops/backup/nas');
  await host.sh('systemctl stop /home/ops/backup/nas');
  expect(await listStoresServed(host)).toEqual([DISK, EXPORT]);
  await host.sh('systemctl start etcd-warden');
  expect(await listAsService(host, '/home/ops/backup')).toBe('nas\n');
});

test.each([
  ['beside', ['--state-dir', '/srv/nas/state', '--to', '/srv/nas/etcd']],
  ['inside', ['--state-dir', '/srv/nas/state', '--to', '/srv/nas']],
])('a store stays visible on a closed disk that has the state directory %s it', async (name, flags) => {
  const host = await addHost(name, '/srv/nas');
  await host.sh('id etcd-warden || useradd --system etcd-warden; chown etcd-warden: /srv/nas; chmod 750 /srv/nas');
  await init(host, ['--to', DISK, ...flags]);
  expect(await listStoresServed(host)).toEqual([DISK, EXPORT]);
});

test('a sole store keeps its dependency on the mount', async () => {
  const host = await addHost('sole', '/srv/nas');
  await init(host, ['--to', '/srv/nas/etcd']);
  expect(await host.property('etcd-warden', 'Requires')).toContain('srv-nas.mount');
  expect(await host.property('etcd-warden', 'ReadWritePaths')).toBe('/srv/nas/etcd');
});

test('the empty mount point of a noauto mount is refused only as a store, until it is mounted or in use', async () => {
  const host = await addHost('noauto', '/srv/nas');
  await host.sh('systemctl stop /srv/nas; sed -i s/nofail/noauto/ /etc/fstab; systemctl daemon-reload');
  const plan = ['etcd-warden', 'init', '--dry-run', '--to', DISK, '--to', '/srv/nas'];
  expect(await host.attempt(plan)).toMatchObject({ code: 14, stderr: expect.stringContaining('systemctl start /srv/nas') });
  const withDrills = await host.attempt(['etcd-warden', 'init', '--dry-run', '--to', DISK, '--drill-folder', '/srv/nas/drills']);
  expect(withDrills.code).toBe(0);
  expect(withDrills.stdout + withDrills.stderr).toContain('systemctl start /srv/nas');

  await host.sh('systemctl start /srv/nas');
  expect(await host.sh(plan)).toContain('etcd-warden-mounts.service');

  await host.sh('systemctl stop /srv/nas; etcd-warden backup --to /srv/nas');
  expect(await host.succeeds(plan)).toBe(true);
});

test('the service reads a configuration in /root, and sees nothing else there', async () => {
  const host = await addHost('root', '/srv/nas');
  await host.write(`${HOME}/private`, 'text');
  await init(host, ['--to', DISK, '--config', `${HOME}/warden/config.yaml`]);
  await host.sh('systemctl start etcd-warden');
  expect(await listAsService(host, HOME)).toBe('warden\n');
});

test('the init of the last release succeeds again, and a drop-in that differs is refused until it is moved aside', async () => {
  const host = await addHost('upgraded', '/srv/nas');
  const built = await buildCommit(LAST_RELEASE, temporaryDirectory('release'));
  await site.network.copyIn(dirname(dirname(built)), `${SHARED}/last`);
  await host.write('/home/ops/a', 'text', '600');
  const flags = ['--encrypt', '--to', DISK, '--to', '/srv/nas/etcd', '--to', `${HOME}/backups`, '--backup-files', '/home/ops/a'];
  await init(host, flags, `${SHARED}/last/bin/etcd-warden`);
  const readDropIns = 'cat /etc/systemd/system/etcd-warden{,-once}.service.d/init.conf';
  const before = await host.sh(readDropIns);
  await init(host, flags);
  expect(await host.sh(readDropIns)).toBe(before);

  await host.sh('echo BindReadOnlyPaths=-/home/ops >>/etc/systemd/system/etcd-warden.service.d/init.conf');
  const refused = await host.attempt(['etcd-warden', 'init', '--yes', '--json', ...flags]);
  expect(refused.code).toBe(14);
  await host.sh(/`([^`]+)`/.exec(JSON.parse(refused.stdout).error.hint)![1]!);
  await init(host, flags);
  expect(await host.sh(readDropIns)).toBe(before);
});
