/** What etcd needs to start on this host, as plain facts. What this user cannot see is left out, and is never an obstacle. */
import type { WalUsage } from '../../data-dir/usage.ts';
import type { Definition, Launch } from '../instances/types.ts';

/** An `EtcdInstance` with settings for its next start fits. */
export interface StartSubject extends Pick<Definition, 'platform' | 'label'> {
  readonly unit?: string | undefined;
  readonly next: Launch;
  /** It listens in a network namespace of its own, so this host's ports and addresses say nothing. */
  readonly hasOwnNetwork?: boolean | undefined;
}

export interface StartFacts extends StartSubject {
  readonly nowMs: number;
  /** Undefined unless systemd runs etcd. */
  readonly service: UnitFacts | undefined;
  /** `readStartFacts` leaves it out, because it also runs in pods. */
  readonly kubelet?: KubeletFacts | undefined;
  readonly binary: BinaryFacts | undefined;
  /** The data directory comes first. */
  readonly directories: readonly DirectoryFacts[];
  readonly listeners: readonly ListenerFacts[];
  readonly tlsFiles: readonly TlsFileFacts[];
}

export interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
}

export interface UnitFacts {
  /** The full name, such as `etcd.service`. */
  readonly name: string;
  /** The unit itself or those that it requires, if systemd cannot load them. The state is such as `masked`. */
  readonly unloadable: readonly { readonly unit: string; readonly state: string }[];
  readonly refusesManualStart: boolean;
  readonly hitStartLimit: boolean;
  readonly startsAtBoot: boolean;
  /** As they are written, such as `ConditionPathExists=/etc/etcd/ready`. */
  readonly failedConditions: readonly string[];
  /** Undefined for root, for a dynamic user, and for a user that may override file permissions. */
  readonly account: Account | undefined;
  /** The `User=` or `Group=` that this host lacks. */
  readonly unknownAccount: string | undefined;
  /** The paths without which systemd does not run the command. */
  readonly missing: readonly { readonly directive: string; readonly path: string }[];
  /** systemd creates these for the user. */
  readonly stateDirectories: readonly string[];
  /** With `ProtectSystem=strict`, the only paths that etcd may write to. */
  readonly writablePaths: readonly string[] | undefined;
  /** An `ExecStartPre=` command may create directories, or change their owner. */
  readonly prepares: boolean;
}

export interface KubeletFacts {
  readonly isDisabled: boolean;
  /** The path of its container runtime's socket, if its settings name one. */
  readonly socket?: string | undefined;
  /** That socket, if nothing listens there. */
  readonly deadRuntime: string | undefined;
  /** The socket of a separate image service. That of sealos renames images. */
  readonly imageSocket?: string | undefined;
  /** That socket, if nothing listens there. */
  readonly deadImageService?: string | undefined;
  /** Swap is on, and `failSwapOn` is not turned off. */
  readonly refusesSwap?: boolean;
}

export interface BinaryFacts {
  readonly path: string;
  readonly version: string | undefined;
  /** Why it cannot be executed, such as `EACCES`. */
  readonly error: string | undefined;
  /** The first flag in the settings that this release does not have. */
  readonly unknownFlag: string | undefined;
  /** The first flag whose value it cannot parse. */
  readonly invalidFlag?: string | undefined;
}

export interface DirectoryFacts {
  readonly role: 'data' | 'wal';
  readonly path: string;
  /** With symlinks resolved. */
  readonly real: string;
  readonly state: 'directory' | 'missing' | 'dangling-link' | 'file';
  /** The mount points on its way that /etc/fstab or a mount unit names, and on which nothing is mounted. */
  readonly unmounted: readonly { readonly path: string; readonly source: string }[];
  /** Its mount point, if nothing mounts it at boot. */
  readonly manualMount: string | undefined;
  readonly device: number;
  readonly isReadOnly: boolean;
  /** Undefined if the file system has no such limit. */
  readonly freeBytes: number | undefined;
  readonly capacityBytes: number;
  readonly freeInodes: number | undefined;
  /** The unit's user may not write to it, or may not create it. */
  readonly isDenied: boolean;
  readonly isParentDenied: boolean;
  /** The first of etcd's own files in it that the unit's user may not write to. */
  readonly deniedFile: string | undefined;
  /** Undefined if there is no WAL, or if this user may not read it. */
  readonly wal: WalUsage | undefined;
}

export interface ListenerFacts {
  readonly flag: string;
  readonly url: string;
  /** `name`: etcd listens only on IP addresses and on `localhost`. */
  readonly address: 'present' | 'missing' | 'name';
  /** Another process than this member, which listens on that port. */
  readonly takenBy: { readonly pid: number; readonly name: string } | undefined;
}

export interface TlsFileFacts {
  /** Such as `peer-cert-file`. */
  readonly flag: string;
  readonly path: string;
  /** `denied`: the unit's user may not read it. `invalid`: it has no certificate or key in PEM format. */
  readonly state: 'usable' | 'missing' | 'denied' | 'invalid' | 'other-key';
  /** Of a certificate, or of the CA in a bundle that expires last. */
  readonly validity?: { readonly fromMs: number; readonly toMs: number };
  /** Why other members would reject this peer certificate. */
  readonly peerFault?: 'name' | 'issuer' | 'usage' | undefined;
}

export type StartObstacleCode =
  | 'unit-masked'
  | 'unit-unloadable'
  | 'unit-refuses-start'
  | 'unit-start-limit'
  | 'unit-condition'
  | 'unit-user-missing'
  | 'unit-path-missing'
  | 'unit-disabled'
  | 'runtime-down'
  | 'swap-on'
  | 'binary-unusable'
  | 'flag-unknown'
  | 'flag-invalid'
  | 'flag-conflict'
  | 'flag-missing'
  | 'disk-not-mounted'
  | 'disk-not-mounted-at-boot'
  | 'disk-read-only'
  | 'disk-full'
  | 'directory-missing'
  | 'directory-unusable'
  | 'link-dangling'
  | 'directory-denied'
  | 'data-denied'
  | 'address-missing'
  | 'port-taken'
  | 'tls-file-unusable'
  | 'certificate-expired'
  | 'certificate-not-yet-valid'
  | 'peer-certificate-rejected';

export interface StartObstacle {
  readonly code: StartObstacleCode;
  /**
   * `start`: etcd does not start, or cannot serve. `peers`: it works only as a cluster of one member. `boot`: it does
   * not return after a reboot. `maybe`: a command of the unit may remove the obstacle.
   */
  readonly blocks: 'start' | 'peers' | 'boot' | 'maybe';
  readonly message: string;
  readonly hint: string;
}

/** Data that replaces the present data before the start. The old data stays on the disk. */
export interface NewData {
  readonly databaseBytes: number;
  /** etcd starts empty, and creates its WAL itself. */
  readonly joins: boolean;
}
