/**
 * Points where an integration test kills the process with SIGKILL to simulate a crash. After a crash at any of them, no
 * half-written backup or restore may be visible. This list covers a backup, its upload and retention.
 */
export const CRASH_POINTS = [
  /** The temporary file exists and is empty. */
  'open-tmp',
  /** The first bytes are written, or read back for the upload. */
  'first-byte',
  /** More bytes are written, or the first part is uploaded. */
  'mid',
  'before-fsync',
  'after-fsync',
  /** Local store: the object is durable under its temporary name. */
  'before-rename',
  'after-rename',
  'before-dir-fsync',
  'after-dir-fsync',
  /** S3: the multipart upload exists and has no parts. */
  'after-create',
  'before-complete',
  'after-complete',
  /** Every store has the data, and none has the manifest. */
  'before-manifest',
  'after-manifest',
  'before-retention',
  /** The manifest is deleted, and the holds have not been re-read yet. */
  'manifest-gone',
  /** The manifest is deleted, but its data is not. */
  'mid-prune',
] as const;

export const MAINTENANCE_CRASH_POINTS = [
  /** All checks are done and the lock is held. etcd has received no request yet. */
  'before-compact',
  /** etcd has accepted the compaction. Some members may not have applied it, and no record of it exists. */
  'after-compact',
  'before-move-leader',
  'after-move-leader',
  'before-defrag',
  /** The member is defragmenting and does not respond to requests. */
  'mid-defrag',
  /** The member responds again, and no record of the defragmentation exists. */
  'after-defrag',
  'before-disarm',
  /** The alarm is disarmed, and no test write has confirmed it. */
  'mid-disarm',
  'after-disarm',
] as const;

export const RESTORE_CRASH_POINTS = [
  /** The build directories exist and are empty. */
  'restore-staged',
  /** The database is written, and the write-ahead log (WAL) is not. */
  'restore-database',
  /** All files are written and synced, but are still in the build directories. */
  'restore-built',
  /** The restore record is written next to the data directory. */
  'restore-recorded',
  /** A separate WAL directory contains a file that prevents etcd from starting on an incomplete member. */
  'restore-wal-blocked',
  'restore-old-wal-aside',
  'restore-old-data-aside',
  'restore-data-put',
  'restore-wal-put',
  /** Every member is at its final path, and the build directories still exist. */
  'restore-published',
] as const;

export const REPLACE_CRASH_POINTS = [
  /** The old member is recorded, and the cluster is unchanged. */
  'after-note',
  'after-remove',
  /** etcd has been stopped through its systemd unit or static pod. */
  'after-stop',
  'after-move-data',
  'after-add',
  /** The initial-cluster-state is `existing`, and etcd is not started. */
  'after-edit',
  'after-start',
  'after-promote',
] as const;

/** `recover` has one after each step, before the step is recorded as done. */
type RecoverCrashPoint = `recover-${string}`;

export type CrashPoint =
  | RecoverCrashPoint
  | (typeof CRASH_POINTS)[number]
  | (typeof MAINTENANCE_CRASH_POINTS)[number]
  | (typeof RESTORE_CRASH_POINTS)[number]
  | (typeof REPLACE_CRASH_POINTS)[number];

/**
 * Kills this process if a test requested a crash here. Two environment variables are required, so that setting one by
 * accident is harmless.
 */
export function crashPoint(name: CrashPoint): void {
  if (process.env['ETCD_WARDEN_CRASH_AT'] === name && process.env['ETCD_WARDEN_TEST'] === '1') {
    process.kill(process.pid, 'SIGKILL');
  }
}
