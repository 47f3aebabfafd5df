/** The problems of each generated history last until its end. Only the daemon's view of them changes. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { clusterConfig, type FakeClock, fakeClock, inventoryResult } from '../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../test/support/etcd/membership.ts';
import { fakeRecords, simulateDaemon } from '../../test/support/simulated-daemon.ts';
import type { Receiver } from '../config/types.ts';
import type { DoctorRun } from '../doctor/types.ts';
import { WardenError } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { ALERT_TTL_MS } from '../notify/send.ts';
import type { Notice } from '../notify/types.ts';
import type { JobRequest } from './jobs/registry.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:00:10Z');
/** Transient problems then wait 20 minutes, which is longer than an alert lasts. */
const AFTER_MS = 20_000;

const PROBLEMS = ['full-of-data', 'no-spare-member', 'verification-failed', 'backup-failed'] as const;
const OBSTACLES = ['none', 'firewall', 'etcd is down', 'no quorum', 'the doctor crashes', 'the store cannot be listed'] as const;
const EVENTS = ['none', 'reload', 'restart', 'election', 'Alertmanager is down'] as const;

interface World {
  problems: readonly (typeof PROBLEMS)[number][];
  obstacle: (typeof OBSTACLES)[number];
}

function probe({ problems, obstacle }: World): ClusterView {
  if (obstacle === 'firewall') throw new WardenError('tls-failed', 'a firewall intercepts the connection');
  if (obstacle === 'etcd is down') throw new Error('connection refused');
  const down = obstacle === 'no quorum' ? 2 : Number(problems.includes('no-spare-member'));
  return clusterViewOf([1, 2, 3].map((id) => memberView(BigInt(id), { is: id > 3 - down ? 'down' : 'healthy' })));
}

function examine({ problems, obstacle }: World): DoctorRun {
  if (obstacle === 'the doctor crashes') throw new WardenError('job-crashed', 'the job crashed');
  const isBlind = obstacle === 'firewall' || obstacle === 'etcd is down' || obstacle === 'no quorum';
  const findings = problems.includes('full-of-data') && !isBlind ? [{ code: 'full-of-data', measured: '90 %' } as const] : [];
  const checks = [{ check: 'quota', verdict: 'warn', measured: '', findings, gaps: [] } as const];
  return { cluster: 'prod', atMs: 0, checks, memory: { learned: {} }, ...(isBlind && { unchecked: ['full-of-data'] }) };
}

function answerOf({ kind }: JobRequest, world: World, nowMs: number): unknown {
  const error = { code: 'store-unavailable', message: 'the store is down' } as const;
  if (kind === 'doctor') return examine(world);
  if (kind === 'backup' && world.problems.includes('backup-failed')) throw new WardenError('refused', 'the backup is refused');
  if (kind !== 'survey') return undefined;
  if (world.obstacle === 'the store cannot be listed')
    return inventoryResult(undefined, { stores: [{ store: 'local', newestVerifiedMs: undefined, missing: 0, error }] });
  const failed = world.problems.includes('verification-failed') ? [{ id: 'x', store: 'local', reason: 'a wrong checksum' }] : [];
  const newestMs = world.problems.includes('backup-failed') ? START - MINUTE : nowMs;
  return inventoryResult(newestMs, { verification: { due: [], sound: [], lastMs: undefined, failed } });
}

/** Alertmanager as test/integration/notify/alertmanager.test.ts finds it, but on the fake clock, and a chat. */
function fakeReceivers(clock: FakeClock) {
  const alerts = new Map<string, { readonly notice: Notice; readonly endsMs: number }>();
  const resolved = new Set<string>();
  const outage = { untilMs: 0 };
  const firing = (): Notice[] => [...alerts.values()].flatMap(({ notice, endsMs }) => (endsMs > clock.now() ? notice : []));
  const noteExpired = (): void => {
    for (const [code, { endsMs }] of alerts) if (endsMs <= clock.now()) resolved.add(code);
  };
  const isDown = (): boolean => clock.now() < outage.untilMs;
  return {
    outage,
    firing: () => firing().map(({ code }) => code),
    resolved: (): string[] => {
      noteExpired();
      return [...resolved];
    },
    ports: {
      fetchFiringAlerts: () => (isDown() ? Promise.reject(new Error('503')) : Promise.resolve(firing())),
      send: ({ kind }: Receiver, notices: readonly Notice[]) => {
        if (kind === 'alertmanager' && isDown()) return Promise.reject(new Error('503'));
        noteExpired();
        for (const notice of notices) {
          if (notice.resolved) resolved.add(notice.code);
          if (kind === 'alertmanager') alerts.set(notice.code, { notice, endsMs: clock.now() + (notice.resolved ? 0 : ALERT_TTL_MS) });
        }
        return Promise.resolve();
      },
    },
  };
}

const phases = fc.array(fc.record({ obstacle: fc.constantFrom(...OBSTACLES), event: fc.constantFrom(...EVENTS) }), {
  minLength: 1,
  maxLength: 3,
});

test('while the daemon runs, what could not be checked is not resolved, and what is fixed is', { timeout: 600_000 }, async () => {
  const property = fc.asyncProperty(fc.subarray([...PROBLEMS], { minLength: 3 }), phases, async (problems, history) => {
    const clock = fakeClock(START);
    const world: World = { problems, obstacle: 'none' };
    const receivers = fakeReceivers(clock);
    const records = fakeRecords();
    const every = (minutes: number) => ({ cron: `*/${minutes} * * * *`, timeZone: 'UTC', jitterMs: 0 });
    let cluster = clusterConfig({ coordinate: true, doctor: { schedule: every(15) }, backup: { schedule: every(20) } });
    await using daemons = new AsyncDisposableStack();
    const start = () =>
      simulateDaemon({
        clock,
        cluster,
        receivers: ['alertmanager', 'slack'],
        afterMs: AFTER_MS,
        answer: (job) => answerOf(job, world, clock.now()),
        ports: { ...receivers.ports, ...records.ports, observe: async () => Promise.resolve(probe(world)) },
      });
    let daemon = await start();
    daemons.defer(() => daemon[Symbol.asyncDispose]());
    await clock.advance(22 * MINUTE);
    const announced = problems.filter((code) => receivers.firing().includes(code));
    expect(announced.length).toBeGreaterThan(1);
    await daemon.get('/metrics');

    let isFirstProcess = true;
    for (const { obstacle, event } of history) {
      world.obstacle = obstacle;
      if (event === 'Alertmanager is down') receivers.outage.untilMs = clock.now() + 8 * MINUTE;
      if (event === 'reload') await daemon.reload((cluster = { ...cluster, dialTimeoutMs: cluster.dialTimeoutMs + 1 }));
      if (event === 'restart' || event === 'election') {
        const previous = daemon;
        if (event === 'restart') await previous[Symbol.asyncDispose]();
        else {
          previous.setRole({ role: 'standby', leader: 'another host' });
          daemons.use(previous);
        }
        daemon = await start();
        isFirstProcess = false;
      }
      await clock.advance(21 * MINUTE);
      expect(announced.filter((code) => receivers.resolved().includes(code))).toEqual([]);
      const metrics = await daemon.get('/metrics');
      if (isFirstProcess) for (const code of announced) expect(metrics).toContain(`code="${code}"`);
    }

    Object.assign(world, { problems: [], obstacle: 'none' });
    await clock.advance(40 * MINUTE);
    expect(receivers.firing()).toEqual([]);
  });
  await fc.assert(property, { seed: 108, numRuns: 10, endOnFailure: true });
});
