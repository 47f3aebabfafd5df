// @programs debian-root ip rpm rpmbuild
/** One host with one disk, from the installation of the Debian package to its removal. Each test continues the one before. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { HOME } from '../support/nodes/shell.ts';
import { SHARED } from '../support/nodes/network.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, listBackups, untilReady, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';
import { buildPackages } from '../support/packages.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const UNIT = 'etcd-warden.service';
const CONFIG = '/etc/etcd-warden/config.yaml';
const EXAMPLE = '/usr/share/etcd-warden/config.yaml';
/** Packages up to 3.0.0 did this. */
const INSTALL_EXAMPLE = `install -D -m 0644 ${EXAMPLE} ${CONFIG}`;
const PACKAGE = `${SHARED}/etcd-warden.deb`;
const RPM_PACKAGE = `${SHARED}/etcd-warden.rpm`;
const DRILL_SUCCEEDED = `journalctl -u ${UNIT} | grep '"message":"drill succeeded"'`;

let site: Site;
let host: SystemdHost;
let etcd: SystemdEtcd;
beforeAll(async () => {
  site = await startSite();
  const directory = temporaryDirectory('package');
  const packages = await buildPackages(directory, process.arch);
  await site.network.copyIn(packages.file('.deb'), PACKAGE);
  await site.network.copyIn(packages.file('.rpm'), RPM_PACKAGE);
  removeDirectory(directory);
  host = await site.addHost('one');
  etcd = await startEtcd([host], { tls: true });
  await etcd.etcdctl(host, 'put', 'key', 'value');
});
afterAll(() => site.stop());

const mainPid = (): Promise<string> => host.property(UNIT, 'MainPID');
const files = (): Promise<string> =>
  host.sh('find /etc /srv /var/lib -path /var/lib/etcd -prune -o -path /var/lib/systemd -prune -o -print | sort');
async function untilRestarted(pid: string): Promise<void> {
  await untilSucceeds(host, `systemctl show --value -p MainPID ${UNIT} | grep -vx '0\\|${pid}'`);
  await untilReady(host);
}

test('the package installs no configuration and starts no service, and doctor finds the etcd of the host', async () => {
  await host.sh(['dpkg', '--install', PACKAGE]);
  expect(await host.property(UNIT, 'ActiveState')).toBe('inactive');
  expect(await host.sh(`test ! -e ${CONFIG}; etcd-warden config check --config ${EXAMPLE}`)).toContain('no errors');
  await host.sh('etcd-warden doctor');
});

test('an upgrade keeps the example that an earlier package has installed, and doctor names it', async () => {
  await host.sh(`${INSTALL_EXAMPLE}; dpkg --install ${PACKAGE}; cmp ${CONFIG} ${EXAMPLE}`);
  expect((await host.attempt('etcd-warden doctor')).stderr).toContain(`${CONFIG} is the unchanged example`);
});

test('init changes nothing in a dry run, or without confirmation', async () => {
  const before = await files();
  const shown = await host.sh('etcd-warden init --encrypt --dry-run');
  expect(shown).toContain(`LoadCredential=etcd-client.key:${ETCD_PKI}/member.key`);
  expect(shown).not.toContain('AGE-SECRET-KEY');
  expect(await host.attempt('etcd-warden init --to /srv/backups')).toMatchObject({ code: 14, stderr: expect.stringContaining('--yes') });
  expect(await files()).toBe(before);
});

test('a failed init leaves the configuration as it was, and the next run keeps its key', async () => {
  await host.sh('mkdir -p /var/lib/etcd-warden/backups && touch /var/lib/etcd-warden/backups/main');
  expect((await host.attempt('etcd-warden init --encrypt --yes')).stderr).toContain('no store accepted the backup');
  await host.sh(`rm /var/lib/etcd-warden/backups/main; cmp ${CONFIG} ${EXAMPLE}`);
  const key = await host.read('/etc/credstore/etcd-warden.age-identity');
  const { keep } = await initAndStart(host, ['--encrypt']);
  expect(await host.read('/etc/credstore/etcd-warden.age-identity')).toBe(key);
  expect(keep[0]).toContain('/etc/credstore/etcd-warden.age-identity');
});

test('the service runs as a dynamic user, which can read the client key only as a credential', async () => {
  expect(await host.sh(`ps -o user:20= -p ${await mainPid()}; grep -c etcd-warden /etc/passwd || true`)).toBe('etcd-warden\n0\n');
  expect(await host.succeeds(`setpriv --reuid=etcd-warden --regid=etcd-warden --clear-groups cat ${ETCD_PKI}/member.key`)).toBe(false);
  expect(await host.sh('stat -c %a /etc/credstore /etc/credstore/etcd-warden.age-identity')).toBe('700\n600\n');
  await host.sh(`cmp ${CONFIG}.example ${EXAMPLE}`);
});

test('init can run again, and refuses to change what it wrote', async () => {
  const before = await host.read(CONFIG);
  expect(await host.sh('etcd-warden init --encrypt --yes')).toContain(`unchanged: ${CONFIG}`);
  const refused = await host.attempt('etcd-warden init --encrypt --yes --keep-last 3');
  expect(refused).toMatchObject({ code: 14, stderr: expect.stringContaining(CONFIG) });
  expect(await host.read(CONFIG)).toBe(before);
});

test('after a reload, the same process runs a scheduled drill of the encrypted backup on the disk of etcd', async () => {
  const pid = await mainPid();
  await host.sh(
    `cp ${CONFIG} ${HOME}/config.yaml; sed -i 's|^    drill:|&\\n      schedule: "*/10 * * * * *"|' ${CONFIG}; systemctl reload ${UNIT}`,
  );
  await untilSucceeds(host, DRILL_SUCCEEDED);
  await host.sh(`cp ${HOME}/config.yaml ${CONFIG}; systemctl reload ${UNIT}`);
  expect(await mainPid()).toBe(pid);
});

test('a reload that the daemon refuses fails, and the status line names it until the next one succeeds', async () => {
  const statusText = `systemctl show --value -p StatusText ${UNIT}`;
  const pid = await mainPid();
  await host.sh(`echo 'unknownOption: 1' >>${CONFIG}; ! systemctl reload ${UNIT}`);
  await untilSucceeds(host, `journalctl -u ${UNIT} | grep 'the daemon keeps its old configuration: .*unknownOption'`);
  expect(await mainPid()).toBe(pid);
  await untilSucceeds(host, `${statusText} | grep '^protected; .*the last reload was refused: .*unknownOption'`);
  await host.sh(`cp ${HOME}/config.yaml ${CONFIG}; systemctl reload ${UNIT}`);
  await untilSucceeds(host, `${statusText} | grep -v refused`);
});

test('the service gets a renewed certificate', async () => {
  const pid = await mainPid();
  await etcd.renewCertificate(host);
  await untilRestarted(pid);
  await untilSucceeds(host, `cmp /run/credentials/${UNIT}/etcd-client.crt ${ETCD_PKI}/member.crt`);
});

test('the watchdog restarts a daemon that hangs', async () => {
  const dropIn = `/run/systemd/system/${UNIT}.d/watchdog.conf`;
  await host.write(dropIn, '[Service]\nWatchdogSec=15\nWatchdogSignal=SIGKILL\nRestartSec=1\n');
  await host.sh(`systemctl daemon-reload; systemctl restart ${UNIT}`);
  const [pid, started] = [await mainPid(), await host.property(UNIT, 'WatchdogTimestampMonotonic')];
  await untilSucceeds(host, `test "$(systemctl show --value -p WatchdogTimestampMonotonic ${UNIT})" -gt ${Number(started) + 2_000_000}`);
  await host.sh(['kill', '-STOP', pid]);
  await untilRestarted(pid);
  expect(await host.journal(UNIT)).toContain('Watchdog timeout');
});

test('the service is ready again after a power cut', async () => {
  await host.powerOff();
  await host.boot();
  await untilReady(host);
  expect(await host.property('etcd-warden-certificates.path', 'ActiveState')).toBe('active');
});

test('the service stops cleanly, and commands of root still have its certificates and its key', async () => {
  await host.sh(`systemctl stop ${UNIT}`);
  expect(await host.property(UNIT, 'Result')).toBe('success');
  expect(await host.sh('etcd-warden status')).toContain('has quorum');
  expect(await host.sh('etcd-warden get latest key')).toContain('value');
});

test('the timer takes a backup', async () => {
  const before = await listBackups(host);
  await host.write('/run/systemd/system/etcd-warden-once.timer.d/now.conf', '[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s\n');
  await host.sh('systemctl daemon-reload; systemctl disable etcd-warden; systemctl enable --now etcd-warden-once.timer');
  await untilSucceeds(host, 'journalctl -u etcd-warden-once | grep Finished');
  expect((await listBackups(host)).filter((id) => !before.includes(id))).not.toEqual([]);
});

test('after a removal and a new installation, status says that the timer is stopped, and its command starts it', async () => {
  // Until its lease expires, status shows the daemon that the power cut has ended.
  await untilSucceeds(host, "etcd-warden status | grep 'this host uses a timer instead'");
  await host.sh(`dpkg --remove etcd-warden; dpkg --install ${PACKAGE}`);
  expect(await host.property('etcd-warden-once.timer', 'ActiveState')).toBe('inactive');
  const status = await host.sh('etcd-warden status');
  expect(status).toContain('THE TIMER IS STOPPED');
  await host.sh(/systemctl start [\w.-]+/.exec(status)![0]);
  expect(await host.sh('etcd-warden status')).toContain('this host uses a timer instead');
});

test('a reinstallation restarts the daemon, and a purge keeps the backups and their key', async () => {
  await host.sh(`systemctl enable --now ${UNIT}`);
  const pid = await mainPid();
  await host.sh(['dpkg', '--install', PACKAGE]);
  await untilRestarted(pid);
  await host.sh('dpkg --purge etcd-warden');
  expect(await host.sh('systemctl list-units --plain --no-legend --state=active "etcd-warden*"')).toBe('');
  expect(await host.sh('find /etc/systemd -name "etcd-warden*"')).toBe('');
  await host.sh('ls /var/lib/etcd-warden/backups/main/*.age /etc/credstore/etcd-warden.age-identity');
});

test('the example configuration runs drills on a host with one disk', async () => {
  const other = await site.addHost('two');
  await host.powerOff();
  await startEtcd([other]);
  await other.sh(`dpkg --install ${PACKAGE}; ${INSTALL_EXAMPLE}; etcd-warden backup; systemctl start ${UNIT}`);
  expect(JSON.parse(await other.sh('etcd-warden drill --json'))).toMatchObject({ results: [{ outcome: 'ok', level: 'started' }] });
  await untilReady(other);
  expect((await other.attempt('etcd-warden doctor')).stderr).not.toContain('unchanged example');
});

test('the RPM installs a working service, restarts it when it is replaced, and keeps the backups when it is removed', async () => {
  host = await site.addHost('three');
  await startEtcd([host], { tls: true });
  await site.network.copyIn(join(program('rpm'), '../..'), `${SHARED}/rpm`);
  // The libraries of a Debian host are not in the database of rpm.
  const rpm = `${SHARED}/rpm/bin/rpm --nodeps`;
  await host.sh(`${rpm} --install ${RPM_PACKAGE}; ${rpm} --verify etcd-warden; test ! -e ${CONFIG}; test -f ${EXAMPLE}`);
  expect(await host.property(UNIT, 'ActiveState')).toBe('inactive');

  await initAndStart(host, []);
  const [pid, config] = [await mainPid(), await host.read(CONFIG)];
  await host.sh(`${rpm} --reinstall ${RPM_PACKAGE}`);
  await untilRestarted(pid);
  expect(await host.property(UNIT, 'UnitFileState')).toBe('enabled');

  await host.sh(`systemctl enable --now etcd-warden-once.timer; ${rpm} --erase etcd-warden`);
  expect(await host.sh('systemctl list-units --plain --no-legend --state=active "etcd-warden*"')).toBe('');
  expect(await host.sh('find /usr /etc/systemd/system/*.wants -name "*etcd-warden*"')).toBe('');
  expect(await host.read(CONFIG)).toBe(config);
  await host.sh('ls /var/lib/etcd-warden/backups/main/*.zst');
});
