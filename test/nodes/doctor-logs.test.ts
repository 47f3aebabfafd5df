// @programs debian-root ip
/** Debian's etcd 3.4 under systemd. Its lines in the journal have no level. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct } from '../support/nodes/systemd/disasters.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

interface Finding {
  readonly code: string;
  readonly measured: string;
}

const DROP_IN = '/etc/systemd/system/etcd.service.d/test.conf';

let site: Site;
let host: SystemdHost;
beforeAll(async () => {
  site = await startSite();
  host = await addHostWithProduct(site, 'm1');
  await startEtcd([host]);
});
afterAll(() => site.stop());

async function restartWith(directives: string): Promise<void> {
  await host.write(DROP_IN, `[Service]\nRestart=no\n${directives}\n`);
  await host.sh('systemctl daemon-reload; systemctl reset-failed; systemctl restart etcd || true');
}

async function explainJournal(format: string): Promise<readonly Finding[]> {
  const script = `journalctl --sync; TZ=JST-9 journalctl -u etcd -o ${format} | etcd-warden doctor --log - --json`;
  return (JSON.parse((await host.attempt(script)).stdout) as { findings: Finding[] }).findings;
}

async function membersFindings(): Promise<readonly Finding[]> {
  const { checks } = JSON.parse((await warden(host, ['doctor', '--json'])).stdout) as { checks: { check: string; findings: Finding[] }[] };
  return checks.find(({ check }) => check === 'members')!.findings;
}

test.each([
  ['-no-such', 'ExecStart=\nExecStart=/usr/bin/etcd --no-such'],
  ['ETCD_NAME', 'ExecStart=\nExecStart=/usr/bin/etcd --name m1'],
  ['/usr/bin/gone', 'ExecStart=\nExecStart=/usr/bin/gone'],
  ['cannot assign requested address', 'ExecStart=\nExecStart=/usr/bin/env ETCD_LISTEN_PEER_URLS=http://10.9.9.9:2380 /usr/bin/etcd'],
])('--log quotes "%s" from the journal, and only warns after a successful start', async (reason, directives) => {
  const measured = expect.stringContaining(reason);
  await restartWith(directives);
  for (const format of ['short', 'json', 'cat'])
    expect(await explainJournal(format), format).toMatchObject([{ code: 'start-failed', measured }]);
  await restartWith('');
  for (const format of ['short', 'json', 'cat'])
    expect(await explainJournal(format), format).toMatchObject([{ code: 'exited-earlier', measured }]);
});

test('--log reports a kill', async () => {
  await host.sh('systemctl kill --kill-whom=main --signal=KILL etcd; while systemctl is-active etcd; do sleep 0.1; done');
  expect(await explainJournal('short')).toMatchObject([{ code: 'crashed', measured: expect.stringContaining('9/KILL') }]);
});

test.each([
  ['log-outputs', 'Environment=ETCD_LOGGER=zap ETCD_LOG_OUTPUTS=/var/lib/etcd/own.log'],
  ['StandardOutput=', 'StandardOutput=append:/var/log/etcd.log'],
])('doctor finds the reason of a failed start in the file of %s', async (_, directive) => {
  await restartWith(`${directive}\nEnvironment=ETCD_AUTO_COMPACTION_MODE=periodic ETCD_AUTO_COMPACTION_RETENTION=1d`);
  const { output } = await warden(host, ['doctor']);
  await restartWith('');
  expect(output).toContain('error parsing CompactionRetention');
});

test('doctor warns of force-new-cluster until it is gone from the settings, without a restart', async () => {
  await restartWith('Environment=ETCD_FORCE_NEW_CLUSTER=true');
  expect(await membersFindings()).toMatchObject([{ code: 'force-new-cluster-set', measured: expect.stringContaining(DROP_IN) }]);
  const { stdout } = await warden(host, ['doctor', '--upgrade', '3.5']);
  expect(stdout).toMatch(/steps:\s+1\. remove force-new-cluster/);
  await host.sh(`rm ${DROP_IN}; systemctl daemon-reload`);
  expect(await membersFindings()).toEqual([]);
});

test('the command that doctor offers for force-new-cluster removes it', async () => {
  await host.sh('echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd');
  const [command = ''] = /etcd-warden member restart .*/.exec((await warden(host, ['doctor'])).stdout) ?? [];
  await host.sh(`${command} --yes`);
  expect(await membersFindings()).toEqual([]);
});

test('doctor warns of a data directory that changes at the next restart', async () => {
  await host.write(DROP_IN, '[Service]\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/other\n');
  await host.sh('systemctl daemon-reload');
  expect(await membersFindings()).toMatchObject([{ code: 'data-dir-changes' }]);
});

test('doctor warns while clients use most of the connections that etcd accepts', async () => {
  await restartWith('LimitNOFILE=300');
  expect(await membersFindings()).toEqual([]);
  const connect = 'for _ in $(seq 115); do exec {fd}<>/dev/tcp/127.0.0.1/2379; done; touch /var/tmp/connected; sleep 300';
  await host.start(['bash', '-c', connect], '/var/tmp/clients.log');
  await host.sh('until [ -e /var/tmp/connected ]; do sleep 0.1; done');
  expect(await membersFindings()).toMatchObject([{ code: 'file-limit-near', measured: expect.stringContaining('limit of 300') }]);
});
