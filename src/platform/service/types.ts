import type { Command } from '../../step.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { Launch } from '../instances/types.ts';
import type { FileEdit, SettingChange } from './settings-text.ts';

/** Stops, configures and starts one etcd of this host. Every call can be repeated. */
export interface EtcdService {
  /** Such as `etcd.service`. */
  readonly name: string;
  /** What an operator would run instead. */
  readonly commands: { readonly stop: Command; readonly start: Command; readonly log: string | undefined };
  /** Only an operator can change its settings. So it has no edits, and `start` is given the changes. */
  readonly takesSettingsAtStart?: true;
  /** Returns why this user cannot stop etcd. Changes nothing. */
  findObstacle(signal: AbortSignal): Promise<string | undefined>;
  /** Whether etcd is supposed to run, even if it crashes. */
  isStarted(signal: AbortSignal): Promise<boolean>;
  /**
   * Returns the settings of the next start.
   * @throws WardenError if there can be no start
   */
  readLaunch(signal: AbortSignal): Promise<Launch>;
  /** Returns the release of the next start, if it is known. */
  readVersion?(signal: AbortSignal): Promise<string | undefined>;
  /**
   * Returns the edits that give etcd these settings, after checking that they have this effect. Changes nothing.
   * @throws WardenError `refused`
   */
  planEdits(changes: readonly SettingChange[], signal: AbortSignal): Promise<FileEdit[]>;
  /** Makes the service manager read files that were edited. */
  reload?(signal: AbortSignal): Promise<void>;
  /** Creates the missing directories that etcd needs to start without data. */
  createDirectories?(paths: DataPaths, signal: AbortSignal): Promise<void>;
  /** Keeps a stopped etcd from starting at the next boot. Missing if every stop has that effect. */
  hold?(signal: AbortSignal): Promise<void>;
  /** Returns what keeps etcd stopped on purpose. */
  findHold?(): Promise<string | undefined>;
  /** Ends the hold, without starting etcd. */
  release?(signal: AbortSignal): Promise<void>;
  /** Returns when the process has exited. It also holds etcd, unless the stop is brief. */
  stop(signal: AbortSignal, options?: { readonly isBrief: boolean }): Promise<void>;
  /** Ends the hold, and also starts the units that its own `stop` took down. Returns before etcd serves clients. */
  start(signal: AbortSignal, changes?: readonly SettingChange[]): Promise<void>;
  /**
   * Tells whether a start has failed, even if the service manager keeps trying.
   * @param sinceMs the time of that start, in epoch milliseconds
   * @returns a predicate, such as `has exited with status 1`; undefined while etcd is starting or running
   */
  findExit(sinceMs: number, signal: AbortSignal): Promise<string | undefined>;
  /** Returns the settings in which the running process differs from its definition. A kubelet may run another file. */
  findIgnoredSettings?(signal: AbortSignal): Promise<readonly string[]>;
  /** Returns the end of the log, oldest line first, or an empty list if there is no log. */
  readLog(signal: AbortSignal, sinceMs?: number): Promise<readonly string[]>;
}
