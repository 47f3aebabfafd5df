import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import type { ChildMessage } from './serve-job.ts';
import { WorkerPool } from './process-pools.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('a small job reuses the process of an earlier job, unless a disk hangs or the process has been idle for too long', async () => {
  const processes: { jobs: number; open: boolean; answer: () => void }[] = [];
  const workers = new WorkerPool(({ hostedJobs, signal }) => {
    const process = { jobs: 0, open: true, answer: (): void => undefined };
    processes.push(process);
    hostedJobs.connected((message) => {
      if (message.type !== 'to' || message.message.type !== 'start') return;
      process.jobs += 1;
      const done: ChildMessage = { type: 'result', result: message.message.job.request.cluster };
      const before = process.answer;
      process.answer = () => {
        before();
        hostedJobs.handleMessage(message.id, done);
      };
    });
    return new Promise((resolve) =>
      signal.addEventListener('abort', () => {
        process.open = false;
        resolve(undefined);
      }),
    );
  });
  const hostedJobOf = (cluster: string) => ({
    job: { kind: 'survey', request: { cluster } } as const,
    configuration: '{}',
    logger: silentLogger,
    progress: () => undefined,
    signal: new AbortController().signal,
    stopMs: () => 1000,
  });
  const run = (cluster: string, isReusable = true): Promise<unknown> => workers.run(hostedJobOf(cluster), () => isReusable);
  const finishAll = async (...jobs: Promise<unknown>[]): Promise<unknown[]> => {
    for (const { answer: finish } of processes) finish();
    return Promise.all(jobs);
  };
  expect(await finishAll(run('a'))).toEqual(['a']);
  expect(await finishAll(run('b'), run('c'))).toEqual(['b', 'c']);
  expect(processes.map(({ jobs }) => jobs)).toEqual([2, 1]);
  await finishAll(run('d', false));
  expect(processes.map(({ open }) => open)).toEqual([true, false]);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(processes.map(({ open }) => open)).toEqual([false, false]);
  await finishAll(run('e'));
  expect(processes).toHaveLength(3);
  expect(await finishAll(workers.runShared(hostedJobOf('f')), workers.runShared(hostedJobOf('g')))).toEqual(['f', 'g']);
  expect(processes.map(({ jobs }) => jobs)).toEqual([2, 2, 1, 2]);
  for (let job = 2; job < 99; job += 1) await finishAll(workers.runShared(hostedJobOf('f')));
  const [last, next] = [workers.runShared(hostedJobOf('f')), workers.runShared(hostedJobOf('g'))];
  expect(processes.map(({ jobs }) => jobs)).toEqual([2, 2, 1, 100, 1]);
  await finishAll(last, next);
  // The old process does not wait for further jobs.
  expect(processes.map(({ open }) => open).slice(3)).toEqual([false, true]);
});
