/** Measures the start of a daemon, and the CPU time that it spends on requests. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { orUndefined } from '../../src/util/values.ts';
import { freePorts, until } from '../../test/support/processes.ts';
import { type Daemon, startDaemon } from '../../test/support/run-warden.ts';
import { listChildren, processUsage, readCpuTimes } from '../measure.ts';
import { CLUSTER, type Installation } from './installation.ts';
import type { Cost } from './report.ts';
import type { Row } from './rows.ts';

const TOKEN = 'token-of-the-benchmark';
/** The cheapest burst counts, because the daemon's other work can fall into any of them. */
const BURSTS = 3;
const REQUESTS_PER_BURST = 40;
/** The daemon caches some responses for a second. After this pause, it must compute them again. */
const PAUSE_MS = 1_100;
const START_TIMEOUT_MS = 600_000;

export interface MeasuredDaemon extends AsyncDisposable {
  /** The cost until it has listed the backups of all clusters. */
  readonly start: Cost;
  measureRequests(row: Row): Promise<Cost>;
}

export async function startMeasuredDaemon(installation: Installation, row: Row): Promise<MeasuredDaemon> {
  const { executable, proxy } = installation.services;
  const config = await installation.reset({ ...row, options: { maintenance: { enabled: false } } });
  const [port] = (await freePorts(1)) as [number];
  const tokenFile = join(installation.directory, 'token');
  writeFileSync(tokenFile, TOKEN, { mode: 0o600 });
  const api = { listen: `127.0.0.1:${port}`, tokenFile };
  const requestsBefore = proxy.requests.length;
  const daemon = await startDaemon(
    { ...config, api },
    { program: executable, env: installation.environment, timeoutMs: 3 * START_TIMEOUT_MS },
  );
  await untilListed(daemon, installation.clusters.length);
  const readPeakMiB = (): number => processUsage(daemon.pid)!.peakRssMiB;
  const start = {
    cpuSeconds: readFamilySeconds(daemon.pid),
    peakRssMiB: readPeakMiB(),
    requests: proxy.requests.length - requestsBefore,
  };

  async function send(method: string, path: string): Promise<string> {
    const base = path.startsWith('/api/') ? `http://${api.listen}` : daemon.url;
    const response = await fetch(base + path, { method, headers: { Authorization: `Bearer ${TOKEN}` } });
    const body = await response.text();
    // Readiness probes respond with 503 if the daemon has findings.
    if (!response.ok && response.status !== 503) throw new Error(`${method} ${path} returned HTTP ${response.status}: ${body}`);
    return body;
  }

  async function startJob(): Promise<string> {
    return (JSON.parse(await send('POST', `/api/v1/clusters/${CLUSTER}/backup`)) as { job: string }).job;
  }

  async function measureRequests({ call }: Row): Promise<Cost> {
    const [method, pattern] = call.replace('NAME', CLUSTER).split(' ') as [string, string];
    const path = pattern.endsWith('/ID') ? pattern.replace('ID', await startJob()) : pattern;
    const requestsAtStart = proxy.requests.length;
    let cpuSeconds = Infinity;
    for (let burst = 0; burst < BURSTS; burst += 1) {
      await delay(PAUSE_MS);
      const before = readRunSeconds(daemon.pid);
      await Promise.all(Array.from({ length: REQUESTS_PER_BURST }, () => send(method, path)));
      cpuSeconds = Math.min(cpuSeconds, readRunSeconds(daemon.pid) - before);
    }
    return { cpuSeconds, peakRssMiB: readPeakMiB(), requests: proxy.requests.length - requestsAtStart };
  }

  return { start, measureRequests, [Symbol.asyncDispose]: async () => void (await daemon.stop()) };
}

async function untilListed(daemon: Daemon, clusters: number): Promise<void> {
  await until(
    async () => {
      const { body } = await daemon.get('/readyz');
      const listed = body.match(/"newestBackup":\s*"/g) ?? [];
      return listed.length === clusters;
    },
    () => `the daemon does not list all backups:\n${daemon.output().slice(-5000)}`,
    { timeoutMs: START_TIMEOUT_MS, everyMs: 1_000 },
  );
}

/** Includes the children. The one that has listed the backups may still be running. */
function readFamilySeconds(pid: number): number {
  const { own, reaped } = readCpuTimes(pid);
  return listChildren(pid).reduce((sum, child) => sum + (orUndefined(() => readFamilySeconds(child)) ?? 0), own + reaped);
}

/** Returns the CPU time of all threads. Unlike the ticks in `stat`, the scheduler's nanoseconds resolve a few requests. */
function readRunSeconds(pid: number): number {
  const nanoseconds = readdirSync(`/proc/${pid}/task`).map((task) =>
    parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8'), 10),
  );
  return nanoseconds.reduce((sum, each) => sum + each, 0) / 1e9;
}
