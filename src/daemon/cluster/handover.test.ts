import { describe, expect, onTestFinished, test } from 'vitest';
import { backupResult, clusterConfig, fakeClock, inventoryResult, NEVER } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { type Simulation, simulateDaemon } from '../../../test/support/simulated-daemon.ts';
import { type ErrorCode, WardenError } from '../../errors.ts';
import type { BeforeTakeover } from '../../etcd/coordination/leader-election.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { JobKind } from '../jobs/registry.ts';
import { type ElectionState, NO_CANDIDACY } from './leader-election.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:00:10Z');
const STANDBY: ElectionState = { role: 'standby', leader: 'another host' };
const HOURLY = { cron: '0 * * * *', timeZone: 'UTC', jitterMs: 0 };
const BACKUP = { schedule: HOURLY, retries: 3, retryDelayMs: 30_000, maxAgeMs: 24 * 60 * MINUTE };
const WITH_CHANGE_LOG = clusterConfig({ backup: BACKUP, changes: { ...clusterConfig().changes, keepMs: 60 * MINUTE } });
const WITH_MAINTENANCE = clusterConfig({
  backup: BACKUP,
  maintenance: { ...clusterConfig().maintenance, enabled: true, schedule: { ...HOURLY, cron: '2 * * * *' } },
});

function failing(code: ErrorCode): () => never {
  return () => {
    throw new WardenError(code, 'it failed');
  };
}

interface Scenario extends Partial<Pick<Simulation, 'cluster' | 'afterMs' | 'role' | 'receivers'>> {
  readonly jobs?: Partial<Record<JobKind, (nowMs: number) => unknown>>;
  readonly alarms?: ClusterView['alarms'];
  readonly isReceiverDown?: boolean;
  readonly roleAfterYield?: ElectionState;
}

/** By default, every backup fails, and no standby takes the lease. */
async function start({ jobs, alarms = [], isReceiverDown = false, role = { role: 'leader' }, ...simulation }: Scenario = {}) {
  const clock = fakeClock(START);
  const events: string[] = [];
  const yieldMinutes: number[] = [];
  const started: JobKind[] = [];
  const answers: Scenario['jobs'] = {
    backup: failing('disk-full'),
    survey: () => inventoryResult(START - MINUTE),
    record: () => NEVER,
    ...jobs,
  };
  const etcd = { lastServedMs: START - MINUTE };
  let setRole: (state: ElectionState) => void;
  let beforeTakeover: BeforeTakeover | undefined;
  const daemon = await simulateDaemon({
    clock,
    cluster: clusterConfig({ backup: BACKUP }),
    receivers: ['slack'],
    ...simulation,
    answer: ({ kind }) => {
      started.push(kind);
      return answers[kind]?.(clock.now());
    },
    ports: {
      observe: () => Promise.resolve({ ...clusterViewOf([memberView(1n)]), alarms }),
      send: (_receiver, notices) => {
        events.push(...notices.map(({ code, resolved }) => (resolved ? `resolved ${code}` : code)));
        return isReceiverDown ? Promise.reject(new Error('no route')) : Promise.resolve();
      },
      startLeadership: (_cluster, _logger, onChange, _followSettings, hook) => {
        beforeTakeover = hook;
        setRole = onChange;
        onChange(role);
        const yieldToStandby = (): void => {
          events.push('yield');
          yieldMinutes.push((clock.now() - START) / MINUTE);
          onChange({ role: 'alone', reason: 'yielded' });
          void clock.sleep(30_000, new AbortController().signal).then(() => onChange(simulation.roleAfterYield ?? { role: 'leader' }));
        };
        return { ...NO_CANDIDACY, yieldToStandby, readLastServedMs: () => Promise.resolve(etcd.lastServedMs) };
      },
    },
  });
  onTestFinished(() => daemon[Symbol.asyncDispose]());

  async function takesOverWithin(ms: number): Promise<boolean> {
    const timeout = new AbortController();
    const isInTime = beforeTakeover!(timeout.signal).then(() => !timeout.signal.aborted);
    await clock.advance(ms);
    timeout.abort();
    return isInTime;
  }
  const countAttempts = (): number => started.filter((kind) => kind === 'backup').length;
  const elect = (): void => setRole({ role: 'leader' });
  return { daemon, etcd, countAttempts, elect, clock, events, yieldMinutes, started, answers, takesOverWithin };
}

describe('an active daemon whose backups fail', { timeout: 60_000 }, () => {
  test('notifies first, however long notify.after is, and then yields', async () => {
    const { clock, events } = await start({ afterMs: 5 * MINUTE });
    await clock.advance(7 * MINUTE);
    expect(events).toEqual(['backup-failed', 'yield']);
  });

  test('yields after the third attempt if it has no receiver', async () => {
    const { clock, events } = await start({ receivers: [] });
    await clock.advance(80_000);
    expect(events).toEqual([]);
    await clock.advance(MINUTE);
    expect(events).toEqual(['yield']);
  });

  test('yields although it cannot reach its receiver', async () => {
    const { clock, events } = await start({ isReceiverDown: true });
    await clock.advance(5 * MINUTE);
    expect(events.slice(0, 4)).toEqual(['backup-failed', 'backup-failed', 'backup-failed', 'yield']);
  });

  test('yields at most hourly, and keeps its alert and its recorder if nobody takes over', async () => {
    const { clock, events, yieldMinutes, started } = await start({ cluster: WITH_CHANGE_LOG, afterMs: 10_000 });
    await clock.advance(65 * MINUTE);
    expect(yieldMinutes).toHaveLength(2);
    expect(yieldMinutes[1]! - yieldMinutes[0]!).toBeGreaterThanOrEqual(60);
    expect(events.filter((event) => event.includes('backup-failed'))).toEqual(['backup-failed']);
    expect(started.filter((kind) => kind === 'record')).toHaveLength(1);
  });

  test('sends the notifications with the long delay before it yields again', async () => {
    const { clock, events } = await start({ cluster: WITH_MAINTENANCE, afterMs: 70_000, jobs: { maintain: failing('failed') } });
    await clock.advance(75 * MINUTE);
    expect(events).toEqual(['backup-failed', 'yield', 'maintenance-failed', 'yield']);
  });

  test.each<[string, Scenario]>([
    ['during maintenance', { cluster: WITH_MAINTENANCE, afterMs: 3 * MINUTE, jobs: { maintain: () => NEVER } }],
    ['while another process holds the lock', { jobs: { backup: failing('locked') } }],
    ['under NOSPACE', { alarms: [{ type: 'NOSPACE', memberId: 1n }] }],
    ['while its backups reach one store', { jobs: { backup: () => backupResult({ outcome: 'partial' }) } }],
    ['without an election', { role: { role: 'alone', reason: 'no quorum' } }],
  ])('does not yield %s', async (_, scenario) => {
    const { clock, events, started } = await start(scenario);
    await clock.advance(6 * MINUTE);
    expect(started).toContain('backup');
    expect(events).not.toContain('yield');
  });
});

describe('after a handover', { timeout: 60_000 }, () => {
  const cluster = clusterConfig({ backup: { ...BACKUP, retries: 5, maxAgeMs: 10 * MINUTE } });

  test('the slot keeps its retries, and the next slot is left to the successor', async () => {
    const { clock, events, countAttempts } = await start({ cluster, roleAfterYield: STANDBY });
    await clock.advance(65 * MINUTE);
    expect(events).toEqual(['backup-failed', 'yield']);
    expect(countAttempts()).toBe(6);
  });

  test('a retry that succeeds ends the alert', async () => {
    const { clock, events, answers } = await start({ cluster, roleAfterYield: STANDBY });
    await clock.advance(5 * MINUTE);
    answers.backup = () => backupResult();
    await clock.advance(5 * MINUTE);
    expect(events).toEqual(['backup-failed', 'yield', 'resolved backup-failed']);
  });

  test("a backup in the successor's own directory ends the alert and the retries, but not too-old", async () => {
    const { clock, daemon, etcd, events, countAttempts } = await start({ cluster, roleAfterYield: STANDBY });
    await clock.advance(2.5 * MINUTE);
    etcd.lastServedMs = clock.now();
    await clock.advance(10 * MINUTE);
    expect(events).toEqual(['backup-failed', 'yield', 'resolved backup-failed']);
    expect(countAttempts()).toBe(3);
    expect(await daemon.get('/readyz')).toContain('too-old');
  });

  test("the successor's alert ends if its predecessor takes the backup", async () => {
    const { clock, elect, etcd, events } = await start({ role: STANDBY });
    elect();
    await clock.advance(5 * MINUTE);
    expect(events).not.toContain('resolved backup-failed');
    etcd.lastServedMs = clock.now();
    await clock.advance(3 * MINUTE);
    expect(events).toContain('resolved backup-failed');
  });

  test.each(['job-crashed', 'job-stalled'] as const)("the successor's own slot record does not end its alert: %s", async (code) => {
    const schedule = { ...HOURLY, cron: '*/5 * * * *' };
    const withoutRetries = clusterConfig({ backup: { ...BACKUP, schedule, retries: 0 } });
    const { answers, clock, elect, etcd, events } = await start({ role: STANDBY, cluster: withoutRetries });
    answers.backup = async (nowMs) => {
      etcd.lastServedMs = nowMs + 1;
      await clock.sleep(MINUTE, new AbortController().signal);
      failing(code)();
    };
    elect();
    await clock.advance(14 * MINUTE);
    expect(events.filter((event) => event.includes('backup-failed'))).toEqual(['backup-failed']);
  });
});

describe('a standby that finds no leader', { timeout: 60_000 }, () => {
  test('takes over at once', async () => {
    const { takesOverWithin } = await start({ role: STANDBY });
    expect(await takesOverWithin(0)).toBe(true);
  });

  test('lets the others go first if its own backups have failed', async () => {
    const { clock, takesOverWithin } = await start();
    await clock.advance(3 * MINUTE);
    expect(await takesOverWithin(9_000)).toBe(false);
    expect(await takesOverWithin(11_000)).toBe(true);
  });

  test('holds back during a store outage, because it could not continue the change log', async () => {
    const { answers, takesOverWithin } = await start({ role: STANDBY, cluster: WITH_CHANGE_LOG });
    expect(await takesOverWithin(1_000)).toBe(true);
    answers.survey = failing('store-unavailable');
    expect(await takesOverWithin(35_000)).toBe(false);
  });
});
