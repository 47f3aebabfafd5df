/** Makes the jobs of a daemon due, and waits for them. */
import { until } from '../test/support/processes.ts';
import type { Daemon } from '../test/support/run-warden.ts';

/** A round is over when no job has run for this long. */
export const IDLE_PERIOD_MS = 5_000;
const ROUND_TIMEOUT_MS = 25 * 60_000;

export function scheduleAt(due: Date): string {
  return `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
}

/** Resolves when the condition holds and no job has been running or queued for a few seconds. */
export async function untilIdle(daemon: Daemon, condition: () => boolean): Promise<void> {
  let busyMs = Date.now();
  await until(
    async () => {
      const jobs = (await daemon.metric('etcd_warden_jobs_queued'))! + (await daemon.metric('etcd_warden_jobs_running'))!;
      if (jobs > (await countRecorders(daemon))) busyMs = Date.now();
      return Date.now() - busyMs >= IDLE_PERIOD_MS && condition();
    },
    () => `the daemon does not become idle:\n${daemon.output().slice(-5000)}`,
    { timeoutMs: ROUND_TIMEOUT_MS, everyMs: 2_000 },
  );
}

/** Counts the change log recorders, whose jobs never finish. */
async function countRecorders(daemon: Daemon): Promise<number> {
  const { body } = await daemon.get('/metrics');
  return body.split('\n').filter((line) => line.startsWith('etcd_warden_changes_waiting_bytes{')).length;
}
