// @programs debian-root ip versitygw
/** Root's shell and the service differ in their environment, their files and their credentials. Commands must close the gap, or name it. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const NETWORK = { HTTPS_PROXY: 'http://user:hidden@127.0.0.1:3128', NODE_EXTRA_CA_CERTS: '/etc/company-ca.pem' };
const RECEIVED = '/var/log/received';
/** A receiver, and a proxy that leads tunnels to it, and plain requests to the S3 server. */
const SERVERS = `
  const pem = fs.readFileSync('/etc/receiver.pem');
  https.createServer({ cert: pem, key: pem }, ({ url }, response) => response.end(void console.log(url))).listen(8443, '127.0.0.1');
  const forward = (request, response) => {
    const options = { method: request.method, headers: request.headers, path: request.url.replace(/^http:..[^/]*/, '') };
    request.pipe(http.request(process.argv[1], options, (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers))));
  };
  http.createServer(forward).listen(3128, '127.0.0.1').on('connect', (_, socket) => {
    socket.write('HTTP/1.1 200 OK\\r\\n\\r\\n');
    stream.pipeline(socket, net.connect(8443, '127.0.0.1'), socket, () => {});
  });`;

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function addHostBehindProxy(name: string, s3 = ''): Promise<SystemdHost> {
  const host = await site.addHost(name);
  await site.installProduct(host);
  await startEtcd([host], { tls: true });
  const ca = createCa();
  const { certificate, key } = ca.issue({ commonName: 'receiver', names: ['receiver.test'] });
  await host.write('/etc/receiver.pem', `${certificate}\n${key}`);
  await host.write(NETWORK.NODE_EXTRA_CA_CERTS, ca.certificate, '600');
  await host.start(['node', '-e', SERVERS, s3], RECEIVED);
  await host.sh(`echo '${host.address} receiver.test s3.test' >>/etc/hosts; systemctl set-environment AWS_EC2_METADATA_DISABLED=true`);
  await untilSucceeds(host, ': </dev/tcp/127.0.0.1/3128');
  return host;
}

describe('beside a running daemon', () => {
  const WEBHOOK = '/etc/credstore/etcd-warden.notify-webhook-url';
  let host: SystemdHost;

  beforeAll(async () => {
    host = await addHostBehindProxy('daemon');
    await host.write(WEBHOOK, 'https://receiver.test/first', '600');
    await host.write(
      '/etc/systemd/system/etcd-warden.service.d/own.conf',
      '[Service]\nRuntimeDirectory=own\nExecStopPost=+touch /run/hook\n',
    );
    await initAndStart(host, [], { env: NETWORK });
  });
  afterAll(() => host.powerOff());

  /** Runs a command while a unit has one more drop-in, which systemd has not loaded. */
  async function runWith(settings: string, command: string, unit = 'etcd-warden'): ReturnType<SystemdHost['attempt']> {
    const path = `/etc/systemd/system/${unit}.service.d/test.conf`;
    await host.write(path, `[Service]\n${settings}\n`);
    const result = await host.attempt(command);
    await host.sh(['rm', path]);
    expect(result.stdout + result.stderr).not.toContain('hidden');
    return result;
  }

  async function probesWith(settings: string, unit?: string): Promise<unknown[]> {
    const { code, stdout, stderr } = await runWith(settings, 'etcd-warden init --yes --json', unit);
    expect(code, stdout + stderr).toBe(0);
    return JSON.parse(stdout).probes;
  }

  test('the probe passes, notifies nobody, and leaves the service and the host as they were', async () => {
    const state = `systemctl show -p MainPID etcd-warden; stat -Lc %u /var/lib/etcd-warden /run/own; ls /run /run/systemd/system /run/credentials`;
    const before = await host.sh(state);
    expect(await probesWith('')).toEqual([{ unit: 'etcd-warden.service', outcome: 'ok', problems: [], isBroken: false }]);
    expect(await host.sh(state)).toBe(before);
    expect(before).not.toContain('hook');
    expect(await host.read(RECEIVED)).toBe('');
  });

  test.each([
    ['RestrictAddressFamilies=~AF_INET AF_INET6', 'problems', /, etcd: /],
    ['ReadOnlyPaths=/var/lib/private/etcd-warden/backups', 'problems', /, store .*read-only/],
    ['Environment=NODE_EXTRA_CA_CERTS=/etc/company-ca.pem', 'problems', /company-ca.pem, but .* no permission/],
    ['InaccessiblePaths=/etc/etcd-warden', 'problems', /will not start: .*config.yaml/],
    ['ReadWritePaths=/srv/missing', 'problems', /will not start: .*\/srv\/missing/],
    ['ReadWritePaths=/srv/missing\nExecStartPre=+mkdir /srv/missing', 'unchecked', /without its ExecStartPre=/],
    ['User=other', 'unchecked', /running as another user/],
  ])('init reports the effect of %s, and still succeeds', async (setting, outcome, problem) => {
    expect(await probesWith(setting)).toMatchObject([{ outcome, problems: expect.arrayContaining([expect.stringMatching(problem)]) }]);
    expect(await host.sh('systemctl list-units --all --plain --no-legend "probe-*"')).toBe('');
  });

  test('the service of an enabled timer is probed with its own drop-ins', async () => {
    await host.sh('systemctl enable etcd-warden-once.timer');
    const probes = await probesWith('UnsetEnvironment=HTTPS_PROXY', 'etcd-warden-once');
    await host.sh('systemctl disable etcd-warden-once.timer');
    expect(probes).toMatchObject([
      { outcome: 'ok' },
      { unit: 'etcd-warden-once.service', problems: [expect.stringContaining('receiver.test is unreachable')] },
    ]);
  });

  test('config check --connect repeats the probe, and fails if the service could not write', async () => {
    const result = await runWith('ReadOnlyPaths=/var/lib/private/etcd-warden/backups', 'etcd-warden config check --connect');
    expect(result).toMatchObject({ code: 1, stdout: expect.stringMatching(/: OK;[^]*inside etcd-warden.service, store/) });
  });

  test('notify test uses the proxy and the CA of the service', async () => {
    expect(await host.sh('etcd-warden notify test')).toBe('webhook: sent\n');
    expect(await host.read(RECEIVED)).toBe('/first\n');
  });

  test.each([
    ['UnsetEnvironment=HTTPS_PROXY', 'inside etcd-warden.service, receiver.test is unreachable'],
    ['InaccessiblePaths=/etc/etcd-warden', 'will not start'],
    ['Environment=NO_PROXY=example.org', 'lacks the current NO_PROXY'],
  ])('notify test fails if only the shell is up to date: %s', async (setting, reason) => {
    const result = await runWith(setting, `HTTPS_PROXY=${NETWORK.HTTPS_PROXY} etcd-warden notify test`);
    expect(result).toMatchObject({ code: 1, stdout: expect.stringContaining(reason) });
  });

  test('notify test fails until the daemon has loaded a new receiver', async () => {
    await host.write('/etc/slack-url', 'https://receiver.test/slack');
    await host.sh("echo 'notify: { slackUrlFile: /etc/slack-url }' >>/etc/etcd-warden/config.yaml");
    const result = await host.attempt('etcd-warden notify test');
    expect(result).toMatchObject({ code: 1, stdout: expect.stringMatching(/webhook: sent\nslack: .*has not loaded this receiver/) });
    await host.sh('systemctl reload etcd-warden');
    await untilSucceeds(host, 'etcd-warden notify test');
  });

  test('notify test and status name a credential that has changed since the start', async () => {
    await host.write(WEBHOOK, 'https://receiver.test/second', '600');
    const stale = expect.stringContaining(`earlier version of ${WEBHOOK}`);
    expect(await host.attempt('etcd-warden notify test')).toMatchObject({ code: 1, stdout: stale });
    expect(await host.attempt('etcd-warden status')).toMatchObject({ code: 0, stderr: stale });
    await host.sh('systemctl restart etcd-warden; etcd-warden notify test');
  });
});

test('commands of root reach the bucket through the proxy that init saved, unless they turn it off', async () => {
  const bucket = await site.startS3();
  const host = await addHostBehindProxy('bucket', bucket.env['AWS_ENDPOINT_URL']);
  const direct = { ...bucket.env, AWS_ENDPOINT_URL: 'http://s3.test:7070' };
  const env = { ...direct, http_proxy: 'http://127.0.0.1:3128' };
  expect(await host.sh(`etcd-warden init --yes --s3-retries 0 --to ${bucket.address}`, { env })).toContain(
    'it reaches etcd and the stores',
  );
  await host.sh('etcd-warden restore --latest --plan; etcd-warden run --once');
  await host.sh(`etcd-warden list --s3-retries 0 --from ${bucket.address}`, { env: direct });
  expect(await host.succeeds('HTTPS_PROXY= etcd-warden list')).toBe(false);
});
