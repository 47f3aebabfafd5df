// @programs debian-root etcd-3.6 ip
/** An unfinished recovery keeps etcd stopped or on a private port, and only its journal says why. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { recover, warden } from '../support/nodes/recovery.ts';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const FINDING = `curl --silent http://127.0.0.1:9378/metrics | grep 'code="recovery-unfinished"'`;

let site: Site;
let host: SystemdHost;
beforeAll(async () => {
  site = await startSite();
  [host] = (await startVictim(site, ['m1'], '3.6')).hosts;
  await initAndStart(host, []);
});
afterAll(() => site.stop());

async function expectUnfinished(...flags: readonly string[]): Promise<void> {
  for (const command of ['doctor', 'status']) {
    const { code, stdout } = await warden(host, [command, ...flags]);
    expect(stdout.split('\n')[1]).toContain('the recovery of m1');
    expect(stdout).toMatch(/^ +etcd-warden recover --latest\b/m);
    expect(stdout).toMatch(/^ +etcd-warden recover --undo\b/m);
    expect(stdout).not.toContain('systemctl start');
    expect(stdout).not.toContain('init --record');
    expect(code).not.toBe(0);
  }
}

test('doctor, status and a daemon without root name it while etcd is held stopped', async () => {
  // The journal has not recorded this step yet.
  await recover(host, ['--latest'], { crashAt: 'recover-stop-etcd' });
  expect(await host.succeeds('systemctl start etcd')).toBe(false);
  await expectUnfinished();
  await untilSucceeds(host, FINDING);
  // The journal alone does not make the daemon unready. It must also notice that etcd is down.
  await untilSucceeds(host, `curl --silent http://127.0.0.1:9378/readyz | grep -q 'recover --undo'`);
});

test('they do not exit with 0 while etcd listens only on the private port', async () => {
  await host.start(['etcd-warden', 'recover', '--latest', '--yes'], '/var/tmp/recover.log');
  await host.sh(`
    until grep -qE 'LISTEN_CLIENT_URLS=.?https://127.0.0.1:[0-9]{5}' /etc/default/etcd && systemctl is-active etcd | grep -q ^activ; do sleep 0.01; done
    kill -KILL $(grep -lxz -e --latest /proc/[0-9]*/cmdline | cut -d/ -f3) || true`);
  await untilSucceeds(host, 'systemctl is-active etcd');
  await expectUnfinished();
  // Without a configuration, the commands find the private port, where a healthy member responds.
  await host.sh('mv /etc/etcd-warden /etc/etcd-warden.away');
  await expectUnfinished();
  const { stdout } = await host.attempt('setpriv --reuid=etcd --regid=etcd --clear-groups etcd-warden doctor');
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain('listens only on the private address');
  await host.sh('mv /etc/etcd-warden.away /etc/etcd-warden');
});

test('the finding ends with the recovery', async () => {
  await recover(host, ['--latest']);
  expect((await warden(host, ['doctor'])).output).not.toContain('unfinished');
  await untilSucceeds(host, `! ${FINDING}`);
});
