import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { backupResult, clusterConfig, fakeJobs, NEVER, runCluster, settle, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { startReceiver } from '../../../test/support/network/receiver.ts';
import { WardenError } from '../../errors.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = Date.parse('2026-11-22T11:59:30Z');

let directory = '';
const closing: (() => Promise<void>)[] = [];
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'schedule-'))));
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
  rmSync(directory, { recursive: true });
});

async function run(options: Partial<Parameters<typeof runCluster>[1]> = {}): ReturnType<typeof runCluster> {
  const cluster = await runCluster(directory, { startMs: START, ...options });
  closing.push(cluster.close);
  return cluster;
}

const slotsOf = (jobs: ReturnType<typeof fakeJobs>): (string | undefined)[] =>
  jobs.backups().map(({ job }) => (job.kind === 'backup' ? job.request.slot?.slice(11, 16) : undefined));

describe('the backup schedule', () => {
  test.each([
    ['sends the heartbeat of a backup that finishes during shutdown', 'no-lock', 1],
    ['sends no heartbeat for the backup of a member without quorum', 'no-quorum', 0],
  ])('%s', async (_, code, heartbeats) => {
    const receiver = await startReceiver();
    const config = clusterConfig({ backup: { heartbeatUrl: { origin: 'test', read: () => receiver.url } } });
    const { runner, jobs } = await run({ config });
    runner.backupNow();
    await settle();
    const closed = runner.close();
    jobs.backups()[0]!.resolve(backupResult({ warnings: [{ code, message: '' }] }));
    await settle();
    await closed;
    expect(receiver.heard).toHaveLength(heartbeats);
    await receiver.close();
  });

  test('takes a backup at each slot, then prunes and takes an inventory; only the first post-backup run sweeps', async () => {
    const { clock, jobs, metric } = await run();
    expect(jobs.kinds()).toEqual(['survey', 'sweep']);
    await clock.advance(MINUTE);
    expect(jobs.kinds().slice(2)).toEqual(['backup']);
    jobs.backups()[0]!.resolve(backupResult());
    await settle();
    expect(jobs.kinds().slice(2)).toEqual(['backup', 'prune', 'survey']);
    expect(await metric('etcd_warden_backups_total', 'outcome="complete"')).toBe(1);
    await clock.advance(HOUR);
    expect(slotsOf(jobs)).toEqual(['12:00', '13:00']);
    expect(jobs.kinds().filter((kind) => kind === 'sweep')).toHaveLength(1);
  });

  test('logs the start of a backup before its job reports anything', async () => {
    const { clock, jobs, logged } = await run();
    expect(logged('starting the backup')).toBe(false);
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    expect(logged('starting the backup')).toBe(true);
  });

  test('probes the cluster immediately when a backup finds that etcd is out of space', async () => {
    const { clock, jobs, scans } = await run();
    const before = scans();
    await clock.advance(MINUTE);
    jobs.backups()[0]!.resolve(backupResult({ warnings: [{ code: 'no-lock', message: 'no quorum' }] }));
    await settle();
    expect(scans()).toBe(before);
    await clock.advance(HOUR);
    jobs.backups()[1]!.resolve(backupResult({ warnings: [{ code: 'nospace-armed', message: 'refused' }] }));
    await settle();
    expect(scans()).toBe(before + 1);
    await clock.advance(HOUR);
    jobs.backups()[2]!.reject(new WardenError('no-space', 'refused'));
    await settle();
    expect(scans()).toBe(before + 2);
  });

  test('sends the request of a scheduled backup', async () => {
    const { clock, jobs } = await run();
    await clock.advance(MINUTE);
    expect(jobs.backups()[0]!.job).toEqual({
      kind: 'backup',
      request: {
        cluster: 'prod',
        label: undefined,
        acceptCluster: false,
        onNewGeneration: 'open',
        slot: '2026-11-22T12:00:00.000Z',
        // Slow stores are abandoned shortly before the next slot.
        deadline: '2026-11-22T12:59:50.000Z',
      },
    });
  });

  test('retries a failed backup with backoff, and then gives up', async () => {
    const at: number[] = [];
    const { clock, jobs, metric, logged } = await run({
      answer: (job, clock) => {
        if (job.kind !== 'backup') return undefined;
        at.push(clock.now());
        throw new WardenError('snapshot-cut', 'the stream broke off');
      },
    });
    await clock.advance(30 * MINUTE);
    expect(at.map((ms) => (ms - at[0]!) / MINUTE)).toEqual([0, 1, 3]);
    expect(logged('all attempts failed')).toBe(true);
    expect(jobs.kinds()).not.toContain('prune');
    expect(await metric('etcd_warden_backup_consecutive_failures')).toBe(3);
    expect(await metric('etcd_warden_backup_failures_total', 'code="snapshot-cut"')).toBe(3);
  });

  test('retries a failed backup immediately after a reload, which may have fixed the cause', async () => {
    const config = clusterConfig({ backup: { retryDelayMs: 20 * MINUTE } });
    const { clock, jobs, runner } = await run({ config, answer: (job) => (job.kind === 'backup' ? fail('login-failed') : undefined) });
    await clock.advance(5 * MINUTE);
    expect(jobs.backups().length).toBe(1);
    await runner.configure(config);
    await settle();
    expect(jobs.backups().length).toBe(2);
  });

  test('retries a backup when another process holds the lock, and does not count that as a consecutive failure', async () => {
    const { clock, jobs, metric } = await run({ answer: (job) => (job.kind === 'backup' ? fail('locked') : undefined) });
    await clock.advance(30 * MINUTE);
    expect(jobs.backups().length).toBe(3);
    expect(await metric('etcd_warden_backup_consecutive_failures')).toBe(0);
    expect(await metric('etcd_warden_backup_failures_total', 'code="locked"')).toBe(3);
  });

  test('does not retry a failed backup when the next slot comes first', async () => {
    const config = clusterConfig({ backup: { retries: 50, retryDelayMs: 20 * MINUTE } });
    const { clock, jobs } = await run({ config, answer: (job) => (job.kind === 'backup' ? fail('unreachable') : undefined) });
    await clock.advance(65 * MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00', '12:00', '12:00', '13:00']);
  });

  test('does not retry a backup if only an operator can fix the cause', async () => {
    const { clock, jobs } = await run({ answer: (job) => (job.kind === 'backup' ? fail('permission-denied') : undefined) });
    await clock.advance(30 * MINUTE);
    expect(jobs.backups()).toHaveLength(1);
  });

  test('counts a crashed job as a failed backup, and takes the next one', async () => {
    const { clock, jobs, runner } = await run({
      config: clusterConfig({ backup: { retries: 0 } }),
      answer: (job) => (job.kind === 'backup' ? fail('job-crashed') : undefined),
    });
    await clock.advance(MINUTE);
    expect(runner.status()).toMatchObject({ consecutiveFailures: 1, lastError: { code: 'job-crashed' } });
    await clock.advance(HOUR);
    expect(slotsOf(jobs)).toEqual(['12:00', '13:00']);
  });

  test('skips and counts slots while a backup still runs', async () => {
    const { clock, jobs, metric } = await run();
    await clock.advance(2 * HOUR + MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00']);
    expect(await metric('etcd_warden_backup_slots_total', 'outcome="skipped"')).toBe(2);
    jobs.backups()[0]!.resolve(backupResult());
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    await clock.advance(HOUR);
    expect(slotsOf(jobs)).toEqual(['12:00', '15:00']);
  });

  test('gives a skipped slot its own attempts if the backup that ran across it fails', async () => {
    const { clock, jobs } = await run();
    await clock.advance(HOUR + MINUTE);
    jobs.backups()[0]!.reject(new WardenError('job-crashed', 'killed'));
    await clock.advance(1000);
    jobs.backups()[1]!.reject(new WardenError('job-crashed', 'killed'));
    await clock.advance(5 * MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00', '13:00', '13:00']);
  });

  test('says that a backup waits in the queue, and for what', async () => {
    const { clock, queue, lines } = await run();
    queue.submit({ kind: 'backup', request: { cluster: 'other', acceptCluster: false, onNewGeneration: 'open' } });
    await clock.advance(2 * MINUTE);
    expect(JSON.stringify(lines)).toContain('queued behind the backup of other');
  });

  test('reports a full disk until a backup succeeds', async () => {
    const { clock, jobs, metric } = await run({ config: clusterConfig({ backup: { retries: 0 } }) });
    await clock.advance(MINUTE);
    jobs.backups()[0]!.reject(new WardenError('disk-full', '/var/backups: no space'));
    await settle();
    expect(await metric('etcd_warden_disk_full')).toBe(1);
    await clock.advance(HOUR);
    jobs.backups()[1]!.resolve(backupResult());
    await settle();
    expect(await metric('etcd_warden_disk_full')).toBe(0);
    expect(await metric('etcd_warden_backup_consecutive_failures')).toBe(0);
  });

  test('catches up one slot that was missed while the daemon was down', async () => {
    const late = Date.parse('2026-11-22T12:40:00Z');
    const { clock, jobs, metric } = await run({ startMs: late, newestMs: late - 100 * MINUTE });
    await clock.advance(10 * MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00']);
    expect(await metric('etcd_warden_backup_slots_total', 'caught_up')).toBe(1);
  });

  test('does not retake a backup after the state directory is lost', async () => {
    const late = Date.parse('2026-11-22T12:40:00Z');
    const { clock, jobs } = await run({ startMs: late, newestMs: late - 35 * MINUTE });
    await clock.advance(10 * MINUTE);
    expect(jobs.backups()).toHaveLength(0);
  });

  test('takes backups even if the stores cannot be listed', async () => {
    const { clock, jobs } = await run({ answer: (job) => (job.kind === 'survey' ? fail('store-unavailable') : undefined) });
    await clock.advance(MINUTE);
    // There is no record that the 11:00 slot was served, so it is caught up as well.
    expect(jobs.backups().length).toBeGreaterThan(0);
  });

  test('waits at most a minute for the first inventory', async () => {
    const { clock, jobs } = await run({
      startMs: START + 35_000,
      answer: (job) => (job.kind === 'survey' ? NEVER : undefined),
    });
    await clock.advance(50_000);
    expect(jobs.backups()).toHaveLength(0);
    await clock.advance(15_000);
    expect(slotsOf(jobs)).toEqual(['12:00']);
  });

  test('takes no backup as a standby, and takes an inventory first when it is elected', async () => {
    const { clock, jobs, logged, metric, lead } = await run({ elected: false });
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(5 * MINUTE);
    expect(logged('standby: another daemon takes the backups')).toBe(true);
    const asStandby = jobs.kinds();
    expect(new Set(asStandby)).toEqual(new Set(['survey']));
    expect(await metric('etcd_warden_leader')).toBe(0);
    lead({ role: 'leader' });
    await clock.advance(1000);
    expect(jobs.kinds()[asStandby.length]).toBe('survey');
    expect(slotsOf(jobs)).toEqual(['12:00']);
    expect(await metric('etcd_warden_leader')).toBe(1);
  });

  test('as a standby, reports its failed backup until the active daemon has taken one', async () => {
    let newestMs = START;
    const { clock, runner, lead } = await run({
      answer: ({ kind }) => (kind === 'backup' ? fail('unreachable') : kind === 'survey' ? inventoryResult(newestMs) : undefined),
    });
    await clock.advance(MINUTE);
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(HOUR);
    expect(runner.status().lastError).toMatchObject({ code: 'unreachable' });
    newestMs = clock.now();
    await clock.advance(HOUR);
    expect(runner.status()).toMatchObject({ lastError: undefined, consecutiveFailures: 0 });
  });

  test('takes the next slot after an election, even if a copy takes hours', async () => {
    const missing = { stores: [{ store: 's3', newestVerifiedMs: undefined, missing: 1 }] };
    const { clock, jobs, lead } = await run({
      answer: (job) => (job.kind === 'survey' ? inventoryResult(START, missing) : job.kind === 'copy' ? NEVER : undefined),
    });
    expect(jobs.kinds()).toEqual(['survey', 'sweep', 'copy']);
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(1000);
    lead({ role: 'leader' });
    await clock.advance(3 * MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00']);
  });

  test('ignores a backup dated in the future', async () => {
    const { clock, jobs } = await run({
      newestMs: START + 1000 * HOUR,
      answer: (job) => (job.kind === 'backup' ? fail('unreachable') : undefined),
    });
    await clock.advance(30 * MINUTE);
    expect(slotsOf(jobs).filter((slot) => slot === '12:00')).toHaveLength(3);
  });

  test('takes backups without an election if there is no quorum', async () => {
    const { clock, jobs, metric, lead } = await run();
    lead({ role: 'alone', reason: 'no quorum' });
    await clock.advance(MINUTE);
    expect(slotsOf(jobs)).toEqual(['12:00']);
    expect(await metric('etcd_warden_coordinated')).toBe(0);
  });

  test('accepts that another daemon has taken the backup of a slot', async () => {
    const { clock, jobs, runner } = await run({
      answer: (job) => (job.kind === 'backup' ? backupResult({ outcome: 'skipped' }) : undefined),
    });
    await clock.advance(MINUTE);
    expect(runner.status().consecutiveFailures).toBe(0);
    expect(jobs.kinds()).not.toContain('prune');
    expect(jobs.kinds().slice(2)).toEqual(['backup', 'survey']);
  });

  test('joins the running backup when the API requests one', async () => {
    const { clock, jobs, metric, runner } = await run();
    const first = runner.backupNow();
    await settle();
    expect(runner.backupNow()).toMatchObject({ joined: true, job: { id: first.job.id } });
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
    jobs.backups()[0]!.resolve(backupResult());
    await settle();
    expect(await metric('etcd_warden_backups_total', 'outcome="complete"')).toBe(1);
    expect(runner.backupNow().joined).toBe(false);
  });

  test('reports a new generation until an operator accepts it', async () => {
    let unaccepted: { lineage: string; clusterId: string } | undefined;
    const { clock, metric, logged, runner } = await run({
      answer: (job) => {
        if (job.kind === 'survey') return inventoryResult(START, { unaccepted });
        if (job.kind !== 'backup') return undefined;
        unaccepted = { lineage: 'abc', clusterId: 'f00' };
        return backupResult({ newGeneration: { lineage: 'abc', reason: 'another cluster id', accepted: false } });
      },
    });
    await clock.advance(MINUTE);
    expect(logged('accept-cluster')).toBe(true);
    expect(runner.status().unaccepted).toEqual(unaccepted);
    expect(await metric('etcd_warden_generation_unaccepted')).toBe(1);
  });

  test('accepts a new generation that a restore has announced', async () => {
    const { clock, metric, logged, runner } = await run({
      answer: (job) =>
        job.kind === 'backup'
          ? backupResult({ newGeneration: { lineage: 'abc', reason: 'another cluster id; it was restored', accepted: true } })
          : undefined,
    });
    await clock.advance(MINUTE);
    expect(logged('as announced by a restore')).toBe(true);
    expect(logged('accept-cluster')).toBe(false);
    expect(runner.status().unaccepted).toBeUndefined();
    expect(await metric('etcd_warden_generation_unaccepted')).toBe(0);
  });

  test('retakes a backup if the daemon was killed during it', async () => {
    const first = await run({ newestMs: START - 50 * MINUTE });
    await first.clock.advance(2 * MINUTE);
    expect(slotsOf(first.jobs)).toEqual(['12:00']);
    const again = await run({ startMs: START + 3 * MINUTE, newestMs: START - 50 * MINUTE });
    await again.clock.advance(MINUTE);
    expect(slotsOf(again.jobs)).toEqual(['12:00']);
  });
});

function fail(code: ConstructorParameters<typeof WardenError>[0]): never {
  throw new WardenError(code, `fails with ${code}`);
}
