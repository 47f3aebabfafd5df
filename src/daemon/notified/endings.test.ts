import { describe, expect, onTestFinished, test } from 'vitest';
import { clusterConfig, fakeClock, inventoryResult, NEVER } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { fakeReceiver, fakeRecords, type Simulation, simulateDaemon } from '../../../test/support/simulated-daemon.ts';
import { WardenError } from '../../errors.ts';
import { readReceiverId, senderOf } from '../../notify/sent-notice.ts';
import type { Notice } from '../../notify/types.ts';
import { sandboxOf } from '../../platform/sandbox.ts';
import type { JobKind } from '../jobs/registry.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:00:10Z');
const SENDER = senderOf(sandboxOf() === 'pod');
const schedule = { cron: '*/5 * * * *', timeZone: 'UTC', jitterMs: 0 };
const CLUSTER = clusterConfig({ coordinate: true, backup: { schedule, maxAgeMs: 600 * MINUTE } });

function refuse(): never {
  throw new WardenError('refused', 'the backup is refused');
}

/** Backups fail until a test changes `jobs`. */
function createSite() {
  const clock = fakeClock(START);
  const etcd = fakeRecords();
  const notices: Notice[] = [];
  const jobs: Partial<Record<JobKind, () => unknown>> = { backup: refuse, survey: () => inventoryResult(START - 10 * MINUTE) };
  let daemon: Awaited<ReturnType<typeof simulateDaemon>> | undefined;
  onTestFinished(() => daemon?.[Symbol.asyncDispose]());
  return {
    etcd,
    jobs,
    notices,
    async restart(simulation: Partial<Simulation> = {}) {
      await daemon?.[Symbol.asyncDispose]();
      daemon = await simulateDaemon({
        clock,
        cluster: CLUSTER,
        receivers: ['webhook'],
        answer: ({ kind }) => jobs[kind]?.(),
        ports: {
          ...etcd.ports,
          observe: () => Promise.resolve(clusterViewOf([memberView(1n)])),
          send: (_receiver, sent) => Promise.resolve(void notices.push(...sent)),
        },
        ...simulation,
      });
      return daemon;
    },
    record(record: string, code: string, url?: string): void {
      const receiverId = readReceiverId(fakeReceiver('webhook', url));
      const sentMs = START - MINUTE;
      etcd.entries.push({ record, notice: { receiver: 'webhook', code, severity: 'warning', sinceMs: sentMs, sentMs, receiverId } });
    },
    async hear(): Promise<string[]> {
      const before = notices.length;
      await clock.advance(10 * MINUTE);
      return notices.slice(before).map(({ code, resolved }) => (resolved ? `resolved ${code}` : code));
    },
  };
}

describe('a notified problem', { timeout: 60_000 }, () => {
  test('is sent again after a restart, and ends once after a restart that fixes it', async () => {
    const { hear, jobs, restart } = createSite();
    await restart();
    expect(await hear()).toEqual(['backup-failed']);
    await restart();
    expect(await hear()).toEqual(['backup-failed']);
    delete jobs.backup;
    await restart();
    expect(await hear()).toEqual(['resolved backup-failed']);
    await restart();
    expect(await hear()).toEqual([]);
  });

  test.each([
    ['backup-failed', 'backup'],
    ['retention-failed', 'prune'],
    ['store-unreachable', 'survey'],
  ] as const)('of a timer ends only after it was checked: %s', async (code, check) => {
    const { etcd, hear, jobs, record, restart } = createSite();
    record(SENDER, code);
    record(`${SENDER}/backup`, code);
    delete jobs.backup;
    jobs[check] = () => NEVER;
    await restart();
    expect(await hear()).toEqual([]);
    delete jobs[check];
    await restart();
    expect(await hear()).toEqual([`resolved ${code}`]);
    expect(etcd.entries).toEqual([]);
  });

  test('of a timer with another webhook stays open, also when the daemon ends the same problem of its own', async () => {
    const { etcd, hear, jobs, record, restart } = createSite();
    record(`${SENDER}/backup`, 'backup-failed', 'http://127.0.0.1:1/timer');
    await restart();
    expect(await hear()).toEqual(['backup-failed']);
    delete jobs.backup;
    expect(await hear()).toEqual(['resolved backup-failed']);
    await restart();
    expect(await hear()).toEqual([]);
    expect(etcd.entries).toMatchObject([{ record: `${SENDER}/backup` }]);
  });

  test.each([false, true])('of a removed cluster ends as no longer watched (etcd is down: %s)', async (isDown) => {
    const { etcd, hear, jobs, notices, restart } = createSite();
    etcd.isDown = isDown;
    const daemon = await restart();
    expect(await hear()).toEqual(['backup-failed']);
    await daemon.reload({ ...CLUSTER, name: 'other', backup: { ...CLUSTER.backup, schedule: { ...schedule, cron: undefined } } });
    delete jobs.backup;
    await hear();
    expect(notices.slice(1)).toMatchObject([{ cluster: 'prod', resolved: true, text: expect.stringContaining('no longer watched') }]);
    expect(etcd.entries).toEqual([]);
  });

  test('of the daemon itself ends without a cluster', async () => {
    const { hear, notices, record, restart } = createSite();
    record(`${SENDER}/daemon`, 'store-hangs');
    await restart();
    await hear();
    expect(notices.filter(({ resolved }) => resolved)).toMatchObject([{ code: 'store-hangs', cluster: undefined }]);
  });

  test('does not end if it has got worse during a restart, and its worse form waits for no delay', async () => {
    const { hear, jobs, notices, record, restart } = createSite();
    const checks = [{ check: 'quota', findings: [{ code: 'quota-near', measured: 'm1 uses 96% of its quota' }] }];
    jobs.doctor = () => ({ cluster: 'prod', atMs: START, checks, memory: { learned: {} } });
    delete jobs.backup;
    record(`${SENDER}/daemon`, 'full-of-data');
    await restart({ cluster: { ...CLUSTER, doctor: { schedule } } });
    await hear();
    expect(notices).toMatchObject([{ code: 'quota-near', resolved: false }]);
  });

  test('of a standby beside an active daemon without backups ends when the standby takes over', async () => {
    const { hear, jobs, notices, restart } = createSite();
    delete jobs.backup;
    const daemon = await restart({ role: { role: 'standby', leader: 'n2 pid 7' } });
    expect(await hear()).toEqual([]);
    daemon.setRole({ role: 'standby', leader: 'n2 pid 7', stopsBackups: true });
    expect(await hear()).toEqual(['backups-stopped']);
    expect(notices).toMatchObject([{ severity: 'critical', text: expect.stringContaining('n2 pid 7, has --no-backups') }]);
    expect(JSON.parse(await daemon.get('/readyz'))).toMatchObject({ ready: true });
    daemon.setRole({ role: 'leader' });
    expect(await hear()).toEqual(['resolved backups-stopped']);
  });

  test('is not recorded without coordination', async () => {
    const { etcd, hear, restart } = createSite();
    await restart({ cluster: { ...CLUSTER, coordinate: false } });
    expect(await hear()).toEqual(['backup-failed']);
    expect(etcd.entries).toEqual([]);
  });
});
