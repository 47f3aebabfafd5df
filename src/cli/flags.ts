/** Flags that several commands share or show in their help. */
import { NOTIFY_KINDS, urlOptionOf } from '../config/options/daemon.ts';

/** These flags connect and authenticate to etcd. */
export const ETCD_FLAGS = ['endpoints', 'cacert', 'cert', 'key', 'tls-server-name', 'user', 'password-file'];
export const RETENTION_FLAGS = ['keep-last', 'keep-hourly', 'keep-daily', 'keep-weekly', 'keep-monthly', 'keep-yearly', 'keep-within'];
export const RECEIVER_FLAGS = NOTIFY_KINDS.map((kind) => `${urlOptionOf(kind).flag}-file`);

/** The help of --cluster in the commands that write backups. */
export const NAMES_CLUSTER = { cluster: 'a cluster of the configuration file; without a file, the name to give it (default: default)' };

/** These short forms work in every command that has the flag. */
export const SHORT_FLAGS: ReadonlyMap<string, string> = new Map([
  ['yes', '-y'],
  ['config', '-c'],
]);

export const DRY_RUN = ['--dry-run', 'show the plan and the verdict of every rule, without changing anything'] as const;
export const YES = ['--yes', 'do not ask for confirmation'] as const;
export const TERMINATION_MESSAGE = [
  '--termination-message <path>',
  'write the reason for a failure to this file; Kubernetes shows the contents of /dev/termination-log',
] as const;
export const FROM_STORE = ['--store <name>', 'read only from this store'] as const;
export const AT = [
  '--at <time>',
  'with `latest`: use the data at this point in time (needs the change log), or `now` for the end of the change log; without a change log, use the newest backup before it',
] as const;
/** This flag and the next two apply to the data directory of a stopped member. */
export const FROM_WAL_DIR = [
  '--from-wal-dir <path>',
  'with a data directory: the WAL directory, if the member ran with --wal-dir',
] as const;
export const WAL_REPLAY_ETCD = [
  '--etcd <path>',
  'with a data directory: etcd binary of the same release, used to replay the WAL (default: --drill-etcd, else etcd on the PATH, else that of a unit or static pod); `auto` ignores --drill-etcd',
] as const;
export const ONTO_BACKUP = [
  '--onto <id>',
  'with a data directory whose database is damaged: replay its WAL onto this backup (an ID or `latest`) instead of the base that is chosen automatically',
] as const;
export const SALVAGE = [
  '--salvage',
  'if the database of a data directory is damaged and cannot be reconstructed exactly: keep what is intact, and list what is lost',
] as const;
export const ACCEPT_MISSING_WRITES = [
  '--accept-missing-writes',
  'with a data directory: give up the writes in its WAL if no etcd binary can replay them, and those that only its damaged database has',
] as const;
export const ACCEPT_NO_AUTH = [
  '--accept-no-auth',
  'replace data that has authentication with data that has none, so that every client can read and write',
] as const;
/** Exempts one backup from `signing.trusted`. */
export const ACCEPT_UNSIGNED = ['--accept-unsigned', 'use the backup with this ID even though no trusted key has signed it'] as const;
export const ACCEPT_CLUSTER = ['--accept-cluster', 'continue even if the cluster was replaced or restored since the last backup'] as const;
export const REASON = ['--reason <text>', 'the reason, which the stores record'] as const;
export const CLUSTER_ID = ['--cluster-id <id>', 'after a recovery: the cluster to keep, even if it is superseded'] as const;
export const PREVIEW_ACCEPTANCE = ['--dry-run', 'show which writes would be given up, without changing anything'] as const;

/** The last paragraph in the help of a command that covers all clusters. */
export const COVERS_ALL_CLUSTERS =
  'If the configuration has several clusters, it covers all of them unless you add --cluster (docs/guides/clusters.md).';
