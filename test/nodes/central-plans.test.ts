// @programs debian-root etcd-3.6 ip versitygw
/** Types the plans of a central host on TLS members that have no configuration. Each test continues the one before. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { PlanJson, PlanStepJson } from '../support/command-forms.ts';
import { confirmed, followRunbook } from '../support/nodes/runbook.ts';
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

const hostsAt = (where: string): readonly SystemdHost[] => {
  const named = victim.hosts.filter((host) => where.includes(`${host.name} (`));
  return where.startsWith('this host') ? [central] : named.length > 0 ? named : victim.hosts;
};

const commandsInNotes = ({ notes }: PlanStepJson): string[] =>
  notes.filter((note) => !note.includes('new or reinstalled host')).flatMap((note) => note.split('\n').slice(1));

async function printPlan(line: string): Promise<PlanJson & { readonly text: string }> {
  const text = await central.sh(line, RUN);
  expect(repeatedBlocksIn(text), text).toEqual([]);
  return { ...(JSON.parse(await central.sh(`${line} --json`, RUN)) as PlanJson), text };
}

async function followPlan(line: string): Promise<void> {
  for (const step of (await printPlan(line)).steps.filter(({ name }) => name !== 'clean-up')) {
    const { name, where, commands } = step;
    if (name === 'prepare-hosts') for (const copy of commandsInNotes(step)) await central.sh(copy);
    for (const host of hostsAt(where)) {
      if (name === 'configure') await host.sh('cat >>/etc/default/etcd', { input: `${commandsInNotes(step).join('\n')}\n` });
      for (const command of commands) await host.sh(command, RUN);
    }
    if (name === 'check') expect((await central.attempt('etcd-warden status --json', RUN)).stdout).not.toContain('writes-left-behind');
  }
}

/** It powers a host on only to join it. */
async function typeRunbook(line: string, lost: readonly string[]): Promise<PlanStepJson[]> {
  const { steps, text } = await printPlan(line);
  expect(text.trimEnd().split('\n').length, text).toBeLessThanOrEqual(40);
  await followRunbook(steps, async (step) => {
    if (step.name === 'recover') for (const copy of commandsInNotes(step)) await central.sh(copy);
    for (const command of confirmed(step, lost)) {
      const host = hostsAt(step.where)[0]!;
      if (!(await host.isOn())) await host.boot();
      await host.sh(command, RUN);
    }
  });
  return [...steps];
}

async function expectHealthy(value: string): Promise<void> {
  await central.sh('etcd-warden status', RUN);
  expect(await victim.listVoters(m1)).toEqual(['m1', 'm2', 'm3']);
  for (const host of victim.hosts) expect(await victim.read(host, '/app/key')).toBe(value);
}

test('after a lost quorum, one command on each host leads to an accepted cluster with all members and the last write', async () => {
  await put('last');
  await Promise.all([m2.powerOff(), m3.powerOff()]);
  const steps = await typeRunbook('etcd-warden recover --plan', ['m2', 'm3']);
  await expectHealthy('last');
  expect(steps.map(({ name }) => name)).toEqual(['stop-others', 'recover', 'accept', 'restart-caches', 'join', 'join']);
});

test('the manual way of the guide brings the data of a survivor back', async () => {
  await put('manual');
  await Promise.all([m2.powerOff(), m3.powerOff()]);
  const page = readFileSync(new URL('../../docs/guides/recovery.md', import.meta.url), 'utf8');
  const section = page.split('\n## ').find((each) => each.startsWith('If recover refuses'))!;
  const [onSurvivor = '', withStores = '', onOthers = ''] = Array.from(section.matchAll(/```bash\n(.*?)```/gs), ([, block]) => block!);
  const forHost = (block: string, host: SystemdHost): string =>
    block
      .replaceAll('10.0.0.1', m1.address)
      .replaceAll('10.0.0.2', host.address)
      .replaceAll('replace m2', `replace ${host.name}`)
      .replaceAll('/var/lib/etcd', '/var/lib/etcd/default')
      .replace(
        /^(etcd-warden member replace .*)$/m,
        `$1 --yes --cacert ${ETCD_PKI}/ca.crt --cert ${ETCD_PKI}/member.crt --key ${ETCD_PKI}/member.key`,
      );
  await m1.sh(forHost(onSurvivor, m1), RUN);
  await central.sh(withStores, RUN);
  for (const host of [m2, m3]) {
    await host.boot();
    await host.sh(forHost(onOthers, host), RUN);
  }
  await expectHealthy('manual');
  await put('last');
  await central.sh('etcd-warden backup', RUN);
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
  await followPlan(`etcd-warden restore --latest --plan ${ON_MEMBERS}`);
  await expectHealthy('last');
});

test('a runbook goes back to a backup while one member runs and one is off', async () => {
  await put('accident');
  await m3.powerOff();
  await m1.sh('rm -rf /etc/credstore');
  const steps = await typeRunbook('etcd-warden recover --latest --plan', []);
  expect(steps.filter(({ parallel }) => parallel).map(({ member }) => member)).toEqual(['m1', 'm2']);
  await expectHealthy('last');
});
