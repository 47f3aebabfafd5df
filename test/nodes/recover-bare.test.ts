// @programs debian-root ip
/** `recover` on hosts whose etcd a script starts. The test is the operator. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { BARE_DATA_DIR, type BareEtcd, CLIENT_TLS, operate, SECRET, startBareCluster } from '../support/nodes/operator.ts';
import { warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const WAL = ['--wal-dir', '/var/lib/etcd/wal'];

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

  const recovered = await operate(b1.host, [], b1, { transcript: 'bare' });
  expect(recovered).toMatch(/YOUR TURN: stop.*verified the data.*YOUR TURN: start.*RECOVERED/);
  // This etcd has exited, so the host shows none of its settings.
  const joined = await operate(b2.host, ['--join', b1.host.address, '--data-dir', BARE_DATA_DIR, ...WAL, ...CLIENT_TLS], b2, {
    transcript: 'bare',
  });
  expect(joined).toMatch(/--initial-cluster-state=existing.*JOINED/);

  expect([await b2.read('key'), await b2.listVoters()]).toEqual(['newest', ['b1', 'b2']]);
  expect(await b1.host.sh(`find ${BARE_DATA_DIR}/member ${WAL[1]} ! -user etcd`)).toBe('');
  expect(`${recovered}${await b1.host.sh('cat /var/lib/etcd-warden-recover/*.json')}`).not.toContain(SECRET);
});
