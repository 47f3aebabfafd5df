import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  backupResult,
  clusterConfig,
  daemonConfig,
  EMPTY,
  fakeClock,
  fakeJobs,
  maintenanceConfig,
  NEVER,
  recordingLogger,
  settle,
  inventoryResult,
} from '../../test/support/daemon-fakes.ts';
import { viewOfStatuses } from '../../test/support/etcd/membership.ts';
import { freePorts } from '../../test/support/network/ports.ts';
import { startReceiver } from '../../test/support/network/receiver.ts';
import type { Config } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import type { MemberStatus } from '../etcd/types.ts';
import type { JobRequest } from './jobs/registry.ts';
import { BinaryReplaced } from './jobs/child-process.ts';
import { NO_CANDIDACY } from './cluster/leader-election.ts';
import { runDaemon } from './daemon.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = Date.parse('2026-11-22T11:59:30Z');

describe('the daemon', () => {
  let directory = '';
  const stopping: (() => Promise<void>)[] = [];
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'daemon-'))));
  afterEach(async () => {
    for (const stop of stopping.splice(0)) await stop();
    rmSync(directory, { recursive: true });
  });

  async function start(
    options: {
      config?: Config;
      answer?: (job: JobRequest) => unknown;
      watchdogMs?: number;
      members?: () => readonly MemberStatus[];
      random?: () => number;
      probe?: (store: string) => Promise<void>;
      /** A reload that is requested while the daemon is still starting. */
      early?: () => Config;
    } = {},
  ) {
    const clock = fakeClock(START);
    const { logger, lines, logged } = recordingLogger();
    const jobs = fakeJobs((job) => {
      const response = options.answer?.(job);
      if (response !== undefined) return response;
      return job.kind === 'survey' ? inventoryResult(START - 20 * MINUTE) : job.kind === 'backup' ? NEVER : (EMPTY[job.kind] ?? {});
    });
    const stop = new AbortController();
    const notices: string[] = [];
    const campaigns: string[] = [];
    let hangup = (): void => {};
    let next: () => Config = options.early ?? (() => daemonConfig(directory));
    const ready = Promise.withResolvers<string>();
    let ended = false;
    const daemon = runDaemon({
      config: options.config ?? daemonConfig(directory),
      reload: async () => Promise.resolve(next()),
      logger,
      signal: stop.signal,
      version: '1.2.3',
      onReady: ({ probes }) => ready.resolve(`http://${probes}`),
      ports: {
        clock,
        random: options.random ?? (() => 0.5),
        createExecutor: () => (job, hooks) => jobs.run(job, hooks),
        probe: () => async (store, onStarted) => {
          onStarted(process.ppid);
          await options.probe?.(store.name);
        },
        startLeadership: (cluster, _logger, onChange) => {
          campaigns.push(`+${cluster.name}`);
          onChange({ role: 'leader' });
          return { ...NO_CANDIDACY, resign: async () => Promise.resolve(void campaigns.push(`-${cluster.name}`)) };
        },
        electionCounter: undefined,
        assess: undefined,
        observe: async () => {
          const down = { endpoint: 'http://a', error: { code: 'unreachable', message: 'down' } } as const;
          return Promise.resolve(
            viewOfStatuses(options.members?.() ?? [], { clusterId: 1n, silent: options.members === undefined ? [down] : [] }),
          );
        },
        notifier: {
          active: true,
          watchdogMs: options.watchdogMs,
          send: async (...assignments) => Promise.resolve(void notices.push(...assignments)),
        },
        openReloadReply: async () => async (refusal) => void notices.push(`reply: ${refusal ?? 'reloaded'}`),
        onHangup: (reload) => {
          hangup = reload;
          if (options.early !== undefined) reload();
          return () => {};
        },
      },
    }).finally(() => (ended = true));
    daemon.catch((error: unknown) => ready.reject(error as Error));
    const url = await ready.promise;
    stopping.push(async () => {
      stop.abort();
      for (const { reject } of jobs.started) reject(new WardenError('interrupted', 'test over'));
      await clock.advance(MINUTE);
      await daemon;
    });
    await settle();
    return {
      clock,
      jobs,
      lines,
      logged,
      notices,
      campaigns,
      url,
      stop,
      daemon,
      ended: () => ended,
      reload: async (make: () => Config) => {
        next = make;
        const outcomes = (): number => lines.filter(({ message }) => /was reloaded|is refused/.test(message)).length;
        const before = outcomes();
        hangup();
        while (outcomes() === before) await settle(); // A reload uses the disk and the network, which the fake clock does not control.
        await settle();
      },
    };
  }

  test('a cluster does not ping the heartbeat URL of another whose backup has failed', async () => {
    const receiver = await startReceiver();
    const backup = { heartbeatUrl: { origin: 'test', read: () => receiver.url }, retries: 0 };
    const config = daemonConfig(
      directory,
      ['dead', 'alive'].map((name) => clusterConfig({ name, backup })),
    );
    const { clock, jobs, logged, stop, daemon } = await start({ config });
    await clock.advance(MINUTE);
    jobs.backups()[0]!.reject(new WardenError('unreachable', 'no member responds'));
    await settle();
    jobs.backups()[1]!.resolve(backupResult());
    await settle();
    stop.abort();
    await daemon;
    await receiver.close();
    expect([receiver.heard, logged('another cluster with this URL has failed')]).toEqual([[], true]);
  });

  test('a reload that switches backups off ends their jobs, findings and metrics, and another one brings them back', async () => {
    const failure = new WardenError('store-unavailable', 'the store is down');
    const answer = (job: JobRequest): unknown => {
      if (job.kind === 'backup') throw failure;
      return job.kind === 'survey' ? inventoryResult(START - 9 * HOUR) : undefined;
    };
    const { url, clock, jobs, reload } = await start({ answer });
    const get = async (path: string): Promise<string> => (await fetch(`${url}${path}`)).text();
    await clock.advance(1000);
    expect(await get('/readyz')).toContain('too-old');
    const schedule = { cron: undefined, timeZone: 'UTC', jitterMs: 0 };
    await reload(() => daemonConfig(directory, [clusterConfig({ backup: { enabled: false, stores: [], schedule } })], { stores: {} }));
    const before = jobs.started.length;
    await clock.advance(2 * HOUR);
    expect(jobs.kinds().slice(before)).toEqual([]);
    expect(JSON.parse(await get('/readyz'))).toMatchObject({
      ready: true,
      clusters: { prod: { maxAgeSeconds: null } },
    });
    expect(await get('/metrics')).not.toMatch(/^etcd_warden_(backup|store_reachable|proof|drill)|too-old|backup-failed/m);
    await reload(() => daemonConfig(directory));
    await clock.advance(1000);
    expect(await get('/readyz')).toContain('too-old');
    expect(jobs.kinds().slice(before)).toContain('backup');
  });

  test('starts, is ready, serves metrics and stops', async () => {
    const { url, clock, stop, daemon, notices, campaigns } = await start();
    expect(notices).toContain('READY=1');
    expect(await (await fetch(`${url}/readyz`)).json()).toMatchObject({
      ready: true,
      clusters: { prod: { role: 'leader', ageSeconds: 1200 } },
    });
    const metrics = await (await fetch(`${url}/metrics`)).text();
    expect(metrics).toMatch(/etcd_warden_build_info\{version="1.2.3",node="[\d.]+"\} 1/);
    expect(metrics).toContain('etcd_warden_etcd_members{cluster="prod",state="unreachable"} 1');
    expect(metrics).toContain('etcd_warden_ready 1');
    stop.abort();
    await clock.advance(1);
    await daemon;
    expect(notices).toContain('STOPPING=1');
    expect(campaigns).toEqual(['+prod', '-prod']);
    await expect(fetch(`${url}/healthz`)).rejects.toThrow('fetch failed');
  });

  test('exits with an error after the binary is upgraded, so that systemd starts the new version', async () => {
    const { daemon, clock, notices } = await start({
      answer: () => {
        throw new BinaryReplaced('failed', 'another version is installed');
      },
    });
    stopping.pop();
    await clock.advance(1);
    await expect(daemon).rejects.toThrow('another version is installed');
    expect(notices).toContain('STOPPING=1');
  });

  test('is not ready with an old backup or an unaccepted generation, but still alive', async () => {
    const { url, clock } = await start({
      answer: (job) =>
        job.kind === 'survey'
          ? inventoryResult(START - 9 * HOUR, { unaccepted: { lineage: 'abc', clusterId: 'f00' } })
          : job.kind === 'backup'
            ? fail('unreachable')
            : undefined,
    });
    await clock.advance(MINUTE);
    const response = await fetch(`${url}/readyz`);
    const body = (await response.json()) as { reasons: { code: string; message: string }[] };
    expect(response.status).toBe(503);
    expect(body.reasons.map(({ code }) => code)).toEqual(['too-old', 'generation-unaccepted']);
    expect(body.reasons[0]!.message).toMatch(
      /the newest complete backup is .* old, the limit is 3h; the last attempt failed: .*unreachable/,
    );
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
  });

  test('takes one backup at a time', async () => {
    const config = daemonConfig(directory, [clusterConfig({ name: 'a' }), clusterConfig({ name: 'b' })]);
    const { clock, jobs } = await start({ config });
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    jobs.backups()[0]!.resolve(backupResult());
    await settle();
    expect(jobs.backups().map(({ job }) => job.request.cluster)).toEqual(['a', 'b']);
  });

  test("logs an exception in one cluster's tick, and the schedules of all clusters continue", async () => {
    let calls = 0;
    const { clock, jobs, lines, ended } = await start({
      config: daemonConfig(directory, [clusterConfig({ name: 'a' }), clusterConfig({ name: 'b' })], {
        daemon: { graceMs: 10_000, heavyJobs: 2, sweepAgeMs: 3_600_000 },
      }),
      random: () => {
        calls += 1;
        if (calls === 1) throw new Error('a defect');
        return 0;
      },
    });
    await clock.advance(30_010);
    expect(jobs.backups().map(({ job }) => job.request.cluster)).toEqual(['b']);
    expect(lines.find(({ level }) => level === 'error')).toMatchObject({
      message: expect.stringContaining('unexpected error in a task for this cluster'),
      fields: { cluster: 'a', part: 'backups', error: { message: 'a defect' } },
    });
    await clock.advance(MINUTE);
    expect(jobs.backups().map(({ job }) => job.request.cluster)).toEqual(['b', 'a']);
    expect(ended()).toBe(false);
  });

  test('starts maintenance immediately under NOSPACE, and is not ready until the cluster has recovered', async () => {
    let isAlarmActive = true;
    const members = (): readonly MemberStatus[] => [memberStatus(isAlarmActive)];
    const config = daemonConfig(directory, [clusterConfig({ maintenance: maintenanceConfig({ enabled: true }) })]);
    const { jobs, url, clock, notices } = await start({
      config,
      members,
      watchdogMs: 60_000,
      answer: (job) => (job.kind === 'maintain' ? NEVER : undefined),
    });
    const rounds = (): typeof jobs.started => jobs.started.filter(({ job }) => job.kind === 'maintain');
    await expect
      .poll(() => rounds().map(({ job }) => job.request))
      .toMatchObject([{ cluster: 'prod', work: { kind: 'routine' }, elected: true }]);
    const ready = async (): Promise<{ reasons: { code: string }[] }> => (await (await fetch(`${url}/readyz`)).json()) as never;
    expect((await ready()).reasons).toMatchObject([{ cluster: 'prod', code: 'no-space' }]);
    rounds()[0]!.progress({ step: 'defrag', subject: 'm1' });
    await clock.advance(MINUTE);
    expect(notices.join('\n')).toContain('defragmenting m1');
    isAlarmActive = false;
    rounds()[0]!.resolve({ outcome: 'done', actions: [], plan: { refusals: [], steps: [], noSpace: false } });
    await expect.poll(async () => (await ready()).reasons).toEqual([]);
    expect(rounds()).toHaveLength(1);
  });

  test('reloads new, changed and removed clusters without touching running jobs', async () => {
    const { clock, jobs, campaigns, reload, url, logged, notices } = await start({
      config: daemonConfig(directory, [clusterConfig({ name: 'goes' }), clusterConfig({ name: 'stays' })]),
    });
    await clock.advance(MINUTE);
    const running = jobs.backups()[0]!;
    await reload(() =>
      daemonConfig(directory, [
        clusterConfig({ name: 'stays', backup: { schedule: { cron: '*/10 * * * *', timeZone: 'UTC', jitterMs: 0 } } }),
        clusterConfig({ name: 'comes' }),
      ]),
    );
    expect(logged('the configuration was reloaded')).toBe(true);
    expect(notices).toContain('RELOADING=1');
    expect(campaigns).toEqual(['+goes', '+stays', '-goes', '+comes']);
    expect(running.signal.aborted).toBe(false);
    expect(await (await fetch(`${url}/metrics`)).text()).not.toContain('cluster="goes"');
    running.resolve(backupResult());
    await clock.advance(15 * MINUTE);
    expect(await (await fetch(`${url}/readyz`)).json()).toMatchObject({ clusters: { stays: {}, comes: {} } });
    expect(await (await fetch(`${url}/metrics`)).text()).not.toContain('cluster="goes"');
  });

  test('exports nothing about a store that a reload has renamed', async () => {
    const failed = { atMs: START - MINUTE, id: 'x', outcome: 'failed' } as const;
    const drills = [{ store: 'local', firstMs: 1, last: failed, sound: undefined, failed }];
    // The second listing stands for one that started before the reload.
    const { clock, reload, url } = await start({
      answer: ({ kind }) => (kind === 'survey' ? inventoryResult(START, { drills }) : undefined),
    });
    const scrape = async (): Promise<string> => (await fetch(`${url}/metrics`)).text();
    await clock.advance(1_000);
    expect(await scrape()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 1');
    const stores = { disk: { type: 'local', name: 'disk', path: join(directory, 'new') } } as const;
    await reload(() => daemonConfig(directory, [clusterConfig({ backup: { stores: ['disk'] } })], { stores }));
    await clock.advance(1_000);
    expect(await scrape()).not.toContain('store="local"');
    await reload(() => daemonConfig(directory));
    await clock.advance(1_000);
    expect(await scrape()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 1');
  });

  test('takes a backup immediately if a reload moves the store to an empty location', async () => {
    let newestMs: number | undefined = START + MINUTE;
    const { clock, jobs, reload, notices } = await start({
      answer: ({ kind }) => (kind === 'survey' ? inventoryResult(newestMs) : undefined),
    });
    await clock.advance(MINUTE);
    jobs.backups()[0]!.resolve(backupResult());
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    newestMs = undefined;
    await reload(() =>
      daemonConfig(directory, undefined, { stores: { local: { type: 'local', name: 'local', path: join(directory, 'new') } } }),
    );
    await clock.advance(1_000);
    expect(jobs.backups()).toHaveLength(2);
    await clock.advance(MINUTE);
    expect(notices.at(-1)).toMatch(/NOT READY \(no-backup\); prod: no backup, backing up/);
  });

  test('starts a new election after a change of endpoints', async () => {
    const { campaigns, reload } = await start();
    await reload(() => daemonConfig(directory, [clusterConfig({ endpoints: ['http://127.0.0.1:9999'] })]));
    expect(campaigns).toEqual(['+prod', '-prod', '+prod']);
  });

  test('keeps the old configuration if the new one has errors, and logs them all', async () => {
    const { clock, jobs, campaigns, reload, lines, url, notices } = await start();
    const statusLine = (): string | undefined => notices.findLast((line) => line.startsWith('STATUS='));
    await reload(() => {
      throw Object.assign(new WardenError('config-invalid', '2 errors in the configuration'), {
        problems: [{ path: 'clusters.x' }, { path: 'stores.y' }],
      });
    });
    const refusal = lines.find(({ message }) => message.includes('refused'));
    expect(refusal?.fields).toMatchObject({ error: { code: 'config-invalid' }, problems: [{ path: 'clusters.x' }, { path: 'stores.y' }] });
    expect(campaigns).toEqual(['+prod']);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_config_reload_failed 1$/m);
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    expect(statusLine()).toMatch(/^STATUS=protected; prod: .*; the last reload was refused: 2 errors in the configuration$/);
    await reload(() => daemonConfig(directory));
    expect(statusLine()).not.toContain('refused');
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_config_reload_failed 0$/m);
  });

  test('reports a failed reload that was requested during startup', async () => {
    const { logged, url } = await start({
      early: () => {
        throw new WardenError('config-invalid', 'bad');
      },
    });
    while (!logged('the new configuration is refused; the old one stays in effect')) await settle();
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_config_reload_failed 1$/m);
  });

  test('refuses a reload that would open the API to the network without TLS', async () => {
    const { reload, logged, url } = await start();
    const token = { origin: 'test', read: () => 'x' };
    await reload(() =>
      daemonConfig(directory, undefined, { api: { listen: '0.0.0.0:0', token, certFile: undefined, keyFile: undefined, hosts: [] } }),
    );
    expect(logged('refused')).toBe(true);
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
  });

  test('refuses a different state directory, which needs a restart, and names both directories', async () => {
    const { clock, jobs, reload, lines, url, notices } = await start();
    await reload(() => daemonConfig(join(directory, 'other'), [clusterConfig(), clusterConfig({ name: 'new' })]));
    expect(lines.find(({ message }) => message.includes('refused'))?.fields['error']).toMatchObject({
      code: 'config-invalid',
      message: `stateDir cannot change from ${directory} to ${directory}/other while the daemon runs`,
      hint: expect.stringContaining('restart the daemon'),
    });
    expect(existsSync(join(directory, 'other'))).toBe(false);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_config_reload_failed 1$/m);
    await clock.advance(MINUTE);
    expect(jobs.backups().map(({ job }) => job.request.cluster)).toEqual(['prod']);
    await reload(() => daemonConfig(`${directory}/`));
    expect(notices.filter((notice) => notice.startsWith('reply'))).toEqual([
      expect.stringContaining('stateDir cannot change'),
      'reply: reloaded',
    ]);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_config_reload_failed 0$/m);
  });

  test('warns that a different log level needs a restart', async () => {
    const { reload, logged } = await start();
    await reload(() => daemonConfig(directory, undefined, { log: { level: 'debug', format: 'json' } }));
    expect(logged('changes to log.level and log.format require a restart')).toBe(true);
  });

  test("is not ready while a store's disk hangs, reports what is stuck, and lists the stores again when it responds", async () => {
    const hungDisk = Promise.withResolvers<void>();
    const { clock, jobs, url } = await start({ probe: async () => hungDisk.promise });
    await clock.advance(5 * MINUTE);
    const measured = `the disk of ${directory} has not responded for 5m`;
    expect(await (await fetch(`${url}/readyz`)).json()).toMatchObject({
      ready: false,
      reasons: [{ code: 'store-hangs', message: measured }],
    });
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_warden_store_hangs\{store="local"\} 1$/m);
    const inventories = (): number => jobs.started.filter(({ job }) => job.kind === 'survey').length;
    const before = inventories();
    hungDisk.resolve();
    await settle();
    expect(inventories()).toBe(before + 1);
    expect(await (await fetch(`${url}/readyz`)).json()).toMatchObject({ reasons: [] });
  });

  test('lets a job finish within half of the grace period', async () => {
    const { clock, jobs, stop, daemon, ended } = await start();
    await clock.advance(MINUTE);
    stop.abort();
    await clock.advance(4_000);
    expect({ aborted: jobs.backups()[0]!.signal.aborted, ended: ended() }).toEqual({ aborted: false, ended: false });
    jobs.backups()[0]!.resolve(backupResult());
    await clock.advance(10);
    await daemon;
    expect(jobs.kinds().at(-1)).toBe('backup');
  });

  test('stops a long job, and takes its backup after the restart', async () => {
    const first = await start();
    await first.clock.advance(MINUTE);
    first.stop.abort();
    await first.clock.advance(5_100);
    expect(first.jobs.backups()[0]!.signal.aborted).toBe(true);
    first.jobs.backups()[0]!.reject(new WardenError('interrupted', 'stopped'));
    await first.clock.advance(10);
    await first.daemon;
    const second = await start();
    await second.clock.advance(MINUTE);
    expect(second.jobs.backups()).toHaveLength(1);
  });

  test('notifies the systemd watchdog, and reports its status', async () => {
    const { clock, notices } = await start({ watchdogMs: 60_000 });
    await clock.advance(2 * MINUTE);
    const keepAlives = notices.filter((line) => line === 'WATCHDOG=1').length;
    expect(keepAlives).toBeGreaterThanOrEqual(6);
    expect(notices.find((line) => line.startsWith('STATUS=protected; prod: newest'))).toBeDefined();
    expect(notices.find((line) => line.includes('backing up'))).toBeDefined();
  });

  test('does not start if its address is in use', async () => {
    const { url } = await start();
    const config = daemonConfig(directory, undefined, {
      http: { details: 'loopback', runbookUrl: undefined, listen: url.replace('http://', '') },
    });
    await expect(start({ config })).rejects.toMatchObject({ code: 'address-unusable' });
  });

  test('serves the API, which refuses backups during shutdown', async () => {
    const token = { origin: 'test', read: () => 'let-me-in' };
    const [port] = await freePorts(1);
    const config = daemonConfig(directory, undefined, {
      api: { listen: `127.0.0.1:${port}`, token, certFile: undefined, keyFile: undefined, hosts: [] },
    });
    const { jobs, stop, clock, daemon } = await start({ config });
    const call = async (method: string, path: string) =>
      fetch(`http://127.0.0.1:${port}/api/v1${path}`, { method, headers: { authorization: 'Bearer let-me-in' } });
    const response = await call('POST', '/clusters/prod/backup');
    const { job } = (await response.json()) as { job: string };
    expect(response.status).toBe(202);
    expect(await (await call('GET', `/jobs/${job}`)).json()).toMatchObject({ id: job, verb: 'backup', state: 'running', error: null });
    jobs.backups()[0]!.resolve(backupResult());
    await settle();
    expect(await (await call('GET', `/jobs/${job}`)).json()).toMatchObject({ state: 'done', result: { outcome: 'complete' } });
    expect(await (await call('GET', '/status')).json()).toMatchObject({
      version: '1.2.3',
      clusters: { prod: { role: 'leader', newest: { revision: '42' } } },
    });
    await call('POST', '/clusters/prod/backup');
    stop.abort();
    await settle();
    expect((await call('POST', '/clusters/prod/backup')).status).toBe(503);
    jobs.backups()[1]!.resolve(backupResult());
    await clock.advance(1);
    await daemon;
  });
});

function memberStatus(noSpace: boolean): MemberStatus {
  return {
    endpoint: 'http://a',
    clusterId: 1n,
    memberId: 7n,
    name: 'm1',
    role: 'leader',
    leader: 7n,
    version: '3.6.16',
    storageVersion: '3.6.0',
    dbSize: 1000,
    dbSizeInUse: 900,
    dbSizeQuota: 1000,
    raftIndex: 1n,
    raftAppliedIndex: 1n,
    raftTerm: 1n,
    revision: 1n,
    alarms: noSpace ? [{ type: 'NOSPACE', memberId: 7n }] : [],
  };
}

function fail(code: ConstructorParameters<typeof WardenError>[0]): never {
  throw new WardenError(code, `fails with ${code}`);
}
