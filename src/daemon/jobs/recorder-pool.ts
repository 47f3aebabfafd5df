/**
 * Decides which clusters share a change log recorder process. Its only thread reads TLS files synchronously, so
 * clusters whose files are on a different disk get their own process. If that disk hangs, the other clusters continue.
 */
import { resolve } from 'node:path';
import { clusterChangesDirectory } from '../../changes/recorder-state.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { WardenError } from '../../errors.ts';
import { type Mount, mountOf } from '../../util/mounts.ts';
import { JobKilled } from './child-process.ts';
import { type HostedJobOptions, type OpenProcess, SharedProcess } from './shared-process.ts';

/** A process that crashes within this time may be in a crash loop caused by one cluster. */
const CRASH_LOOP_WINDOW_MS = 10 * 60_000;
/**
 * A cluster's job restarts every six hours. If its process is older than this, the job moves to a new process, so that
 * leaks in libraries do not accumulate.
 */
const MAX_PROCESS_AGE_MS = 20 * 60 * 60_000;

interface PoolEntry {
  readonly process: SharedProcess;
  readonly startedMs: number;
}

export class RecorderPool {
  readonly #open: OpenProcess;
  readonly #nowMs: () => number;
  readonly #processes = new Map<string, PoolEntry>();
  /** Per cluster: a `0` or `1` for each time that its process was split. */
  readonly #partitions = new Map<string, string>();

  /** @param nowMs reads the monotonic clock */
  constructor(open: OpenProcess, nowMs: () => number = () => performance.now()) {
    this.#open = open;
    this.#nowMs = nowMs;
  }

  /**
   * @param disks the result of {@link disksOf}
   * @throws WardenError the error of the job, or of its process
   */
  async run(hostedJob: HostedJobOptions, disks: string): Promise<unknown> {
    const { cluster } = hostedJob.job.request;
    const key = `${disks}|${this.#partitions.get(cluster) ?? ''}`;
    let entry = this.#processes.get(key);
    if (entry === undefined || !entry.process.isOpen || this.#nowMs() - entry.startedMs > MAX_PROCESS_AGE_MS) {
      entry?.process.retire();
      this.#processes.set(key, (entry = this.#start(hostedJob)));
    }
    const result = await entry.process.run(hostedJob);
    this.#partitions.delete(cluster);
    return result;
  }

  #start(first: HostedJobOptions): PoolEntry {
    const startedMs = this.#nowMs();
    const ended = (error: WardenError, clusters: readonly string[]): void => {
      // If memory is low, a second process would only need more.
      const mayRecur = error.code === 'job-crashed' && !(error instanceof JobKilled) && this.#nowMs() - startedMs < CRASH_LOOP_WINDOW_MS;
      if (mayRecur && clusters.length > 1) this.#split(clusters);
    };
    return { process: new SharedProcess(this.#open, first, { ended }), startedMs };
  }

  /** Splits the clusters in half, so that a few crashes isolate the cluster that causes them. */
  #split(clusters: readonly string[]): void {
    clusters.toSorted().forEach((cluster, index) => {
      this.#partitions.set(cluster, `${this.#partitions.get(cluster) ?? ''}${index < clusters.length / 2 ? 0 : 1}`);
    });
  }
}

/** Kubernetes and systemd provide secrets on in-memory file systems. */
const IN_MEMORY_FILE_SYSTEMS: ReadonlySet<string> = new Set(['tmpfs', 'ramfs']);

/** Returns the disks that can block this cluster's recorder, except the system disk. */
export function disksOf(config: Pick<Config, 'stateDir'>, cluster: ClusterConfig, mounts: readonly Mount[]): string {
  const deviceOf = (path: string): string | undefined => {
    const mount = mountOf(resolve(path), mounts);
    return mount === undefined || IN_MEMORY_FILE_SYSTEMS.has(mount.type) ? undefined : mount.device;
  };
  const { caFile, certFile, keyFile } = cluster.tls ?? {};
  const files = [clusterChangesDirectory(config, cluster), caFile, certFile, keyFile].filter((file) => file !== undefined);
  const needed = new Set(files.map(deviceOf).filter((device) => device !== undefined));
  needed.delete(deviceOf('/') ?? '');
  return [...needed].sort().join(' ');
}
