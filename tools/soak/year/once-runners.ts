/** Runs `run --once` as the systemd timer and the CronJob do. */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join } from 'node:path';
import { runInProcess } from '../../../test/support/run-in-process.ts';
import { HOUR_MS, jumpTo, MINUTE_MS } from './clock.ts';
import { type Monitoring, readCommand } from './installations.ts';
import { samplesOf, warningsOf } from './signals.ts';
import type { Host, Site } from './site.ts';
import type { Runner, Signal } from './types.ts';

/** The timer gives each host a fixed delay. The third host starts before the second, but gets the cluster lock after it. */
const DELAYS_MS = [0, 5 * MINUTE_MS, 4.5 * MINUTE_MS];

export function createTimerRunner({ installation, hosts, directory }: Site): Runner {
  const command = readCommand(installation);
  return {
    stop: () => Promise.resolve(),
    async runHour(hourMs) {
      const signals: Signal[] = [];
      const samples: [string, number][] = [];
      for (const [index, host] of hosts.entries()) {
        jumpTo(hourMs + DELAYS_MS[index]!);
        const metricsFile = join(directory, `${host.name}.prom`);
        const run = await runOn(host, [...command, '--metrics-file', metricsFile]);
        signals.push(...run.signals);
        samples.push(...samplesOf(readFileSync(metricsFile, 'utf8'), host.name));
      }
      return { signals, scrape: new Map(samples) };
    },
  };
}

/** Each Job has a new name and an empty state directory. The metrics model the kube-state-metrics of OpenShift, which has the fewest. */
export function createJobRunner({ installation, hosts }: Site, { finalExitCodes }: Monitoring): Runner {
  const command = readCommand(installation);
  const host = hosts[0]!;
  const cronJob = new Map<string, number>();
  const report = (name: string, value: number): unknown =>
    cronJob.set(`kube_cronjob_${name}{namespace="backups",cronjob="etcd-warden"}`, value);
  return {
    stop: () => Promise.resolve(),
    async runHour(hourMs) {
      rmSync(host.stateDir, { recursive: true });
      mkdirSync(host.stateDir, { mode: 0o700 });
      const name = `etcd-warden-${hourMs / MINUTE_MS}`;
      const { code, signals } = await runOn({ ...host, name }, command, { KUBERNETES_SERVICE_HOST: '127.0.0.1' });

      report('spec_suspend', 0);
      report('status_last_schedule_time', hourMs / 1000);
      report('next_schedule_time', (hourMs + HOUR_MS) / 1000);
      if (code === 0) report('status_last_successful_time', Date.now() / 1000);
      const job = code === 0 ? [] : failedJobSamples(name, hourMs, finalExitCodes.includes(code));
      return { signals, scrape: new Map([...cronJob, ...job]) };
    },
  };
}

function failedJobSamples(name: string, startedMs: number, isFailedByPolicy: boolean): [string, number][] {
  const labels = `namespace="backups",job_name="${name}"`;
  const reason = isFailedByPolicy ? '' : ',reason="BackoffLimitExceeded"';
  return [
    [`kube_job_status_start_time{${labels}}`, startedMs / 1000],
    [`kube_job_failed{${labels},condition="true"}`, 1],
    [`kube_job_status_failed{${labels}${reason}}`, 1],
  ];
}

async function runOn(host: Host, args: readonly string[], env = {}): Promise<{ readonly code: number; readonly signals: Signal[] }> {
  os.hostname = () => host.name;
  syncBuiltinESMExports();
  const log: string[] = [];
  const write = process.stderr.write.bind(process.stderr);
  process.stderr.write = (line: string) => log.push(line) > 0;
  try {
    const { code, stdout, stderr } = await runInProcess([...args, '--config', host.configFile, '--log-format', 'json'], { env });
    const failures: Signal[] = code === 0 ? [] : [{ kind: 'exit', name: String(code), detail: stdout + stderr }];
    return { code, signals: [...failures, ...warningsOf(log)] };
  } finally {
    process.stderr.write = write;
  }
}
