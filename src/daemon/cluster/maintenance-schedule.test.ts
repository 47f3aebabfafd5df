import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, maintenanceConfig, settle } from '../../../test/support/daemon-fakes.ts';
import { monitoredAlarms } from '../../doctor/assessment/alarms.ts';
import type { MaintenanceConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { MaintenanceSchedule } from './maintenance-schedule.ts';
import type { ClusterSignals } from './observer.ts';

const MINUTE = 60_000;
/** Slots every ten minutes. */
const START = Date.parse('2026-11-22T12:00:30Z');
const OFF = { cron: undefined, timeZone: 'UTC', jitterMs: 0 };
const QUIET: ClusterSignals = { noSpace: false, corrupt: false, crossed: [], reachable: ['a', 'b', 'c'], noQuorum: false };
const FULL: ClusterSignals = { ...QUIET, crossed: ['quota m1'] };
const NO_SPACE: ClusterSignals = { ...FULL, noSpace: true };

function round(part: Record<string, unknown> = {}, plan: Record<string, unknown> = {}): unknown {
  return {
    cluster: 'prod',
    outcome: 'nothing',
    actions: [],
    plan: { refusals: [], complete: true, noSpace: false, gates: [], steps: [], ...plan },
    ...part,
  };
}
const refusal = (rule: string, part: object = {}): object => ({ rule, member: 'm1', message: `because of ${rule}`, ...part });
const refused = (rule: string, plan: Record<string, unknown> = {}): unknown =>
  round({ outcome: 'refused' }, { complete: false, refusals: [refusal(rule)], ...plan });

function maintenance(part: Partial<MaintenanceConfig> = {}, options: { startMs?: number; coordinate?: boolean } = {}) {
  const { startMs = START, coordinate = true } = options;
  const { context, clock, jobs, metrics, wakes, ...rest } = fakeContext(startMs);
  let ended = 0;
  let saved = 0;
  const make = (changes: Partial<MaintenanceConfig>) =>
    clusterConfig({ coordinate, maintenance: maintenanceConfig({ enabled: true, ...part, ...changes }) });
  const it = new MaintenanceSchedule(
    make({}),
    context,
    () => (ended += 1),
    async () => {
      saved += 1;
      await settle();
    },
  );
  const tick = async (): Promise<number> => {
    const at = it.tick(clock.now());
    await settle();
    return at;
  };
  /** Imitates the scheduler: ticks, and sleeps for at most half a minute. */
  const pass = async (minutes: number): Promise<void> => {
    const end = clock.monotonicMs() + minutes * MINUTE;
    while (clock.monotonicMs() < end) {
      const at = await tick();
      await clock.advance(Math.min(30_000, Math.max(10, at - clock.now()), end - clock.monotonicMs()));
    }
    await tick();
  };
  const end = async (result: unknown = round()): Promise<void> => {
    if (result instanceof Error) jobs.started.at(-1)!.reject(result);
    else jobs.started.at(-1)!.resolve(result);
    await settle();
  };
  return {
    ...rest,
    it,
    clock,
    jobs,
    tick,
    pass,
    end,
    make,
    count: () => jobs.started.length,
    observed: () => ended,
    saved: () => saved,
    woken: wakes,
    metric: async (start: string) => (await metrics.text()).split('\n').filter((line) => line.startsWith(start)),
  };
}

describe('a maintenance round starts', () => {
  test('at each slot of the schedule, but not when the daemon starts', async () => {
    const { pass, jobs, end, tick } = maintenance();
    expect(await tick()).toBe(Date.parse('2026-11-22T12:10:00Z'));
    await pass(9);
    expect(jobs.started).toEqual([]);
    await pass(1);
    expect(jobs.started.map(({ job }) => job)).toEqual([
      { kind: 'maintain', request: { cluster: 'prod', work: { kind: 'routine' }, elected: true } },
    ]);
    await end();
    await pass(10);
    expect(jobs.started).toHaveLength(2);
  });

  test('again when a file that has crossed its threshold is about to reach the quota', async () => {
    const { it, tick, jobs, end } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end();
    it.onSignals({ ...FULL, outOfRoom: { fileBytesPerSecond: 1e6 } });
    await tick();
    expect(jobs.started[1]?.job.request).toMatchObject({ fileBytesPerSecond: 1e6 });
  });

  test('only after the previous round has finished', async () => {
    const { pass, count, end } = maintenance();
    await pass(35);
    expect(count()).toBe(1);
    await end();
    await pass(4);
    expect(count()).toBe(1);
    await pass(2);
    expect(count()).toBe(2);
  });

  test('again immediately after the backup that NOSPACE recovery needs while a member is down, and takes no second backup within five minutes', async () => {
    const { it, tick, pass, count, end, saved } = maintenance({ schedule: OFF });
    it.onSignals(NO_SPACE);
    await tick();
    await end(refused('not-saved', { noSpace: true }));
    expect(saved()).toBe(1);
    await settle();
    await tick();
    expect(count()).toBe(2);
    await end(refused('not-saved', { noSpace: true }));
    await pass(2);
    expect(saved()).toBe(1);
  });

  test('once for each newly crossed threshold', async () => {
    const { it, tick, pass, count, end, woken } = maintenance({ schedule: OFF });
    it.onSignals(QUIET);
    await pass(30);
    expect([count(), woken()]).toEqual([0, 0]);
    it.onSignals(FULL);
    expect(woken()).toBe(1);
    await tick();
    expect(count()).toBe(1);
    await end(refused('nothing-to-gain'));
    it.onSignals(FULL);
    await pass(30);
    expect(count()).toBe(1);
    it.onSignals({ ...FULL, crossed: ['quota m1', 'free m2'] });
    await tick();
    expect(count()).toBe(2);
    await end(refused('cooldown'));
    it.onSignals(QUIET);
    it.onSignals(FULL);
    await tick();
    expect(count()).toBe(3);
  });

  test('when a member comes back while a threshold is crossed', async () => {
    const { it, tick, count, end } = maintenance({ schedule: OFF });
    it.onSignals({ ...FULL, reachable: ['a', 'b'] });
    await tick();
    await end(refused('member-down'));
    it.onSignals({ ...FULL, reachable: ['a', 'b'] });
    await tick();
    expect(count()).toBe(1);
    it.onSignals(FULL);
    await tick();
    expect(count()).toBe(2);
  });

  test('when the planner wants to run again, and no sooner', async () => {
    const { it, tick, pass, count, end } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end(refused('cooldown', { againMs: START + 7 * MINUTE }));
    await pass(6);
    expect(count()).toBe(1);
    await pass(2);
    expect(count()).toBe(2);
    await end(refused('cooldown', { againMs: START }));
    await tick();
    expect(count()).toBe(2);
    await pass(1);
    expect(count()).toBe(3);
  });

  test('again after an error, with backoff, but only while a threshold is crossed', async () => {
    const { it, tick, pass, count, end, lines } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    const at: number[] = [];
    for (let attempt = 0; attempt < 4; attempt += 1) {
      await end(new WardenError('locked', 'another process holds the lock'));
      const before = count();
      let minutes = 0;
      while (count() === before) {
        await pass(0.5);
        minutes += 0.5;
      }
      at.push(minutes);
    }
    expect(at).toEqual([0.5, 1, 2, 4]);
    expect(lines.filter(({ level, message }) => level === 'warn' && message.startsWith('maintenance failed'))).toHaveLength(1);
    it.onSignals(QUIET);
    await end(new WardenError('unreachable', 'no member responds'));
    await pass(60);
    expect(count()).toBe(5);
  });

  test('again after a transient refusal, with backoff, but not after a permanent one', async () => {
    const { it, tick, pass, count, end } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end(refused('foreign-snapshot'));
    await pass(0.5);
    expect(count()).toBe(2);
    await end(refused('member-lagging'));
    await pass(0.5);
    expect(count()).toBe(2);
    await pass(0.5);
    expect(count()).toBe(3);
    await end(refused('single-member'));
    await pass(60);
    expect(count()).toBe(3);
  });

  test('soon after a failed round, because the planner determines how long to wait', async () => {
    const { it, tick, pass, count, end, lines } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end(round({ outcome: 'failed', failure: { code: 'timeout', message: 'm2 did not come back' } }));
    expect(lines.find(({ level }) => level === 'error')?.fields).toMatchObject({ error: { code: 'timeout' } });
    await pass(1);
    expect(count()).toBe(2);
    await end(refused('backing-off', { againMs: START + 20 * MINUTE }));
    await pass(18);
    expect(count()).toBe(2);
    await pass(2);
    expect(count()).toBe(3);
  });

  test('never after the daemon has stopped', async () => {
    const { it, tick, pass, count, end, lines, observed, stop } = maintenance();
    it.onSignals(FULL);
    await tick();
    stop();
    const closed = it.close();
    await end(new WardenError('interrupted', 'the daemon stops'));
    await closed;
    await pass(30);
    expect([count(), observed(), it.status().error]).toEqual([1, 0, undefined]);
    expect(lines.filter(({ level }) => level !== 'info' && level !== 'debug')).toEqual([]);
  });

  test('again after an operator has stopped its job', async () => {
    const { it, tick, pass, count, end } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end(new WardenError('interrupted', 'stopped by SIGTERM'));
    expect(it.status().error).toBeUndefined();
    await pass(0.5);
    expect(count()).toBe(2);
  });
});

describe('the daemon', () => {
  test('does nothing as a standby, and starts with the current signals when it is elected', async () => {
    const { it, lead, pass, tick, count } = maintenance();
    lead({ role: 'standby', leader: 'x' });
    it.onSignals(NO_SPACE);
    await pass(30);
    expect(count()).toBe(0);
    lead({ role: 'leader' });
    await tick();
    expect(count()).toBe(1);
  });

  test('does nothing before the election', async () => {
    const { it, lead, pass, count } = maintenance();
    lead(undefined);
    it.onSignals(FULL);
    await pass(30);
    expect(count()).toBe(0);
  });

  test('waits for a random delay if no election is possible, as under NOSPACE', async () => {
    const { it, lead, tick, clock, jobs } = maintenance();
    lead({ role: 'alone', reason: 'the NOSPACE alarm is active' });
    it.onSignals(NO_SPACE);
    expect(await tick()).toBe(START + 2_500);
    expect(jobs.started).toEqual([]);
    await clock.advance(2_500);
    await tick();
    expect(jobs.started.map(({ job }) => job.request)).toMatchObject([{ elected: false }]);
  });

  test('does not wait if coordination is disabled', async () => {
    const { it, lead, tick, count } = maintenance({}, { coordinate: false });
    lead({ role: 'alone', reason: 'coordination is off' });
    it.onSignals(FULL);
    await tick();
    expect(count()).toBe(1);
  });

  test('drops a waiting round when another daemon is elected', async () => {
    const { it, lead, tick, clock, count } = maintenance();
    lead({ role: 'alone', reason: 'no quorum' });
    it.onSignals(FULL);
    await tick();
    lead({ role: 'standby', leader: 'x' });
    await clock.advance(5_000);
    await tick();
    expect(count()).toBe(0);
  });

  test('does nothing while maintenance is disabled, until a reload enables it', async () => {
    const { it, make, pass, tick, count } = maintenance({ enabled: false });
    it.onSignals(FULL);
    await pass(30);
    expect([count(), it.status()]).toMatchObject([0, { enabled: false, nextMs: undefined, signals: FULL }]);
    it.configure(make({ enabled: true }));
    await tick();
    expect(count()).toBe(1);
  });

  test('requests another round after a reload only if the thresholds have changed', async () => {
    const { it, make, pass, tick, count, end } = maintenance({ schedule: OFF });
    it.onSignals(FULL);
    await tick();
    await end(refused('freeze-too-long'));
    it.configure(make({}));
    await pass(30);
    expect(count()).toBe(1);
    it.configure(make({ maxFreezeMs: 60_000 }));
    await tick();
    expect(count()).toBe(2);
  });
});

describe('NOSPACE', () => {
  test('starts a round immediately, before a waiting backup', async () => {
    const { it, tick, queue, jobs, logged: warnings } = maintenance();
    const backup = (cluster: string) => ({ kind: 'backup', request: { cluster, acceptCluster: false, onNewGeneration: 'open' } }) as const;
    queue.submit(backup('other'));
    queue.submit(backup('prod'));
    it.onSignals(NO_SPACE);
    await tick();
    expect(jobs.kinds()).toEqual(['backup', 'maintain']);
    expect(warnings('the NOSPACE alarm is active')).toBe(true);
  });

  test('starts a round every minute, even without a schedule and with an unset clock', async () => {
    const { it, tick, pass, count, end } = maintenance({ schedule: OFF }, { startMs: 3_600_000 });
    it.onSignals(FULL);
    await tick();
    expect(count()).toBe(0);
    it.onSignals(NO_SPACE);
    await tick();
    expect(count()).toBe(1);
    await end(refused('member-down', { noSpace: true }));
    it.onSignals(NO_SPACE);
    await tick();
    expect(count()).toBe(1);
    await pass(1);
    expect(count()).toBe(2);
  });

  test('starts the next round a second after one that found the lock taken', async () => {
    const { it, tick, clock, count, end } = maintenance({ schedule: OFF });
    it.onSignals(NO_SPACE);
    await tick();
    for (const rounds of [2, 3]) {
      await end(new WardenError('locked', 'another process holds the lock'));
      expect(await tick()).toBe(clock.now() + 1_000);
      await clock.advance(1_000);
      await tick();
      expect(count()).toBe(rounds);
    }
  });

  test('and CORRUPT are logged each time that they appear', () => {
    const { it, lines } = maintenance();
    const corruptErrors = (): number =>
      lines.filter(({ level, message }) => level === 'error' && message.startsWith('the CORRUPT alarm')).length;
    it.onSignals({ ...QUIET, corrupt: true });
    it.onSignals({ ...QUIET, corrupt: true });
    expect(corruptErrors()).toBe(1);
    it.onSignals(QUIET);
    it.onSignals({ ...QUIET, corrupt: true });
    expect(corruptErrors()).toBe(2);
  });
});

describe('a clock', () => {
  test('that jumps ahead makes one slot due, and one that is set back blocks no slot', async () => {
    const { pass, tick, clock, count, end } = maintenance();
    await tick();
    clock.jump(24 * 60 * MINUTE);
    await tick();
    expect(count()).toBe(1);
    await end();
    await tick();
    clock.jump(-24 * 60 * MINUTE);
    await tick();
    expect(count()).toBe(1);
    await pass(10);
    expect(count()).toBe(2);
  });
});

describe('the results', () => {
  const DONE = round(
    {
      outcome: 'done',
      actions: [
        { action: 'compact', tookMs: 20, revision: '900', message: 'compacted' },
        { action: 'defrag', member: 'm2', tookMs: 1500, predictedMs: 1200, beforeBytes: 900, afterBytes: 300, message: 'm2' },
        { action: 'defrag', member: 'm3', tookMs: 500, predictedMs: 700, beforeBytes: 900, afterBytes: 1000, message: 'm3' },
      ],
    },
    { refusals: [refusal('nothing-to-gain'), refusal('cooldown')] },
  );

  test('appear in the metrics', async () => {
    const { it, tick, end, metric } = maintenance();
    it.onSignals(FULL);
    await tick();
    expect(await metric('etcd_warden_maintenance_running{')).toEqual(['etcd_warden_maintenance_running{cluster="prod"} 1']);
    await end(DONE);
    expect(await metric('etcd_warden_maintenance_r')).toEqual([
      'etcd_warden_maintenance_rounds_total{cluster="prod",outcome="done"} 1',
      'etcd_warden_maintenance_refusals_total{cluster="prod",rule="nothing-to-gain"} 1',
      'etcd_warden_maintenance_refusals_total{cluster="prod",rule="cooldown"} 1',
      'etcd_warden_maintenance_refused{cluster="prod",rule="nothing-to-gain"} 1',
      'etcd_warden_maintenance_refused{cluster="prod",rule="cooldown"} 1',
      'etcd_warden_maintenance_running{cluster="prod"} 0',
    ]);
    expect(await metric('etcd_warden_maintenance_actions')).toEqual([
      'etcd_warden_maintenance_actions_total{cluster="prod",action="compact"} 1',
      'etcd_warden_maintenance_actions_total{cluster="prod",action="defrag"} 2',
    ]);
    const values = async (name: string): Promise<number> => Number((await metric(`${name}{`))[0]?.split(' ').at(-1));
    expect(await values('etcd_warden_defrag_reclaimed_bytes_total')).toBe(600);
    expect(await values('etcd_warden_defrag_last_seconds')).toBe(0.5);
    expect(await values('etcd_warden_defrag_predicted_seconds')).toBe(0.7);
    expect(await values('etcd_warden_defrag_seconds_count')).toBe(2);
    expect(await metric('etcd_warden_maintenance_last_timestamp_seconds{')).toHaveLength(2);
    it.onSignals({ ...FULL, crossed: ['free m1'] });
    await tick();
    // `done` does not count as a refusal.
    await end(refused('cooldown', { refusals: [refusal('cooldown'), refusal('done')] }));
    expect(await metric('etcd_warden_maintenance_refused{')).toEqual(['etcd_warden_maintenance_refused{cluster="prod",rule="cooldown"} 1']);
    it.configure(clusterConfig());
    await tick();
    expect(await metric('etcd_warden_maintenance_refused{')).toEqual([]);
  });

  test('include work that another process has done', async () => {
    const { it, tick, end, metric } = maintenance();
    it.onSignals(FULL);
    await tick();
    await end(round({ last: { compact: START - 60_000, defrag: START - 7_200_000 } }));
    expect(await metric('etcd_warden_maintenance_last_timestamp_seconds{')).toEqual([
      `etcd_warden_maintenance_last_timestamp_seconds{cluster="prod",action="compact"} ${(START - 60_000) / 1000}`,
      `etcd_warden_maintenance_last_timestamp_seconds{cluster="prod",action="defrag"} ${(START - 7_200_000) / 1000}`,
    ]);
  });

  test('of a round without a plan count by error code', async () => {
    const { it, tick, end, metric } = maintenance();
    it.onSignals(FULL);
    await tick();
    await end(new WardenError('locked', 'another process'));
    expect(await metric('etcd_warden_maintenance_rounds_total')).toEqual([
      'etcd_warden_maintenance_rounds_total{cluster="prod",outcome="error"} 1',
    ]);
    expect(await metric('etcd_warden_maintenance_failures_total')).toEqual([
      'etcd_warden_maintenance_failures_total{cluster="prod",code="locked"} 1',
    ]);
  });

  test('appear in the status, with the current round and the time of the next one', async () => {
    const { it, tick, end } = maintenance();
    expect(it.status()).toEqual({
      enabled: true,
      signals: undefined,
      running: undefined,
      nextMs: undefined,
      last: undefined,
      error: undefined,
    });
    it.onSignals(FULL);
    await tick();
    expect(it.status().running).toMatchObject({ sinceMs: START, cause: 'threshold' });
    await end(DONE);
    expect(it.status()).toMatchObject({
      running: undefined,
      nextMs: Date.parse('2026-11-22T12:10:00Z'),
      last: { outcome: 'done', atMs: START, cause: 'threshold', refusals: [{ rule: 'nothing-to-gain' }, { rule: 'cooldown' }] },
    });
    expect(it.status().last?.actions).toHaveLength(3);
  });

  test('show a defragmentation that takes much longer than predicted', async () => {
    const { it, tick, end, metric, jobs } = maintenance();
    const overdue = (): Promise<string[]> => metric('etcd_warden_defrag_overdue{');
    it.onSignals(FULL);
    await tick();
    jobs.started[0]!.progress({ step: 'defrag', subject: 'm2' });
    await tick();
    expect(await overdue()).toEqual(['etcd_warden_defrag_overdue{cluster="prod"} 0']);
    jobs.started[0]!.progress({ step: 'defrag', subject: 'm2', overdue: true, message: 'm2 hangs' });
    await tick();
    expect(await overdue()).toEqual(['etcd_warden_defrag_overdue{cluster="prod"} 1']);
    expect(it.status().running).toMatchObject({ step: 'defrag', subject: 'm2' });
    const underNoSpace = { ...it.status(), signals: { noSpace: true } };
    expect(monitoredAlarms(underNoSpace)).toMatchObject([{ measured: expect.stringContaining('not recovered yet: m2 hangs') }]);
    await end();
    expect(await overdue()).toEqual(['etcd_warden_defrag_overdue{cluster="prod"} 0']);
  });

  test('trigger a new probe of the members', async () => {
    const { it, tick, end, observed } = maintenance();
    it.onSignals(FULL);
    await tick();
    expect(observed()).toBe(0);
    await end();
    expect(observed()).toBe(1);
  });

  test('log a repeated refusal once', async () => {
    const { it, pass, tick, end, lines } = maintenance();
    it.onSignals(FULL);
    await tick();
    await end(refused('member-down'));
    await pass(10);
    await end(refused('member-down'));
    await pass(10);
    await end(refused('member-lagging'));
    const warnings = lines.filter(({ level, message }) => level === 'warn' && message === 'maintenance refused');
    expect(warnings).toMatchObject([
      { fields: { refusals: [{ rule: 'member-down' }] } },
      { fields: { refusals: [{ rule: 'member-lagging' }] } },
    ]);
  });
});
