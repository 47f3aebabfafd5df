// @programs debian-root ip etcd-3.6 versitygw
/** What the sandbox of the units hides from a backup, and how root learns of a failure in it. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { configurationText, encryptedValue, testKey } from '../support/kubernetes/encrypted-values.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const SECRET = '/registry/secrets/default/one';
const PLAIN = Buffer.from(JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'one', namespace: 'default' } }));
const KEY = testKey('aescbc', 'key1');
const KEYS = '/home/ops/keys/enc.yaml';
const KEY_MISSING = 'a restored API server would be unable to read some data';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function addHost(name: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  onTestFinished(() => host.powerOff());
  await site.installProduct(host);
  await startEtcd([host], { minor: '3.6' });
  return host;
}

/** Starts a process with the command line of an API server. systemd-api-server.test.ts has a real one. */
async function addApiServer(host: SystemdHost, path: string): Promise<string[]> {
  await host.write(KEYS, configurationText([{ resources: ['secrets'], keys: [KEY] }]), '600');
  await host.sh(['etcdctl', 'put', SECRET], { input: encryptedValue(KEY, SECRET, PLAIN) });
  const flags = ['--etcd-servers=http://127.0.0.1:2379', `--encryption-provider-config=${path}`];
  await host.start(['bash', '-c', 'exec -a kube-apiserver perl -e sleep -- "$@"', 'bash', ...flags], '/var/log/api.log');
  return flags;
}

function readPage(page: string): string {
  return readFileSync(new URL(`../../docs/${page}`, import.meta.url), 'utf8');
}

/** Returns the indented blocks of a section of the manual. */
function blocksOf(page: string, heading: string): string[] {
  const [, rest = ''] = readPage(page).split(`${heading}\n`);
  const [section = ''] = rest.split('\n#');
  return section.match(/(?:^ {4}.*\n)+/gm) ?? [];
}

function loseKey(host: SystemdHost): Promise<void> {
  return host.write(KEYS, configurationText([{ resources: ['secrets'], keys: [testKey('aescbc', 'key2')] }]), '600');
}

/** @returns the log of this run, also if it has failed */
async function runUnit(host: SystemdHost): Promise<string> {
  const unit = 'etcd-warden-once';
  const readLog = `journalctl --sync; journalctl --output=cat --cursor-file=/run/${unit}.cursor --unit=${unit}`;
  return host.sh(`systemctl daemon-reload; systemctl start ${unit} || true; ${readLog}`);
}

test('the timer tests the keys, a lost file costs no backup, and the advice for an older installation works', async () => {
  const host = await addHost('keys');
  await addApiServer(host, KEYS);
  await host.sh('etcd-warden init --yes --to /srv/backups');
  await loseKey(host);
  expect(await runUnit(host)).toContain(KEY_MISSING);

  await host.sh(['rm', KEYS]);
  const withoutFile = await runUnit(host);
  expect(withoutFile).toMatch(/backup:? +done/);
  expect(withoutFile).toContain('were not tested');

  await loseKey(host);
  await host.sh('rm /etc/systemd/system/*.d/keys.conf');
  const withOldUnits = await runUnit(host);
  expect(withOldUnits).toMatch(/backup:? +done/);
  const advised = withOldUnits.match(/\w+Credential=[^`]+/g) ?? [];
  await host.write('/etc/systemd/system/etcd-warden-once.service.d/override.conf', ['[Service]', ...advised].join('\n'));
  expect(await runUnit(host)).toContain(KEY_MISSING);
});

test('the keys are tested that a private pod manifest mounts under another path', async () => {
  const host = await addHost('mapped');
  const flags = await addApiServer(host, '/config/enc.yaml');
  const containers = [{ name: 'api', command: ['kube-apiserver', ...flags], volumeMounts: [{ name: 'keys', mountPath: '/config' }] }];
  const pod = { apiVersion: 'v1', kind: 'Pod', spec: { containers, volumes: [{ name: 'keys', hostPath: { path: '/home/ops/keys' } }] } };
  await host.write('/etc/kubernetes/manifests/kube-apiserver.yaml', JSON.stringify(pod), '600');
  await host.sh('etcd-warden init --yes --to /srv/backups');
  await loseKey(host);
  expect(await runUnit(host)).toContain(KEY_MISSING);
});

test('init gives the service no file that a process names, unless it is an encryption configuration', async () => {
  const host = await addHost('unrelated');
  await host.write('/etc/unrelated', 'private', '600');
  await addApiServer(host, '/etc/unrelated');
  expect(await host.sh('etcd-warden init --dry-run --json')).not.toContain(':/etc/unrelated');
});

test('the daemon stores the current host files wherever they lie, and reports one that it cannot follow', async () => {
  const host = await addHost('files');
  const rootHome = await host.sh('printf %s ~root');
  const followed = ['/home/ops/pki/b', '/var/tmp/pki/c', '/opt/closed/d', '/home/ops/v1/e'];
  const alone = [`${rootHome}/a`, `${rootHome}/.ssh/config`, '/tmp/f'];
  const others = ['/home/ops/moved', '/home/other/private', `${rootHome}/.ssh/key`];
  for (const path of [...followed, ...alone, ...others]) await host.write(path, 'old', '600');
  await host.sh(`chmod 700 /opt/closed /home/ops; mkdir ${rootHome}/links; ln -s /home/ops/v1/e ${rootHome}/links/e`);
  const configured = [...followed.with(3, `${rootHome}/links/e`), ...alone, '/home/ops/moved'].join(',');
  const schedule = ['--schedule=*/10 * * * * *', '--max-age=1h'];
  await initAndStart(host, ['--encrypt', '--to=/opt/closed/backups', `--backup-files=${configured}`, ...schedule]);
  await host.sh('systemctl start etcd-warden-once');
  expect(await host.sh('cat /opt/closed/backups/main/*.json')).not.toMatch(/file-unread|file-not-stored/);

  for (const path of [...followed, ...alone]) await host.sh(`printf new >${path}.new; mv ${path}.new ${path}`);
  await host.sh('mv /home/ops/moved /home/ops/moved.old; printf new >/home/ops/moved');
  for (const path of [...alone, '/home/ops/moved'])
    await untilSucceeds(host, `grep -q '${path} may be .* has replaced it' /opt/closed/backups/main/*.json`);
  await host.sh('etcd-warden export latest --files /srv/files');
  for (const path of followed) expect(await host.read(`/srv/files${path}`), path).toBe('new');
  const seenByDaemon = `/proc/${await host.property('etcd-warden', 'MainPID')}/root`;
  expect(await host.sh(`ls ${seenByDaemon}${rootHome}/.ssh`)).toBe('config\n');
  expect(await host.sh(`ls ${seenByDaemon}/home`)).toBe('ops\n');

  const status = await host.sh('etcd-warden status || true');
  expect(status).toMatch(/new content of .*\/home\/ops\/moved/s);
  expect(status).toContain('systemctl restart etcd-warden');
  expect(status).not.toMatch(/^protected/m);
  await host.sh('systemctl restart etcd-warden');
  await untilSucceeds(host, 'etcd-warden status | grep ^protected');
});

test('a symbolic link directly in a home directory is stored with the content of its target, and named as possibly stale', async () => {
  const host = await addHost('link');
  const rootHome = await host.sh('printf %s ~root');
  await host.write('/home/ops/v1/a', 'content', '600');
  await host.sh(`ln -s /home/ops/v1/a ${rootHome}/link; etcd-warden init --yes --encrypt --backup-files ${rootHome}/link`);
  expect(await runUnit(host)).toMatch(/\/root\/link .* may be stale/);
  expect(await host.sh('etcd-warden show latest --json')).not.toContain('files-stale');
  expect(await host.sh('etcd-warden export latest --files - | tar -xO root/link')).toBe('content');
});

test("root's status and doctor report that the service fails, although root's own backup works", async () => {
  const host = await addHost('failing');
  await host.sh('etcd-warden init --yes --to /srv/backups');
  const setDropIn = (line: string): Promise<void> =>
    host.write('/run/systemd/system/etcd-warden-once.service.d/test.conf', `[Service]\n${line}\n`);
  await setDropIn('ReadWritePaths=');
  await runUnit(host);
  await runUnit(host);
  await host.sh('etcd-warden backup');
  for (const command of ['status', 'doctor'])
    expect(await host.sh(['etcd-warden', command, '--json'])).toContain("the last 2 backup attempts of this host's service failed");

  await setDropIn('LoadCredential=gone:/no/such/file');
  await runUnit(host);
  expect(await host.sh('etcd-warden status')).toContain('etcd-warden-once.service, which takes the backups, has failed');

  await setDropIn('');
  await runUnit(host);
  expect(await host.sh('etcd-warden status --json')).not.toContain('backup-failed');
});

test('doctor warns of an added directory that the service cannot write, and the guides fix that for the daemon and a timer', async () => {
  const host = await addHost('added');
  await initAndStart(host, []);
  await host.sh(`mkdir /srv/offsite; sed -i 's|^stores:|&\\n  offsite: { type: local, path: /srv/offsite }|' /etc/etcd-warden/config.yaml`);
  expect(await host.attempt('etcd-warden config check --connect')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/warning.*offsite/s),
  });
  await runUnit(host);
  const doctor = 'etcd-warden doctor --json || true';
  expect(await host.sh(doctor)).toContain('store offsite lacks the newest backup');

  const [prepare = ''] = blocksOf('guides/stores.md', '## A directory');
  const override = '/etc/systemd/system/etcd-warden.service.d/override.conf';
  const edit = `printf '[Service]\\nReadWritePaths=/srv/offsite\\n' >${override}; systemctl daemon-reload`;
  await host.sh(prepare.replaceAll('/srv/backups', '/srv/offsite').replace(/systemctl edit .*/, edit));
  await untilSucceeds(host, 'ls /srv/offsite/main/*.json');
  expect(await host.sh('etcd-warden config check --connect 2>&1')).not.toMatch(/warning.*offsite/);
  await untilSucceeds(host, '! (etcd-warden doctor --json || true) | grep copies-missing');

  await host.write('/run/systemd/system/etcd-warden-once.timer.d/now.conf', '[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s\n');
  for (const block of blocksOf('reference/once.md', '### Switch from the daemon')) await host.sh(block);
  await untilSucceeds(host, 'journalctl -u etcd-warden-once | grep Finished');
  expect(await host.journal('etcd-warden-once')).toMatch(/backup:? +done.*offsite.*Finished/s);
  expect(await host.sh('etcd-warden status')).toContain('this host uses a timer instead');
});

test("with the steps of the manual, the timer writes its metrics, and leaves the collector's directory to its owner", async () => {
  const host = await addHost('metrics');
  const collector = '/var/lib/node_exporter/textfile';
  // The state directory starts out with a dynamic user.
  await host.sh(`etcd-warden init --yes; install -d -o daemon -g daemon -m 775 ${collector}`);
  await runUnit(host);

  const [prepare = '', check = ''] = blocksOf('guides/monitoring.md', '## Metrics without a daemon');
  const [dropIn = ''] = /^\[Service\]\n[^`]*--metrics-file[^`]*/m.exec(readPage('guides/monitoring.md')) ?? [];
  await host.sh(`umask 077\n${prepare}${prepare}`);
  for (const command of ['run --once', 'backup --prune']) {
    await host.write('/etc/systemd/system/etcd-warden-once.service.d/override.conf', dropIn.replace('run --once', command));
    await host.sh(`rm -f ${collector}/etcd-warden/*; systemctl daemon-reload`);
    expect(await host.sh(check)).toMatch(/^etcd_warden_run_exit_code\S* 0$/m);
    const collected = await host.sh(`setpriv --reuid=65534 --regid=65534 --clear-groups cat ${collector}/*.prom`);
    expect(collected).toContain('etcd_warden_backup_last_success');
  }
  expect(await host.sh(`stat -c '%U:%G %a' ${collector}`)).toBe('daemon:daemon 775\n');

  await host.sh(`rm -r ${collector}`);
  expect(await runUnit(host)).toMatch(/backup.*complete.*status=19/s);
});

test('a dynamic user that has neither a home directory nor an entry in the user database reaches a bucket', async () => {
  const host = await addHost('homeless');
  const { address, env } = await site.startS3();
  await host.sh(['etcd-warden', 'init', '--yes', '--to', address], { env });
  await host.write('/etc/nsswitch.conf', 'passwd: files\ngroup: files\nhosts: files\n');
  await host.write('/run/systemd/system/etcd-warden-once.service.d/test.conf', '[Service]\nUnsetEnvironment=HOME\n');
  expect(await runUnit(host)).toContain('Finished');
});
