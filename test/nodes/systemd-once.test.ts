// @programs debian-root ip
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import { listBackups, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';

const CONFIG = '/etc/etcd-warden/config.yaml';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

test('the timer takes backups, and maintains etcd unless the configuration turns that off', async () => {
  const host = await site.addHost('timer');
  await site.installProduct(host);
  const etcd = await startEtcd([host], { tls: true });
  await etcd.etcdctl(host, 'put', 'key', 'value');
  await host.sh('etcd-warden init --yes');
  await host.write('/run/systemd/system/etcd-warden-once.timer.d/now.conf', '[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s\n');
  const readMaintenanceRecord = (): Promise<string> => etcd.etcdctl(host, 'get', '/etcd-warden/maintenance/main');

  await host.sh(`cp ${CONFIG} /run/config.yaml; sed -i 's|^  main:|&\\n    maintenance: { enabled: false }|' ${CONFIG}`);
  await host.sh('systemctl daemon-reload; systemctl start etcd-warden-once');
  expect(await readMaintenanceRecord()).toBe('');
  const before = await listBackups(host);

  await host.sh(`cp /run/config.yaml ${CONFIG}; systemctl enable --now etcd-warden-once.timer`);
  await untilSucceeds(host, "journalctl -u etcd-warden-once | grep -cE 'Finished|Failed' | grep -x 2");
  expect(await host.journal('etcd-warden-once')).toMatch(/backup:? +done.*verification:? +done.*Finished.*backup:? +done.*Finished/s);
  expect((await listBackups(host)).filter((id) => !before.includes(id))).toHaveLength(1);
  expect(await readMaintenanceRecord()).not.toBe('');
  expect(await host.sh('etcd-warden report --strict')).toMatch(/main: met.*0 \* \* \* \*/s);

  // A reload starts no further run. The hourly time is moved away, because it could fall into these seconds.
  const shipped = await host.sh("systemctl cat etcd-warden-once.timer | grep -E '^On[A-Za-z]+Sec='");
  await host.write('/run/systemd/system/etcd-warden-once.timer.d/rare.conf', `[Timer]\nOnCalendar=\nOnCalendar=2099-01-01\n${shipped}\n`);
  const triggered = await host.property('etcd-warden-once.timer', 'LastTriggerUSecMonotonic');
  await host.sh('systemctl daemon-reload; sleep 3');
  expect(await host.property('etcd-warden-once.timer', 'LastTriggerUSecMonotonic')).toBe(triggered);
});
