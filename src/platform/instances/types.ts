/** Describes the etcd instances of a host. */
import type { PlatformName } from '../platform-table.ts';
import type { SettingsFile, UsedSettings } from '../settings.ts';

/** One etcd on this host, running or stopped. */
export interface EtcdInstance extends Definition {
  /** What the running process uses. */
  readonly running: Launch | undefined;
  /** The ID of the running process. */
  readonly pid: number | undefined;
  /** {@link running} if etcd runs, with its gaps filled from {@link next}. Otherwise {@link next}. */
  readonly effective: Launch;
  /** From the head of the WAL. Undefined if there is no WAL, or if this user may not read it. */
  readonly identity: { readonly clusterId: string; readonly memberId: string } | undefined;
  /** Set if the running process and the next start use different directories. */
  readonly conflict: string | undefined;
  /** `withDockerFacts` sets this for a container with a network of its own. */
  readonly container?: ContainerNetwork | undefined;
  /** A restore sets this if other etcds can have the same name, URLs and IDs, and nothing else shows whose data this is. */
  readonly isUnproved?: true;
}

/** How this host reaches the client port of a container. */
export interface ContainerNetwork {
  readonly project: string | undefined;
  /** An address of this host that Docker forwards to it, also after a restart. */
  readonly published: string | undefined;
  /** {@link published}, or else its current IP. Another container may get that IP after a restart, so it must not be saved. */
  readonly endpoint: string | undefined;
  /** A shell word that expands to the endpoint whenever the container runs. */
  readonly shellEndpoint: string | undefined;
}

/** What stops and starts an etcd. */
export interface Definition {
  readonly platform: PlatformName;
  /** Names the instance in messages, such as `etcd.service` or `the static pod /etc/kubernetes/manifests/etcd.yaml`. */
  readonly label: string;
  /** The systemd unit without `.service`, the file name of a static pod manifest without `.yaml`, or the container name. */
  readonly unit?: string;
  /** The path from which the kubelet reads the manifest, even while it is moved out to stop etcd. */
  readonly manifest?: string;
  /** Other files that define the same pod. Absent if there are none. */
  readonly manifestCopies?: readonly string[];
  /** The files of a systemd unit, in override order. */
  readonly files?: readonly SettingsFile[];
  /** The settings of the next start. Undefined for a process that has no unit, manifest or container definition. */
  readonly next: Launch | undefined;
}

/** A definition with what links it to its process. */
export interface FoundDefinition extends Definition {
  readonly next: Launch;
  /** False if the service manager reports it as stopped. */
  readonly active?: boolean;
  /** The process, if it is not an etcd binary: k3s runs etcd inside its own process. */
  readonly pid?: number;
  /** Set if the unit cannot start: it has no command, or a required file is missing. */
  readonly defect?: { readonly missingFile: string | undefined } | undefined;
  /** A part of the control group path of its processes. */
  readonly cgroup?: string;
}

/** The settings of one start of etcd. A value that cannot be known is undefined or empty. */
export interface Launch extends UsedSettings {
  readonly name: string | undefined;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly listenClientUrls: readonly string[];
  /** The path on the host. */
  readonly dataDir: string | undefined;
  /** The path on the host. Undefined if the WAL is in the data directory. */
  readonly walDir: string | undefined;
  /** Why {@link dataDir} is unknown. */
  readonly unknown: string | undefined;
  /** The directories as etcd sees them. They differ from those of the host in a container. */
  readonly inside: Directories | undefined;
  /** The paths under which this process can read the directories, even if the host has no path for them. */
  readonly readAt: Directories | undefined;
  /** The directories of the database and the WAL without symbolic links, as `init` has recorded them. */
  readonly realDirectories?: { readonly database: string; readonly wal: string };
  /** A file with settings that this user may not read, and that has changed since `init` recorded them. */
  readonly changedFile?: string | undefined;
  /** Possible client credentials, best first, as paths of the host. The files may not exist. */
  readonly certificates: readonly Certificates[];
  /** The files that etcd loads for TLS, by flag, as paths of the host. */
  readonly tlsFiles?: Readonly<Record<string, string>>;
  /** The files in `log-outputs`, as paths of the host. */
  readonly logFiles?: readonly string[];
  /** The binary that the command starts. Undefined if that is uncertain, and for a running process. */
  readonly binary?: string | undefined;
  /** The container image that holds the binary. */
  readonly image?: string | undefined;
}

export interface Directories {
  readonly dataDir: string;
  readonly walDir: string | undefined;
}

export interface Certificates {
  readonly ca: string;
  /** Undefined for a client without a certificate. */
  readonly cert: string | undefined;
  readonly key: string | undefined;
}

/** How etcd sees the file system. */
export interface FileView {
  /** The working directory. Undefined if it is unknown. */
  readonly cwd: string | undefined;
  /** Converts an absolute path. Returns undefined if the host has no path for it. */
  readonly toHost: (path: string) => string | undefined;
  /** Returns the path under which this process can read an absolute path. */
  readonly toReadable: (path: string) => string | undefined;
}

/** An etcd command line, after shells and other wrappers are resolved. */
export interface EtcdCommand extends Pick<Launch, 'binary' | 'image'> {
  readonly args: readonly string[];
  readonly environment: ReadonlyMap<string, string>;
  readonly view: FileView;
  /** Why there may be settings besides these, such as an environment file that this user may not read. */
  readonly gap?: string | undefined;
  /** Why even the arguments may not be the ones that etcd gets, such as a script in between. */
  readonly opaque?: string | undefined;
}
