// @programs debian-root etcd-3.6 ip
/** What `recover` checks on a host before it stops anything, and the layouts in which it must not fail afterwards. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import { BASE, type SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const DROP_IN = '/etc/systemd/system/etcd.service.d/fault.conf';
const FROM_STORE = ['--latest', '--from', '/var/store'];

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

/** A script that causes the fault, and one that removes it. */
type Fault = readonly [cause: string, remove: string];

function dropIn(...lines: string[]): Fault {
  return [`mkdir -p "$(dirname ${DROP_IN})"; printf '%s\\n' ${lines.map((line) => `'${line}'`).join(' ')} >${DROP_IN}`, `rm ${DROP_IN}`];
}

function setting(line: string): Fault {
  return [`echo '${line}' >>/etc/default/etcd`, `sed -i '$d' /etc/default/etcd`];
}

function inFstab(line: string): Fault {
  return [`echo '${line}' >/etc/fstab`, 'rm /etc/fstab'];
}

function both([cause, remove]: Fault, [more, removeMore]: Fault): Fault {
  return [`${cause}; ${more}`, `${removeMore}; ${remove}`];
}

async function withFault<T>(host: SystemdHost, [cause, remove]: Fault, work: () => Promise<T>): Promise<T> {
  await host.sh(`${cause}; systemctl daemon-reload`);
  try {
    return await work();
  } finally {
    await host.sh(`${remove}; systemctl daemon-reload`);
  }
}

describe('a running member', () => {
  const otherCa = createCa('another CA');
  let victim: Victim;
  let host: SystemdHost;
  let pid: string;

  beforeAll(async () => {
    victim = await startVictim(site, ['running'], '3.6');
    [host] = victim.hosts;
    await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
    await host.sh('etcd-warden backup --to /var/store');
    pid = await host.property('etcd', 'MainPID');
    const yesterday = new Date(Date.now() - 60_000);
    for (const [name, options] of Object.entries({ valid: {}, expired: { notAfter: yesterday } })) {
      const { certificate, key } = otherCa.issue({ commonName: name, names: ['elsewhere'], ...options });
      await host.write(`/etc/${name}.crt`, certificate);
      await host.write(`/etc/${name}.key`, key, '644');
    }
    await host.write('/etc/other-ca.crt', otherCa.certificate);
  });
  afterAll(() => host.powerOff());

  async function expectRefusal(args: readonly string[], text: string): Promise<void> {
    const { code, output } = await warden(host, ['recover', '--yes', ...args], { timeoutMs: 120_000 });
    expect(output).toContain(text);
    expect([code, await host.property('etcd', 'MainPID')]).toEqual([14, pid]);
  }

  const certificate = (prefix: string, name: string): Fault =>
    both(setting(`ETCD_${prefix}CERT_FILE=/etc/${name}.crt`), setting(`ETCD_${prefix}KEY_FILE=/etc/${name}.key`));
  const mountUnit = '/etc/systemd/system/var-lib-etcd.mount';
  const listen = `node -e "net.createServer().listen(2381)"`;

  test.each<[string, Fault, string]>([
    ['its unit is masked', ['systemctl mask etcd', 'systemctl unmask etcd'], 'etcd.service is masked'],
    ['a condition fails', dropIn('[Unit]', 'ConditionPathExists=/etc/%p.ready'), 'ConditionPathExists=/etc/etcd.ready fails'],
    ['an assertion fails', dropIn('[Unit]', 'AssertPathIsMountPoint=/var/lib/etcd'), 'AssertPathIsMountPoint=/var/lib/etcd fails'],
    ['its unit requires one that is gone', dropIn('[Unit]', 'Requires=gone.service'), 'requires gone.service'],
    ['its unit refuses a manual start', dropIn('[Unit]', 'RefuseManualStart=yes'), 'RefuseManualStart=yes'],
    ['its user is gone', dropIn('[Service]', 'User=gone'), 'no such user'],
    ['an environment file is missing', dropIn('[Service]', 'EnvironmentFile=/etc/gone'), '/etc/gone'],
    ['its working directory is missing', dropIn('[Service]', 'WorkingDirectory=/opt/gone'), 'WorkingDirectory=/opt/gone'],
    ['its unit may not write to the data', dropIn('[Service]', 'ProtectSystem=strict'), 'ReadWritePaths='],
    ['its binary is missing', ['mv /usr/bin/etcd /usr/bin/gone', 'mv /usr/bin/gone /usr/bin/etcd'], 'ExecStart=/usr/bin/etcd'],
    ['its binary lacks a flag', setting('DAEMON_ARGS=--enable-v2'), '--enable-v2, which /usr/bin/etcd does not know'],
    ['a flag is also an environment variable', setting('DAEMON_ARGS=--name=running'), 'both --name and ETCD_NAME'],
    ['the host lacks a listen address', setting('ETCD_LISTEN_METRICS_URLS=http://172.30.0.99:2381'), 'does not have that address'],
    [
      'another process has one of its ports',
      both(setting('ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2381'), [
        `systemd-run --unit=other /usr/local/bin/${listen}; until ss -ltn | grep -q :2381; do sleep 0.1; done`,
        'systemctl stop other',
      ]),
      '(node) listens there',
    ],
    // It stays readable: etcd lists its files every 30 seconds, and exits if it cannot.
    [
      'root owns the data directory',
      [`chmod 755 ${DATA}; chown root: ${DATA}`, `chown etcd: ${DATA}; chmod 700 ${DATA}`],
      `chown -R etcd: ${DATA}`,
    ],
    ['its user may not read the key', [`chown root: ${ETCD_PKI}/member.key`, `chown etcd: ${ETCD_PKI}/member.key`], 'may not read'],
    ['its peer certificate has expired', certificate('PEER_', 'expired'), '/etc/expired.crt expired at'],
    ['a key belongs to another certificate', setting('ETCD_PEER_KEY_FILE=/etc/valid.key'), 'does not match its private key'],
    ['its disk is in fstab, and not mounted', inFstab('/dev/vdb /var/lib/etcd/ ext4 nofail 0 0'), '/var/lib/etcd is not mounted'],
    [
      'its disk has a mount unit, and is not mounted',
      [
        `printf '[Mount]\\nWhat=/dev/vdb\\nWhere=/var/lib/etcd\\n[Install]\\nWantedBy=multi-user.target\\n' >${mountUnit}; systemctl enable ${mountUnit}`,
        `systemctl disable var-lib-etcd.mount; rm ${mountUnit}`,
      ],
      `although ${mountUnit} names it`,
    ],
    [
      'the source of its bind mount is not mounted',
      both(inFstab(`/dev/vdb /disk ext4 nofail\n/disk/etcd ${DATA} none bind,nofail`), [`mount --bind ${DATA} ${DATA}`, `umount ${DATA}`]),
      '/disk is not mounted',
    ],
    ['its disk is read-only', [`mount --bind ${DATA} ${DATA}; mount -o remount,bind,ro ${DATA}`, `umount ${DATA}`], 'is read-only'],
  ])('is not stopped if %s', (_, fault, text) => withFault(host, fault, () => expectRefusal(FROM_STORE, text)));

  const [ca, own] = [`${ETCD_PKI}/ca.crt`, ['--cert', `${ETCD_PKI}/member.crt`, '--key', `${ETCD_PKI}/member.key`]];
  const client = (name: string): string[] => ['--cacert', ca, '--cert', `/etc/${name}.crt`, '--key', `/etc/${name}.key`];

  test.each([
    ['has an expired certificate', client('expired'), '/etc/expired.crt has expired'],
    ['has a certificate of another CA', client('valid'), `/etc/valid.crt is not signed by ${ca}`],
    ['has no certificate', ['--cacert', ca], 'requires a client certificate'],
    ['trusts another CA', ['--cacert', '/etc/other-ca.crt', ...own], 'is not signed by /etc/other-ca.crt'],
    ['expects another name', ['--cacert', ca, ...own, '--tls-server-name', 'other'], 'does not name other'],
  ])('is not stopped if etcd-warden %s', (_, flags, text) => expectRefusal([...FROM_STORE, ...flags], text));

  test('is not stopped for a join if the others would reject its peer certificate', () =>
    withFault(host, certificate('PEER_', 'valid'), () => expectRefusal(['--join', '172.30.0.1'], 'other members would reject')));

  test('gets a warning if it would not return after a reboot', async () => {
    const fault = both(['systemctl disable etcd', 'systemctl enable etcd'], [`mount --bind ${DATA} ${DATA}`, `umount ${DATA}`]);
    const screen = await withFault(host, fault, () => recover(host, [...FROM_STORE, '--dry-run']));
    expect(screen).toContain('etcd.service does not start after a reboot');
    expect(screen).toContain(`nothing mounts ${DATA} after a reboot`);
  });

  test('is recovered if only a group may read its key, its conditions hold, and it has hit its start limit', async () => {
    const [limit] = dropIn(
      '[Unit]',
      'ConditionPathExists=/etc',
      'StartLimitBurst=1',
      'StartLimitIntervalSec=1h',
      '[Service]',
      'SupplementaryGroups=adm',
    );
    await host.sh(`${limit}; chown root:adm ${ETCD_PKI}/member.key; chmod 640 ${ETCD_PKI}/member.key; systemctl daemon-reload`);
    await host.sh('while systemctl restart etcd; do :; done');
    expect(await host.property('etcd', 'Result')).toBe('start-limit-hit');
    expect(await recover(host, FROM_STORE)).not.toContain('after a reboot');
    expect(await victim.read(host, 'key')).toBe('saved');
  });

  test('is not stopped if its data needs a user, and etcd takes none from the certificate', async () => {
    const users = ['root', host.name].flatMap((user) => [`user add ${user} --no-password`, `user grant-role ${user} root`]);
    for (const args of [...users, 'auth enable', 'snapshot save /var/tmp/auth.db']) await victim.etcd.etcdctl(host, ...args.split(' '));
    await host.sh(`${setting('ETCD_CLIENT_CERT_AUTH=false')[0]}; systemctl reset-failed etcd; systemctl restart etcd`);
    await expect(victim.read(host, 'key')).rejects.toThrow('user name is empty');
    pid = await host.property('etcd', 'MainPID');
    await expectRefusal(['/var/tmp/auth.db'], 'without client-cert-auth');
    await expectRefusal(['--join', '172.30.0.1'], 'without client-cert-auth');
  });
});

describe("etcd as Debian installs it, with etcd's default URLs", () => {
  let host: SystemdHost;

  beforeAll(async () => {
    host = await addHostWithProduct(site, 'stock');
    await host.sh('systemctl start etcd; etcdctl put key saved; etcd-warden backup --to /var/store; etcdctl put key accident');
  });
  afterAll(() => host.powerOff());

  test('goes back to a backup, and keeps its default URLs', async () => {
    expect(await recover(host, FROM_STORE)).not.toContain('v2 API');
    expect(await host.sh('etcdctl get --print-value-only key')).toBe('saved\n');
    expect(await host.sh('cat /etc/default/etcd /etc/systemd/system/etcd.service.d/* || true')).not.toContain('CLIENT_URLS');
  });

  test('is not given the data of a later release than its binary', async () => {
    await host.sh('systemctl stop etcd');
    const [newer] = (await startVictim(site, ['newer'], '3.6')).hosts;
    await newer.sh('etcd-warden backup --to /var/store; etcd-warden export latest /var/tmp/newer.db --from /var/store');
    await host.write('/var/tmp/newer.64', await newer.sh('base64 /var/tmp/newer.db'));
    await newer.powerOff();
    await host.sh('base64 -d /var/tmp/newer.64 >/var/tmp/newer.db');
    expect(await recover(host, ['/var/tmp/newer.db'], { code: 14 })).toContain('etcd 3.4 is older');
  });

  test.each([
    ['in the WAL', 'ETCD_ENABLE_V2=true', 'true'],
    ['only in a .snap file', 'ETCD_ENABLE_V2=true\nETCD_SNAPSHOT_COUNT=1', `rm -r ${DATA}/member/wal`],
  ])('is told that v2 data %s is lost', async (_, settings, damage) => {
    const put = 'curl --fail -X PUT localhost:2379/v2/keys/service/config -d value=x';
    await host.sh(`echo '${settings}' >>/etc/default/etcd; systemctl start etcd; ${put}; ${put}; ${put}; systemctl stop etcd; ${damage}`);
    const screen = await recover(host, ['--dry-run', '--latest', '--from', '/var/store']);
    expect(screen).toContain('ALL DATA OF THE v2 API');
  });

  test.each<[string, Fault, string, number]>([
    ['holds only one WAL file', ['mount -t tmpfs -o size=100m wal /var/wal; chown etcd: /var/wal', 'umount /var/wal'], 'needs 122', 1],
    ['is not mounted', inFstab('/dev/vdc /var/wal ext4 noauto'), '/var/wal is not mounted', 14],
  ])('is not rebuilt if the disk of a separate WAL %s', async (_, fault, text, code) => {
    await host.sh('mkdir -p /var/wal');
    const refusal = await withFault(host, both(fault, setting('ETCD_WAL_DIR=/var/wal/log')), () => recover(host, FROM_STORE, { code }));
    expect(refusal).toContain(text);
  });

  test('is not rebuilt behind a symlink to a disk that is not mounted', async () => {
    const link: Fault = [`systemctl stop etcd; mv ${DATA} /var/away; ln -s /disk/etcd ${DATA}`, `rm ${DATA}; mv /var/away ${DATA}`];
    const refusal = await withFault(host, both(link, inFstab('/dev/vdb /disk ext4 nofail')), () => recover(host, FROM_STORE, { code: 14 }));
    expect(refusal).toContain('/disk is not mounted');
  });
});

describe('a member in a cluster with a quorum', () => {
  let victim: Victim;
  let host: SystemdHost;

  beforeAll(async () => {
    victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
    [, , host] = victim.hosts;
    await host.sh(`${dropIn('[Service]', `WorkingDirectory=${DATA}`, 'Restart=always', 'RestartSec=15')[0]}; systemctl daemon-reload`);
    await host.sh('systemctl stop etcd; rm -r /var/lib/etcd');
  });

  test('is not removed if its user could not create a new WAL', async () => {
    const fault = both(['mkdir -p /var/wal/log; chown etcd: /var/wal/log', 'rm -r /var/wal'], setting('ETCD_WAL_DIR=/var/wal/log'));
    expect(await withFault(host, fault, () => recover(host, [], { code: 14 }))).toContain('may not write to /var/wal');
    expect(await victim.listVoters(victim.hosts[0])).toEqual(['m1', 'm2', 'm3']);
  });

  test('is not removed if its binary is too old to join', async () => {
    const old: Fault = [`cp -P /usr/bin/etcd /usr/bin/newer; ln -sf ${BASE}/usr/bin/etcd /usr/bin/etcd`, 'mv /usr/bin/newer /usr/bin/etcd'];
    expect(await withFault(host, old, () => recover(host, [], { code: 14 }))).toContain('cannot join a cluster of etcd 3.6');
  });

  test('is repaired although its working directory was deleted, together with the parent', async () => {
    await recover(host, ['--timeout', '2m']);
    expect(await victim.listVoters(host)).toEqual(['m1', 'm2', 'm3']);
  });
});
