/** The job process for child.test.ts. It uses the real IPC code, and the cluster name selects how the job misbehaves. */
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { serveJob } from '../../../src/daemon/jobs/serve-job.ts';
import { WardenError } from '../../../src/errors.ts';

serveJob(async (job, context) => {
  if (job.kind === 'host') return runJob(job, context);
  switch (job.request.cluster) {
    case 'works':
      context.progress({ step: 'stream', bytes: 1 });
      context.logger.child({ bound: 1 }).info({ revision: 12345678901234567890n, password: 'hunter2' }, 'streaming');
      return { environment: process.env, argv: process.argv.slice(2), execArgv: process.execArgv, config: context.config };
    case 'fails':
      throw new WardenError('snapshot-cut', 'the stream broke off', { hint: 'try again' });
    case 'breaks':
      throw Object.assign(new Error('plain'), { code: 'ENOENT' });
    case 'throws-later':
      setTimeout(() => {
        throw new Error('fatal: thrown too late to catch');
      }, 10);
      return delay(60_000);
    case 'exits':
      return process.exit(7);
    case 'killed':
      process.kill(process.pid, 'SIGKILL');
      return delay(60_000);
    case 'out-of-memory': {
      const hoard: unknown[] = [];
      for (;;) hoard.push(Array.from({ length: 100_000 }, (_, i) => ({ i })));
    }
    case 'silent':
      return delay(60_000);
    case 'stops':
      context.progress({ step: 'stream' });
      await delay(60_000, undefined, { signal: context.signal }).catch(() => {});
      context.logger.info({}, 'cleaning up');
      context.signal.throwIfAborted();
      return undefined;
    case 'hurries':
      context.progress({ step: 'publish' });
      await delay(60_000, undefined, { signal: context.yieldSignal! }).catch(() => {});
      return { aborted: context.signal.aborted };
    case 'stubborn':
      process.removeAllListeners('SIGTERM').on('SIGTERM', () => {});
      context.progress({ step: 'stream' });
      // This outlasts the test.
      return delay(600_000);
    case 'lingers':
      setInterval(() => {}, 1000);
      return 'done';
    case 'leaves-a-program': {
      const { pid } = spawn('sleep', ['600'], { stdio: ['ignore', 'ignore', 'inherit'], detached: true });
      return pid;
    }
    case 'hangs': {
      const written = writeFile(join(context.config.stateDir, 'file'), 'x');
      // A process that is stopped before it starts writing would not hang.
      await delay(500);
      context.progress({ step: 'write' });
      return written;
    }
    case 'answers-and-hangs':
      void writeFile(join(context.config.stateDir, 'file'), 'x');
      return delay(100, 'done');
    default:
      return undefined;
  }
});
