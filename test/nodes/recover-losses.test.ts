// @programs debian-root etcd-3.6 ip
/** Two histories on hosts with systemd: each command says what it gives up, and its advice brings the writes back. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { LossAccount } from '../../src/restore/loss/account/types.ts';
import { program } from '../../tools/programs.ts';
import type { Host } from '../support/nodes/host.ts';
import { recover, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const options = { transcript: 'losses' };

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

async function backUp(host: Host, store: string): Promise<string> {
  return (JSON.parse(await host.sh(`etcd-warden backup --json --to ${store}`)) as { id: string }).id;
}

/** Runs the command that the output prints for the abandoned writes, and reads a key from its file. */
async function readSaved(host: Host, output: string, key: string): Promise<string> {
  const [, save] = /`(etcd-warden export [^`]+)`/.exec(output) ?? [];
  expect(save, output).toBeDefined();
  return host.sh(`cd "$(mktemp -d -p /var/tmp)" && ${save} && etcd-warden get ./old.db ${key}`);
}

/** Returns the arguments of the `recover` with this backup that `doctor` advises, before any `accept-cluster`. */
async function advisedRecovery(host: Host, store: string, id: string): Promise<string[]> {
  const { code, stdout } = await warden(host, ['doctor', '--from', store], options);
  const steps = stdout.slice(stdout.indexOf('step 1: '));
  expect(code).toBe(15);
  expect(steps).toMatch(new RegExp(`recover ${id}.*accept-cluster`, 's'));
  const [, args = ''] = new RegExp(`^ +etcd-warden recover (${id}.*)$`, 'm').exec(steps.replaceAll('\\\n', '')) ?? [];
  return args.split(/ +/);
}

test('hosts that were restored separately are stopped and joined, and their writes can be saved', async () => {
  const victim = await startVictim(site, ['s1', 's2', 's3'], '3.6');
  const [a, b, c] = victim.hosts;
  await site.network.copyIn(program('etcdutl', '3.6'), '/mnt/bin/etcdutl');
  await victim.etcd.etcdctl(a, 'put', 'common', 'value');
  await backUp(c, '/var/store');
  await victim.etcd.etcdctl(a, 'snapshot', 'save', '/mnt/snapshot.db');
  const restore = `systemctl stop etcd; rm -r ${DATA}; etcdutl snapshot restore /mnt/snapshot.db --data-dir ${DATA}; chown -R etcd: ${DATA}`;
  await Promise.all([a, b, c].map((host) => host.sh(`${restore}; systemctl start etcd`)));
  // All three have the same IDs and the same revision.
  for (const host of [a, b, c]) await victim.etcd.etcdctl(host, 'put', host.name, 'precious');

  const from = ['--from', '/var/store'];
  expect(await recover(c, from, { ...options, code: 14 })).toMatch(/runs separately on s1 .* s2 .*--from-data-dir/);
  expect((await warden(c, ['doctor', ...from], options)).stdout).toMatch(/runs separately on s1 .* s2 .*recover --from-data-dir/s);
  const recovering = recover(c, ['--from-data-dir', DATA, ...from], options);
  await Promise.race([untilWaiting(c), recovering]);
  const join = ['--join', c.address];
  const [screen, joined] = await Promise.all([
    recovering,
    recover(a, join, options),
    recover(b, join, { ...options, crashAt: 'recover-join' }),
  ]);
  expect(screen.match(/(?<=the writes that only )s\d/g)).toEqual(['s1', 's2']);
  expect(joined).toMatch(/has a quorum s1 \S+ this host/);
  expect(await readSaved(a, joined, 's1')).toContain('precious');

  // This is what an attempt leaves whose learner could not start.
  await b.sh(`mkdir -p ${DATA}.replaced-29990101T000000Z/member`);
  expect(await readSaved(b, await recover(b, join, options), 's2')).toContain('precious');
  expect(await victim.listVoters(c)).toEqual(['s1', 's2', 's3']);
  await Promise.all([a, b, c].map((host) => host.powerOff()));
});

test('a host that serves with another token is replaced by the printed command, which saves its writes after a resume', async () => {
  const victim = await startVictim(site, ['t1', 't2'], '3.6');
  const [a, b] = victim.hosts;
  const alone = `ETCD_INITIAL_CLUSTER=t2=${victim.etcd.peerUrl(b)}\nETCD_INITIAL_CLUSTER_TOKEN=other`;
  await victim.etcd.etcdctl(a, 'put', 'common', 'value');
  await b.sh(`systemctl stop etcd; rm -r ${DATA}; sed -i /INITIAL_CLUSTER/d /etc/default/etcd`);
  await b.sh(`echo '${alone}' >>/etc/default/etcd; systemctl start etcd`);
  await victim.etcd.etcdctl(b, 'put', 'only', 'precious');

  const screen = await recover(a, ['--from-data-dir', DATA], options);
  const [printed = ''] = /member replace t2 .*? --key \S+/.exec(screen.replaceAll(/ \\\s+/g, ' ')) ?? [];
  const replace = [...printed.split(' '), '--yes'];
  expect(await warden(b, replace, { crashAt: 'after-add' }), screen).toMatchObject({ code: 137 });
  const { output } = await warden(b, replace, options);
  expect(output.match(/t2 is a voter/g), output).toHaveLength(1);
  expect(await readSaved(b, output, 'only')).toContain('precious');
  await Promise.all([a.powerOff(), b.powerOff()]);
});

test('when the recovered host dies before another has joined, the advice leads to its backup', async () => {
  const victim = await startVictim(site, ['g1', 'g2', 'g3'], '3.6');
  const [a, b, c] = victim.hosts;
  const store = '/mnt/gone';
  await backUp(a, store);
  await Promise.all([b.powerOff(), c.powerOff()]);
  await recover(a, ['--lost', 'g2,g3', '--from', store], options);
  await victim.etcd.etcdctl(a, 'put', 'key', 'precious');
  const id = await backUp(a, store);
  await a.powerOff();
  await Promise.all([b.boot(), c.boot()]);
  await b.sh('systemctl start etcd');

  const recovering = recover(b, [...(await advisedRecovery(b, store, id)), '--lost', 'g1'], options);
  await Promise.race([untilWaiting(b), recovering]);
  await Promise.all([recovering, recover(c, ['--join', b.address], options)]);
  expect(await victim.read(c, 'key')).toBe('precious');
  await Promise.all([b.powerOff(), c.powerOff()]);
});

test('after a VM rollback, the advice leads to the newer backup, and a recovery and its undo both name their loss', async () => {
  const victim = await startVictim(site, ['v1'], '3.6');
  const [host] = victim.hosts;
  const put = (key: string) => victim.etcd.etcdctl(host, 'put', key, 'precious');
  const store = '/var/store';
  const from = ['--from', store];
  // On a mount point, only `member` can be moved aside.
  await host.sh(`systemctl stop etcd; mount --bind ${DATA} ${DATA}; cp -a ${DATA}/member /var/vm; systemctl start etcd`);
  await put('before');
  const id = await backUp(host, store);
  const planned = JSON.parse(await recover(host, ['--from-data-dir', DATA, '--dry-run', '--json', ...from])) as { loss: LossAccount };
  expect(planned.loss).toMatchObject({ verdict: 'none', givenUp: [] });
  await host.sh(`systemctl stop etcd; rm -r ${DATA}/member; cp -a /var/vm ${DATA}/member; systemctl start etcd`);
  await put('after');

  expect(await recover(host, from, { ...options, code: 14 })).toContain(`add ${id}`);
  const args = await advisedRecovery(host, store, id);
  await recover(host, args, { ...options, crashAt: 'recover-configure' });
  expect(await readSaved(host, await recover(host, args, options), 'after')).toContain('precious');
  expect(await victim.read(host, 'before')).toBe('precious');

  await put('later');
  const undone = await recover(host, ['--undo', ...from], options);
  expect(undone).toMatch(new RegExp(`lost clients have written 1 key.* later.*backup ${id}`));
  expect(await readSaved(host, undone, 'later')).toContain('precious');
});

test("after --force-new-cluster on each host, doctor's advice leads to a plan that waits for the others", async () => {
  const victim = await startVictim(site, ['f1', 'f2', 'f3'], '3.6');
  const onAll = (line: string) => Promise.all(victim.hosts.map((host) => host.sh(line)));
  await onAll('systemctl stop etcd');
  // Without a raft snapshot, the next start would replay the old members, which tell it that it was removed.
  await onAll(`etcd --data-dir ${DATA} --force-new-cluster --snapshot-count=1 2>/tmp/forced.log &
    until grep -q 'ready to serve client' /tmp/forced.log && grep -q 'saved snapshot' /tmp/forced.log; do sleep 0.2; done
    kill $!; wait; chown -R etcd: ${DATA}`);
  await onAll('systemctl start etcd');
  for (const host of victim.hosts) await victim.etcd.etcdctl(host, 'put', host.name, 'precious');
  const [, , c] = victim.hosts;
  expect((await warden(c, ['doctor'], options)).stdout).toContain(`recover --from-data-dir ${DATA}`);
  const plan = await recover(c, ['--from-data-dir', DATA, '--dry-run'], options);
  expect(plan).toMatch(/the writes that only f1 .*the writes that only f2 .*stop f1, f2, and wait/s);
  await Promise.all(victim.hosts.map((host) => host.powerOff()));
});
