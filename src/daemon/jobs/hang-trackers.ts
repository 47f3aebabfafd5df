/** Connects the monitor of the stores' disks with the list of processes that are blocked on them. */
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';
import { AbandonedJobs } from './abandoned-jobs.ts';
import { DiskMonitor, type ProbeDisk } from './disk-monitor.ts';
import { NO_CLUSTER } from './registry.ts';

interface HangTrackerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly stateDir: string;
  readonly probe: ProbeDisk;
  readonly onStoreRecovered?: (store: string) => void;
}

export function createHangTrackers(options: HangTrackerOptions): { readonly disks: DiskMonitor; readonly abandonedJobs: AbandonedJobs } {
  const { clock, logger, metrics, stateDir, probe, onStoreRecovered } = options;
  const abandonedJobs = new AbandonedJobs({ clock, logger, metrics, stateDir });
  const disks = new DiskMonitor({
    clock,
    logger,
    metrics,
    probe: abandonedJobs.probeWith(probe),
    onHung: ({ path, pid, sinceMs }) => abandonedJobs.note({ pid, verb: 'probe', cluster: NO_CLUSTER, stores: [path], sinceMs }),
    onRecovered: ({ store, pid }) => {
      abandonedJobs.forget(pid);
      void abandonedJobs.tick();
      onStoreRecovered?.(store);
    },
  });
  return { disks, abandonedJobs };
}
