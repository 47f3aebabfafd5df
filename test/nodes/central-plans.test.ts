// @programs debian-root etcd-3.6 ip versitygw
/** Types the plans of a central host on TLS members that have no configuration. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { PlanJson } from '../support/command-forms.ts';
import { connectWithSsh } from '../support/nodes/ssh.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { repeatedBlocksIn } from '../support/restore/restore-plans.ts';

const ON_MEMBERS = '--data-dir /var/lib/etcd/default --platform systemd';
const RUN = { env: { AWS_EC2_METADATA_DISABLED: 'true' }, timeoutMs: 120_000 };

let site: Site;
let victim: Victim;
let central: SystemdHost;
let [m1, m2, m3] = [] as unknown as Victim['hosts'];

beforeAll(async () => {
  site = await startSite();
  const starting = site.startS3();
  [victim, central] = await Promise.all([startVictim(site, ['m1', 'm2', 'm3'], '3.6'), addHostWithProduct(site, 'central')]);
  [m1, m2, m3] = victim.hosts;
  await connectWithSsh([...victim.hosts, central]);
  await victim.etcd.renewCertificate(central);
  await central.sh(`mv ${ETCD_PKI} /etc/central-pki`);
  const tls = '--cacert /etc/central-pki/ca.crt --cert /etc/central-pki/member.crt --key /etc/central-pki/member.key';
  const endpoints = victim.hosts.map((host) => victim.etcd.clientUrl(host)).join(',');
  const bucket = await starting;
  await central.sh(`etcd-warden init --yes --encrypt --to ${bucket.address} --endpoints ${endpoints} ${tls}`, { env: bucket.env });
});
afterAll(() => site.stop());

const put = (value: string): Promise<string> => victim.etcd.etcdctl(m1, '--command-timeout=30s', 'put', '/app/key', value);

interface Typed {
  readonly commands: string[];
  readonly plans: string[];
  readonly steps: string[];
}

async function type(host: SystemdHost, command: string, { commands }: Typed): Promise<void> {
  commands.push(command);
  await host.sh(command.includes(' member replace ') ? `${command} --yes` : command, RUN);
}

/** Prints a plan and types its commands, also those of the plans that it leads to. It powers a host on only to join it. */
async function follow(printer: SystemdHost, line: string, typed: Typed = { commands: [], plans: [], steps: [] }): Promise<Typed> {
  const text = await printer.sh(line, RUN);
  expect(repeatedBlocksIn(text), text).toEqual([]);
  typed.commands.push(line);
  typed.plans.push(text);
  const { steps } = JSON.parse(await printer.sh(`${line} --json`, RUN)) as PlanJson;
  for (const { name, title, where, commands, notes } of steps.filter((step) => step.name !== 'clean-up')) {
    typed.steps.push(title);
    const named = victim.hosts.filter((host) => where.includes(`${host.name} (`));
    const hosts = where.startsWith('this host') ? [printer] : named.length > 0 ? named : victim.hosts;
    const ofNotes = notes.filter((note) => !note.includes('new or reinstalled host')).flatMap((note) => note.split('\n').slice(1));
    if (name === 'prepare-hosts') for (const copy of ofNotes) await printer.sh(copy);
    for (const host of hosts) {
      if (name === 'join' && !(await host.isOn())) await host.boot();
      if (name === 'stop-others' && !(await host.isOn())) continue;
      if (name === 'configure') await host.sh('cat >>/etc/default/etcd', { input: `${ofNotes.join('\n')}\n` });
      for (const command of commands) {
        if (command.includes(' --plan')) await follow(host, command, typed);
        else await type(host, command, typed);
      }
    }
    if (name === 'check') expect((await central.attempt('etcd-warden status --json', RUN)).stdout).not.toContain('writes-left-behind');
  }
  return typed;
}

async function expectHealthy(value: string): Promise<void> {
  await central.sh('etcd-warden status', RUN);
  expect(await victim.listVoters(m1)).toEqual(['m1', 'm2', 'm3']);
  for (const host of victim.hosts) expect(await victim.read(host, '/app/key')).toBe(value);
}

test('after a lost quorum, two plans lead to an accepted cluster with all members and the last write', async () => {
  await put('last');
  await Promise.all([m2.powerOff(), m3.powerOff()]);
  const { commands, plans, steps } = await follow(central, 'etcd-warden recover --plan');
  await expectHealthy('last');
  expect(plans).toHaveLength(2);
  for (const plan of plans) expect(plan).toMatch(/^Shorter: [^]*?\n {4}(env .*)?etcd-warden recover( --recipients \S+)?\n/);
  expect(steps[2]).toContain('keep their hosts off');
  expect(commands.length).toBeLessThanOrEqual(12);
});

test('a plan asks for the data directory, and starts with the command that puts a few keys back', async () => {
  await put('accident');
  const refusal = await central.attempt('etcd-warden restore --latest --plan', RUN);
  expect([refusal.code, refusal.stdout, refusal.stderr]).toEqual([14, '', expect.stringContaining('add --data-dir')]);
  const [, shorter] = /^Shorter: [^]*?\n {4}(.*)/.exec(await central.sh(`etcd-warden restore --latest --plan ${ON_MEMBERS}`, RUN))!;
  await central.sh(`${shorter} --yes`, RUN);
  await expectHealthy('last');
});

test('the plan of `restore` keeps all members', async () => {
  await put('accident');
  await connectWithSsh([m2, m3]);
  await follow(central, `etcd-warden restore --latest --plan ${ON_MEMBERS}`);
  await expectHealthy('last');
});

test('`recover` goes back to a backup on one member if a host is off, and the others print their own join', async () => {
  await put('accident');
  await m3.powerOff();
  await follow(central, `etcd-warden recover --latest --plan ${ON_MEMBERS}`);
  await expectHealthy('last');
});
