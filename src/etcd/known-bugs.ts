/** What a bug affects, and how etcd-warden handles each case. */
export interface Affected {
  /** `forbid`: only with an explicit override. `quiet`: only while no member is receiving a snapshot. */
  readonly defragmentation?: 'forbid' | 'quiet' | 'warn';
  readonly compaction?: 'warn';
  /** Applies to a compaction up to the latest revision. */
  readonly newestCompaction?: 'warn';
  readonly recovery?: 'warn';
  readonly upgrade?: 'warn';
  /** The member's data may be wrong even though no alarm is active: back up a different member. */
  readonly data?: 'avoid';
  /** HashKV may differ between members with the same data, so a mismatch proves nothing. */
  readonly hash?: 'distrust';
  /**
   * `avoid`: add a voter instead of a learner. `impossible-alone`: the only voter of a cluster
   * cannot promote a learner.
   */
  readonly promotion?: 'avoid' | 'impossible-alone';
  readonly learnerSnapshot?: 'impossible';
  /** `member update` clears the learner flag in the member list: remove the learner, and add it again. */
  readonly learnerUpdate?: 'avoid';
  readonly quota?: 'ignore';
}

export interface EtcdBug {
  /** The number in the etcd issue tracker. */
  readonly issue: string;
  /** For each minor version, the first affected release and the first fixed release. */
  readonly ranges: readonly (readonly [from: string, fixed: string])[];
  /** Continues a sentence that begins with `etcd 3.5.2`. */
  readonly what: string;
  readonly affects: Affected;
}

/** All known etcd bugs that change how etcd-warden behaves, from the etcd changelogs and issues. */
export const ETCD_BUGS: readonly EtcdBug[] = [
  {
    issue: '#11613',
    ranges: [['0.0.0', '3.4.4']],
    what: 'may include leftovers of an interrupted defragmentation in the next defragmentation',
    affects: { defragmentation: 'forbid' },
  },
  {
    issue: '#13766',
    ranges: [['3.5.0', '3.5.3']],
    what: 'may lose data, or diverge from the other members, after a crash under load',
    affects: { defragmentation: 'forbid', data: 'avoid' },
  },
  {
    issue: '#14685',
    ranges: [['3.5.0', '3.5.6']],
    what: 'may diverge from the other members after a crash during a defragmentation',
    affects: { defragmentation: 'forbid', data: 'avoid' },
  },
  {
    issue: '#20271',
    ranges: [
      ['0.0.0', '3.4.38'],
      ['3.5.0', '3.5.23'],
      ['3.6.0', '3.6.5'],
    ],
    what: 'corrupts its database when it applies a snapshot from the leader during a defragmentation',
    affects: { defragmentation: 'quiet' },
  },
  {
    issue: '#18842',
    ranges: [
      ['0.0.0', '3.4.35'],
      ['3.5.0', '3.5.17'],
    ],
    what: 'crashes when a defragmentation fails, for example because the disk is full',
    affects: { defragmentation: 'warn' },
  },
  {
    issue: '#13701',
    ranges: [
      ['0.0.0', '3.4.19'],
      ['3.5.0', '3.5.3'],
    ],
    what: 'loses its backend options after a defragmentation, until it is restarted',
    affects: { defragmentation: 'warn' },
  },
  {
    issue: '#17780',
    ranges: [
      ['0.0.0', '3.4.32'],
      ['3.5.0', '3.5.14'],
    ],
    what: 'reverts to an earlier revision when it crashes during a compaction to the latest revision, if that revision is a deletion',
    affects: { newestCompaction: 'warn' },
  },
  {
    issue: '#17612',
    ranges: [
      ['0.0.0', '3.4.31'],
      ['3.5.0', '3.5.13'],
    ],
    what: 'may drop watch events after a compaction',
    affects: { compaction: 'warn' },
  },
  {
    // etcd has stored compaction hashes since 3.5.5. Version 3.4 never does.
    issue: '#15919',
    ranges: [['3.5.5', '3.5.10']],
    what: 'may store a wrong hash for a compaction that resumed after a restart, and raise a false CORRUPT alarm',
    affects: { compaction: 'warn', hash: 'distrust' },
  },
  {
    issue: '#18274',
    ranges: [
      ['0.0.0', '3.4.34'],
      ['3.5.0', '3.5.16'],
    ],
    what: 'may drop a deletion at the compacted revision, so that member hashes differ',
    affects: { compaction: 'warn', hash: 'distrust' },
  },
  {
    issue: '#18667',
    ranges: [['0.0.0', '3.7.0']],
    what: 'lets members diverge when a client sends a transaction that writes and also reads at a compacted revision',
    affects: { compaction: 'warn' },
  },
  {
    issue: '#19406',
    ranges: [['3.5.16', '3.5.19']],
    what: 'may delay responses by seconds at each compaction',
    affects: { compaction: 'warn' },
  },
  {
    issue: '#19179',
    ranges: [
      ['0.0.0', '3.4.36'],
      ['3.5.0', '3.5.18'],
    ],
    what: 'may omit the deletion at the compacted revision when a watch starts there',
    affects: { compaction: 'warn' },
  },
  {
    issue: '#14648',
    ranges: [['3.5.0', '3.5.6']],
    what: 'may have wrong users and roles after recovering from a snapshot',
    affects: { recovery: 'warn' },
  },
  {
    issue: '#20967',
    ranges: [['3.5.0', '3.5.26']],
    what: 'may bring removed members back when it is upgraded to 3.6: upgrade to 3.5.26 or later first',
    affects: { upgrade: 'warn' },
  },
  {
    issue: '#19557',
    ranges: [['3.5.1', '3.5.20']],
    what: 'does not persist a promotion in its database, so the member is a learner again after an upgrade to 3.6',
    affects: { promotion: 'avoid' },
  },
  {
    issue: '#20340',
    ranges: [['3.6.0', '3.6.4']],
    what: 'may fail to start when it replays a promotion',
    affects: { promotion: 'avoid' },
  },
  {
    issue: '#11640',
    ranges: [['3.4.0', '3.4.16']],
    what: 'cannot promote a learner in a single-voter cluster',
    affects: { promotion: 'impossible-alone' },
  },
  {
    issue: '#12890',
    ranges: [['0.0.0', '3.4.28']],
    what: 'sends no snapshots while it is a learner',
    affects: { learnerSnapshot: 'impossible' },
  },
  {
    issue: '#21694',
    ranges: [
      ['0.0.0', '3.5.31'],
      ['3.6.0', '3.6.12'],
    ],
    what: 'lists a learner as a voter after `member update`, although it does not vote',
    affects: { learnerUpdate: 'avoid' },
  },
  {
    issue: '#20790',
    ranges: [['3.6.0', '3.6.6']],
    what: 'reports a wrong storage quota',
    affects: { quota: 'ignore' },
  },
];

type Release = readonly [number, number, number];

/** Returns the bugs of a release, in table order. An unparsable version counts as the oldest. */
export function bugsOf(version: string): readonly EtcdBug[] {
  const release = parse(version);
  const isInRange = ([from, fixed]: EtcdBug['ranges'][number]): boolean =>
    compare(release, parse(from)) >= 0 && compare(release, parse(fixed)) < 0;
  return ETCD_BUGS.filter(({ ranges }) => ranges.some(isInRange));
}

/** Describes the first bug of a release that affects the given aspect, or returns undefined if none is known. */
export function bugAffecting(affected: keyof Affected, version: string): string | undefined {
  const bug = bugsOf(version).find(({ affects }) => affects[affected] !== undefined);
  return bug === undefined ? undefined : bugText(bug, version);
}

/** Returns, for example, `etcd 3.5.2 may lose data (etcd #13766, fixed in 3.5.3)`, naming the fix in the same minor version. */
export function bugText({ issue, ranges, what }: EtcdBug, version: string): string {
  const release = parse(version);
  const fixed = ranges.find(([, first]) => compare(release, parse(first)) < 0)?.[1];
  return `etcd ${version === '' ? '(of unknown version)' : version} ${what} (etcd ${issue}${fixed === undefined ? '' : `, fixed in ${fixed}`})`;
}

function compare(a: Release, b: Release): number {
  return a[0] - b[0] || a[1] - b[1] || a[2] - b[2];
}

/** Suffixes such as `-rc.1` are ignored. */
function parse(version: string): Release {
  const found = /^v?(\d+)\.(\d+)\.(\d+)/.exec(version);
  return [Number(found?.[1] ?? 0), Number(found?.[2] ?? 0), Number(found?.[3] ?? 0)];
}
