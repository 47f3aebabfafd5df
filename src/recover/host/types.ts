import type { DataPaths } from '../../local-data/data-dir.ts';
import type { Launch } from '../../platform/instances/types.ts';
import type { FileEdit, SettingChange } from './settings-text.ts';

/** The member of this host, as it was before a recovery changed anything. It goes into the journal. */
export interface LocalMember extends DataPaths {
  readonly platform: 'kubeadm' | 'systemd';
  /** Such as `etcd.service`. */
  readonly label: string;
  /** The unit without `.service`, or the file name of the manifest without `.yaml`. */
  readonly unit: string;
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Where this host reaches the member. */
  readonly localUrl: string;
  /** Where other hosts reach it. */
  readonly clientUrl: string;
  readonly hasData: boolean;
  /** The user of the unit, if there is no directory whose owner the new one could get. */
  readonly owner: string | undefined;
  /** The release of the binary that the unit starts, if it can be run here. */
  readonly etcdVersion?: string | undefined;
  /** From its WAL, in hex. */
  readonly identity: { readonly clusterId: string; readonly memberId: string } | undefined;
  /** The static pods of a control plane that keeps its data in this etcd. */
  readonly pods: readonly string[];
  /** The active units that systemd stops together with etcd. */
  readonly dependents: readonly string[];
}

/** Stops, configures and starts the etcd of this host. Every call can be repeated. */
export interface EtcdService {
  readonly commands: { readonly stop: string; readonly start: string };
  /** Returns why this host cannot do that. Changes nothing. */
  findObstacle(signal: AbortSignal): Promise<string | undefined>;
  /** Whether etcd is supposed to run, even if it crashes. */
  isStarted(signal: AbortSignal): Promise<boolean>;
  /** Returns the settings of the next start. */
  readLaunch(signal: AbortSignal): Promise<Launch>;
  /**
   * Returns the edits that give etcd these settings, after checking that they have this effect. Changes nothing.
   * @throws WardenError `refused`
   */
  planEdits(changes: readonly SettingChange[], signal: AbortSignal): Promise<FileEdit[]>;
  /** Returns when the process has exited. It stays stopped after a reboot. */
  stop(signal: AbortSignal): Promise<void>;
  /** Returns before etcd serves clients. */
  start(signal: AbortSignal): Promise<void>;
  /** Lets etcd start at the next boot, without starting it now. */
  release(signal: AbortSignal): Promise<void>;
  readLog(signal: AbortSignal): Promise<readonly string[]>;
}
