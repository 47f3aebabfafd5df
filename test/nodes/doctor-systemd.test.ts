// @programs debian-root etcd-3.5 etcd-3.6 ip
/** Breaks one member of three in many ways. No command has a flag. Each test leaves the cluster healthy for the next. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { type Breakage, breakAndFollow, breakTwiceAndFollow, type Fault } from '../support/advice/on-nodes.ts';
import { createCa } from '../support/network/certificates.ts';
import { dropPort, reopenPort } from '../support/nodes/host.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { HOME } from '../support/nodes/shell.ts';
import { until } from '../support/processes.ts';

const DATA = '/var/lib/etcd/default';
const SETTINGS = '/etc/default/etcd';
const DROP_IN = '/etc/systemd/system/etcd.service.d/test.conf';

let site: Site;
let victim: Victim;
let [m1, m2, m3] = [] as unknown as [SystemdHost, SystemdHost, SystemdHost];

beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  [m1, m2, m3] = victim.hosts;
  await site.network.copyIn(program('etcd', '3.5'), `${SHARED}/etcd-3.5/etcd`);
  await victim.etcd.etcdctl(m1, 'put', '/kept', 'yes');
});
afterAll(() => site.stop());

const START = 'systemctl reset-failed etcd; systemctl start --no-block etcd; sleep 3';
/** Changes something while etcd is stopped, and tries a start. */
const restartAfter = (script: string): string => `systemctl stop etcd\n${script}\n${START}`;
const dropIn = (...lines: readonly string[]): string =>
  `mkdir -p $(dirname ${DROP_IN}); printf '%s\\n' ${lines.map((line) => `'${line}'`).join(' ')} >${DROP_IN}; systemctl daemon-reload`;
const withFlag = (flag: string): string => restartAfter(dropIn('[Service]', 'ExecStart=', `ExecStart=/usr/bin/etcd ${flag}`));
const withVariable = (line: string): string => restartAfter(`echo ${line} >>${SETTINGS}`);
const UNTIL_EXITED = "timeout 60 sh -c 'while systemctl is-active etcd; do sleep 0.2; done'";
const REMOVE_LAST_SETTING = `sed -i '$d' ${SETTINGS}`;
const inBackground = (line: string): string => `systemd-run --unit=other ${line}; sleep 1`;

async function replaceCertificate(validity: { notBefore?: Date; notAfter?: Date }): Promise<void> {
  const { certificate, key } = createCa().issue({ commonName: 'm1', names: [m1.address, '127.0.0.1'], ...validity });
  await m1.write('/etc/etcd/peer.crt', certificate);
  await m1.write('/etc/etcd/peer.key', key);
  await m1.sh(withVariable('-e "ETCD_PEER_CERT_FILE=/etc/etcd/peer.crt\\nETCD_PEER_KEY_FILE=/etc/etcd/peer.key"'));
}
const RESTORE_CERTIFICATE = `cp ${ETCD_PKI}/member.crt /etc/etcd/peer.crt; cp ${ETCD_PKI}/member.key /etc/etcd/peer.key`;

const BREAKAGES: readonly Breakage[] = [
  { name: 'is stopped', code: 'etcd-stopped', says: /etcd.service is stopped/, make: 'systemctl stop etcd' },
  { name: 'is disabled', code: 'unit-disabled', says: /does not start at boot/, make: 'systemctl disable --now etcd' },
  { name: 'is masked', code: 'unit-masked', says: /etcd.service is masked/, make: 'systemctl mask --now etcd' },
  { name: 'is suspended', code: 'etcd-unresponsive', says: /suspended/, make: 'systemctl kill --signal=STOP etcd' },
  {
    name: 'was killed',
    code: 'crashed',
    says: /KILL/,
    make: `${dropIn('[Service]', 'Restart=no')}; systemctl kill --signal=KILL etcd; sleep 1`,
  },
  {
    name: 'has too little memory',
    code: 'out-of-memory',
    says: /memory/,
    make: restartAfter(dropIn('[Service]', 'LimitAS=4G')),
    manual: [/memory limit/, `rm ${DROP_IN}; systemctl daemon-reload`],
  },
  {
    name: 'lacks an environment file',
    code: 'unit-blocked',
    says: /EnvironmentFile=\/etc\/etcd\/more.env, which does not exist/,
    make: restartAfter(dropIn('[Service]', 'EnvironmentFile=/etc/etcd/more.env')),
    manual: [/put it back/, 'touch /etc/etcd/more.env'],
  },
  {
    name: 'has a flag that no longer exists, and keeps restarting',
    code: 'settings-invalid',
    says: /--enable-v2/,
    make: restartAfter(dropIn('[Service]', 'Restart=always', 'RestartSec=1', 'ExecStart=', 'ExecStart=/usr/bin/etcd --enable-v2')),
    manual: [/remove or rename that flag/, `rm ${DROP_IN}`],
  },
  {
    name: 'has a setting both as a flag and as a variable',
    code: 'settings-invalid',
    says: /both --name and ETCD_NAME/,
    make: withFlag('--name=m1'),
    manual: [/remove one of them/, `rm ${DROP_IN}`],
  },
  {
    name: 'has an invalid value',
    code: 'settings-invalid',
    says: /election-timeout/,
    make: withVariable('ETCD_ELECTION_TIMEOUT=10'),
    manual: [/correct the setting/, REMOVE_LAST_SETTING],
  },
  {
    name: 'would start as a new cluster',
    code: 'force-new-cluster-set',
    says: /force-new-cluster/,
    make: `systemctl stop etcd; echo ETCD_FORCE_NEW_CLUSTER=true >>${SETTINGS}`,
    manual: [/remove force-new-cluster/, REMOVE_LAST_SETTING],
  },
  {
    name: 'listens on an address that the host lacks',
    code: 'address-missing',
    says: /172.30.0.99/,
    make: withVariable('ETCD_LISTEN_PEER_URLS=https://172.30.0.99:2380'),
    manual: [/correct the URLs/, REMOVE_LAST_SETTING],
  },
  {
    name: 'has lost its port to another process',
    code: 'port-taken',
    says: /process \d+ \(node\) listens there/,
    make: restartAfter(inBackground(`/usr/local/bin/node -e "require('net').createServer().listen(2379, '127.0.0.1')"`)),
    manual: [/stop that process/, 'systemctl stop other'],
  },
  {
    name: 'has a binary that is older than its data',
    code: 'binary-too-old',
    says: /starts etcd 3\.5\.\d+, but its data is from etcd 3\.6/,
    make: restartAfter(`ln -sf ${SHARED}/etcd-3.5/etcd /usr/bin/etcd`),
    manual: [/install etcd 3.6/, `ln -sf ${SHARED}/etcd-3.6/etcd /usr/bin/etcd`],
  },
  {
    name: 'lacks its private key',
    code: 'tls-file-unusable',
    says: /member.key, which does not exist/,
    make: restartAfter(`mv ${ETCD_PKI}/member.key ${HOME}/`),
    manual: [/put the file back/, `mv ${HOME}/member.key ${ETCD_PKI}/`],
  },
  {
    name: 'has a peer certificate from another CA',
    code: 'peer-tls-failed',
    says: /peer.crt: no CA/,
    make: () => replaceCertificate({}),
    manual: [/renew/, RESTORE_CERTIFICATE],
  },
  {
    name: 'has an expired peer certificate',
    code: 'certificate-expired',
    says: /peer.crt expired/,
    make: () => replaceCertificate({ notBefore: new Date(Date.now() - 2 * 86_400_000), notAfter: new Date(Date.now() - 86_400_000) }),
    manual: [/renew/, RESTORE_CERTIFICATE],
  },
  { name: 'has data that belongs to root', code: 'permission-denied', says: /may not write/, make: restartAfter(`chown -R root: ${DATA}`) },
  {
    name: 'has a database that another process has locked',
    code: 'data-locked',
    says: /process \d+ \(flock\)/,
    make: restartAfter(inBackground(`flock ${DATA}/member/snap/db sleep 600`)),
    manual: [/stop process \d+/, 'systemctl stop other'],
  },
  {
    name: 'has a read-only disk',
    code: 'disk-read-only',
    says: /is read-only/,
    make: restartAfter(`mount --bind -o ro ${DATA} ${DATA}`),
    manual: [/remount/, `umount ${DATA}`],
  },
  {
    name: 'has a full disk',
    code: 'disk-full',
    says: /has 0 B free/,
    async make() {
      await m1.sh(
        restartAfter(`
      mv ${DATA} /var/data; mkdir ${DATA}; mount -t tmpfs -o size=200m tmpfs ${DATA}; cp -a /var/data/. ${DATA}; rm -r /var/data
      cat /dev/zero >${DATA}/junk || true`),
      );
      // etcd runs until it needs a new block. Its files may have room for megabytes, and it may delete old ones.
      const fillAndCheck = `cat /dev/zero >>${DATA}/junk || systemctl is-active etcd`;
      for (let key = 0; key < 250 && (await m1.succeeds(fillAndCheck)); key++)
        await victim.etcd.etcdctl(m2, 'put', `/large/${key}`, 'x'.repeat(100_000));
      await m1.sh(UNTIL_EXITED);
    },
    manual: [/free up space/, `systemctl stop etcd; rm ${DATA}/junk; cp -a ${DATA} /var/data; umount ${DATA}; mv -T /var/data ${DATA}`],
  },
  {
    name: 'has a damaged database',
    code: 'database-damaged',
    says: /database|bbolt/,
    make: restartAfter(`dd if=/dev/urandom of=${DATA}/member/snap/db bs=4096 count=4 conv=notrunc`),
    isGone: true,
  },
  {
    name: 'has a damaged WAL',
    code: 'wal-damaged',
    says: /WAL/,
    // Only a value is changed. etcd can take a damaged length for a torn write, and then truncates the log instead.
    async make() {
      for (const value of ['intact-value', 'later']) await victim.etcd.etcdctl(m1, 'put', '/marker', value);
      await m1.sh(restartAfter(`LC_ALL=C sed -i s/intact-value/broken-value/ ${DATA}/member/wal/*.wal`));
    },
    isGone: true,
  },
  {
    name: 'has a zeroed WAL',
    code: 'wal-damaged',
    says: /\.wal is empty or zeroed/,
    make: restartAfter(`for size in 0 64000000; do truncate -s $size ${DATA}/member/wal/*.wal; done`),
    isGone: true,
  },
  {
    name: 'is behind a firewall that drops the peer port',
    code: 'peer-port-unreachable',
    says: /cannot reach the peer port of m2 \(\S+:2380\), m3/,
    make: () => dropPort(m1, 2380),
    manual: [/open the peer port 2380/, () => reopenPort(m1, 2380)],
  },
  { name: 'has lost its data', code: 'data-missing', says: /has no data/, make: `systemctl stop etcd; rm -r ${DATA}/member`, isGone: true },
  {
    name: 'was removed from the cluster',
    code: 'member-was-removed',
    says: /removed/,
    async make() {
      const id = /^(\w+), started, m1,/m.exec(await victim.etcd.etcdctl(m2, 'member', 'list'))![1]!;
      await m2.sh('sleep 6');
      await victim.etcd.etcdctl(m2, 'member', 'remove', id);
      await m1.sh(UNTIL_EXITED);
    },
    isGone: true,
  },
  {
    name: 'has a disk that is not mounted',
    code: 'disk-not-mounted',
    says: /\/var\/lib\/etcd is not mounted/,
    make: `systemctl stop etcd; mv /var/lib/etcd /var/disk; install -d -o etcd -g etcd /var/lib/etcd
      echo '/var/disk /var/lib/etcd none bind,nofail 0 0' >>/etc/fstab`,
  },
  {
    name: 'waits for peers that are stopped',
    transcript: 'doctor-waiting',
    code: 'waiting-for-peers',
    says: /runs, and waits for m2, m3/,
    async make() {
      await Promise.all([m2, m3].map((host) => host.sh('systemctl stop etcd')));
      await m1.sh(restartAfter(''));
    },
  },
  {
    name: 'waits for hosts that are off',
    code: 'waiting-for-peers',
    says: /runs, and waits for m2, m3/,
    async make() {
      await Promise.all([m2, m3].map((host) => host.powerOff()));
      await m1.sh(restartAfter(''));
    },
    manual: [/power on m2, m3/, () => Promise.all([m2.boot(), m3.boot()])],
    isGone: true,
  },
  {
    name: 'has missed a recovery',
    code: 'member-superseded',
    says: /was recovered on m2/,
    async make() {
      await Promise.all([m1, m3].map((host) => host.sh('systemctl stop etcd')));
      await recover(m2, ['--lost', 'm1,m3']);
      await recover(m3, ['--join', m2.address]);
    },
    isGone: true,
  },
];

async function isHealthy(): Promise<boolean> {
  const values = await Promise.all([m1, m2, m3].map((host) => victim.read(host, '/kept').catch(() => '')));
  return values.every((value) => value === 'yes') && (await victim.listVoters(m1)).length === 3;
}

test('a user without root is told what could not be seen', async () => {
  await m1.sh(restartAfter(`chown -R root: ${DATA}`));
  const { stdout } = await m1.attempt('setpriv --reuid=65534 --regid=65534 --clear-groups etcd-warden doctor');
  expect(stdout.split('\n')[1]).toContain('cause: etcd.service is not running');
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain('this user cannot read the data directory or log of etcd.service');
  await m1.sh(`chown -R etcd: ${DATA}; ${START}`);
});

test('a pod names no cause, because it cannot see whether etcd runs', async () => {
  await m1.sh('systemctl stop etcd');
  const { output } = await warden(m1, ['doctor'], { env: { KUBERNETES_SERVICE_HOST: '127.0.0.1' } });
  expect(output).toContain("unknown host: this pod cannot see the node's processes");
  await m1.sh(START);
});

test('with the endpoints of all members, the cause still comes first, and the examination changes nothing', async () => {
  const list = `find ${DATA} -printf '%p %s %T@ %C@\\n'`;
  const before = await m1.sh(`systemctl stop etcd; ${list}`);
  const endpoints = [m1, m2, m3].map((host) => victim.etcd.clientUrl(host)).join();
  const tls = [`--cacert=${ETCD_PKI}/ca.crt`, `--cert=${ETCD_PKI}/member.crt`, `--key=${ETCD_PKI}/member.key`];
  for (const command of ['doctor', 'status']) {
    const { stdout } = await warden(m1, [command, '--endpoints', endpoints, ...tls]);
    expect(stdout.split('\n')[1]).toContain('cause: etcd.service is stopped');
    expect(stdout.match(/systemctl start/g)).toHaveLength(1);
  }
  expect(await m1.sh(list)).toBe(before);
  await m1.sh(START);
});

const members = () => ({ hosts: [m1, m2, m3] as const, isHealthy, settleMs: 30_000 });

const PEER_OFF: Fault = { name: 'has a peer whose host is off', make: () => m3.powerOff(), manual: [/power on m3/, () => m3.boot()] };
/** For two election timeouts after it has lost its quorum, m2 still reports a leader. No operator is that quick. */
const QUORUM_LOSS_SEEN: Fault = {
  name: 'has a peer that has noticed the loss of the quorum',
  async make() {
    const hasNoLeader = async (): Promise<boolean> => (await victim.etcd.etcdctl(m2, 'endpoint', 'status')).includes('no leader');
    await until(hasNoLeader, 'm2 still reports a leader');
  },
};
const PAIRS = [
  ['has data that belongs to root', 'lacks its private key'],
  ['has an invalid value', 'is disabled'],
  ['has a zeroed WAL', 'is behind a firewall that drops the peer port'],
  ['has a damaged database', 'listens on an address that the host lacks'],
  ['has a peer whose host is off', 'has lost its data'],
  ['has a peer whose host is off', 'is behind a firewall that drops the peer port'],
] as const;

test.for(PAIRS)('two faults: a member that %s, and %s', (names) => {
  const pair = names.map((name) => [PEER_OFF, ...BREAKAGES].find((each) => each.name === name)!);
  return breakTwiceAndFollow(pair.includes(PEER_OFF) ? [...pair, QUORUM_LOSS_SEEN] : pair, members());
});

for (const breakage of BREAKAGES) test(`a member that ${breakage.name}`, () => breakAndFollow(breakage, members()));
