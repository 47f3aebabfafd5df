/**
 * Decides which clusters share a change log recorder process. Its only thread reads TLS files synchronously, so
 * clusters whose files are on a different disk get their own process. If that disk hangs, the other clusters continue.
 */
import { resolve } from 'node:path';
import { changesFolder } from '../changes/folder.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import type { WardenError } from '../errors.ts';
import { type Mount, mountOf } from '../local-data/mounts.ts';
import { JobKilled } from './child.ts';
import { type GuestOptions, type OpenProcess, SharedProcess } from './shared-process.ts';

/** A process that crashes within this time may be in a crash loop caused by one cluster. */
const SOON_MS = 10 * 60_000;
/**
 * A cluster's job restarts every six hours. If its process is older than this, the job moves to a new process, so that
 * leaks in libraries do not accumulate.
 */
const OLD_MS = 20 * 60 * 60_000;

interface Known {
  readonly process: SharedProcess;
  readonly startedMs: number;
}

export class Recorders {
  readonly #open: OpenProcess;
  readonly #nowMs: () => number;
  readonly #processes = new Map<string, Known>();
  /** Per cluster: a `0` or `1` for each time that its process was split. */
  readonly #divided = new Map<string, string>();

  /** @param nowMs reads the monotonic clock */
  constructor(open: OpenProcess, nowMs: () => number = () => performance.now()) {
    this.#open = open;
    this.#nowMs = nowMs;
  }

  /**
   * @param disks the result of {@link disksOf}
   * @throws WardenError the error of the job, or of its process
   */
  async run(guest: GuestOptions, disks: string): Promise<unknown> {
    const { cluster } = guest.job.request;
    const key = `${disks}|${this.#divided.get(cluster) ?? ''}`;
    let known = this.#processes.get(key);
    if (known === undefined || !known.process.isOpen || this.#nowMs() - known.startedMs > OLD_MS) {
      known?.process.retire();
      this.#processes.set(key, (known = this.#start(guest)));
    }
    const result = await known.process.run(guest);
    this.#divided.delete(cluster);
    return result;
  }

  #start(first: GuestOptions): Known {
    const startedMs = this.#nowMs();
    const ended = (error: WardenError, clusters: readonly string[]): void => {
      // If memory is low, a second process would only need more.
      const mayRepeat = error.code === 'job-crashed' && !(error instanceof JobKilled) && this.#nowMs() - startedMs < SOON_MS;
      if (mayRepeat && clusters.length > 1) this.#divide(clusters);
    };
    return { process: new SharedProcess(this.#open, first, { ended }), startedMs };
  }

  /** Splits the clusters in half, so that a few crashes isolate the cluster that causes them. */
  #divide(clusters: readonly string[]): void {
    clusters.toSorted().forEach((cluster, index) => {
      this.#divided.set(cluster, `${this.#divided.get(cluster) ?? ''}${index < clusters.length / 2 ? 0 : 1}`);
    });
  }
}

/** Kubernetes and systemd provide secrets on in-memory file systems. */
const MEMORY: ReadonlySet<string> = new Set(['tmpfs', 'ramfs']);

/** Returns the disks that can block this cluster's recorder, except the system disk. */
export function disksOf(config: Pick<Config, 'stateDir'>, cluster: ClusterConfig, mounts: readonly Mount[]): string {
  const deviceOf = (path: string): string | undefined => {
    const mount = mountOf(resolve(path), mounts);
    return mount === undefined || MEMORY.has(mount.type) ? undefined : mount.device;
  };
  const { caFile, certFile, keyFile } = cluster.tls ?? {};
  const files = [changesFolder(config, cluster), caFile, certFile, keyFile].filter((file) => file !== undefined);
  const needed = new Set(files.map(deviceOf).filter((device) => device !== undefined));
  needed.delete(deviceOf('/') ?? '');
  return [...needed].sort().join(' ');
}
