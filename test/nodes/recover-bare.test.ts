// @programs debian-root ip
/** `recover` on hosts whose etcd a script starts. The test is the operator. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { BARE_DATA_DIR, type BareEtcd, CLIENT_TLS, type Hands, operate, SECRET, startBareCluster } from '../support/nodes/operator.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const WAL = ['--wal-dir', '/var/lib/etcd/wal'];
const WAIT = { timeout: 120_000, interval: 500 };

let site: Site;
beforeAll(async () => {
  site = await startSite();
});
afterAll(() => site?.stop());

test('a lost quorum of bare processes with TLS takes one command on each host', async () => {
  const hosts = await Promise.all(['b1', 'b2'].map((name) => addHostWithProduct(site, name)));
  const [b1, b2] = (await startBareCluster(hosts, WAL)) as [BareEtcd, BareEtcd];
  await b1.etcdctl('put', 'key', 'newest');
  await b2.stop();

  const unattended = await warden(b1.host, ['recover', '--yes']);
  expect([unattended.code, unattended.output]).toEqual([14, expect.stringContaining('needs a terminal, or --timeout')]);

  // This etcd has exited, so the host shows none of its settings.
  const joining = operate(b2.host, ['--join', b1.host.address, '--data-dir', BARE_DATA_DIR, ...WAL, ...CLIENT_TLS], b2, {
    transcript: 'bare',
  });
  // A slow supervisor brings it back while the join waits.
  await expect.poll(() => b2.host.succeeds(`grep -q '"stop-etcd"' /var/lib/etcd-warden-recover/*.json`), WAIT).toBe(true);
  await b2.start();
  await expect
    .poll(() => b2.host.succeeds(`grep -q 'started too early' /var/tmp/tmp.* && ! [ -e /proc/$(cat /run/etcd.pid) ]`), WAIT)
    .toBe(true);

  const recovered = await operate(b1.host, [], b1, { transcript: 'bare' });
  expect(recovered).toMatch(/YOUR TURN: stop.*verified the data.*YOUR TURN: start.*RECOVERED/);
  expect(await joining).toMatch(/--initial-cluster-state=existing.*JOINED/);

  expect([await b2.read('key'), await b2.listVoters()]).toEqual(['newest', ['b1', 'b2']]);
  expect(await b1.host.sh(`find ${BARE_DATA_DIR}/member ${WAL[1]} ! -user etcd`)).toBe('');
  expect(`${recovered}${await b1.host.sh('cat /var/lib/etcd-warden-recover/*.json')}`).not.toContain(SECRET);
});

test('--platform plain continues a run that systemd has served, and its own run needs the flag only once', async () => {
  const victim = await startVictim(site, ['u1']);
  const [host] = victim.hosts;
  const FROM = ['--from', '/var/backups/etcd'];
  const PLAIN = ['--latest', ...FROM, '--platform', 'plain'];
  await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
  await host.sh(`etcd-warden backup --to ${FROM[1]}`);
  await recover(host, ['--latest', ...FROM], { crashAt: 'recover-restore' });
  const hands: Hands = { stop: () => host.sh('systemctl stop etcd'), start: () => host.sh('systemctl start etcd') };
  expect(await operate(host, PLAIN, hands)).toMatch(/Continue the recovery.*RECOVERED/);

  // While this unit is stopped, only the journal shows its data directory.
  await host.write(
    '/usr/local/bin/start-etcd',
    '#!/bin/sh\nexport ETCD_DATA_DIR=$(echo /var/lib/etcd/default)\nexec /usr/bin/etcd\n',
    '755',
  );
  await host.write('/etc/systemd/system/etcd.service.d/script.conf', '[Service]\nExecStart=\nExecStart=/usr/local/bin/start-etcd\n');
  await host.sh('systemctl daemon-reload; systemctl restart etcd');
  await victim.etcd.etcdctl(host, 'put', 'key', 'newest');
  await operate(host, PLAIN, hands, { crashAt: 'recover-restore' });
  expect(await operate(host, PLAIN, hands)).toMatch(/Continue the recovery.*YOUR TURN: start.*RECOVERED/);
  expect(await victim.read(host, 'key')).toBe('saved');
  await operate(host, ['--undo', ...FROM], hands);
  expect(await victim.read(host, 'key')).toBe('newest');
});
