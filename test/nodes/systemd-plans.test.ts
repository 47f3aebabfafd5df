// @programs age debian-root etcd-3.6 ip versitygw zstd
/** Types restore plans on three hosts, of which only the first has a configuration. Each test continues the one before. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover, untilWaiting } from '../support/nodes/recovery.ts';
import { connectWithSsh } from '../support/nodes/ssh.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Bucket, type Site, startSite } from '../support/nodes/systemd/site.ts';
import type { PlanJson } from '../support/command-forms.ts';

const IDENTITY = '/etc/credstore/etcd-warden.age-identity';
const DATA_DIR = '/var/lib/etcd/default';

let site: Site;
let bucket: Bucket;
let victim: Victim;
let [a, b, c] = [] as unknown as Victim['hosts'];
/** The backup that `recover` took before the others joined. */
let ofOneMember: string;

beforeAll(async () => {
  site = await startSite();
  [victim, bucket] = await Promise.all([startVictim(site, ['m1', 'm2', 'm3'], '3.6'), site.startS3()]);
  [a, b, c] = victim.hosts;
  await connectWithSsh(victim.hosts);
  await put('saved');
  await a.sh(['etcd-warden', 'init', '--yes', '--encrypt', '--to', bucket.address], { env: bucket.env });
});
afterAll(() => site.stop());

const put = (value: string): Promise<string> => victim.etcd.etcdctl(a, '--command-timeout=30s', 'put', 'key', value);
const planOf = async (args: string): Promise<PlanJson> => JSON.parse(await a.sh(`etcd-warden restore ${args} --plan --json`)) as PlanJson;

function hostsOf({ where, member }: PlanJson['steps'][number]): readonly SystemdHost[] {
  if (where.startsWith('this host')) return [a];
  return victim.hosts.filter(({ name }) => member === undefined || name === member);
}

/** @returns the output of the commands */
async function follow({ steps }: Pick<PlanJson, 'steps'>): Promise<string> {
  const output: string[] = [];
  for (const step of steps) {
    const notes = step.notes.filter((note) => !note.includes('new or reinstalled host'));
    const lines = notes.flatMap((note) => note.split('\n').slice(1));
    if (step.name === 'prepare-hosts') for (const line of lines) await a.sh(line);
    for (const host of hostsOf(step)) {
      if (step.name === 'configure') await host.sh('cat >>/etc/default/etcd', { input: `${lines.join('\n')}\n` });
      if (step.commands.length > 0)
        output.push(await host.sh(step.commands.join('\n'), { env: { AWS_EC2_METADATA_DISABLED: 'true' }, timeoutMs: 120_000 }));
    }
  }
  return output.join('\n');
}

/** Reads on the loopback address, and then shows that a write reaches every host. */
async function expectOneCluster(value: string): Promise<void> {
  const access = '--endpoints=https://127.0.0.1:2379 --cacert=ca.crt --cert=member.crt --key=member.key --command-timeout=60s';
  const read = `cd ${ETCD_PKI}; etcdctl ${access} get --print-value-only key`;
  for (const host of victim.hosts) expect(await host.sh(read)).toBe(`${value}\n`);
  await put('accident');
  for (const host of victim.hosts) expect(await host.sh(read)).toBe('accident\n');
}

test('only the last join asks for a backup', async () => {
  const recovering = recover(a, ['--latest']);
  await untilWaiting(a);
  for (const host of [b, c]) await host.sh('systemctl stop etcd');
  await recovering;
  expect(await recover(b, ['--join', a.address])).not.toContain('etcd-warden backup');
  expect(await recover(c, ['--join', a.address])).toMatch(/on m1:\s+etcd-warden backup/);
});

test('a plan restores the members that joined after the backup, and a host without the keys fails before anything stops', async () => {
  await put('accident');
  const plan = await planOf('--latest');
  ofOneMember = plan.source.name;
  expect(JSON.stringify(plan)).not.toContain(bucket.env['AWS_SECRET_ACCESS_KEY']);
  await expect(follow({ steps: plan.steps.map((step) => ({ ...step, notes: [] })) })).rejects.toThrow('/etc/credstore/');
  await expectOneCluster('accident');

  expect(await follow(plan)).not.toContain('STILL SERVES');
  await expectOneCluster('saved');
  expect(await b.sh(`stat -c %a ${IDENTITY}`)).toMatch(/^[46]00$/m);
});

test('a host with the same configuration uses it, beside one whose configuration has another store', async () => {
  const path = '/etc/etcd-warden/config.yaml';
  const config = await a.read(path);
  await b.write(path, config);
  await c.write(path, config.replace(/bucket: .*/, 'bucket: other'));
  const plan = await planOf(ofOneMember);
  const check = `exec 2>&1; ${plan.steps.findLast(({ name }) => name === 'prepare-hosts')!.commands[0]}`;
  const env = { AWS_EC2_METADATA_DISABLED: 'true' };
  expect(await b.sh(check, { env })).not.toContain('using the flags');
  expect(await c.sh(check, { env })).toContain('it has other stores');
  await follow(plan);
  await expectOneCluster('saved');
  for (const host of [b, c]) await host.sh(`rm ${path}`);
});

test("a clone's plan does not stop the original, even with its member name or on its host", async () => {
  const staging = await site.addHost('staging');
  const stopsOf = ({ steps }: PlanJson): string[] =>
    steps.filter(({ name, commands }) => name.startsWith('stop-') && commands.length > 0).map(({ where }) => where);
  expect(stopsOf(await planOf(`--latest --initial-cluster m1=${victim.etcd.peerUrl(staging)}`))).toEqual([`m1 (${staging.address})`]);
  expect(stopsOf(await planOf(`--latest --initial-cluster m1=https://${a.address}:12380 --data-dir /srv/clone`))).toEqual([]);
  await staging.powerOff();
});

test('with etcd stopped, the plan of the latest backup names the disk that it gives up, and the further members', async () => {
  for (const host of victim.hosts) await host.sh('systemctl stop etcd');
  const text = await a.sh('etcd-warden restore --latest --plan --owner etcd:etcd');
  expect(text).toMatch(/^lost .* in \/var\/lib\/etcd/);
  expect(text).toContain('\n    etcd-warden recover --plan --owner etcd:etcd\n');
  expect(await a.sh('etcd-warden recover --plan --owner etcd:etcd')).toMatch(/^data +revision \d+: the disk of m1/m);

  const plan = await planOf('--latest --owner etcd:etcd');
  expect(plan.source.name).toBe(ofOneMember);
  expect(plan.members.map(({ name }) => name)).toEqual(['m1']);
  const [, flag] = /m2, m3 .*STAY STOPPED.*`(.*)`/.exec(plan.warnings.join('\n'))!;
  await follow(await planOf(`${ofOneMember} ${flag}`));
  await expectOneCluster('saved');
});

test('a refusal of `recover` names the manual way, and its runbook keeps the time that the operator has named', async () => {
  const { time } = (await planOf(ofOneMember)).source;
  await a.sh('systemctl mask etcd');
  onTestFinished(async () => void (await a.sh('systemctl unmask etcd')));
  const line = `etcd-warden recover --at ${time} --yes`;
  const refusal = await a.attempt(line);
  expect(refusal.code).toBe(14);
  expect(refusal.stderr.replaceAll(/\s+/g, ' ')).toMatch(/is masked.*systemctl unmask.*If recover refuses/);
  expect(JSON.parse(await a.sh(`${line} --plan --json`))).toMatchObject({ source: { name: ofOneMember, askedTime: time } });
});

test('the check fails beside omitted members that were not stopped, and the next plan reunites the cluster', async () => {
  const { steps } = await planOf(`${ofOneMember} --initial-cluster m1=${victim.etcd.peerUrl(a)}`);
  const checkAt = steps.findIndex(({ name }) => name === 'check');
  await follow({ steps: steps.slice(0, checkAt).filter(({ name }) => name !== 'stop-others') });
  const output = await a.sh(`${steps[checkAt]!.commands[0]} 2>&1 || echo "exit code $?"`);
  expect(output).toContain('exit code 14');
  for (const name of ['m2', 'm3']) expect(output).toContain(`warning: ${name} STILL SERVES`);
  await follow(await planOf(ofOneMember));
  await expectOneCluster('saved');
});

test('an encrypted and signed backup in a directory reaches the other hosts', async () => {
  await put('local');
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  await a.write('/var/tmp/signing', privateKey.export({ type: 'pkcs8', format: 'pem' }), '600');
  await a.write('/var/tmp/trusted', publicKey.export({ type: 'spki', format: 'pem' }));
  const [recipient] = /age1\w+/.exec(await a.read('/etc/etcd-warden/config.yaml'))!;
  await a.sh(`etcd-warden backup --to /var/tmp/store --recipients ${recipient} --signing-key-file /var/tmp/signing`);
  await put('accident');
  await b.sh('rm -rf /etc/credstore');
  const plan = await planOf(`--latest --from /var/tmp/store --identity-file ${IDENTITY} --signing-trusted /var/tmp/trusted`);
  expect(plan.members[1]!.restore).toContain("--signing-trusted 'ssh-ed25519 ");
  await follow(plan);
  await expectOneCluster('local');
});

test('the recipe without etcd-warden works with each block typed twice, and leaves no snapshot', async () => {
  const page = readFileSync(new URL('../../docs/guides/restore.md', import.meta.url), 'utf8');
  const section = page.split('\n## ').find((each) => each.startsWith('Restore without etcd-warden'))!;
  const [values = '', ...blocks] = Array.from(section.matchAll(/```bash\n(.*?)```/gs), ([, block]) => block!);
  const tools = { age: program('age'), zstd: program('zstd'), etcdutl: program('etcdutl', '3.6') };
  for (const [name, path] of Object.entries(tools)) await a.network.copyIn(path, `${SHARED}/recipe/${name}`);
  await a.sh(`cp /var/tmp/store/default/*.db.zst.age ${SHARED}/ID.db.zst.age`);
  for (const host of victim.hosts)
    await host.sh(`ln -s ${SHARED}/recipe/* /usr/local/bin; cp ${SHARED}/ID.db.zst.age .; cp ${IDENTITY} identity.txt`);

  const valuesFor = (host: SystemdHost): string =>
    values
      .replace('/var/lib/etcd', DATA_DIR)
      .replace('NAME=m1', `NAME=${host.name}`)
      .replace('10.0.0.1', host.address)
      .replaceAll(/10\.0\.0\.(\d)/g, (_, n: string) => victim.hosts[Number(n) - 1]!.address);
  for (const block of blocks) for (const host of victim.hosts) await host.sh(valuesFor(host) + block + block);
  await expectOneCluster('local');
  expect(await b.sh(`ls -A ${DATA_DIR}`)).toMatch(/^member\nmember\.before-restore-\w+\n$/);
  expect(await b.sh(`find ${DATA_DIR}/member -maxdepth 0 -perm /go=rx; find . /tmp -maxdepth 1 -name snapshot.db`)).toBe('');
});
