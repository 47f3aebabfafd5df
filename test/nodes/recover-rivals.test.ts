// @programs debian-root etcd-3.6 ip versitygw
/** Recoveries that are interrupted, repeated or run twice. Each test has its own cluster. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { Host, partition } from '../support/nodes/host.ts';
import { recover, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Bucket, type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

const DATA = '/var/lib/etcd/default';
const STORE = ['--from', '/var/store'];

let site: Site;
let bucket: Bucket;
beforeAll(async () => {
  site = await startSite();
  bucket = await site.startS3();
});
afterEach(async () => void (await Promise.all((await Host.poweredOn(site.network)).map((host) => host.powerOff()))));
afterAll(() => site.stop());

const backUp = async (host: SystemdHost, to = '/var/store'): Promise<string> =>
  JSON.parse(await host.sh(['etcd-warden', 'backup', '--json', '--to', to], bucket)).id;
const untilWritten = ({ etcd }: Victim, host: SystemdHost, value: string): Promise<void> =>
  until(async () => (await etcd.etcdctl(host, 'put', 'key', value).catch(String)) === 'OK\n', 'the majority took no write');

test('an interrupted recovery does not continue beside a successor, and its host can join that', async () => {
  const victim = await startVictim(site, ['a1', 'a2', 'a3'], '3.6');
  const [a, b, c] = victim.hosts;
  await Promise.all([b.powerOff(), c.powerOff()]);
  await recover(a, ['--lost', 'a2,a3'], { crashAt: 'recover-restore' });
  await b.boot();
  await recover(b, ['--lost', 'a1,a3']);
  await untilWritten(victim, b, 'acknowledged');
  const refusal = await recover(a, ['--lost', 'a2,a3'], { code: 14 });
  expect(refusal).toContain(`--join ${b.address}`);
  expect(refusal).toContain('etcd is DOWN on this host');
  expect(await recover(a, ['--join', b.address])).toContain('It is taken back first');
  expect([await victim.listVoters(a), await victim.read(a, 'key')]).toEqual([['a1', 'a2'], 'acknowledged']);
});

test('of two recoveries that wait for each other, one starts a cluster', async () => {
  const [a, b, c, d] = (await startVictim(site, ['b1', 'b2', 'b3', 'b4'], '3.6')).hosts;
  await Promise.all([c.powerOff(), d.powerOff()]);
  const runs = [a, b].map((host) => warden(host, ['recover', '--yes', '--lost', 'b3,b4', '--from-data-dir', DATA]));
  await Promise.all([untilWaiting(a), untilWaiting(b)]);
  await Promise.all([a, b].map((host) => host.sh('systemctl stop etcd')));
  const outputs = (await Promise.all(runs)).map(({ output }) => output);
  expect(outputs.filter((output) => output.includes('RECOVERED'))).toHaveLength(1);
  expect(outputs.find((output) => !output.includes('RECOVERED'))).toMatch(/has (claimed|superseded) this.*recover --join/);
});

test('hosts that share only a store do not both recover, unless the cluster of the first is declared lost', async () => {
  const victim = await startVictim(site, ['c1', 'c2', 'c3'], '3.6');
  const [a, b, c] = victim.hosts;
  const from = ['--from', `${bucket.address}-c`];
  await backUp(a, from[1]);
  await c.powerOff();
  await partition([a], [b]);
  const second = ['--latest', '--lost', 'c1,c3', ...from];
  await recover(b, second, { ...bucket, crashAt: 'recover-check' });
  await recover(a, ['--latest', '--lost', 'c2,c3', ...from], { ...bucket, crashAt: 'recover-start-etcd' });
  const refusal = await recover(b, second, { ...bucket, code: 14 });
  expect(refusal).toContain(`the recovery on ${a.address} has claimed this cluster`);
  expect(await a.sh(['etcd-warden', 'list', ...from], bucket)).not.toContain('foreign');
  await a.powerOff();
  const [, lost] = /add --lost (\w+)/.exec(refusal)!;
  expect(await recover(b, [...second, '--lost', lost!], bucket)).toMatch(new RegExp(`supersedes cluster \\w+ and ${lost}`));
});

test('a run that changed nothing binds no later one, and one that did shows what is lost by now', async () => {
  const victim = await startVictim(site, ['d1', 'd2', 'd3'], '3.6');
  const [a, b, c] = victim.hosts;
  const latest = ['--latest', ...STORE];
  await backUp(a);
  expect(await recover(a, [...latest, '--timeout', '1s'], { code: 1 })).toContain('etcd is running on this host, and nothing was changed');
  await untilWritten(victim, a, 'weeks of work');
  const newest = await backUp(a);
  expect(await recover(a, [...latest, '--dry-run'])).toMatch(new RegExp(`data backup ${newest}.*all writes of the last`));
  await Promise.all([b.powerOff(), c.powerOff()]);
  await recover(a, [...latest, '--lost', 'd2,d3'], { crashAt: 'recover-stop-etcd' });
  await Promise.all([b.boot(), c.boot()]);
  await untilWritten(victim, b, 'later');
  expect(await recover(a, [...latest, '--lost', 'd2,d3', '--dry-run'])).toMatch(
    new RegExp(`has a quorum.*backup ${newest}.*the writes of revisions? [\\d to]+ in d. `),
  );
});

test('the only member with the data is not replaced by members that were emptied, and passed its revision', async () => {
  const victim = await startVictim(site, ['e1', 'e2', 'e3'], '3.6');
  const [a, b, c] = victim.hosts;
  await victim.etcd.etcdctl(a, 'put', 'key', 'precious');
  await backUp(a);
  await Promise.all([a, b, c].map((host) => host.sh('systemctl stop etcd')));
  await Promise.all([b, c].map((host) => host.sh(`rm -r ${DATA}/member`)));
  await Promise.all([b, c].map((host) => host.sh('systemctl start etcd')));
  for (let count = 0; count < 20; count++) await victim.etcd.etcdctl(b, 'put', 'heartbeat', String(count));
  expect(await recover(a, STORE, { code: 14 })).toContain(`--from-data-dir ${DATA}`);
  await victim.etcd.etcdctl(b, 'compact', '21');
  expect(await recover(a, [], { code: 14 })).toContain('has a different history');
});

test('a member that is only stopped gets the advice to start it first, and is repaired if the operator goes on', async () => {
  const victim = await startVictim(site, ['f1', 'f2', 'f3'], '3.6');
  const [a, b] = victim.hosts;
  await backUp(a);
  await a.sh('systemctl stop etcd');
  await untilWritten(victim, b, 'meanwhile');
  expect(await recover(a, STORE)).toMatch(
    /note: this host's data is intact.*systemctl start --no-block etcd.*Replace f1, .*found .*lost .*steps (?!.*sh -e?c).*f1 was replaced/,
  );
});

test('intact data is not rebuilt because of a wrong setting', async () => {
  const [host] = (await startVictim(site, ['i1'], '3.6')).hosts;
  await host.sh('echo ETCD_HEARTBEAT_INTERVAL=900 >>/etc/default/etcd; ! systemctl restart etcd');
  expect(await recover(host, [], { code: 14 })).toMatch(/the data of i1 is intact, but .*heartbeat-interval/);
});

test('--undo does not end the quorum of the new cluster unless the missing host is declared lost', async () => {
  const victim = await startVictim(site, ['g1', 'g2', 'g3'], '3.6');
  const [a, b, c] = victim.hosts;
  await Promise.all([b, c].map((host) => host.sh('systemctl stop etcd')));
  const output = await recover(a, ['--lost', 'g2,g3']);
  expect(output).not.toContain('rm -r');
  for (const host of [b, c]) await recover(host, ['--join', a.address]);
  await a.powerOff();
  await untilWritten(victim, b, 'new');
  expect(await recover(b, ['--undo'], { code: 14 })).toContain('would lose its quorum without this host');
  expect(await recover(b, ['--undo', '--lost', 'g1', '--dry-run'])).toContain('ENDS THE QUORUM');
  expect(await victim.read(c, 'key')).toBe('new');
});

test('with authentication, doctor names the missing peer, and --undo with a wrong password stops nothing', async () => {
  const victim = await startVictim(site, ['j1', 'j2'], '3.6');
  const [a, b] = victim.hosts;
  const login = (file: string): string[] => ['--user', 'root', '--password-file', file];
  for (const args of ['user add root:secret', 'user grant-role root root', 'auth enable']) await victim.etcd.etcdctl(a, ...args.split(' '));
  for (const host of [a, b]) await host.sh('umask 077; echo secret >/run/right; echo other >/run/wrong');
  await b.sh('systemctl stop etcd');
  await until(async () => (await warden(a, ['doctor', ...login('/run/right')])).output.includes('waits for j2'), 'doctor named no peer');
  await recover(a, login('/run/right'), { crashAt: 'recover-stop-etcd' });
  expect((await warden(a, ['doctor'])).output).toContain('etcd-warden recover --user root --password-file /run/right');
  await recover(a, login('/run/right'));
  await recover(b, ['--join', a.address, ...login('/run/right')]);
  expect(await recover(b, ['--undo', ...login('/run/wrong')], { code: 1 })).toContain('rejected user root');
  expect(await b.property('etcd', 'ActiveState')).toBe('active');
});

test('the first host can be undone after a joined one that had no quorum to leave with', async () => {
  const victim = await startVictim(site, ['k1', 'k2', 'k3'], '3.6');
  const [a, b, c] = victim.hosts;
  await c.powerOff();
  await b.sh('systemctl stop etcd');
  await recover(a, ['--lost', 'k2,k3']);
  await recover(b, ['--join', a.address]);
  await a.sh('systemctl stop etcd');
  await recover(b, ['--undo', '--lost', 'k1']);
  await recover(a, ['--undo']);
  await untilWritten(victim, b, 'the old cluster');
});

test('after an undo without the store, another host does not recover beside the cluster that runs again', async () => {
  const victim = await startVictim(site, ['m1', 'm2'], '3.6');
  const [a, b] = victim.hosts;
  const from = ['--from', `${bucket.address}-m`];
  await backUp(a, from[1]);
  await b.sh(`systemctl stop etcd; rm -r ${DATA}/member`);
  await recover(a, from, bucket);
  await recover(a, ['--latest', ...from], bucket);
  expect(await recover(a, ['--undo', '--lost', 'm2', '--dry-run'])).toContain('whether m2 has other writes, because it is declared lost');
  await warden(a, ['recover', '--yes', '--undo', '--no-bump']);
  await untilWritten(victim, a, 'after the undo');
  const refusal = await recover(b, from, { ...bucket, code: 14 });
  expect(refusal).toContain(`runs on ${a.address} and may accept writes`);
  const [accept] = /etcd-warden accept-cluster [^`]+/.exec(refusal)!;
  await a.sh([...accept.split(' '), ...from], bucket);
  await recover(b, from, bucket);
  expect([await victim.listVoters(b), await victim.read(b, 'key')]).toEqual([['m1', 'm2'], 'after the undo']);
});

describe('an interrupted join that has missed an undo', () => {
  async function missUndo(victim: Victim, lost: string): Promise<void> {
    const [a, b, c] = victim.hosts;
    await Promise.all([b.sh('systemctl stop etcd'), c.powerOff()]);
    await recover(a, ['--from-data-dir', DATA, '--lost', lost]);
    await recover(a, ['--from-data-dir', DATA]);
    await recover(b, ['--join', a.address], { crashAt: 'recover-stop-etcd' });
    await recover(a, ['--undo']);
    await untilWritten(victim, a, 'after the undo');
    expect(await recover(b, ['--join', a.address], { code: 1 })).toContain('has superseded cluster');
  }

  test('succeeds after that undo is repeated with the store', async () => {
    const victim = await startVictim(site, ['q1', 'q2', 'q3'], '3.6');
    const [a, b] = victim.hosts;
    const from = ['--from', `${bucket.address}-q`];
    await backUp(a, from[1]);
    await missUndo(victim, 'q2,q3');
    await recover(a, ['--undo', ...from], bucket);
    await recover(b, ['--join', a.address, ...from], bucket);
    expect([await victim.listVoters(b), await victim.read(b, 'key')]).toEqual([['q1', 'q2'], 'after the undo']);
  });

  test('succeeds without a store after its own undo', async () => {
    const victim = await startVictim(site, ['r1', 'r2', 'r3'], '3.6');
    const [a, b] = victim.hosts;
    await missUndo(victim, 'r2,r3');
    await recover(b, ['--undo']);
    await recover(b, ['--join', a.address]);
    expect([await victim.listVoters(b), await victim.read(b, 'key')]).toEqual([['r1', 'r2'], 'after the undo']);
  });
});

test('hosts that join during a recovery, and are then cut off, are neither overlooked nor undone beside it', async () => {
  const victim = await startVictim(site, ['o1', 'o2', 'o3'], '3.6');
  const [a, b, c] = victim.hosts;
  await Promise.all([b, c].map((host) => host.sh('systemctl stop etcd')));
  await recover(a, ['--lost', 'o2,o3']);
  await a.sh('systemctl stop etcd');
  const again = ['--from-data-dir', DATA];
  await recover(a, again, { crashAt: 'recover-stop-etcd' });
  // Without a store and a running member, only the database has the record of the first recovery.
  expect(JSON.parse(await a.sh('cat /var/lib/etcd-warden-recover/*.json')).earlier).toHaveLength(1);

  // The member runs again, as it does while a recovery waits at its prompt.
  await a.sh('cp -a /var/lib/etcd-warden-recover/*.json /run/');
  await recover(a, ['--undo']);
  await recover(b, ['--join', a.address]);
  await recover(c, ['--join', b.address]);
  await a.sh('systemctl stop etcd; cp -a /run/systemd-*.json /var/lib/etcd-warden-recover/');
  await partition([a], [b, c]);
  expect(await recover(a, again, { code: 1 })).toContain('add --lost o2,o3');
  await recover(a, [...again, '--lost', 'o2,o3', '--dry-run']);

  await recover(b, ['--undo', '--lost', 'o1']);
  expect(await recover(c, ['--undo'], { code: 3 })).toContain(`--undo\` on ${a.address}`);
});

test('a recovered cluster is not recovered again beside its predecessor, whose hosts its settings no longer name', async () => {
  const victim = await startVictim(site, ['p1', 'p2', 'p3'], '3.6');
  const [a, b, c] = victim.hosts;
  await Promise.all([b, c].map((host) => host.sh('systemctl stop etcd')));
  await recover(a, ['--lost', 'p2,p3']);
  await a.sh('systemctl stop etcd');
  await Promise.all([b, c].map((host) => host.sh('systemctl start etcd')));
  await untilWritten(victim, b, 'the old cluster');
  expect(await recover(a, ['--from-data-dir', DATA], { code: 14 })).toContain('may accept writes, although a recovery has superseded it');
});

test('a learner whose only voter is off is diagnosed, and recovered only after a declaration', async () => {
  const victim = await startVictim(site, ['l1'], '3.6');
  const { etcd } = victim;
  const [a, b] = [victim.hosts[0], await addHostWithProduct(site, 'l2')];
  await etcd.prepare(b);
  await etcd.etcdctl(a, 'put', 'key', 'precious');
  await etcd.etcdctl(a, 'member', 'add', 'l2', '--learner', '--peer-urls', etcd.peerUrl(b));
  const settings = `ETCD_INITIAL_CLUSTER=l1=${etcd.peerUrl(a)},l2=${etcd.peerUrl(b)}\nETCD_INITIAL_CLUSTER_STATE=existing\n`;
  await b.sh(`printf '${settings}' >>/etc/default/etcd; systemctl enable --now etcd`);
  await a.powerOff();
  expect(await warden(b, ['doctor'])).toMatchObject({ code: 15, output: expect.stringContaining('waits for l1') });
  expect(await recover(b, [], { code: 14 })).toContain('add --lost l1');
  await recover(b, ['--lost', 'l1']);
  expect(await victim.read(b, 'key')).toBe('precious');
});

test('Ctrl-C says that etcd is down, and a hangup of the terminal does not end the recovery', async () => {
  const victim = await startVictim(site, ['h1'], '3.6');
  const [host] = victim.hosts;
  await untilWritten(victim, host, 'saved');
  await backUp(host);
  const run = (signal: string, rounds: number): Promise<string> =>
    host.sh(`set -m; etcd-warden recover --yes --latest ${STORE.join(' ')} >/tmp/output 2>&1 &
      until grep -q 'steps' /tmp/output && grep -qs stop-etcd /var/lib/etcd-warden-recover/*.json; do sleep 0.02; done
      for _ in $(seq ${rounds}); do sleep 0.1; kill -${signal} -- -$! || true; sleep 0.4; done; wait $! || true; tr -s '\\n ' ' ' </tmp/output`);
  expect(await run('INT', 1)).toMatch(/etcd is DOWN on this host.*same command.*recover --undo/);
  await host.sh('rm /tmp/output; touch /tmp/output');
  expect(await run('HUP', 8)).toContain('RECOVERED');
  await untilSucceeds(host, 'systemctl is-active etcd');
  expect(await victim.read(host, 'key')).toBe('saved');
});
