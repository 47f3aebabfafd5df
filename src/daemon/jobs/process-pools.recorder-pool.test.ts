import { expect, test } from 'vitest';
import { clusterConfig, recordingLogger, settle } from '../../../test/support/daemon-fakes.ts';
import type { ProgressEvent } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { parseMounts } from '../../util/mounts.ts';
import { JobKilled } from './child-process.ts';
import type { ChildMessage, ParentMessage } from './serve-job.ts';
import { disksOf, RecorderPool } from './process-pools.ts';

interface FakeProcess {
  /** The job IDs by cluster, including those of finished jobs. */
  readonly jobs: Map<string, string>;
  readonly received: ParentMessage[];
  readonly signal: AbortSignal;
  send(cluster: string, message: ChildMessage): void;
  end(error: Error): void;
}

function fakes() {
  const processes: FakeProcess[] = [];
  let nowMs = 0;
  const recorders = new RecorderPool(
    ({ hostedJobs, signal }) => {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      const jobs = new Map<string, string>();
      const received: ParentMessage[] = [];
      processes.push({
        jobs,
        received,
        signal,
        send: (cluster, message) => hostedJobs.handleMessage(jobs.get(cluster)!, message),
        end: reject,
      });
      signal.addEventListener('abort', () => resolve());
      hostedJobs.connected((message) => {
        received.push(message);
        if (message.type === 'to' && message.message.type === 'start') jobs.set(message.message.job.request.cluster, message.id);
      });
      return promise;
    },
    () => nowMs,
  );
  const record = (cluster: string, disks = '') => {
    const stop = new AbortController();
    const progress: ProgressEvent[] = [];
    const { logger, lines } = recordingLogger();
    const ended = recorders
      .run(
        {
          job: { kind: 'record', request: { cluster } },
          configuration: `settings of ${cluster}`,
          logger: logger.child({ cluster }),
          progress: (event) => progress.push(event),
          signal: stop.signal,
          stopMs: () => 20,
        },
        disks,
      )
      .then(
        () => 'done',
        (error: unknown) => (error as WardenError).code,
      );
    return { ended, stop: () => stop.abort(), progress, lines };
  };
  return { processes, record, pass: (ms: number) => (nowMs += ms) };
}
const clustersOf = (processes: readonly FakeProcess[]): string[][] => processes.map(({ jobs }) => [...jobs.keys()]);
const DONE = { type: 'result' } as const;

test('one process records all clusters, each with its own configuration, log, progress and result, and exits after the last job', async () => {
  const { processes, record } = fakes();
  const [a, b] = [record('a'), record('b')];
  expect(clustersOf(processes)).toEqual([['a', 'b']]);
  const [process] = processes;
  expect(process!.received).toMatchObject([
    { message: { configuration: 'settings of a' } },
    { message: { configuration: 'settings of b' } },
  ]);
  process!.send('a', { type: 'progress', event: { step: 'record' } });
  process!.send('b', { type: 'log', level: 'warn', fields: {}, message: 'a store is slow' });
  expect([a.progress.length, b.progress.length, a.lines.length]).toEqual([1, 0, 0]);
  expect(b.lines).toMatchObject([{ message: 'a store is slow' }]);

  a.stop();
  expect(process!.received.at(-1)).toEqual({ type: 'to', id: process!.jobs.get('a'), message: { type: 'stop' } });
  process!.send('a', DONE);
  expect(await a.ended).toBe('done');
  record('c');
  expect(clustersOf(processes)).toEqual([['a', 'b', 'c']]);
  expect(process!.signal.aborted).toBe(false);
  process!.send('b', { type: 'error', code: 'store-unavailable', message: 'no store responds' });
  expect(await b.ended).toBe('store-unavailable');
  process!.send('c', DONE);
  await settle();
  expect(process!.signal.aborted).toBe(true);
  record('a');
  expect(processes).toHaveLength(2);
});

test('a crash fails all jobs, which restart together, and repeated crashes isolate the cluster that causes them', async () => {
  const { processes, record, pass } = fakes();
  const crash = new WardenError('job-crashed', 'the heap is full');
  const start = async (...clusters: string[]): Promise<void> =>
    void (await Promise.all(clusters.map((cluster) => record(cluster)).map(() => settle())));
  const first = ['a', 'b', 'c', 'd'].map((cluster) => record(cluster));
  pass(3_600_000);
  processes[0]!.end(crash);
  expect(await Promise.all(first.map(({ ended }) => ended))).toEqual(Array.from({ length: 4 }, () => 'job-crashed'));
  await start('a', 'b', 'c', 'd');
  expect(clustersOf(processes.slice(1))).toEqual([['a', 'b', 'c', 'd']]);
  // A kill by the kernel does not point to any cluster.
  processes[1]!.end(new JobKilled('job-crashed', 'no memory'));
  await settle();
  await start('a', 'b', 'c', 'd');
  expect(clustersOf(processes.slice(2))).toEqual([['a', 'b', 'c', 'd']]);
  processes[2]!.end(crash);
  await settle();
  await start('a', 'b', 'c', 'd');
  expect(clustersOf(processes.slice(3))).toEqual([
    ['a', 'b'],
    ['c', 'd'],
  ]);
  processes[4]!.end(crash);
  await settle();
  await start('c', 'd');
  expect(clustersOf(processes.slice(5))).toEqual([['c'], ['d']]);
});

test('once a day, the jobs move to a new process when they restart', async () => {
  const { processes, record, pass } = fakes();
  const [a, b] = [record('a'), record('b')];
  pass(24 * 3_600_000);
  processes[0]!.send('a', DONE);
  await a.ended;
  record('a');
  expect(clustersOf(processes)).toEqual([['a', 'b'], ['a']]);
  expect(processes[0]!.signal.aborted).toBe(false);
  processes[0]!.send('b', DONE);
  await b.ended;
  record('b');
  expect(clustersOf(processes).slice(1)).toEqual([['a', 'b']]);
  expect(processes.map(({ signal }) => signal.aborted)).toEqual([true, false]);
});

test('a job that does not stop terminates its process, and the other jobs continue in a new one', async () => {
  const { processes, record } = fakes();
  const [a, b] = [record('a'), record('b')];
  a.stop();
  expect(await a.ended).toBe('interrupted');
  await b.ended;
  record('b');
  expect(clustersOf(processes)).toEqual([['a', 'b'], ['b']]);
});

test('clusters that record to a different disk, or have their certificates there, get their own process', () => {
  const mounts = parseMounts(
    [
      '1 0 8:1 / / rw - ext4 /dev/sda1 rw',
      '2 1 0:50 / /mnt/share rw - nfs4 server:/ rw',
      '3 1 8:16 / /var/lib rw - xfs /dev/sdb rw',
      '4 1 0:60 / /run/secrets/b rw - tmpfs tmpfs rw',
    ].join('\n'),
  );
  const disks = (directory: string | undefined, caFile?: string): string => {
    const config = clusterConfig();
    const tls =
      caFile === undefined
        ? config.tls
        : { caFile, certFile: undefined, keyFile: undefined, serverName: undefined, insecureSkipVerify: false };
    return disksOf({ stateDir: '/var/lib/etcd-warden' }, { ...config, tls, changes: { ...config.changes, folder: directory } }, mounts);
  };
  expect(disks(undefined)).toBe('08:10');
  expect(disks(undefined, '/etc/etcd/ca.crt')).toBe('08:10');
  expect(disks('/srv/changes', '/run/secrets/b/ca.crt')).toBe('');
  expect(disks('/mnt/share/changes')).toBe('00:32');
  expect(disks(undefined, '/mnt/share/ca.crt')).toBe('00:32 08:10');
});
