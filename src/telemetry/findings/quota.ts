import type { Behavior, FindingRow } from './types.ts';

const OF_DATABASE_SIZE = {
  scope: 'cluster',
  foundBy: 'doctor',
  needs: ['quorum', 'database-sizes'],
  standby: false,
  notify: 'if-lasting',
  alert: 'active-daemon',
} as const satisfies Behavior;

const OF_BLOCKED_DEFRAG = {
  scope: 'cluster',
  foundBy: 'maintenance',
  needs: ['every-voter', 'database-sizes'],
  standby: false,
  notify: 'if-lasting',
  alert: 'active-daemon',
} as const satisfies Behavior;

/** Only those about the disk of a member need every voter: the members that run decide whether etcd accepts writes. */
export const QUOTA_FINDINGS = {
  'no-space': {
    verdict: 'bad',
    unready: true,
    title: 'the NOSPACE alarm is active',
    why: 'Once a member has reached its quota, etcd rejects writes until the alarm is disarmed, even after space was freed.',
    act: 'Run `etcd-warden defrag --all --no-coordinate` and follow its plan.',
    behavior: {
      scope: 'cluster',
      foundBy: 'daemon',
      needs: ['quorum', 'database-sizes'],
      standby: true,
      notify: 'soon',
      alert: 'active-daemon',
    },
  },
  'quota-near': {
    verdict: 'bad',
    title: 'a member has almost reached its quota',
    why: 'When the database reaches the quota, etcd rejects writes.',
    act: 'Run `etcd-warden defrag --all`, delete unneeded keys, or raise the quota.',
    behavior: OF_DATABASE_SIZE,
  },
  'quota-soon': {
    verdict: 'warn',
    title: 'a member will reach its quota soon',
    why: 'When the database reaches the quota, etcd rejects writes.',
    act: 'Delete unneeded keys, or raise `--quota-backend-bytes`.',
    behavior: OF_DATABASE_SIZE,
  },
  'full-of-data': {
    verdict: 'warn',
    title: 'the database is nearly full, and defragmentation alone will not help',
    why: 'Keys and their history occupy almost the entire file, so only less data or a larger quota frees up space.',
    act: 'Keep less history (`maintenance.keep`), delete keys, or raise the quota.',
    behavior: OF_DATABASE_SIZE,
  },
  'live-data-grows': {
    verdict: 'warn',
    advisory: true,
    title: 'live data is filling the quota',
    why: 'Neither compaction nor defragmentation frees live keys. At the quota, etcd rejects writes.',
    act: 'Stop the top writer and delete unneeded keys, or raise `--quota-backend-bytes`.',
    // A flood of live data can reach the quota within a minute.
    behavior: {
      scope: 'cluster',
      foundBy: 'maintenance-or-doctor',
      needs: ['quorum', 'database-sizes'],
      standby: false,
      notify: 'at-once',
      alert: 'active-daemon',
    },
  },
  'history-cut': {
    verdict: 'warn',
    advisory: true,
    title: 'the history was compacted early to stay within the quota',
    why: 'That keeps etcd writable, but watches that fall behind must restart, and older revisions cannot be read.',
    act: 'Slow down the top writer, raise `--quota-backend-bytes`, or configure a shorter history.',
    behavior: {
      scope: 'cluster',
      foundBy: 'maintenance-or-doctor',
      needs: ['quorum', 'database-sizes'],
      standby: false,
      notify: 'soon',
      alert: 'active-daemon',
    },
  },
  'defragmentation-due': {
    verdict: 'warn',
    title: 'a nearly full database needs defragmentation',
    why: 'etcd counts free space inside the database file toward the quota, and only defragmentation reclaims that space.',
    act: 'Run `etcd-warden defrag`, or let the daemon do it (`maintenance.enabled`).',
    behavior: OF_DATABASE_SIZE,
  },
  'defrag-lacks-space': {
    verdict: 'warn',
    title: "a member's disk has no room for a defragmentation",
    why: 'A defragmentation writes a second copy of the database. Without it, the database cannot shrink, and NOSPACE cannot be cleared.',
    act: "Free space on the member's disk, or enlarge it. Never delete WAL files.",
    behavior: OF_BLOCKED_DEFRAG,
  },
  'defrag-paused': {
    verdict: 'bad',
    title: 'a failed defragmentation may have left member/snap/db.tmp.* on a full disk',
    why: 'etcd exits when it cannot write to its disk. The daemon defragments no member until it sees room there, or a manual `defrag` succeeds.',
    act: "On the member's host, delete `member/snap/db.tmp.*` in the data directory, and make room for a second copy of the database. Then run `etcd-warden defrag --member NAME`.",
    behavior: OF_BLOCKED_DEFRAG,
  },
  'no-compaction': {
    verdict: 'warn',
    title: 'the key history is never compacted',
    why: 'etcd keeps every revision of every key until it is compacted, so the database grows until it reaches the quota.',
    act: 'Let the daemon compact (`maintenance.enabled`), or start etcd with `--auto-compaction-retention`.',
    behavior: OF_DATABASE_SIZE,
  },
  'quota-above-disk': {
    verdict: 'warn',
    title: "a member's disk fills before its quota",
    why: 'At its quota, etcd only rejects writes, and maintenance acts before that. On a full disk, etcd exits.',
    act: 'Enlarge the disk, free up space on it, or lower `--quota-backend-bytes`. Leave room for the WAL, and for the second copy that a defragmentation writes.',
    // The daemon alerts on a disk that is really filling.
    behavior: { ...OF_DATABASE_SIZE, alert: 'none-command-only' },
  },
  'quota-large': {
    verdict: 'warn',
    title: 'the quota is larger than etcd recommends',
    why: 'etcd recommends at most 8 GiB: with more data, adding or replacing a member and restoring take longer, and etcd can become slower.',
    act: 'Keep the database small: delete unneeded keys, or move some clients to another cluster.',
    lasting: 'lower it if the data allows',
    behavior: OF_DATABASE_SIZE,
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
