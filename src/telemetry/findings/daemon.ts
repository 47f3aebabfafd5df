import { actWithNote } from './remedy.ts';
import type { FindingRow } from './types.ts';

export const DAEMON_FINDINGS = {
  'store-hangs': {
    verdict: 'bad',
    unready: true,
    title: 'the disk of a store is unresponsive',
    why: "The store's backups cannot be read, and new backups go only to the other stores. Processes that are blocked on the disk cannot be killed.",
    ...actWithNote(
      'Check the disk or its NFS server, and the kernel log: docs/reference/backups.md.',
      'When the disk responds again, the daemon or the next `run --once` copies the missing backups.',
    ),
    behavior: { scope: 'daemon-host', foundBy: 'daemon', needs: [], standby: false, notify: 'soon', alert: 'any-daemon' },
  },
  'backups-stopped': {
    verdict: 'bad',
    title: 'the active daemon takes no scheduled backups',
    why: 'It has `--no-backups`, or its backup schedule is off. A standby neither takes backups nor displaces the active daemon.',
    act: 'Give the active daemon a backup schedule, or stop it until a standby that has one has taken over.',
    // The standby stays ready, or a rollout that turns backups on would never replace the active daemon.
    behavior: { scope: 'host', foundBy: 'standby', needs: ['quorum'], standby: true, notify: 'soon', alert: 'any-daemon' },
  },
  'retention-differs': {
    verdict: 'warn',
    endangersRestore: 'no',
    title: 'the daemons have different retention rules',
    why: 'Only the active daemon prunes, so it may remove backups that a standby would keep, and a takeover changes what is kept. A difference of less than 15 minutes counts as a rollout.',
    act: 'Give all daemons the same `retention`, and reload them.',
    behavior: { scope: 'host', foundBy: 'standby', needs: ['quorum'], standby: true, notify: 'soon', alert: 'any-daemon' },
  },
  'watch-incomplete': {
    verdict: 'warn',
    unready: true,
    title: 'some watched clusters may be unknown',
    why: 'A store has no backups at all, or could not be listed completely, so the daemon cannot determine which clusters write to it.',
    act: 'If a store is empty, compare its URL with the one used by the hosts that take the backups. Otherwise, `etcd-warden config check --connect` shows the problem. The daemon retries every minute.',
    // A store outage of a few minutes does no harm here.
    behavior: { scope: 'daemon', foundBy: 'daemon', needs: [], standby: false, notify: 'if-lasting', alert: 'any-daemon' },
  },
  'scheduler-stuck': {
    verdict: 'bad',
    unready: true,
    title: 'the scheduler has stopped',
    why: 'The daemon responds to requests, but takes no backups.',
    act: 'Restart the daemon, and report this bug with the daemon log.',
    behavior: { scope: 'daemon', foundBy: 'daemon', needs: [], standby: false, notify: 'never', alert: 'any-daemon' },
  },
  'clock-not-set': {
    verdict: 'warn',
    unready: true,
    title: 'the system clock is not set',
    why: 'Backup IDs contain a timestamp, so scheduled backups wait until the clock is set.',
    act: 'Set the clock on this host (chronyd, systemd-timesyncd).',
    behavior: { scope: 'daemon-host', foundBy: 'daemon', needs: [], standby: false, notify: 'soon', alert: 'any-daemon' },
  },
  stopping: {
    verdict: 'warn',
    unready: true,
    title: 'the daemon is shutting down',
    why: 'The daemon waits for running jobs to finish and starts no new jobs.',
    act: 'Wait for the daemon to exit. If it should be running, start it again.',
    behavior: { scope: 'daemon', foundBy: 'daemon', needs: [], standby: false, notify: 'never', alert: 'none-too-brief' },
  },
  'maintenance-failed': {
    verdict: 'warn',
    title: 'the last maintenance round failed',
    why: 'Without compaction and defragmentation, the database can reach its quota.',
    act: 'Fix the reported cause. The next maintenance round retries.',
    behavior: { scope: 'cluster', foundBy: 'maintenance', needs: [], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'maintenance-refused': {
    verdict: 'warn',
    title: 'a safety rule blocks maintenance',
    why: 'Maintenance is due, and until it runs, the database grows toward its quota.',
    act: "Follow the rule's hint in `etcd-warden status`. docs/reference/maintenance.md explains each rule.",
    behavior: { scope: 'cluster', foundBy: 'maintenance', needs: [], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
