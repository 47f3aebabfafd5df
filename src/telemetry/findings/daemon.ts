import { actWithNote } from './remedy.ts';
import type { FindingText } from './types.ts';

export const DAEMON_FINDINGS = {
  'store-hangs': {
    verdict: 'bad',
    unready: true,
    title: 'the disk of a store does not answer',
    why: 'Its backups cannot be read, and new ones go to the other stores only. No process that waits for the disk can be ended.',
    ...actWithNote(
      'Check the disk or its file server, and the kernel log: docs/backups.md.',
      'When it answers, the daemon copies the missing backups.',
    ),
  },
  'watch-incomplete': {
    verdict: 'warn',
    unready: true,
    title: 'some watched clusters may be unknown',
    why: 'A store has no backups at all, or was not listed to its end. So the daemon cannot tell which clusters write there.',
    act: 'If a store is empty, compare its address with that of the machines that take the backups. Otherwise, `etcd-warden config check --connect` names what is wrong. The daemon tries again each minute.',
  },
  'scheduler-stuck': {
    verdict: 'bad',
    unready: true,
    title: 'the scheduler has stopped',
    why: 'The daemon answers requests, but takes no backups.',
    act: 'Restart the daemon, and report this defect with its log.',
  },
  'clock-not-set': {
    verdict: 'warn',
    unready: true,
    title: 'the clock was never set',
    why: 'Backups are named after their time, so scheduled ones wait for the clock.',
    act: 'Set the clock of this machine (chronyd, systemd-timesyncd).',
  },
  stopping: {
    verdict: 'warn',
    unready: true,
    title: 'the daemon is stopping',
    why: 'It waits for running jobs and starts no new ones.',
    act: 'Wait until it has ended. If it should run, start it again.',
  },
  'maintenance-failed': {
    verdict: 'warn',
    title: 'the last maintenance failed',
    why: 'Without compaction and defragmentation, the database can reach its quota.',
    act: 'Fix the named cause. The daemon tries again by itself.',
  },
  'maintenance-refused': {
    verdict: 'warn',
    title: 'a safety rule blocks maintenance',
    why: 'Maintenance is due, and until it runs, the database grows towards its quota.',
    act: 'Follow the hint of the rule in `etcd-warden status`. docs/maintenance.md explains each rule.',
  },
} as const satisfies Readonly<Record<string, FindingText>>;
