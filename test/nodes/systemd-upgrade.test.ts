// @programs debian-root ip rpm rpmbuild
/** Upgrades from the packages of 1.10.0, the last that have `etcd-warden-backup.timer`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { SHARED } from '../support/nodes/network.ts';
import { HOME } from '../support/nodes/shell.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type InitOutput, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { BUILD_TIMEOUT_MS, buildPackages, buildPackagesOf } from '../support/packages.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const RELEASE_WITH_TIMER = '1093f625';
const UNITS = '/etc/systemd/system';
const TIMER = 'etcd-warden-backup.timer';
const STORE = '/srv/backups';
const INIT = `etcd-warden init --yes --encrypt --to ${STORE} --to ${HOME}/backups`;
const OWN_SCHEDULE = '[Timer]\nOnCalendar=\nOnCalendar=*:*:0/10\nRandomizedDelaySec=0\nAccuracySec=1s\n';
/** The libraries of a Debian host are not in the database of rpm. */
const RPM = `${SHARED}/rpm/bin/rpm --nodeps`;
const INSTALL = {
  deb: (release: string) => `dpkg --install ${SHARED}/${release}.deb`,
  rpm: (release: string) => `${RPM} --upgrade ${SHARED}/${release}.rpm`,
  'tar.gz': (release: string) => `tar -xzf ${SHARED}/${release}.tar.gz -C /usr/local --strip-components=1; systemctl daemon-reload`,
};
type Format = keyof typeof INSTALL;

let site: Site;
let hosts = 0;
beforeAll(async () => {
  site = await startSite();
  const [old, current] = [temporaryDirectory('release'), temporaryDirectory('package')];
  const [ofLast, ofToday] = await Promise.all([buildPackagesOf(RELEASE_WITH_TIMER, old), buildPackages(current, process.arch)]);
  for (const format of Object.keys(INSTALL)) {
    await site.network.copyIn(ofLast.file(format), `${SHARED}/last.${format}`);
    await site.network.copyIn(ofToday.file(format), `${SHARED}/today.${format}`);
  }
  await site.network.copyIn(join(program('rpm'), '../..'), `${SHARED}/rpm`);
  for (const directory of [old, current]) removeDirectory(directory);
}, BUILD_TIMEOUT_MS);
afterAll(() => site.stop());

async function addHost(format: Format): Promise<SystemdHost> {
  const host = await site.addHost(`host${++hosts}`);
  onTestFinished(() => host.powerOff());
  await host.sh(INSTALL[format]('last'));
  return host;
}

async function setUpWithOldTimer(host: SystemdHost): Promise<void> {
  await startEtcd([host]);
  await host.write(`${UNITS}/${TIMER}.d/override.conf`, OWN_SCHEDULE);
  await host.sh(`etcdctl put key value; ${INIT}; systemctl daemon-reload; systemctl enable --now ${TIMER}`);
}

async function untilNewBackup(host: SystemdHost): Promise<void> {
  await host.sh('touch /run/mark');
  await untilSucceeds(host, `find ${STORE} -name '*.r[0-9]*.json' -newer /run/mark | grep .`);
}

const listOldUnits = (host: SystemdHost): Promise<string> =>
  host.sh('find /etc/systemd /usr -type f -name "etcd-warden-backup.*" -printf "%p\\n" | sort');
const readMaintenanceRecord = (host: SystemdHost): Promise<string> => host.sh('etcdctl get /etcd-warden/maintenance/main');

test.each(Object.keys(INSTALL) as Format[])(
  'after an upgrade of the %s, an enabled backup timer keeps its schedule and its checks, and nothing maintains etcd',
  async (format) => {
    const host = await addHost(format);
    await setUpWithOldTimer(host);
    await host.sh(INSTALL[format]('today'));
    expect(await host.sh('etcd-warden --version')).not.toContain('1.10.0');
    await untilNewBackup(host);
    await host.powerOff();
    await host.boot();
    await host.sh('systemctl start etcd');
    await untilNewBackup(host);
    expect(await readMaintenanceRecord(host)).toBe('');
    expect(await host.sh('etcd-warden status')).toContain(`systemctl list-timers ${TIMER}`);
    expect(JSON.parse((await host.attempt('etcd-warden doctor --json')).stdout).warnings ?? []).toEqual([]);

    await host.sh(`systemctl stop ${TIMER}`);
    const again = JSON.parse(await host.sh(`${INIT} --json`)) as InitOutput;
    expect(again.files.filter(({ existed }) => !existed)).toEqual([]);
    expect(await host.sh('etcd-warden status')).toContain('THE TIMER IS STOPPED');
    await host.write(`${UNITS}/etcd-warden-backup.service.d/broken.conf`, '[Service]\nLoadCredential=gone:/no/such/file\n');
    await host.sh('systemctl daemon-reload; systemctl start etcd-warden-backup || true');
    expect((await host.attempt('etcd-warden status')).stdout).toContain('etcd-warden-backup.service, which takes the backups, has failed');
    const check = await host.attempt('etcd-warden config check --connect');
    expect(check.stdout + check.stderr).toContain('etcd-warden-backup.service will not start');
  },
);

test('the switch of the manual keeps the old timer if the new service fails, and otherwise takes over its schedule', async () => {
  const manual = readFileSync(new URL('../../docs/reference/once.md', import.meta.url), 'utf8');
  const [steps] = /^ {4}old=.*\n(?: {4}.*\n)+/m.exec(manual)!;
  const host = await addHost('deb');
  await setUpWithOldTimer(host);
  await host.sh(INSTALL.deb('today'));

  await host.write(`${UNITS}/etcd-warden-once.service.d/broken.conf`, '[Service]\nExecStartPre=false\n');
  await host.attempt(steps);
  expect(await host.sh(`systemctl is-enabled etcd-warden-once.timer ${TIMER}`)).toBe('disabled\nenabled\n');

  await host.sh(`rm ${UNITS}/etcd-warden-once.service.d/broken.conf\n${steps}rm -r ${UNITS}/etcd-warden-backup.*; systemctl daemon-reload`);
  expect(await host.property(TIMER, 'ActiveState')).toBe('inactive');
  expect(await host.property('etcd-warden-once.timer', 'TimersCalendar')).toContain('00/10');
  await untilNewBackup(host);
  expect(await readMaintenanceRecord(host)).not.toBe('');
});

describe.each([
  { format: 'deb', remove: 'dpkg --purge etcd-warden' },
  { format: 'rpm', remove: `${RPM} --erase etcd-warden` },
] as const)('an upgrade of the $format', ({ format, remove }) => {
  const KEPT = `${UNITS}/etcd-warden-backup.service\n${UNITS}/${TIMER}\n`;
  const upgrade = INSTALL[format]('today');

  test('removes a backup timer that is disabled, although init has written its drop-ins', async () => {
    const host = await addHost(format);
    await setUpWithOldTimer(host);
    await host.sh(`systemctl disable --now ${TIMER}; ${upgrade}`);
    expect(await listOldUnits(host)).toBe('');
  });

  test.each([
    ['is only started', `systemctl start ${TIMER}`],
    [
      'is a link to the packaged file',
      `ln -s /usr/lib/systemd/system/${TIMER} ${UNITS}; systemctl daemon-reload; systemctl start ${TIMER}`,
    ],
    ['is replaced by a cron job', 'mkdir -p /etc/cron.d; echo "0 * * * * root systemctl start etcd-warden-backup" >/etc/cron.d/etcd'],
    ['is replaced by another timer', `printf '[Timer]\\nOnCalendar=daily\\nUnit=etcd-warden-backup.service\\n' >${UNITS}/nightly.timer`],
  ])('keeps the units if the timer %s', async (_, use) => {
    const host = await addHost(format);
    await host.sh(`${use}; ${upgrade}`);
    expect(await listOldUnits(host)).toBe(KEPT);
  });

  test("leaves the administrator's copy of the timer as it is, and a removal stops it", async () => {
    const host = await addHost(format);
    const own = '[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n';
    await host.write(`${UNITS}/${TIMER}`, own);
    await host.sh(`systemctl enable --now ${TIMER}; ${upgrade}`);
    expect(await listOldUnits(host)).toBe(KEPT);
    await host.sh(`systemctl is-active ${TIMER}; ${remove}`);
    expect(await host.property(TIMER, 'ActiveState')).toBe('inactive');
    expect(await host.read(`${UNITS}/${TIMER}`)).toBe(own);
  });

  test.each(['', '--runtime'])('keeps an enabled timer under its mask %s', async (flag) => {
    const host = await addHost(format);
    await host.sh(`systemctl enable ${TIMER}; systemctl mask ${flag} ${TIMER}; ${upgrade}`);
    expect(await host.property(TIMER, 'LoadState')).toBe('masked');
    await host.sh(`systemctl unmask ${flag} ${TIMER}; systemctl is-enabled ${TIMER}; systemctl start ${TIMER}`);
  });

  test('fails, and leaves the old release in place, if it cannot keep the units', async () => {
    const host = await addHost(format);
    await host.sh(`systemctl enable --now ${TIMER}; mount --bind -o ro ${UNITS} ${UNITS}`);
    expect(await host.succeeds(upgrade)).toBe(false);
    expect(await host.sh(`systemctl daemon-reload; systemctl is-active ${TIMER}; etcd-warden --version`)).toContain('1.10.0');
  });
});

test('a purge removes the units that an upgrade has kept', async () => {
  const host = await addHost('deb');
  await host.sh(`systemctl enable --now ${TIMER}; ${INSTALL.deb('today')}; dpkg --purge etcd-warden`);
  expect(await host.sh('find /etc/systemd -name "etcd-warden*"')).toBe('');
});
