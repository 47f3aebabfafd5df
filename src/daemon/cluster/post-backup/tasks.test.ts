import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  EMPTY,
  backupResult,
  clusterConfig,
  fakeContext,
  NEVER,
  runCluster,
  settle,
  inventoryResult,
} from '../../../../test/support/daemon-fakes.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { WardenError } from '../../../errors.ts';
import { createMetrics } from '../../../telemetry/metrics.ts';
import type { ProveResult } from '../../../verify/proof/deferred.ts';
import { readiness } from '../../status/readiness.ts';
import { recordBackup } from '../job-metrics.ts';
import { PostBackupTasks } from './tasks.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = Date.parse('2026-11-22T11:59:30Z');

let directory = '';
const closing: (() => Promise<void>)[] = [];
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'chores-'))));
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
  rmSync(directory, { recursive: true });
});

async function run(options: Partial<Parameters<typeof runCluster>[1]> = {}): ReturnType<typeof runCluster> {
  const cluster = await runCluster(directory, { startMs: START, ...options });
  closing.push(cluster.close);
  return cluster;
}

describe('post-backup tasks', () => {
  test('notice accept-cluster within 30 seconds, with inventories alone, and then stop polling', async () => {
    const stores = { isAccepted: false };
    const list = (): unknown => inventoryResult(START, stores.isAccepted ? {} : { unaccepted: { lineage: 'l2', clusterId: 'b2' } });
    const { clock, jobs } = await run({
      answer: (job) => (job.kind === 'survey' ? list() : job.kind === 'backup' ? backupResult() : undefined),
    });
    await clock.advance(5 * MINUTE + 10_000);
    stores.isAccepted = true;
    jobs.started.length = 0;
    await clock.advance(30_000);
    expect(jobs.kinds()).toEqual(['survey']);
    await clock.advance(5 * MINUTE);
    expect(jobs.kinds()).toEqual(['survey']);
  });

  test('build the key index after each backup, and retry until it exists or cannot be built', async () => {
    const failure = (code: string): unknown => [{ id: 'x', store: 'local', outcome: 'failed', bytes: 0, error: { code, message: 'no' } }];
    const results = [failure('disk-full'), [{ id: 'x', store: 'local', outcome: 'built', bytes: 7 }], failure('key-missing')];
    const { clock, jobs, logged } = await run({
      config: clusterConfig({ index: { enabled: true } }),
      answer: (job) => (job.kind === 'backup' ? backupResult() : job.kind === 'index' ? results.shift() : undefined),
    });
    const tried = (): number => jobs.kinds().filter((kind) => kind === 'index').length;
    await clock.advance(10_000);
    expect(tried()).toBe(1); // Before the first slot, the disk is full.
    expect(logged('a backup has no key index')).toBe(true);
    await clock.advance(MINUTE);
    expect(jobs.kinds().slice(-3)).toEqual(['prune', 'survey', 'index']); // This follows the 12:00 backup.
    await clock.advance(HOUR);
    expect(tried()).toBe(3); // After the 13:00 backup: without an identity, the index can never be built.
    jobs.started.length = 0;
    await clock.advance(30 * MINUTE);
    expect(tried()).toBe(0);
  });

  test('keep a backup that ends while the stores are being listed', async () => {
    const { context, jobs } = fakeContext(START, ({ kind }) => EMPTY[kind]);
    const tasks = new PostBackupTasks(clusterConfig(), context);
    const newest = inventoryResult(START).newest!;
    async function listWithoutIt(): Promise<void> {
      await settle();
      const listing = jobs.started.findLast(({ job }) => job.kind === 'survey')!;
      tasks.backupTaken(backupResult(), { ...newest });
      listing.resolve(inventoryResult(undefined));
      await settle();
    }
    tasks.start();
    await listWithoutIt();
    // The schedule waits for this inventory, so it is repeated.
    expect([tasks.inventoryDue, jobs.kinds()]).toEqual([true, ['survey', 'survey']]);
    jobs.started[1]!.resolve(inventoryResult(START));
    await listWithoutIt();
    expect(tasks.stored.newest).toEqual(newest);
  });

  test('verify a backup once if indexing finds it damaged, and list the stores again', async () => {
    const error = { code: 'bolt-damaged', message: 'page 7 is torn' };
    const { clock, jobs, logged } = await run({
      config: clusterConfig({ index: { enabled: true } }),
      answer: ({ kind }) => {
        if (kind === 'index') return [{ id: 'x', store: 'local', outcome: 'failed', bytes: 0, error }];
        return kind === 'verify'
          ? [{ id: 'x', store: 'local', level: 'proved', outcome: 'failed', reason: error.message, bytes: 1 }]
          : undefined;
      },
    });
    await clock.advance(10_000);
    expect(jobs.kinds().slice(-3)).toEqual(['index', 'verify', 'survey']);
    expect(logged('verification failed')).toBe(true);
    await clock.advance(2 * HOUR);
    expect(jobs.kinds().filter((kind) => kind === 'verify')).toHaveLength(1);
  });

  test("take inventories often enough on a standby that the active daemon's backups do not appear too old", async () => {
    const config = clusterConfig({ backup: { maxAgeMs: 20 * MINUTE } });
    const { clock, runner, lead } = await run({
      elected: false,
      config,
      answer: (job, clock) => (job.kind === 'survey' ? inventoryResult(clock.now() - MINUTE) : undefined),
    });
    lead({ role: 'standby', leader: 'other host' });
    for (let round = 0; round < 12; round += 1) {
      await clock.advance(5 * MINUTE);
      expect(clock.now() - runner.status().newestComplete!.timeMs).toBeLessThan(20 * MINUTE);
    }
  });

  test("find the active daemon's first backup within a minute on a standby, and then slow down", async () => {
    let stored = inventoryResult();
    const { clock, jobs, runner, lead } = await run({ elected: false, answer: (job) => (job.kind === 'survey' ? stored : undefined) });
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(1_000);
    stored = inventoryResult(clock.now());
    await clock.advance(MINUTE);
    expect(runner.status().newestComplete).toBeDefined();
    await clock.advance(5 * MINUTE);
    expect(jobs.kinds()).toEqual(['survey', 'survey']);
  });

  test('upload the changes that this daemon recorded before another daemon was elected', async () => {
    let waiting = 1;
    const { clock, jobs, lead } = await run({
      elected: false,
      config: clusterConfig({ changes: { ...clusterConfig().changes, keepMs: HOUR } }),
      answer: (job) => (job.kind === 'deliver' ? { waiting } : undefined),
    });
    const delivered = (): number => jobs.kinds().filter((kind) => kind === 'deliver').length;
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(2 * HOUR);
    const tries = delivered();
    expect(tries).toBeGreaterThan(1); // A store is down.
    waiting = 0;
    await clock.advance(4 * HOUR);
    expect(delivered()).toBe(tries + 1);
    lead({ role: 'leader' });
    await clock.advance(2 * HOUR);
    lead({ role: 'standby', leader: 'other host' });
    await clock.advance(2 * HOUR);
    expect(delivered()).toBe(tries + 2);
  });

  test('retry a failed sweep, and sweep again a day later', async () => {
    let failing = true;
    const { clock, jobs } = await run({
      answer: (job) => {
        if (job.kind === 'sweep') return failing ? fail('store-unavailable') : [];
        return job.kind === 'backup' ? backupResult() : undefined;
      },
    });
    const sweeps = (): number => jobs.kinds().filter((kind) => kind === 'sweep').length;
    expect(sweeps()).toBe(1);
    failing = false;
    await clock.advance(HOUR);
    expect(sweeps()).toBe(2);
    await clock.advance(2 * HOUR);
    expect(sweeps()).toBe(2);
    const { monotonicMs } = clock;
    clock.monotonicMs = () => monotonicMs() + 24 * HOUR;
    await clock.advance(HOUR);
    expect(sweeps()).toBe(3);
  });

  test('sweep after a crash, because the leftovers use space that the next backup needs', async () => {
    const { clock, jobs } = await run({
      config: clusterConfig({ backup: { retries: 0 } }),
      answer: (job) => (job.kind === 'backup' ? fail('job-crashed') : undefined),
    });
    await clock.advance(MINUTE);
    expect(jobs.kinds()).toEqual(['survey', 'sweep', 'backup', 'survey', 'sweep']);
  });

  test('complete missing copies after the backup', async () => {
    const missing = { stores: [{ store: 's3', newestVerifiedMs: undefined, missing: 2 }] };
    const { clock, jobs } = await run({
      answer: (job) =>
        job.kind === 'survey'
          ? inventoryResult(START, missing)
          : job.kind === 'backup'
            ? backupResult({ outcome: 'partial', stores: [{ store: 's3', outcome: 'failed' }] })
            : undefined,
    });
    expect(jobs.kinds()).toEqual(['survey', 'sweep', 'copy', 'survey']);
    await clock.advance(MINUTE);
    expect(jobs.kinds().slice(4)).toEqual(['backup', 'prune', 'survey', 'copy', 'survey']);
  });

  test('prune the backups that were waiting for another store as soon as it has them', async () => {
    let waiting = 2;
    const { jobs, metric } = await run({
      answer: ({ kind }) => {
        if (kind === 'copy') waiting = 0;
        const stores = [
          { store: 'disk', newestVerifiedMs: START, oldestMs: START - HOUR, backups: 5, bytes: 50, missing: 0, waiting },
          { store: 's3', newestVerifiedMs: START, missing: waiting },
        ];
        return kind === 'survey' ? inventoryResult(START, { stores }) : undefined;
      },
    });
    await settle();
    expect(jobs.kinds().slice(-4)).toEqual(['copy', 'survey', 'prune', 'survey']);
    expect(await metric('etcd_warden_store_backups', 'store="disk"')).toBe(5);
    expect(await metric('etcd_warden_store_backups_waiting', 'store="disk"')).toBe(0);
    expect(await metric('etcd_warden_store_oldest_backup_timestamp_seconds', 'store="disk"')).toBe((START - HOUR) / 1000);
  });

  test('copy a backup later to a store that was too slow for it', async () => {
    const slow = { code: 'store-slow', message: 'too slow' } as const;
    let missing = 1;
    const { clock, jobs, metric, logged } = await run({
      answer: ({ kind }) => {
        const stores = [{ store: 's3', newestVerifiedMs: START, missing }];
        if (kind === 'backup') return backupResult({ outcome: 'partial', stores: [{ store: 's3', outcome: 'failed', error: slow }] });
        if (kind === 'survey') return inventoryResult(START - 30 * MINUTE, { stores });
        if (kind === 'copy') missing = 0;
        return undefined;
      },
    });
    await clock.advance(MINUTE);
    expect(await metric('etcd_warden_backup_stores_deferred_total', 'store="s3"')).toBe(1);
    expect(logged('copied there later')).toBe(true);
    expect(jobs.kinds()).toContain('copy');
  });

  test('keep later backups from uploading to a slow store until it has caught up', async () => {
    const slow = { store: 's3', outcome: 'failed', error: { code: 'store-slow', message: 'too slow' } } as const;
    let missing = 1;
    const skipped: unknown[] = [];
    const { clock } = await run({
      answer: (job) => {
        if (job.kind === 'survey')
          return inventoryResult(START - 30 * MINUTE, { stores: [{ store: 's3', newestVerifiedMs: START, missing }] });
        if (job.kind !== 'backup') return undefined;
        skipped.push(job.request.slowStores);
        if (skipped.length === 2) missing = 0;
        return backupResult({ outcome: 'partial', stores: [slow] });
      },
    });
    await clock.advance(2 * HOUR + MINUTE);
    expect(skipped).toEqual([undefined, ['s3'], undefined]);
  });

  test('wait for slow stores in the second inventory, but not in the first', async () => {
    const unlisted = [{ store: 's3', newestVerifiedMs: undefined, missing: 0, error: { code: 'store-slow', message: 'too slow' } }];
    const { clock, jobs } = await run({
      answer: (job) => {
        if (job.kind !== 'survey') return undefined;
        return job.request.graceMs === undefined ? NEVER : inventoryResult(START - 30 * MINUTE, { stores: unlisted });
      },
    });
    expect(jobs.started.map(({ job }) => job.request)).toEqual([{ cluster: 'prod', graceMs: 10_000 }, { cluster: 'prod' }]);
    await clock.advance(MINUTE);
    expect(jobs.backups()).toHaveLength(1);
  });

  test('run only once more, however many backups finish while they wait for a slow store', async () => {
    let hangs = false;
    const { clock, jobs } = await run({
      config: clusterConfig({ backup: { schedule: { cron: '* * * * *', timeZone: 'UTC', jitterMs: 0 } } }),
      answer: ({ kind }) => (kind === 'backup' ? backupResult() : kind === 'prune' && hangs ? NEVER : undefined),
    });
    hangs = true;
    await clock.advance(10 * MINUTE);
    expect(jobs.backups().length).toBeGreaterThanOrEqual(10);
    hangs = false;
    jobs.started.findLast(({ job }) => job.kind === 'prune')!.resolve(EMPTY.prune);
    const before = jobs.kinds().length;
    await settle();
    expect(jobs.kinds().slice(before)).toEqual(['survey', 'prune', 'survey']);
  });

  test('prune new backups while a copy takes hours', async () => {
    const { clock, jobs } = await run({
      answer: ({ kind }) => {
        if (kind === 'survey')
          return inventoryResult(START - 30 * MINUTE, { stores: [{ store: 's3', newestVerifiedMs: START, missing: 1 }] });
        if (kind === 'copy') return NEVER;
        return kind === 'backup' ? backupResult() : undefined;
      },
    });
    await clock.advance(2 * HOUR + MINUTE);
    const count = (wanted: string): number => jobs.kinds().filter((kind) => kind === wanted).length;
    expect([count('backup'), count('prune'), count('copy')]).toEqual([3, 3, 1]);
  });

  test.each(['lines', 'changes'])('report a failed removal in the %s of a prune until the next one succeeds', async (field) => {
    const failed = [{ id: 'x', store: 's3', outcome: 'failed', detail: 'denied' }];
    const { clock, runner, metric } = await run({
      answer: ({ kind }) => {
        if (kind === 'prune') return { lines: [], skipped: [], remarks: [], [field]: failed.splice(0) };
        return kind === 'backup' ? backupResult() : undefined;
      },
    });
    await clock.advance(MINUTE);
    expect(runner.status().inventory?.limits).toMatchObject([{ code: 'retention-failed' }]);
    await clock.advance(HOUR);
    expect(runner.status().inventory?.limits).toBeUndefined();
    expect(await metric('etcd_warden_retention_failures_total', 'retention-failed')).toBe(1);
  });

  test('report that nothing was pruned because a store cannot be listed', async () => {
    const { clock, lines, metric } = await run({
      answer: (job) => {
        if (job.kind === 'prune') return { lines: [], skipped: [{ store: 's3', message: 'no route' }] };
        return job.kind === 'backup' ? backupResult() : undefined;
      },
    });
    await clock.advance(MINUTE);
    expect(lines.find(({ message }) => message.includes('no old backups were removed'))?.fields).toMatchObject({
      store: 's3',
      reason: 'no route',
    });
    expect(await metric('etcd_warden_retention_failures_total', 'store-unavailable')).toBe(1);
  });

  test('report a copy that cannot be completed, with store and reason', async () => {
    const { lines } = await run({
      answer: (job) => {
        if (job.kind === 'survey') return inventoryResult(START, { stores: [{ store: 's3', newestVerifiedMs: undefined, missing: 1 }] });
        return job.kind === 'copy' ? [{ id: 'x', to: 's3', outcome: 'failed', error: { code: 'store-denied', message: 'no' } }] : undefined;
      },
    });
    expect(lines.find(({ message }) => message.includes('could not be completed'))?.fields).toMatchObject({
      id: 'x',
      to: 's3',
      error: { code: 'store-denied' },
    });
  });
});

describe('proofs', () => {
  const proof = { revision: '42', compactRevision: '1', hash: 7, members: ['m2'], tookMs: 470, bytes: 1_000 };
  const disagreement = { members: ['m3'], reason: 'm3 has other data than m2 at revisions 42 and 43' };

  /** The only backup in the stores has no proof, for the reason `code`. A proof job returns `lines`. */
  async function runUnproved(code: string, lines: ProveResult['lines'], config: Partial<ClusterConfig['proof']> = {}) {
    const startMs = Date.parse('2026-11-22T12:00:30Z');
    const wanting = { newestProvedMs: undefined, wanting: [{ id: 'x', code }], disagreement: undefined };
    const schedule = { cron: undefined, timeZone: 'UTC', jitterMs: 0 };
    const cluster = await run({
      startMs,
      config: clusterConfig({ proof: { ...clusterConfig().proof, ...config }, backup: { schedule } }),
      answer: ({ kind }) =>
        kind === 'survey'
          ? inventoryResult(startMs - 10_000, { proof: wanting })
          : kind === 'prove'
            ? { cluster: 'prod', lines }
            : undefined,
    });
    const proves = (): number => cluster.jobs.kinds().filter((kind) => kind === 'prove').length;
    return { ...cluster, proves };
  }

  test('are requested after each inventory until a member confirms them', async () => {
    const { clock, proves, metric } = await runUnproved('unreachable', [{ id: 'x', outcome: 'proved', proof }]);
    await clock.advance(3 * MINUTE);
    expect(proves()).toBe(1);
    await clock.advance(HOUR);
    expect(proves()).toBe(2);
    expect(await metric('etcd_warden_proofs_total', 'outcome="proved"')).toBe(2);
  });

  test('are abandoned when the cluster has compacted the revision', async () => {
    const { clock, proves, metric } = await runUnproved('unreachable', [{ id: 'x', outcome: 'waiting', code: 'revision-compacted' }]);
    await clock.advance(130 * MINUTE);
    expect(proves()).toBe(1);
    expect(await metric('etcd_warden_proofs_total')).toBeUndefined();
  });

  test('that would stall a member for too long wait until the window opens', async () => {
    const window = { cron: '0 13 * * *', timeZone: 'UTC', lengthMs: 30 * MINUTE };
    const { clock, proves } = await runUnproved('stall-too-long', [{ id: 'x', outcome: 'waiting' }], { window });
    await clock.advance(58 * MINUTE);
    expect(proves()).toBe(0);
    await clock.advance(4 * MINUTE);
    expect(proves()).toBe(1);
  });

  test('are not requested if they are disabled', async () => {
    const { clock, proves } = await runUnproved('unreachable', [], { enabled: false });
    await clock.advance(3 * MINUTE);
    expect(proves()).toBe(0);
  });

  test('that find different data on members make the daemon not ready, although no manifest records it', async () => {
    const { clock, runner, metric } = await runUnproved('unreachable', [{ id: 'x', outcome: 'suspect', reason: 'why', disagreement }]);
    await clock.advance(3 * MINUTE);
    expect(runner.status().disagreement).toEqual(disagreement);
    expect(await metric('etcd_warden_members_disagree')).toBe(1);
    const report = readiness([runner.status()], { nowMs: START, sinceTickMs: 0, stopping: false });
    expect(report.reasons).toMatchObject([{ code: 'members-disagree', message: expect.stringContaining('m3 has other data') as string }]);
  });

  test('have metrics for their results and their cost', async () => {
    const metrics = createMetrics();
    const record = (part: Parameters<typeof backupResult>[0]): void => recordBackup(metrics, 'prod', backupResult(part), 0);
    record({ proof, disagreement, stall: { predictedMs: 500, longestMs: 470 } });
    expect(await metrics.text()).toMatch(/etcd_warden_members_disagree\{cluster="prod"\} 1/);
    for (const code of ['differs', 'inconclusive', 'stall-too-long', 'disabled']) record({ unproved: { code, reason: 'why' } });
    const unclear = await metrics.text();
    expect(unclear).toMatch(/etcd_warden_members_disagree\{cluster="prod"\} 1/);
    for (const outcome of ['proved', 'differs', 'inconclusive', 'unproved'])
      expect(unclear).toContain(`etcd_warden_proofs_total{cluster="prod",outcome="${outcome}"} 1`);
    expect(unclear).toMatch(/etcd_warden_proof_stall_predicted_seconds\{cluster="prod"\} 0.5/);
    expect(unclear).toMatch(/etcd_warden_proof_stall_seconds\{cluster="prod"\} 0.47/);
    record({ proof });
    expect(await metrics.text()).toMatch(/etcd_warden_members_disagree\{cluster="prod"\} 0/);
  });
});

function fail(code: ConstructorParameters<typeof WardenError>[0]): never {
  throw new WardenError(code, `fails with ${code}`);
}
