// @programs debian-root etcd-3.6 ip versitygw
/** Each group has its own cluster, and each of its tests continues the one before. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Host, partition } from '../support/nodes/host.ts';
import { recover, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Bucket, type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

const DATA = '/var/lib/etcd/default';

let site: Site;
let bucket: Bucket;
beforeAll(async () => {
  site = await startSite();
  bucket = await site.startS3();
});
afterAll(() => site.stop());

let victim: Victim;
let [a, b, c, d, e] = [] as unknown as Victim['hosts'];
let store: string;

function useVictim(names: readonly string[], minor?: '3.6'): void {
  beforeAll(async () => {
    victim = await startVictim(site, names, minor);
    [a, b, c, d, e] = victim.hosts;
    store = `${bucket.address}-${a.name}`;
  });
  afterAll(async () => void (await Promise.all((await Host.poweredOn(site.network)).map((host) => host.powerOff()))));
}

const from = (): string[] => ['--from', store];
const put = (host: SystemdHost, value: string): Promise<string> => victim.etcd.etcdctl(host, 'put', 'key', value);
const backUp = async (host: SystemdHost, ...flags: string[]): Promise<string> =>
  JSON.parse(await host.sh(['etcd-warden', 'backup', '--json', '--to', store, ...flags], bucket)).id;
const findingsOn = async (host: SystemdHost): Promise<string> => (await warden(host, ['doctor', '--json'], bucket)).stdout;

describe('two of three hosts are gone', () => {
  useVictim(['etcd-1', 'etcd-2', 'etcd-3'], '3.6');
  const transcript = 'systemd-two-lost';
  let acknowledged: string[];

  test('a healthy cluster is left alone', async () => {
    await initAndStart(a, ['--to', store], bucket);
    expect(await recover(a, [], { transcript: 'systemd-healthy' })).toContain('nothing is broken');
  });

  test('recover refuses until both are declared lost, even with --yes', async () => {
    const writer = await victim.startWriter(a);
    await writer.waitFor(10);
    // The member of the first host then has every acknowledged write.
    await c.powerOff();
    await writer.waitFor(10);
    await b.powerOff();
    acknowledged = await writer.stop();
    expect(await recover(a, [], { code: 14, transcript })).toContain('add --lost etcd-2,etcd-3');
    expect(await recover(a, ['--lost', 'etcd-2'], { code: 14 })).toContain('etcd-3 is not declared lost');
    expect(await a.property('etcd', 'ActiveState')).toBe('active');
  });

  test('the survivor becomes a cluster with every acknowledged write, a backup, and the command for each host', async () => {
    const output = await recover(a, ['--lost', 'ETCD-2, etcd-3'], { transcript });
    expect(output).toContain(`on etcd-2 (${b.address}), etcd-3 (${c.address})`);
    expect(output).toContain(`etcd-warden recover --join ${a.address}`);
    expect(output).toContain('took backup');
    expect(await victim.readWrites(a)).toEqual(expect.arrayContaining(acknowledged));
    expect(await victim.listVoters(a)).toEqual(['etcd-1']);
    expect(await a.read('/etc/default/etcd')).toContain('ETCD_INITIAL_CLUSTER_STATE=existing');
    expect(await findingsOn(a)).toContain('fewer-voters');
  });

  test('when the old hosts return, both sides advise --join, and recover refuses there', async () => {
    await Promise.all([b.boot(), c.boot()]);
    await untilSucceeds(b, 'systemctl is-active etcd');
    await put(b, 'written to the old cluster');
    for (const host of [a, b]) expect(await findingsOn(host)).toContain('recover --join');
    expect(await recover(b, [], { code: 14 })).toContain(`recover --join ${a.address}`);
  });

  test('both join at once, and say what only the old data has', async () => {
    const outputs = await Promise.all([b, c].map((host) => recover(host, ['--join', a.address], { transcript: 'systemd-join' })));
    expect(outputs[0]).toContain('has writes that the recovered data lacks');
    expect(await victim.listVoters(c)).toEqual(['etcd-1', 'etcd-2', 'etcd-3']);
    expect(await victim.readWrites(c)).toEqual(expect.arrayContaining(acknowledged));
    expect(await victim.read(b, 'key')).toBe('');
  });

  test('repeating --join leaves the member running', async () => {
    const pid = await b.property('etcd', 'MainPID');
    expect(await recover(b, ['--join', 'etcd-1'])).toContain('has already joined');
    expect(await b.property('etcd', 'MainPID')).toBe(pid);
  });

  test('with a quorum, recover repairs a member whose database is damaged', async () => {
    await b.sh(`systemctl stop etcd; head -c 65536 /dev/urandom >${DATA}/member/snap/db; ! systemctl start etcd`);
    expect(await recover(b, [], { transcript: 'systemd-repair' })).toContain('etcd-2 was replaced');
    expect(await victim.readWrites(b)).toEqual(expect.arrayContaining(acknowledged));
  });
});

describe('going back in time on healthy hosts', () => {
  useVictim(['m1', 'm2', 'm3'], '3.6');
  let settings: string;
  let firstId: string;

  test('a dry run shows what is lost, and changes nothing', async () => {
    await put(a, 'good');
    await backUp(a);
    await put(a, 'accident');
    settings = await a.read('/etc/default/etcd');
    const output = await recover(a, ['--latest', '--dry-run', ...from()], bucket);
    expect(output).toContain('would revert 1 key');
    expect(output).toMatch(/recover cannot stop them.*Revisions jump ahead by 1\d{9}/);
    expect(await a.succeeds('test -e /var/lib/etcd-warden-recover')).toBe(false);
  });

  test('recover waits for the other members, and all three have the old state', async () => {
    const options = { ...bucket, transcript: 'systemd-back-in-time' };
    expect(await recover(a, ['--latest', '--timeout', '2s', ...from()], { ...bucket, code: 1 })).toContain('m2, m3 did not stop');
    expect(await victim.read(a, 'key')).toBe('accident');
    const first = recover(a, ['--latest', '--json', ...from()], bucket);
    const joins = await Promise.all([b, c].map((host) => recover(host, ['--join', a.address], options)));
    firstId = JSON.parse(await first).clusterId;
    expect(joins[0]).toContain('--survivor name=m2');
    for (const host of [a, b, c]) expect(await victim.read(host, 'key')).toBe('good');
  });

  test('--undo names the order of hosts, and never lets two clusters have a quorum', async () => {
    const options = { ...bucket, transcript: 'systemd-undo' };
    await victim.etcd.etcdctl(a, 'put', 'later', 'x');
    expect(await recover(a, ['--undo'], { ...options, code: 14 })).toMatch(/on m2 .* then on m3 .* last on this host/);
    const withoutFlag = (host: Host, ...args: string[]) => warden(host, ['recover', '--yes', '--undo', ...args], options);
    const wayBack = expect.stringContaining(`recover --from-data-dir ${DATA}.replaced-`) as string;
    expect(await withoutFlag(b)).toMatchObject({ code: 14, output: wayBack });
    await recover(b, ['--undo'], options);
    expect(await withoutFlag(c)).toMatchObject({ code: 3, output: expect.stringContaining('stays stopped') as string });
    const last = await withoutFlag(a, ...from());
    expect(last.code, last.output).toBe(0);
    expect(last.output).toMatch(/clients have written 1 key and deleted 0 .* later.*restart the clients that watch or cache keys/);
    const [, undone = ''] = /recover --undo ([\da-f]+)/.exec(last.output) ?? [];
    expect(await withoutFlag(c, undone)).toMatchObject({ code: 0 });
    for (const host of [a, b, c]) await untilSucceeds(host, 'systemctl is-active etcd');
    expect([await victim.read(c, 'key'), await victim.read(a, 'later')]).toEqual(['accident', '']);
    expect(await a.read('/etc/default/etcd')).toBe(settings);
    expect(await a.succeeds(`test -e ${DATA}.rolled-back-*/member/snap/db`)).toBe(true);
  });

  test('after an undo the old cluster is backed up again, and the next recovery makes another cluster', async () => {
    const id = await backUp(a);
    const options = { ...bucket, transcript: 'systemd-back-in-time' };
    const recovered = recover(a, [id, ...from()], options);
    await untilWaiting(a);
    const [output] = await Promise.all([recovered, ...[b, c].map((host) => recover(host, ['--join', a.address]))]);
    expect(/RECOVERED: cluster (\w+)/.exec(output)?.[1]).not.toBeOneOf([undefined, firstId]);
    expect(await victim.read(b, 'key')).toBe('accident');
  });

  test('the way back that a refused undo names restores the old data at a higher revision', async () => {
    await put(a, 'later');
    const revisionOf = async (host: SystemdHost) =>
      Number(/"Revision" : (\d+)/.exec(await victim.etcd.etcdctl(host, 'get', 'key', '-w', 'fields'))![1]);
    const seen = await revisionOf(a);
    const { output } = await warden(b, ['recover', '--yes', '--undo']);
    const [, wayBack] = /to go back with a bump, run `etcd-warden recover ([^`]+)`/.exec(output)!;
    const recovered = recover(b, wayBack!.split(' '));
    await untilWaiting(b);
    await Promise.all([recovered, ...[a, c].map((host) => recover(host, ['--join', b.address]))]);
    expect(await victim.read(c, 'key')).toBe('accident');
    expect(await revisionOf(c)).toBeGreaterThan(seen);
  });
});

describe('a partition isolates this host', () => {
  useVictim(['p1', 'p2', 'p3'], '3.6');

  test('recover refuses while the store shows that the others write, even with --lost', async () => {
    await initAndStart(b, ['--to', store, '--changes-keep', '1h', '--changes-every', '5s'], bucket);
    const heal = await partition([a], [b, c]);
    const writer = await victim.startWriter(b);
    await writer.waitFor(5);
    await untilSucceeds(b, 'etcd-warden changes /writes/ | grep /writes/ >/dev/null');
    expect(await recover(a, [], { code: 14 })).toContain('this host may be the one that is cut off');
    const output = await recover(a, ['--lost', 'p2,p3', ...from()], { ...bucket, code: 14, transcript: 'systemd-partition' });
    expect(output).toContain('is still running');
    await writer.stop();
    await heal();
  });

  test('once the others are off, it uses the change log, which is newer than its own data', async () => {
    await partition([a], [b, c]);
    await put(b, 'only in the change log');
    await untilSucceeds(b, 'etcd-warden changes key | grep key >/dev/null');
    await Promise.all([b.powerOff(), c.powerOff()]);
    expect(await recover(a, ['--lost', 'p2,p3', ...from()], bucket)).toContain('plus the change log');
    expect(await victim.read(a, 'key')).toBe('only in the change log');
  });
});

describe('two of five members survive with different logs', () => {
  // Debian's etcd 3.4 has no pre-vote, so the terms of the survivors keep rising.
  useVictim(['s1', 's2', 's3', 's4', 's5']);

  test('the operator is sent to the newer one, and no store is needed', async () => {
    await a.sh('systemctl stop etcd');
    await e.powerOff();
    // Now every write needs all three of the others.
    const writer = await victim.startWriter(b);
    await writer.waitFor(10);
    await Promise.all([c.powerOff(), d.powerOff()]);
    const acknowledged = await writer.stop();
    // A leader that has not stepped down yet would send its log.
    await untilSucceeds(b, 'etcd-warden status | grep -qi "no leader\\|no quorum" || [ "${PIPESTATUS[1]}" = 0 ]');
    await a.sh('systemctl start --no-block etcd');
    const lost = ['--lost', 's3,s4,s5'];
    await untilSucceeds(a, `: </dev/tcp/${a.address}/2380`);
    // A member that starts without a quorum does not serve clients, but it can query the others.
    expect(await recover(a, lost, { code: 14, transcript: 'systemd-two-survivors' })).toContain(`recover\` on s2 (${b.address})`);
    const joined = recover(a, ['--join', b.address]);
    await untilSucceeds(
      a,
      '[[ $(systemctl is-active etcd) != activ* ]] && test -e /etc/systemd/system/etcd.service.d/etcd-warden-recover.conf',
    );
    expect(await recover(b, ['--lost', 's1,s3,s4,s5'], { transcript: 'systemd-two-survivors' })).toContain(
      'has no backup, because no store was given',
    );
    await joined;
    expect(await victim.readWrites(a)).toEqual(expect.arrayContaining(acknowledged));
    expect(await victim.listVoters(a)).toEqual(['s1', 's2']);
  });
});

describe('a kill at each step', () => {
  useVictim(['k1', 'k2', 'k3'], '3.6');
  const lost = (): string[] => ['--lost', 'k2,k3', ...from()];

  test('the same command continues, also after a power cut, and keeps what clients have written', async () => {
    await backUp(a);
    await c.powerOff();
    // If k3 was the leader, a write during the election is lost.
    await until(async () => (await put(a, 'unsaved').catch(String)) === 'OK\n', 'the majority took no write');
    await b.powerOff();
    const crash = (crashAt: string): Promise<string> => recover(a, lost(), { ...bucket, crashAt });
    const reboot = (): Promise<void> => a.powerOff().then(() => a.boot());
    for (const point of ['recover-stop-others', 'recover-stop-etcd', 'restore-built']) await crash(point);
    await reboot();
    expect(await a.property('etcd', 'MainPID')).toBe('0');
    for (const point of ['restore-old-data-aside', 'restore-data-put', 'recover-restore', 'recover-configure']) await crash(point);
    expect(await recover(a, ['--latest', ...lost()], { ...bucket, code: 14 })).toContain(
      'a different recovery on this host has not finished',
    );
    await crash('recover-check');
    await Promise.all([b.boot(), c.boot()]);
    await untilSucceeds(b, 'systemctl is-active etcd');
    expect(await recover(a, lost(), { ...bucket, code: 1 })).toContain('the old cluster has a quorum again');
    await Promise.all([b.powerOff(), c.powerOff()]);
    await crash('recover-start-etcd');
    await victim.etcd.etcdctl(a, 'put', 'new', 'written meanwhile');
    await reboot();
    for (const point of ['recover-record', 'recover-publish', 'recover-backup']) await crash(point);
    await recover(a, lost(), bucket);
    expect([await victim.read(a, 'key'), await victim.read(a, 'new')]).toEqual(['unsaved', 'written meanwhile']);
    expect(await a.sh(`ls -d ${DATA}.before-restore-*/`)).toMatch(/^\S+\n$/);
  });

  test('so does --join', async () => {
    await b.boot();
    const join = ['--join', a.address];
    const points = 'recover-stop-etcd recover-wait after-move-data after-add after-edit after-start after-promote recover-join';
    for (const crashAt of points.split(' ')) await recover(b, join, { crashAt });
    await recover(b, join);
    expect(await victim.listVoters(b)).toEqual(['k1', 'k2']);
  });

  test('so does --undo', async () => {
    for (const [host, steps] of [
      [b, 'leave stop-etcd restore'],
      [a, 'stop-etcd restore withdraw start-etcd'],
    ] as const) {
      for (const step of steps.split(' ')) await recover(host, ['--undo', ...from()], { ...bucket, crashAt: `recover-undo-${step}` });
      await recover(host, ['--undo', ...from()], bucket);
    }
    await untilSucceeds(a, 'systemctl is-active etcd');
    expect([await victim.read(a, 'key'), await victim.read(b, 'new')]).toEqual(['unsaved', '']);
  });
});

describe('one member, its staging clone, and a new host', () => {
  useVictim(['prod'], '3.6');
  const identity = '/etc/credstore/etcd-warden.age-identity';
  const reading = (): string[] => [...from(), '--identity-file', identity];
  let other: SystemdHost;

  test('a damaged database is rebuilt from the backup and the raft log, without any loss', async () => {
    await put(a, 'saved');
    await initAndStart(a, ['--to', store, '--encrypt'], bucket);
    await put(a, 'unsaved');
    await a.sh(`systemctl stop etcd; head -c 65536 /dev/urandom >${DATA}/member/snap/db; ! systemctl start etcd`);
    expect(await recover(a, [], { transcript: 'systemd-damaged' })).toContain('plus the raft log');
    expect(await victim.read(a, 'key')).toBe('unsaved');
  });

  test('a clone for staging supersedes nothing, and recover refuses to make one', async () => {
    other = await addHostWithProduct(site, 'spare');
    await victim.etcd.prepare(other);
    await other.write(identity, await a.read(identity), '600');
    const cluster = `spare=${victim.etcd.peerUrl(other)}`;
    await other.sh(`sed -i 's|^ETCD_INITIAL_CLUSTER=.*|ETCD_INITIAL_CLUSTER=${cluster}|' /etc/default/etcd`);
    await other.sh(['etcd-warden', 'restore', '--latest', ...reading(), '--data-dir', DATA, '--initial-cluster', cluster], bucket);
    await other.sh('systemctl start etcd');
    expect(await victim.read(other, 'key')).toBe('unsaved');
    expect(await findingsOn(a)).not.toContain('recover --join');
    await a.sh('etcd-warden backup');
    expect(await recover(other, ['--latest', ...reading()], { ...bucket, code: 14 })).toContain('such as for staging');
    await other.sh(`systemctl stop etcd; rm -r ${DATA}*`);
  });

  test('when every host is gone, a new one needs only the bucket and the key, and its backup is encrypted too', async () => {
    await a.powerOff();
    expect(await recover(other, reading(), { ...bucket, code: 14 })).toContain('add --lost prod');
    await recover(other, ['--lost', 'prod', ...reading()], { ...bucket, transcript: 'systemd-new-host' });
    expect(await victim.read(other, 'key')).toBe('unsaved');
    const shown = await other.sh(['etcd-warden', 'show', 'latest', '--json', ...from()], bucket);
    expect(shown).toMatch(/"encryption": "age"/);
    expect(shown).toContain('after recover');
  });
});
