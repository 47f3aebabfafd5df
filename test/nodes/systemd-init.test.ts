// @programs debian-root ip
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { HOME } from '../support/nodes/shell.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilReady } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function addHost(name: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  onTestFinished(() => host.powerOff());
  await site.installProduct(host);
  return host;
}

/** The one-shot unit has the same hardening and drop-in as the daemon. */
async function backUpAsService(host: SystemdHost): Promise<string> {
  const { code } = await host.attempt('systemctl start etcd-warden-once; journalctl --sync');
  const journal = await host.journal('etcd-warden-once');
  expect(code, journal).toBe(0);
  return journal;
}

test('the service can write to a directory anywhere, whatever the umask', async () => {
  const host = await addHost('stores');
  await startEtcd([host]);
  // init installs the units of the npm package.
  await host.sh('rm /etc/systemd/system/etcd-warden*; install -d -m 700 /opt/closed');
  const stores = ['/srv/new/backups', `${HOME}/100% backups`, '/opt/closed/backups', '/var/tmp/backups'];
  const text = await host.sh(['sh', '-c', 'umask 077; etcd-warden init --yes "$@"', 'sh', ...stores.map((path) => `--to=${path}`)]);
  expect(text).toContain('probed etcd-warden.service in its sandbox');
  await host.sh(text.trim().split('\n').at(-1)!);
  await untilReady(host);
  await host.sh('touch /run/mark');
  await backUpAsService(host);
  for (const store of stores) expect(await host.sh(['find', store, '-name', '*.r[0-9]*.json', '-newer', '/run/mark']), store).not.toBe('');
});

test('on a share that squashes root, the hint of init works, and the service can write', async () => {
  const host = await addHost('squashed');
  await startEtcd([host]);
  // Without these capabilities, root is treated as an NFS server treats it.
  const squashed = 'setpriv --bounding-set -chown,-dac_override,-dac_read_search,-fowner etcd-warden init --yes --to /srv/share/etcd';
  await host.sh('useradd --system --user-group etcd-warden; install -d -o 4000 /srv/share');

  const { code, stderr } = await host.attempt(squashed);
  expect({ code, stderr }).toMatchObject({ code: 1, stderr: expect.stringContaining('root_squash') });
  await host.sh(/`([^`]+)`/.exec(stderr)![1]!);

  expect(await host.sh(squashed)).toContain('first');
  await host.sh('systemctl daemon-reload');
  expect(await backUpAsService(host)).toMatch(/backup:? +done/);
  await host.sh(squashed);
});

test('init refuses a store that would take over other files, or lies in the data directory', async () => {
  const host = await addHost('refusals');
  await startEtcd([host]);
  const init = (store: string): ReturnType<SystemdHost['attempt']> => host.attempt(['etcd-warden', 'init', '--yes', '--to', store]);
  expect(await init('/var/log')).toMatchObject({ code: 14, stderr: expect.stringContaining('/var/log is not empty') });
  expect(await init('/var/lib/etcd/default/backups')).toMatchObject({ code: 14, stderr: expect.stringContaining("inside etcd's data") });
  await host.sh(
    'systemd-run etcd --data-dir /var/lib/second --listen-peer-urls http://127.0.0.1:12380 --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379',
  );
  expect(await init('/srv/backups')).toMatchObject({ code: 2, stderr: expect.stringContaining('http://127.0.0.1:12379') });
  expect(await host.succeeds('test -e /etc/etcd-warden || grep etcd-warden /etc/passwd')).toBe(false);
});

test('at a terminal on a control plane, init prompts for the store, encryption and the files, which the service can read', async () => {
  const host = await addHost('control-plane');
  const command = [
    'etcd',
    '--name=control-plane',
    '--data-dir=/var/lib/etcd',
    '--listen-client-urls=http://127.0.0.1:2379',
    '--advertise-client-urls=http://127.0.0.1:2379',
  ];
  const container = { name: 'etcd', image: 'etcd', command, volumeMounts: [{ name: 'data', mountPath: '/var/lib/etcd' }] };
  const spec = { hostNetwork: true, containers: [container], volumes: [{ name: 'data', hostPath: { path: '/var/lib/etcd' } }] };
  await host.write(
    '/etc/kubernetes/manifests/etcd.yaml',
    JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'etcd' }, spec }),
    '600',
  );
  await host.write('/etc/kubernetes/pki/ca.key', 'the key of the CA', '600');
  for (const name of ['ca.crt', 'sa.key']) await host.write(`/etc/kubernetes/pki/${name}`, name, '600');
  await host.sh('rm /lib/systemd/system/etcd.service; systemctl daemon-reload');
  await host.start(command, '/var/log/etcd.log');
  const dialog = await host.sh(
    `
    until etcdctl endpoint health; do sleep 0.2; done
    await() { until grep -qs "$1" ${HOME}/dialog; do sleep 0.1; done; }
    respond() { await "$1"; echo "$2"; }
    { respond 'Store for' /srv/backups; respond 'Encrypt the' ''; respond 'Also back up' y; respond 'Set up this' y; await 'Start the service'; } |
      script --quiet --flush --return --command 'etcd-warden init' ${HOME}/dialog`,
    { timeoutMs: 120_000 },
  );
  expect(dialog).toMatch(/Keep these outside the cluster[^]*age-identity/);
  await host.sh('etcdctl put key value; systemctl daemon-reload');
  await backUpAsService(host);
  expect(await host.sh('etcd-warden export latest --files - | tar -xO --wildcards "*/ca.key"')).toBe('the key of the CA');
});

test('with only a recipient, drills are off, so that the daemon stays ready without the key', async () => {
  const host = await addHost('recipient');
  await startEtcd([host]);
  const { generateIdentity, identityToRecipient } = await import('age-encryption');
  const { warnings } = await initAndStart(host, ['--recipients', await identityToRecipient(await generateIdentity())]);
  expect(warnings).toContainEqual(expect.stringContaining('restore drills are off'));
  expect(await host.read('/etc/etcd-warden/config.yaml')).toContain('schedule: off');
});

test('a shortfall of the first backup is named, and the host is still set up', async () => {
  const host = await addHost('shortfall');
  await startEtcd([host]);
  await host.sh('mkfifo /srv/pipe');
  expect(await host.sh('etcd-warden init --yes --encrypt --backup-files /etc/hostname,/srv/pipe')).toContain(
    'NOT AS CONFIGURED: /srv/pipe',
  );
  expect(await host.attempt('etcd-warden backup')).toMatchObject({ code: 3 });
});

test('init --accept-cluster names the backup whose writes the rebuilt cluster lacks', async () => {
  const host = await addHost('rebuilt');
  await startEtcd([host]);
  await host.sh('for number in $(seq 20); do etcdctl put key-$number value; done');
  const { backup } = JSON.parse(await host.sh('etcd-warden init --yes --json --to /srv/backups'));
  await host.sh('systemctl stop etcd; rm -r /var/lib/etcd/default /etc/etcd-warden/config.yaml; systemctl start etcd');
  const { stderr } = await host.attempt('etcd-warden init --dry-run --accept-cluster --to /srv/backups');
  expect(stderr).toMatch(new RegExp(`^lost [^]*${backup.id}`, 'm'));
  const { loss } = JSON.parse(await host.sh('etcd-warden init --yes --json --accept-cluster --to /srv/backups'));
  expect(loss.verdict).toBe('lost');
});

test('on a hardened host, the service starts without user namespaces, and systemd has no state to move or to chown', async () => {
  const host = await addHost('hardened');
  await startEtcd([host]);
  // Each user namespace has its own limit, so this changes only the test hosts.
  const limit = '/proc/sys/user/max_user_namespaces';
  const before = await host.read(limit);
  onTestFinished(async () => void (await host.sh(`cat >${limit}`, { input: before })));
  await host.sh(`echo 0 >${limit}; etcd-warden backup --to /var/lib/etcd-warden/backups`);
  const imitateSelinux = 'mount -t tmpfs none /sys/fs; mkdir /sys/fs/selinux; touch /sys/fs/selinux/enforce';
  await host.sh(['unshare', '--mount', 'sh', '-ec', `${imitateSelinux}; etcd-warden init --yes`]);
  expect(await host.sh('readlink /var/lib/etcd-warden')).toBe('private/etcd-warden\n');
  // Each user has a separate cache of the catalog.
  expect(await host.sh('find /var/lib/private -mindepth 1 ! -user etcd-warden ! -name "catalog.*"')).toBe('');
  await host.sh('systemctl daemon-reload');
  await backUpAsService(host);
  // An earlier release wrote other comments, which do not keep init from running again.
  await host.sh("sed -i '/^#/d' /etc/etcd-warden/config.yaml; etcd-warden init --dry-run");
});
