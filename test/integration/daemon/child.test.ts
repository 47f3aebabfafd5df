import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { BUILD_ID } from '../../../src/daemon/jobs/build-id.ts';
import { runInChild, type ChildOptions } from '../../../src/daemon/jobs/child-process.ts';
import type { ProgressEvent } from '../../../src/context.ts';
import { NO_CLUSTER, type JobRequest } from '../../../src/daemon/jobs/registry.ts';
import { type HostedJobOptions, SharedProcess } from '../../../src/daemon/jobs/process-pools.ts';
import { version } from '../../../src/version.ts';
import { recordingLogger } from '../../support/daemon-fakes.ts';
import { canFreeze, mountDisk } from '../../support/stores/hung-disk.ts';
import { until } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const FIXTURE = fileURLToPath(new URL('./child-fixture.ts', import.meta.url));

const job = (cluster: string): JobRequest => ({ kind: 'sweep', request: { cluster } });

async function run(cluster: string, part: Partial<ChildOptions> = {}) {
  const { logger, lines } = recordingLogger();
  const progress: ProgressEvent[] = [];
  const result = await runInChild({
    job: job(cluster),
    configuration: '{"clusters":{}}',
    logger,
    progress: (event) => progress.push(event),
    signal: new AbortController().signal,
    main: FIXTURE,
    ...part,
  }).then(
    (value) => ({ value, error: undefined }),
    (error: unknown) => ({ value: undefined, error: error as Error & { code: string; hint?: string } }),
  );
  return { ...result, lines, progress };
}

describe('a job in a child process', () => {
  test('reports progress, logs through the daemon and returns its result', async () => {
    const { value, lines, progress } = await run('works');
    expect(progress).toEqual([{ step: 'stream', bytes: 1 }]);
    expect(lines).toEqual([
      { level: 'info', message: 'streaming', fields: { bound: 1, revision: '12345678901234567890', password: '[redacted]' } },
    ]);
    expect(value).toMatchObject({ argv: [] });
  });

  test('gets an allow-listed environment, with credentials over IPC instead of in /proc, and without the notification socket and the watchdog of systemd', async () => {
    const environment = {
      PATH: process.env['PATH'],
      LANG: 'C',
      NOTIFY_SOCKET: '/run/x',
      WATCHDOG_USEC: '1',
      CREDENTIALS_DIRECTORY: '/run/credentials/x',
      ETCDCTL_PASSWORD: 'hunter2',
      AWS_SECRET_ACCESS_KEY: 'over-ipc',
      HTTPS_PROXY: 'http://user:over-ipc@proxy',
      NODE_OPTIONS: '--inspect',
    };
    const { value } = await run('works', { environment });
    const seen = (value as { environment: Record<string, string> }).environment;
    expect(
      Object.keys(seen)
        .filter((name) => name !== 'NODE_CHANNEL_FD' && name !== 'NODE_CHANNEL_SERIALIZATION_MODE')
        .sort(),
    ).toEqual(['AWS_SECRET_ACCESS_KEY', 'CREDENTIALS_DIRECTORY', 'HTTPS_PROXY', 'LANG', 'PATH']);
  });

  test('receives the complete configuration', async () => {
    const config = {
      clusters: {
        works: { password: 'x', backup: { stores: ['disk'], files: ['kubeadm'], filesStores: ['vault'] }, signing: { trusted: [] } },
      },
    };
    const { value } = await run('works', { configuration: JSON.stringify(config) });
    expect((value as { config: unknown }).config).toEqual(config);
  });

  test('reports its error with code, message and hint, and a foreign code becomes `failed`', async () => {
    expect((await run('fails')).error).toMatchObject({ code: 'snapshot-cut', message: 'the stream broke off', hint: 'try again' });
    expect((await run('breaks')).error).toMatchObject({ code: 'failed', message: 'plain' });
  });

  test('is notified when other jobs wait for it, before or while it runs, and finishes without being aborted', async () => {
    expect((await run('hurries', { yieldSignal: AbortSignal.abort() })).value).toEqual({ aborted: false });
    const yielding = new AbortController();
    expect((await run('hurries', { yieldSignal: yielding.signal, progress: () => yielding.abort() })).value).toEqual({ aborted: false });
  });

  test('fails after a crash with an error that names the signal, the exit code or the exception', async () => {
    expect((await run('killed')).error).toMatchObject({
      code: 'job-crashed',
      message: 'the sweep job of killed terminated with SIGKILL without a result',
      hint: expect.stringMatching(/out-of-memory killer/),
    });
    expect((await run('exits')).error).toMatchObject({ code: 'job-crashed', message: expect.stringMatching(/exit code 7/) });
    expect((await run('throws-later')).error).toMatchObject({
      code: 'job-crashed',
      message: expect.stringMatching(/thrown too late to catch/),
    });
  });

  test('fails with a hint when it runs out of memory, and the daemon survives', async () => {
    process.execArgv.push('--max-old-space-size=40');
    try {
      expect((await run('out-of-memory')).error).toMatchObject({
        code: 'job-crashed',
        message: expect.stringMatching(/SIGABRT|exit code 134|SIGTRAP/),
        hint: expect.stringMatching(/out of memory/),
      });
    } finally {
      process.execArgv.pop();
    }
  });

  test('is killed if it reports no progress', async () => {
    expect((await run('silent', { stallMs: 1000 })).error).toMatchObject({
      code: 'job-stalled',
      message: expect.stringMatching(/reported no progress for \d+ s/),
    });
  });

  test('cleans up and fails as interrupted when it is asked to stop', async () => {
    const stop = new AbortController();
    const { error, lines } = await run('stops', { signal: stop.signal, progress: () => stop.abort() });
    expect(error).toMatchObject({ code: 'interrupted' });
    expect(lines.map(({ message }) => message)).toEqual(['cleaning up']);
  });

  test('gets SIGTERM and then SIGKILL if it does not stop', async () => {
    const stop = new AbortController();
    const { error } = await run('stubborn', { signal: stop.signal, progress: () => stop.abort(), stopMs: () => 200 });
    expect(error).toMatchObject({ code: 'interrupted' });
  });

  test('does not start if its signal is already aborted', async () => {
    expect((await run('works', { signal: AbortSignal.abort() })).error).toMatchObject({ code: 'interrupted' });
  });

  test('finishes independently of other jobs in a shared process, unless one of them crashes the process', async () => {
    const { logger, lines } = recordingLogger();
    const hostedJob = (cluster: string, stop = new AbortController()): HostedJobOptions => ({
      job: job(cluster),
      configuration: '{"clusters":{}}',
      logger: logger.child({ cluster }),
      progress: () => stop.abort(),
      signal: stop.signal,
      stopMs: () => 20_000,
    });
    const first = hostedJob('stops');
    const shared = new SharedProcess(
      ({ hostedJobs, signal }) =>
        runInChild({
          job: { kind: 'host', request: { cluster: NO_CLUSTER } },
          configuration: '{"clusters":{}}',
          logger,
          progress: () => undefined,
          main: FIXTURE,
          hostedJobs,
          signal,
        }),
      first,
    );
    const other = shared.run(hostedJob('silent'));
    other.catch(() => undefined);
    await expect(shared.run(first)).rejects.toMatchObject({ code: 'interrupted' });
    expect(lines).toEqual([{ level: 'info', message: 'cleaning up', fields: { cluster: 'stops' } }]);
    await expect(shared.run(hostedJob('fails'))).rejects.toMatchObject({ code: 'snapshot-cut' });
    expect(shared.isOpen).toBe(true);
    await expect(shared.run(hostedJob('throws-later'))).rejects.toMatchObject({
      code: 'job-crashed',
      message: expect.stringMatching(/thrown too late to catch/),
    });
    await expect(other).rejects.toMatchObject({ code: 'job-crashed' });
    expect(shared.isOpen).toBe(false);
  });

  test('causes no Node warning when many jobs run concurrently', async () => {
    const warnings: Error[] = [];
    const note = (warning: Error): void => void warnings.push(warning);
    process.on('warning', note);
    const directory = temporaryDirectory('quick-jobs');
    const main = join(directory, 'job.cjs');
    writeFileSync(main, `process.on('message', () => process.send({ type: 'result' }, () => process.exit(0)));`);
    await Promise.all(Array.from({ length: 12 }, () => run('quick', { main })));
    process.off('warning', note);
    removeDirectory(directory);
    expect(warnings).toEqual([]);
  });

  test('finishes even if a library left handles open', async () => {
    expect((await run('lingers')).value).toBe('done');
  });

  test('finishes even if it left a process running', async () => {
    const { value } = await run('leaves-a-program');
    expect(process.kill(value as number, 'SIGKILL')).toBe(true);
  });

  test.each([
    ['an older release', '1.10.0+000000000000'],
    ['another build of this version', `${version}+000000000000`],
  ])('refuses to start for a daemon of %s, which was not restarted after an upgrade', async (_, other) => {
    const child = fork(FIXTURE, [], { execArgv: [], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    const response = once(child, 'message');
    child.send({ type: 'start', version: other, job: job('works'), configuration: '{}', environment: {} });
    expect((await response)[0]).toMatchObject({
      type: 'error',
      code: 'failed',
      replaced: true,
      hint: expect.stringContaining('restart the daemon'),
    });
    await once(child, 'exit');
  });

  test('aborts and exits when its daemon dies', async () => {
    const child: ChildProcess = fork(FIXTURE, [], { execArgv: [], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    child.send({ type: 'start', version: BUILD_ID, job: job('stops'), configuration: '{"clusters":{}}', environment: {} });
    await once(child, 'message'); // The first progress event shows that the job is running.
    child.disconnect();
    const [code, signal] = (await once(child, 'exit')) as [number | null, string | null];
    expect({ code, signal }).not.toEqual({ code: 0, signal: null });
  });

  test.skipIf(!canFreeze)('is abandoned after a timeout if it hangs on a disk, and a result that it already sent is kept', async () => {
    await using disk = await mountDisk();
    await disk.freeze();
    const configuration = JSON.stringify({ clusters: {}, stateDir: disk.path });
    const pids: number[] = [];
    const stop = new AbortController();
    const [stopped, responded] = await Promise.all(
      ['hangs', 'answers-and-hangs'].map(async (cluster) =>
        run(cluster, {
          configuration,
          ...(cluster === 'hangs' ? { signal: stop.signal } : {}),
          progress: () => stop.abort(),
          stopMs: () => 200,
          killTimeoutMs: () => 300,
          onAbandoned: (pid) => void pids.push(pid),
        }),
      ),
    );
    expect(stopped?.error).toMatchObject({ code: 'interrupted' });
    expect(responded?.value).toBe('done');
    // The processes still exist, and exit when the disk responds.
    expect(pids.map(exists)).toEqual([true, true]);
    await disk.resume();
    await until(
      () => !pids.some(exists),
      () => 'the processes did not exit',
    );
    // A write that a killed process had started still completes.
    expect(readdirSync(disk.path)).toContain('file');
  });
});

function exists(pid: number): boolean {
  return existsSync(`/proc/${pid}`);
}
