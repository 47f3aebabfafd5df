/** Stands in for daemon/jobs/executor.ts, and runs jobs in this process. Starting a process for each would take most of the time. */
import type { Config } from '../../../src/config/types.ts';
import type { JobExecutor } from '../../../src/daemon/jobs/queue.ts';
import { type JobKind, type JobRequest, runJob } from '../../../src/daemon/jobs/registry.ts';
import type { DoctorRun, Finding } from '../../../src/doctor/types.ts';
import type { Logger } from '../../../src/telemetry/logger.ts';

export { createDiskProbe } from '../../../src/daemon/jobs/executor.ts';

type AroundJob = (kind: JobKind, run: () => Promise<unknown>) => Promise<unknown>;

/** These findings measure the speed of the host that runs the soak. */
const LOAD_FINDINGS: ReadonlySet<Finding['code']> = new Set(['slow-disk', 'starved-member', 'late-heartbeats', 'slow-peers', 'clock-skew']);

let around: AroundJob = (_kind, run) => run();

export function aroundEachJob(wrapper: AroundJob): void {
  around = wrapper;
}

export function createJobExecutor(config: () => Config, logger: Logger): JobExecutor {
  return (job, { signal, yieldSignal, progress }) =>
    around(job.kind, async () => {
      const context = { config: config(), logger, signal, yieldSignal, progress, now: () => new Date() };
      if (job.kind !== 'doctor') return runJob(job, context);
      const withoutPause = { ...job, request: { ...job.request, sampleIntervalMs: 0 } } as JobRequest;
      return withoutLoadFindings((await runJob(withoutPause, context)) as DoctorRun);
    });
}

function withoutLoadFindings(run: DoctorRun): DoctorRun {
  const checks = run.checks.map((check) => ({ ...check, findings: check.findings.filter(({ code }) => !LOAD_FINDINGS.has(code)) }));
  return { ...run, checks };
}
