/** The ordinary events of a year. None of them needs the attention of an operator. */
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import type { Member } from '../../../test/support/etcd/member.ts';
import { until } from '../../../test/support/processes.ts';
import { runInProcess } from '../../../test/support/run-in-process.ts';
import { MINUTE_MS } from './clock.ts';
import type { Site } from './site.ts';
import type { Runner, Signal } from './types.ts';

/** @returns what the commands of the operator have complained about */
export type OrdinaryEvent = (site: Site, runner: Runner) => Promise<readonly Signal[]>;

/** The operator watches the restart of the leader with `doctor`. */
export const reboot: OrdinaryEvent = async (site, runner) => {
  const { cluster, config } = site;
  if (cluster.members.length === 1) return powerCycle(site, runner);
  await runner.stop();
  const context = { config, logger: silentLogger, signal: AbortSignal.timeout(3 * MINUTE_MS), progress: () => {}, now: () => new Date() };
  const options = { by: 'operator', checks: ['leadership'], sampleIntervalMs: 0 } as const;
  const { memory } = await runDoctor(config.clusters['main']!, options, context);
  const leader = await cluster.leader();
  await leader.stop();
  const { checks } = await runDoctor(config.clusters['main']!, { ...options, memory }, context);
  await leader.restart();
  return checks
    .flatMap(({ findings }) => findings)
    .filter(({ code }) => code === 'leader-changes')
    .map(({ code, measured }) => ({ kind: 'advice', name: `doctor reports ${code}`, detail: measured }));
};

export const upgradeEtcd: OrdinaryEvent = async (site, runner) => {
  const { cluster } = site;
  await runner.stop();
  site.installEtcd('3.6');
  for (const member of [...(await cluster.followers()), await cluster.leader()]) await member.restart();
  const isUpgraded = (member: Member): boolean => /updated cluster version.*"to":"3\.6/.test(member.output());
  await until(() => cluster.members.every(isUpgraded), 'the cluster version stays at 3.5');
  return [];
};

export const renewCertificates: OrdinaryEvent = (site) => {
  site.renewCertificates();
  return Promise.resolve([]);
};

export const grow: OrdinaryEvent = async ({ cluster }) => {
  await cluster.fill({ prefix: `/tenants/${Date.now()}/`, keys: 200, valueBytes: 500 });
  return [];
};

export const powerCycle: OrdinaryEvent = async ({ cluster }, runner) => {
  await runner.stop();
  await Promise.all(cluster.members.map((member) => member.kill()));
  await Promise.all(cluster.members.map((member) => member.restart()));
  return [];
};

export const readStatus: OrdinaryEvent = async ({ hosts, installation }) => {
  // The store of an outbox is empty between two runs, and `status` is right to say so.
  if (installation.isMovedOffsite === true) return [];
  const { code, stdout } = await runInProcess(['status', '--config', hosts.at(-1)!.configFile]);
  // `status` writes its alarms in capitals.
  const alarms = stdout.split('\n').filter((line) => /: [A-Z]{2,} [A-Z]{2,}\b/.test(line));
  if (code === 0 && alarms.length === 0) return [];
  return [{ kind: 'advice', name: 'status raises an alarm', detail: alarms.join('\n') || stdout }];
};
