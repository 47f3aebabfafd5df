// @programs debian-root ip etcd-3.6
/** The service guards etcd's disk and history wherever they are configured, or says that it cannot. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { runInUnit } from '../support/nodes/systemd/in-unit.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const INIT = 'etcd-warden init --yes --to /srv/backups --allow-single-member --min-free 5MiB --min-gain 5MiB --free-share 20%';
/** Leaves the host as earlier releases set it up. */
const FORGET = 'rm -f /etc/etcd-warden/local-etcd.json /etc/systemd/system/*.d/etcd-disks.conf';
const FRAGMENT = `
  for key in {kept,gone}{1..10}; do head -c 1000000 /dev/zero | etcdctl put $key; done
  etcdctl del --prefix gone; etcdctl compact --physical 22`;
/** systemd allows five starts in ten seconds. In 257, unlike in 252, a reload does not reset that count. */
const RESTART_ETCD = 'systemctl reset-failed etcd; systemctl restart etcd';
const COPY_REFUSED = /has 7\.\d+ MiB free on its disk, and the copy of its database needs/;
const WAL_REFUSED = 'the next two WAL files need';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

const mount = (path: string): string => `mkdir -p ${path}; mount -t tmpfs -o size=300m,mode=700,uid=$(id -u etcd) disk ${path}`;
const fill = (path: string): string => `fallocate -l $(( $(df -B1 --output=avail ${path} | tail -1) - 8000000 )) ${path}/other`;
const setPrivately = (line: string): string => `echo ${line} >>/etc/default/etcd; chmod 600 /etc/default/etcd; ${RESTART_ETCD}`;

async function startHost(name: string, layout = ':'): Promise<SystemdHost> {
  const host = await site.addHost(name);
  onTestFinished(() => host.powerOff());
  await site.installProduct(host);
  await host.sh(layout);
  await startEtcd([host], { minor: '3.6' });
  return host;
}

test("Debian's layout is guarded without a record", async () => {
  const host = await startHost('debian', mount('/var/lib/etcd'));
  await host.sh(`${FRAGMENT}; ${INIT}; ${FORGET}; ${fill('/var/lib/etcd')}`);
  const output = await runInUnit(host, 'run --once');
  expect(output).toMatch(COPY_REFUSED);
  expect(output).toContain(WAL_REFUSED);
  expect(output).not.toContain('this user cannot');
});

test.each([
  ['mount', DATA, mount(DATA)],
  ['link', '/home/disk', `${mount('/home/disk')}; ln -s /home/disk ${DATA}`],
])('a disk behind a %s in a closed directory is unseen until it is recorded, and no other disk stands in', async (name, disk, layout) => {
  const host = await startHost(name, `${mount('/var/lib/etcd')}; ${layout}`);
  await host.sh(`${FRAGMENT}; ${INIT}; ${FORGET}; ${fill('/var/lib/etcd')}`);
  const unseen = await runInUnit(host, 'doctor');
  expect(unseen).toMatch(/unknown members.*cannot see the disk/s);
  expect(unseen).not.toMatch(COPY_REFUSED);
  expect((await host.attempt('etcd-warden doctor')).stdout).toMatch(/record of etcd.service is missing.*init --record/);

  expect(await host.sh('etcd-warden init --record')).toContain('systemctl daemon-reload');
  expect(await runInUnit(host, 'status')).not.toMatch(/this user cannot|WAL files need|the copy of its/);
  expect((await host.attempt('etcd-warden doctor')).stdout).not.toContain('init --record');
  await host.sh(`rm /var/lib/etcd/other; ${fill(disk)}`);
  expect(await runInUnit(host, 'maintain --dry-run')).toMatch(COPY_REFUSED);
});

test('an unseen disk does not stop the recovery from NOSPACE', async () => {
  const host = await startHost('nospace', `${mount('/var/lib/etcd')}; ${mount(DATA)}`);
  // Any write copies the newest few values. With values of 1 MB, that alone can use up the free fifth of this quota.
  await host.sh(`
    ${setPrivately('ETCD_QUOTA_BACKEND_BYTES=16000000')}; ${INIT}; rm /etc/systemd/system/*.d/etcd-disks.conf; ${fill('/var/lib/etcd')}
    while head -c 100000 /dev/zero | etcdctl put key; do :; done`);
  expect(await host.sh('etcdctl alarm list')).toContain('NOSPACE');
  expect(await runInUnit(host, 'run --once')).toContain('cannot see the disk');
  expect(await host.sh('etcdctl put key value')).toContain('OK');
});

test('a WAL disk that only a private file names is measured, and keeps its headroom', async () => {
  const host = await startHost('wal', `${mount('/srv')}; chmod 755 /srv`);
  await host.sh(`systemctl stop etcd; rm -r ${DATA}; ${setPrivately('ETCD_WAL_DIR=/srv/etcd/wal')}; ${INIT}; ${fill('/srv')}`);
  const output = await runInUnit(host, 'run --once');
  expect(output).toContain("must stay free for etcd's WAL");
  expect(output).toMatch(/\(\/srv\/etcd\/wal\) has .* the next two WAL files need/);

  await host.sh(FORGET);
  expect(await runInUnit(host, 'run --once')).toContain('cannot read the settings of etcd.service, so its disk is not guarded');
});

test('the retention of etcd is known wherever it is set, and a stale record is reported', async () => {
  const host = await startHost('retention');
  const dropIn = '/etc/systemd/system/etcd.service.d/private.conf';
  const restart = `systemctl daemon-reload; ${RESTART_ETCD}`;
  const expectKept = async (days: number): Promise<void> =>
    expect(await runInUnit(host, 'maintain --dry-run')).toContain(`etcd is set to keep ${days}d`);

  await host.write(dropIn, '[Service]\nEnvironment=ETCD_AUTO_COMPACTION_RETENTION=168h\n', '600');
  await host.sh(`${restart}; curl --silent --data '{"key":"YQ=="}' 'http://127.0.0.1:2379/v3/kv/put?[1-1100]' >/dev/null; ${INIT}`);
  await expectKept(7);

  // The service has a /var/tmp of its own, so this file seems to be absent.
  await host.write('/var/tmp/etcd.env', 'ETCD_AUTO_COMPACTION_RETENTION=192h\n');
  await host.write(dropIn, '[Service]\nEnvironmentFile=-/var/tmp/etcd.env\n');
  await host.sh(`chmod 644 ${dropIn}; ${restart}; etcd-warden init --record`);
  await expectKept(8);

  await host.write(dropIn, `[Service]\nEnvironment=\nExecStart=\nExecStart=/usr/bin/etcd --data-dir=${DATA}\n`);
  await host.sh(`${restart}; etcd-warden init --record; echo ETCD_AUTO_COMPACTION_RETENTION=216h >>/etc/default/etcd; ${restart}`);
  await expectKept(9);

  await host.sh(`etcd-warden init --record; ${setPrivately('ETCD_AUTO_COMPACTION_RETENTION=240h')}`);
  await expectKept(9);
  expect(await runInUnit(host, 'status')).toContain('/etc/default/etcd has changed');
  expect((await host.attempt('etcd-warden doctor')).stdout).toContain('stale (auto-compaction-retention is 240h, recorded as 216h)');

  await host.write('/run/systemd/system/etcd-warden.service.d/hidepid.conf', '[Service]\nProtectProc=invisible\n');
  await host.sh(INIT);
  await expectKept(10);

  await host.sh('touch /etc/default/etcd');
  expect((await host.attempt('etcd-warden doctor')).stdout).toContain('/etc/default/etcd has changed since it was recorded');
});
