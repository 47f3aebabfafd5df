import type { JoinSettings } from '../../join.ts';
import type { Edit } from '../manifest/edit.ts';
import type { StartConfig } from '../manifest/start-config.ts';

export interface ServiceManager {
  readonly name: string;
  /**
   * Returns whether etcd is supposed to be running, even if its unit is in a restart loop.
   * @throws WardenError
   */
  isRunning(signal: AbortSignal): Promise<boolean>;
  /** Returns why this user cannot stop etcd, or undefined if nothing prevents it. Changes nothing. */
  findObstacle(signal: AbortSignal): Promise<string | undefined>;
  /** Returns before the process has exited. */
  stop(signal: AbortSignal): Promise<void>;
  /** @throws WardenError `refused` when the settings are unclear */
  readConfig(signal: AbortSignal): Promise<StartConfig>;
  /**
   * Does the work of `setExisting` in memory.
   * @returns `manual` if initial-cluster-state would still not be existing; `complete` if `configure` will set everything
   * @throws WardenError the error that `setExisting` or `readConfig` would throw
   */
  tryEdit(signal: AbortSignal): Promise<'complete' | 'possible' | 'manual'>;
  /**
   * Saves a copy of the file, then sets initial-cluster-state to existing and changes nothing else.
   * @returns undefined if nothing was changed, because it is already set or no file may be edited
   * @throws WardenError `refused` if the file cannot be edited safely
   */
  setExisting(stamp: string, signal: AbortSignal): Promise<ManagedEdit | undefined>;
  /** Set if the manager writes all settings with which etcd joins, so that none is left to the operator. */
  configure?(settings: JoinSettings, signal: AbortSignal): Promise<void>;
  start(signal: AbortSignal): Promise<void>;
  /** Returns the log lines, oldest first, or an empty list if there is no log. */
  readLog(signal: AbortSignal): Promise<readonly string[]>;
  readonly commands: { readonly stop: string; readonly start: string };
}

export interface ManagedEdit extends Pick<Edit, 'line' | 'before' | 'after'> {
  readonly path: string;
  readonly copy: string;
}
