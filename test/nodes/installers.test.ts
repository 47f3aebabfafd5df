// @programs debian-root ip
/** Hosts that are laid out as kubeasz, kubespray and autobase leave them. etcd runs; of the API server, only the settings exist. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { recover } from '../support/nodes/recovery.ts';
import { addHostWithProduct } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI, startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const SSL = '/etc/kubernetes/ssl';
const CONFIG = '/etc/etcd-warden/config.yaml';
const BINARY = '/opt/kube/bin/etcd';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function setCommand(host: SystemdHost, command: string): Promise<void> {
  await host.write('/etc/systemd/system/etcd.service.d/command.conf', `[Service]\nExecStart=\nExecStart=${command}\n`);
  await host.sh('systemctl daemon-reload');
}

/** Its etcd binary is not on the PATH. */
async function addHost(name: string, command = BINARY): Promise<SystemdHost> {
  const host = await addHostWithProduct(site, name);
  onTestFinished(() => host.powerOff());
  await host.sh(`install -D /usr/bin/etcd ${BINARY}; rm /usr/bin/etcd`);
  await setCommand(host, command);
  return host;
}

/** @returns the log of the backup, and the paths of its files */
async function backUpAsService(host: SystemdHost): Promise<{ log: string; files: string }> {
  await host.sh(
    'etcd-warden init --yes --encrypt --to /var/store; systemctl daemon-reload; systemctl start etcd-warden-once; journalctl --sync',
  );
  const { stdout: files } = await host.attempt('etcd-warden export latest --files - | tar -t');
  return { log: await host.journal('etcd-warden-once'), files };
}

test('kubeasz: the key of the CA counts as the service account key, and drills start the binary of the unit', async () => {
  const host = await addHost('kubeasz');
  const etcd = await startEtcd([host]);
  await etcd.etcdctl(host, 'put', '/registry/namespaces/default', 'k8s');
  for (const name of ['ca.pem', 'ca-key.pem']) await host.write(`${SSL}/${name}`, name, '600');
  const flags = `--etcd-servers=${etcd.clientUrl(host)} --client-ca-file=${SSL}/ca.pem --service-account-signing-key-file=${SSL}/ca-key.pem`;
  await host.write('/etc/systemd/system/kube-apiserver.service', `[Service]\nExecStart=/opt/kube/bin/kube-apiserver ${flags}\n`);
  const { log, files } = await backUpAsService(host);
  expect.soft(files).toContain('ssl/ca-key.pem');
  expect.soft(log).not.toMatch(/lack|not stored/);
  expect.soft(await host.read(CONFIG)).toContain(`etcd: ${BINARY}`);

  // The configuration of an earlier release does not name the binary. This unit has the sandbox of the daemon.
  await host.write('/etc/systemd/system/etcd-warden-once.service.d/z.conf', '[Service]\nExecStart=\nExecStart=etcd-warden drill --json\n');
  await host.sh(`sed -i '\\|${BINARY}|d' ${CONFIG}; systemctl daemon-reload; systemctl start etcd-warden-once || true; journalctl --sync`);
  expect(await host.journal('etcd-warden-once')).toMatch(/"outcome": ?"ok",\s*"level": ?"started"/);
});

test('kubespray: the backups have the certificates of the etcd unit, and the key of their CA', async () => {
  const host = await addHost('kubespray');
  const etcd = await startEtcd([host], { tls: true });
  await etcd.etcdctl(host, 'put', '/registry/namespaces/default', 'k8s');
  await host.sh(
    `mkdir -p /etc/ssl/etcd; mv ${ETCD_PKI} /etc/ssl/etcd/ssl; sed -i 's|${ETCD_PKI}|/etc/ssl/etcd/ssl|' /etc/default/etcd; systemctl restart etcd`,
  );
  for (const path of [`${SSL}/ca.crt`, `${SSL}/ca.key`, `${SSL}/sa.key`, '/etc/ssl/etcd/ssl/ca.key']) await host.write(path, path, '600');
  const command = ['kube-apiserver', `--etcd-servers=${etcd.clientUrl(host)}`, `--client-ca-file=${SSL}/ca.crt`];
  const spec = {
    containers: [{ command, volumeMounts: [{ name: 'ssl', mountPath: SSL }] }],
    volumes: [{ name: 'ssl', hostPath: { path: SSL } }],
  };
  await host.write('/etc/kubernetes/manifests/kube-apiserver.yaml', JSON.stringify({ spec }), '600');
  const { log, files } = await backUpAsService(host);
  expect(files.split('\n')).toEqual(
    expect.arrayContaining(['etc/kubernetes/ssl/sa.key', 'etc/ssl/etcd/ssl/ca.key', 'etc/ssl/etcd/ssl/member.key']),
  );
  expect(log).not.toMatch(/lack|not stored/);
});

test('autobase: recover checks the binary behind a shell, and omits the leader key of Patroni', async () => {
  const inShell = (command: string): string => `/bin/bash -c "GOMAXPROCS=$(nproc) ${command}"`;
  const host = await addHost('autobase', inShell(BINARY));
  await startEtcd([host]);
  await host.sh(
    `etcdctl put /service/pg/config {}; etcdctl put /service/pg/initialize 7301234567890123456; etcdctl put /service/pg/leader pg1 --lease "$(etcdctl lease grant 900 | cut -d ' ' -f 2)"`,
  );
  await host.sh('etcd-warden backup --to /var/store');
  const source = ['--latest', '--from', '/var/store'];
  expect.soft(await recover(host, [...source, '--dry-run'])).toMatch(/omitting the leader key \/service\/pg\/leader/);

  await setCommand(host, inShell(`${BINARY} --no-such-flag`));
  expect(await recover(host, [...source, '--dry-run'], { code: 14 })).toContain(`which ${BINARY} does not know`);
  await setCommand(host, inShell('/opt/gone/etcd'));
  expect(await recover(host, source, { code: 14 })).toContain('cannot execute /opt/gone/etcd (ENOENT)');

  await setCommand(host, inShell(BINARY));
  expect(await recover(host, source)).toMatch(
    /omitted the leader key \/service\/pg\/leader.*etcdctl --endpoints=\S+ del \/service\/pg\/status/s,
  );
  expect((await host.sh('etcdctl get --prefix --keys-only /service/')).trim()).toBe(
    '/service/pg/config\n\n/service/pg/initialize\n\n/service/pg/status',
  );

  // A key that only starts with the leader key stays.
  await host.sh(
    `etcdctl put /service/pg/leaderboard 1; etcdctl put /service/pg/leader pg1 --lease "$(etcdctl lease grant 900 | cut -d ' ' -f 2)"`,
  );
  await host.sh('etcd-warden backup --to /var/store');
  const ofRunningMember = await recover(host, ['--from-data-dir', '/var/lib/etcd/default', '--dry-run']);
  expect(ofRunningMember).toContain('keeping the leader key /service/pg/leader');
  expect(ofRunningMember).toContain('Revisions continue');
  await recover(host, source);
  expect((await host.sh('etcdctl get --prefix --keys-only /service/pg/leader')).trim()).toBe('/service/pg/leaderboard');
});
