import { describe, expect, test } from 'vitest';
import { fakeContext, settle } from '../../../test/support/daemon-fakes.ts';
import { WardenError } from '../../errors.ts';
import type { JobRequest } from './registry.ts';

const start = (): ReturnType<typeof fakeContext> => fakeContext(1_000_000);

const backup = (cluster: string): JobRequest => ({
  kind: 'backup',
  request: { cluster, acceptCluster: false, onNewGeneration: 'open' },
});
const light = (kind: 'survey' | 'prune' | 'sweep' | 'copy', cluster: string): JobRequest => ({ kind, request: { cluster } });
const maintain = (cluster: string): JobRequest => ({ kind: 'maintain', request: { cluster, work: { kind: 'routine' }, elected: true } });

describe('the job queue', () => {
  test('runs one backup at a time', async () => {
    const { queue, jobs, metrics } = start();
    queue.submit(backup('a'));
    queue.submit(backup('b'));
    expect(queue.list().map(({ cluster, state }) => [cluster, state])).toEqual([
      ['a', 'running'],
      ['b', 'queued'],
    ]);
    expect(await metrics.text()).toMatch(/etcd_warden_jobs_queued 1/);
    jobs.started[0]!.resolve('done');
    await settle();
    expect(queue.list().map(({ cluster, state }) => [cluster, state])).toEqual([
      ['b', 'running'],
      ['a', 'done'],
    ]);
  });

  test('runs as many backups as configured, also after a reload', () => {
    const { queue, jobs } = start();
    for (const name of ['a', 'b', 'c']) queue.submit(backup(name));
    queue.setHeavyLimit(2);
    expect(jobs.started.map(({ job }) => job.request.cluster)).toEqual(['a', 'b']);
  });

  test('runs copies, backups and inventories concurrently', () => {
    const { queue, jobs } = start();
    queue.submit(light('copy', 'a'));
    queue.submit(backup('a'));
    queue.submit(light('survey', 'a'));
    expect(jobs.kinds()).toEqual(['copy', 'backup', 'survey']);
  });

  test('runs post-backup jobs concurrently with the next backup', () => {
    const { queue, jobs } = start();
    const later: JobRequest[] = [
      { kind: 'index', request: { cluster: 'a' } },
      { kind: 'verify', request: { cluster: 'a', which: 'all', level: 'proved' } },
      { kind: 'drill', request: { cluster: 'b' } },
    ];
    for (const job of later) queue.submit(job);
    queue.submit(backup('a'));
    // They run one at a time, alongside the backups.
    expect(jobs.kinds()).toEqual(['index', 'backup']);
  });

  test.each(['index', 'join'] as const)('starts the job %s before later drills, which may run back to back', async (kind) => {
    const { queue, jobs } = start();
    queue.submit({ kind: 'drill', request: { cluster: 'a' } });
    queue.submit({ kind, request: { cluster: 'a' } });
    queue.submit({ kind: 'drill', request: { cluster: 'b' } });
    jobs.started[0]!.resolve([]);
    await settle();
    expect(jobs.kinds()).toEqual(['drill', kind]);
  });

  test('cuts a running backup short if another is waiting, and starts the next one while the key index is built', async () => {
    const { queue, jobs } = start();
    queue.submit(backup('a'));
    const [first] = jobs.started;
    expect(first!.yieldSignal.aborted).toBe(false);
    queue.submit(backup('b'));
    expect([first!.yieldSignal.aborted, first!.signal.aborted]).toEqual([true, false]);
    expect(jobs.started).toHaveLength(1);
    first!.progress({ step: 'index' });
    expect(jobs.started.map(({ job }) => job.request.cluster)).toEqual(['a', 'b']);
    expect(jobs.started[1]!.yieldSignal.aborted).toBe(false);
  });

  test('gives the slot of a backup that is blocked on a disk to another cluster, but starts no second backup of the same cluster', async () => {
    const { queue, jobs } = start();
    queue.submit(backup('a'));
    queue.submit(backup('b'));
    queue.submit(backup('a'));
    const clusters = (): string[] => jobs.started.map(({ job }) => job.request.cluster);
    expect(clusters()).toEqual(['a']);
    jobs.started[0]!.stuck();
    expect([clusters(), jobs.started[0]!.yieldSignal.aborted]).toEqual([['a', 'b'], true]);
    jobs.started[1]!.resolve({});
    await settle();
    expect(clusters()).toEqual(['a', 'b']);
    jobs.started[0]!.resolve({});
    await settle();
    expect(clusters()).toEqual(['a', 'b', 'a']);
  });

  test('stops a proof for a backup of the same cluster, and starts no proof during the backup', async () => {
    const { queue, jobs } = start();
    const prove: JobRequest = { kind: 'prove', request: { cluster: 'a' } };
    const proof = queue.submit(prove);
    queue.submit(backup('a'));
    expect(await proof.done).toMatchObject({ code: 'interrupted' });
    queue.submit(prove);
    await settle();
    expect(jobs.kinds()).toEqual(['prove', 'backup']);
    jobs.started[1]!.resolve({});
    await settle();
    expect(jobs.kinds()).toEqual(['prove', 'backup', 'prove']);
  });

  test('starts more jobs alongside slow jobs, up to a limit', async () => {
    const { queue, jobs, clock } = start();
    for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) queue.submit(light('survey', name));
    const running = (): number => jobs.started.length;
    const counts = [running()];
    for (let step = 0; step < 5; step += 1) {
      await clock.advance(10_000);
      counts.push(running());
    }
    expect(counts).toEqual([1, 2, 3, 4, 4, 4]);
  });

  test('starts inventories before prunes, and prunes before sweeps', async () => {
    const { queue, jobs } = start();
    queue.submit(light('sweep', 'a'));
    queue.submit(light('sweep', 'b'));
    queue.submit(light('prune', 'a'));
    queue.submit(light('survey', 'a'));
    for (const index of [0, 1, 2]) {
      jobs.started[index]!.resolve({});
      await settle();
    }
    expect(jobs.kinds()).toEqual(['sweep', 'survey', 'prune', 'sweep']);
  });

  test('gives each failure a known error code', async () => {
    const { queue, jobs } = start();
    const [first, second] = [queue.submit(backup('a')), queue.submit(backup('b'))];
    jobs.started[0]!.reject(new WardenError('disk-full', 'no space'));
    expect(await first.done).toMatchObject({ code: 'disk-full' });
    await settle();
    jobs.started[1]!.reject(Object.assign(new Error('x'), { code: 'EWHATEVER' }));
    expect(await second.done).toMatchObject({ code: 'failed', message: 'x' });
    expect(queue.get(first.id)).toMatchObject({ state: 'failed' });
  });

  test('drops waiting jobs when it closes, and waits for running ones', async () => {
    const { queue, jobs } = start();
    const running = queue.submit(backup('a'));
    const waiting = queue.submit(backup('b'));
    let closed = false;
    const closing = queue.close().then(() => (closed = true));
    expect(await waiting.done).toMatchObject({ code: 'interrupted' });
    expect(await queue.submit(backup('c')).done).toMatchObject({ code: 'interrupted' });
    expect({ closed, aborted: jobs.started[0]!.signal.aborted }).toEqual({ closed: false, aborted: false });
    queue.stop('test');
    expect(await running.done).toMatchObject({ code: 'interrupted' });
    await closing;
    expect(jobs.started).toHaveLength(1);
  });

  test('starts no job after it has closed', async () => {
    const { queue, jobs } = start();
    queue.submit(backup('a'));
    queue.submit(backup('b'));
    const proof = queue.submit({ kind: 'prove', request: { cluster: 'b' } });
    const closing = queue.close();
    expect(await proof.done).toMatchObject({ code: 'interrupted' });
    jobs.started[0]!.resolve({});
    await closing;
    expect(jobs.kinds()).toEqual(['backup']);
  });

  test('keeps the last hundred jobs', async () => {
    const { queue, jobs } = start();
    const ids: string[] = [];
    for (let i = 0; i < 130; i += 1) {
      ids.push(queue.submit(light('survey', 'a')).id);
      jobs.started.at(-1)!.resolve({});
      await settle();
    }
    expect(queue.list()).toHaveLength(100);
    expect([queue.get(ids[0]!), queue.get(ids.at(-1)!)?.state]).toEqual([undefined, 'done']);
  });

  test('measures how long a job has sent no message', async () => {
    const { queue, clock } = start();
    expect(queue.maxIdleMs()).toBe(0);
    queue.submit(backup('a'));
    await clock.advance(5000);
    expect(queue.maxIdleMs()).toBe(5000);
  });

  describe('maintenance', () => {
    const prove: JobRequest = { kind: 'prove', request: { cluster: 'a' } };

    test.each<[string, JobRequest]>([
      ['backup', backup('a')],
      ['proof', prove],
    ])('never runs concurrently with a %s of the same cluster', async (_, reads) => {
      const first = start();
      first.queue.submit(reads);
      first.queue.submit(maintain('a'), { urgent: true });
      first.queue.submit(maintain('b'));
      expect(first.jobs.kinds()).toEqual([reads.kind, 'maintain']);
      expect(first.jobs.started[1]!.job.request.cluster).toBe('b');
      first.jobs.started[0]!.resolve({});
      await settle();
      expect(first.jobs.started[2]!.job.request.cluster).toBe('a');

      const second = start();
      second.queue.submit(maintain('a'));
      second.queue.submit(reads);
      second.queue.submit(backup('b'));
      expect(second.jobs.started.map(({ job }) => `${job.kind} ${job.request.cluster}`)).toEqual(['maintain a', 'backup b']);
      second.jobs.started[0]!.resolve({});
      second.jobs.started[1]!.resolve({});
      await settle();
      expect(second.jobs.kinds()[2]).toBe(reads.kind);
    });

    test('cuts a running backup short, and starts while the key index is built', () => {
      const { queue, jobs } = start();
      queue.submit(backup('a'));
      queue.submit(maintain('a'), { urgent: true });
      expect([jobs.kinds(), jobs.started[0]!.yieldSignal.aborted]).toEqual([['backup'], true]);
      jobs.started[0]!.progress({ step: 'index' });
      expect(jobs.kinds()).toEqual(['backup', 'maintain']);
    });

    test('starts after a waiting backup, unless it is urgent', async () => {
      const { queue, jobs } = start();
      queue.submit(backup('b'));
      queue.submit(backup('a'));
      queue.submit(maintain('a'));
      expect(jobs.kinds()).toEqual(['backup']);
      queue.submit(maintain('a'), { urgent: true });
      expect(jobs.kinds()).toEqual(['backup', 'maintain']);
      jobs.started[0]!.resolve({});
      jobs.started[1]!.resolve({});
      await settle();
      expect(jobs.started.slice(2).map(({ job }) => job)).toEqual([backup('a')]);
    });

    test('starts before a waiting backup only twice', async () => {
      const { queue, jobs } = start();
      queue.submit(backup('b'));
      queue.submit(backup('a'));
      for (const round of [1, 2]) {
        queue.submit(maintain('a'), { urgent: true });
        expect(jobs.kinds()[round]).toBe('maintain');
        jobs.started[round]!.resolve({});
        await settle();
      }
      queue.submit(maintain('a'), { urgent: true });
      expect(jobs.started).toHaveLength(3);
      jobs.started[0]!.resolve({});
      await settle();
      expect(jobs.kinds().slice(3)).toEqual(['backup']);
      jobs.started[3]!.resolve({});
      await settle();
      expect(jobs.kinds().slice(4)).toEqual(['maintain']);
    });

    test('runs once for each cluster, and for two clusters at a time unless it is urgent', () => {
      const { queue, jobs } = start();
      for (const cluster of ['a', 'a', 'b', 'c']) queue.submit(maintain(cluster));
      expect(jobs.started.map(({ job }) => job.request.cluster)).toEqual(['a', 'b']);
      queue.submit(maintain('a'), { urgent: true });
      queue.submit(maintain('d'), { urgent: true });
      expect(jobs.started.map(({ job }) => job.request.cluster)).toEqual(['a', 'b', 'd']);
    });
  });
});
