/**
 * The planner's input and output, as plain objects. Each probe of the cluster fills in everything afresh; only `past`
 * is persisted. IDs are lower-case hex, times are ms since the Unix epoch, and sizes are bytes.
 */
import type { MaintenanceConfig } from '../../config/types.ts';

/** etcd raises NOSPACE when a member's database reaches this size. */
export interface Quota {
  /** Undefined if there is no quota (a negative --quota-backend-bytes). */
  readonly bytes: number | undefined;
  /** `status` is available since 3.6.6. `default`: the member reported no quota, so the etcd default of 2 GiB is assumed. */
  readonly source: 'status' | 'metrics' | 'configured' | 'default';
}

/** Values from a member's /metrics. A field is undefined if this etcd version does not expose it. */
export interface MemberGauges {
  /** Snapshots that clients are reading from the member. */
  readonly snapshotStreams: number | undefined;
  /** Running HashKV and Hash calls, which block writes on the member. */
  readonly hashCalls: number | undefined;
  readonly defragInflight: boolean | undefined;
  /** The member is sending or receiving a raft snapshot. */
  readonly raftSnapshotInflight: boolean | undefined;
  /** The process start time, by the member's clock. */
  readonly startedMs: number | undefined;
}

export interface MemberDisk {
  readonly freeBytes: number;
  /** The names of the copies that defragmentations have left in `member/snap`. */
  readonly copies: readonly string[];
  /** Only in a simulation, after a compaction: the least that a defragmentation has to copy. */
  readonly copyBytes?: number;
}

export interface MemberState {
  readonly id: string;
  /** Falls back to the ID if the member has no name. */
  readonly name: string;
  /** Empty if the member does not respond. */
  readonly endpoint: string;
  readonly voter: boolean;
  readonly reachable: boolean;
  /** The member was added to the cluster, but its process has never run, so it has no data. */
  readonly neverStarted: boolean;
  /** Why the member is unreachable, or why its linearizable read failed. */
  readonly error: string | undefined;
  /** The member is unresponsive: it accepts connections but does not respond, so it may be blocked rather than dead. */
  readonly silent: boolean;
  /** The member is certainly down: its host refuses connections, or neither this host nor its peers reach it. */
  readonly stopped: boolean;
  /** The voter responds, but is cut off from its peers. It does not count as `reachable`, and after a while as `stopped` (gates-members.ts). */
  readonly partitioned?: true;
  /**
   * Set if this host cannot query the member, or only through a proxy, although it may be healthy. `isRunning`: there is
   * evidence that it runs, so it cannot be treated as down.
   */
  readonly unknown?: { readonly message: string; readonly hint: string; readonly isRunning: boolean } | undefined;
  /** Empty if the member is unreachable. */
  readonly version: string;
  readonly storageVersion: string | undefined;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly quota: Quota;
  /** The ID of the leader that this member reports, or empty if it reports none. */
  readonly leader: string;
  readonly raftIndex: bigint;
  readonly raftAppliedIndex: bigint;
  readonly raftTerm: bigint;
  readonly revision: bigint;
  /** The latency of a linearizable read through the member. Undefined if the read failed, and for learners. */
  readonly readMs: number | undefined;
  /** Undefined if the metrics cannot be read; `gaugesError` gives the reason. */
  readonly gauges: MemberGauges | undefined;
  readonly gaugesError: string | undefined;
  readonly compacting: boolean;
  /** Undefined if the member's disk cannot be seen from this process. */
  readonly disk?: MemberDisk | undefined;
  readonly keys?: number | undefined;
  /** An estimate of the bytes in use for each version of a key. Undefined if neither keys nor revisions are known. */
  readonly bytesPerRecord?: number | undefined;
  /** The defragmentation speed. `learned` is true if it was measured earlier, with records of that size, and false for an estimate. */
  readonly rate: { readonly bytesPerSecond: number; readonly learned: boolean; readonly bytesPerRecord?: number | undefined };
}

export interface AlarmState {
  readonly type: 'NOSPACE' | 'CORRUPT';
  /** `0` if etcd reports no member, which can happen with CORRUPT. */
  readonly memberId: string;
}

export interface PastDefrag {
  readonly atMs: number;
  readonly tookMs: number;
  /** The longest time in which the member did not respond. In records that lack it, this is `tookMs`. */
  readonly pausedMs?: number;
  readonly beforeBytes: number;
  readonly afterBytes: number;
  /** The bytes in use before the defragmentation, which etcd had to copy. */
  readonly inUseBytes: number;
  /** The estimated size of the copied records. Older records lack it. */
  readonly bytesPerRecord?: number | undefined;
  /** The cluster's revisions at that time, as decimal strings. Older records lack them. */
  readonly revision?: string;
  readonly compactRevision?: string;
  /** The bytes per second of pause, for this defragmentation and earlier ones, newest first. Copies too small to measure are omitted. */
  readonly rates?: readonly number[];
}

export interface PastCompaction {
  readonly atMs: number;
  readonly revision: bigint;
  /** The compaction removed all history, which only NOSPACE recovery does. */
  readonly newest?: true;
  /** etcd-warden was not the cluster's regular compactor: it acted on request, or because of the quota. */
  readonly oneOff?: true;
}

/** The last compaction by etcd or another client. `revision` is 0 if there has been none. */
export interface ForeignCompaction {
  /** When a round first saw this compacted revision. */
  readonly atMs: number;
  readonly revision: bigint;
  /** Rounds have seen an earlier one too. */
  readonly isRepeated: boolean;
}

/** A member's retention that has no mode. etcd before 3.6 ignores it, but it shows how much history the owner wants. */
export interface IgnoredRetention {
  readonly member: string;
  readonly ms: number;
}

/** One of the compactions with which a round keeps the history within the quota. */
export interface CutStep {
  /** Counts from 0 in each round. */
  readonly step: number;
  /** The latest revision at the first step. The round ends when it has compacted that far. */
  readonly headRevision: string;
  /** The bytes in use that the round aims at. */
  readonly targetBytes: number;
  /** The bytes that it must free for that. */
  readonly excessBytes: number;
  /** The bytes that the daemon has measured in the revisions that the step removes. */
  readonly measuredBytes: number;
  /** The step removes history that its owner may still want. */
  readonly isEarly: boolean;
}

export interface PastCut {
  readonly atMs: number;
  readonly revision: bigint;
  readonly step: number;
  readonly headRevision: bigint;
  /** Older records lack this field and the next two. */
  readonly tookMs?: number;
  /** The members that freed much less than another one. */
  readonly freedLess?: readonly string[];
  /** No member freed the bytes that were known to be in the removed revisions. */
  readonly wasInVain?: true;
  /** This step removed history that its owner may still want. */
  readonly isEarly: boolean;
  /** The time of the last such step. */
  readonly earlyMs?: number | undefined;
  /** Who filled the history at that time. */
  readonly writer?: TopWriter | undefined;
  /** The bytes that stayed in use when a cut had removed all history, and the number of live keys at that time. */
  readonly floor?: { readonly atMs: number; readonly bytes: number; readonly keys: number } | undefined;
}

/** Until this revision, clients had written this many bytes, counted from the daemon's first probe. */
export interface WrittenMark {
  /** A decimal string, so that a job request is plain JSON. */
  readonly revision: string;
  readonly bytes: number;
}

/** How fast the bytes in use grow on the fullest member. */
export interface Growth {
  readonly bytesPerSecond: number;
  /** The time until etcd-warden can free space again. */
  readonly horizonMs: number;
  /** The growth since a round last examined the cluster. */
  readonly addedBytes: number;
  /** The free bytes that the file had when it last grew. They were too scattered for new values. Set only by a daemon. */
  readonly unusableBytes?: number;
  /** Set only by a daemon, oldest first. */
  readonly written?: readonly WrittenMark[];
  /** Set only for the run of a timer. */
  readonly sinceLastRunMs?: number;
}

/** Something that an operator should know, although the round has not failed. The codes appear in JSON. */
export interface Notice {
  readonly code: 'history-cut' | 'compaction-takeover' | 'live-data-grows' | 'history-kept' | 'runs-too-rarely' | 'near-quota';
  readonly message: string;
}

/** A notice that holds for a while, and is therefore a finding too. */
export interface QuotaWarning {
  readonly code: 'live-data-grows' | 'history-cut';
  readonly measured: string;
  /** In the imperative, without a period. */
  readonly advice: string;
}

/** `writer` is the client, if Kubernetes has recorded it. `place` is a Kubernetes kind or a key prefix. */
export interface TopWriter {
  readonly writer?: string | undefined;
  readonly place: string;
}

/** Earlier maintenance of the cluster, by any process (src/maintenance/record.ts). */
export interface MaintenanceHistory {
  readonly compaction: PastCompaction | undefined;
  readonly defrags: Readonly<Record<string, PastDefrag>>;
  /** When NOSPACE was last disarmed. Alarms of removed members do not count. */
  readonly disarmedMs: number | undefined;
  readonly failure: { readonly atMs: number; readonly count: number; readonly rule: string; readonly reason: string } | undefined;
  /** The last member whose defragmentation ended its process, or filled its disk. `file` is the copy that filled the disk. */
  readonly ended?: { readonly atMs: number; readonly member: string; readonly file?: string | undefined } | undefined;
  /** The revisions that rounds have seen, oldest first. A daemon adds them only if its samples are not enough. */
  readonly marks?: readonly RevisionMark[] | undefined;
  /** The bytes in use on the fullest member after the last round without a daemon. */
  readonly lastRun?: { readonly atMs: number; readonly inUseBytes: number } | undefined;
  readonly cut?: PastCut | undefined;
  readonly foreign?: ForeignCompaction | undefined;
  /** What a round last saw. Only the member's host sees its file, and only while that member runs. */
  readonly retention?: { readonly atMs: number; readonly ignored?: IgnoredRetention | undefined } | undefined;
}

/** The cluster had this revision at this time. */
export interface RevisionMark {
  readonly timeMs: number;
  readonly revision: bigint;
}

export interface ClusterState {
  readonly nowMs: number;
  readonly clusterId: string;
  readonly members: readonly MemberState[];
  readonly alarms: readonly AlarmState[];
  readonly revision: bigint;
  /** Undefined if no member reports it. */
  readonly compactRevision: bigint | undefined;
  /** Kubernetes compacts this cluster: compact_rev_key exists, and is not stale. Undefined if the key could not be read. */
  readonly kubernetes: boolean | undefined;
  /** The revision at which compact_rev_key was last written. */
  readonly kubernetesRevision?: bigint | undefined;
  /** The history that etcd is set to keep. Undefined if the setting cannot be seen, or does not matter now. */
  readonly autoCompaction?: Keep | 'off' | undefined;
  /** That setting is known only from the record of `init`, and may have changed since. */
  readonly isRetentionRecorded?: boolean;
  readonly ignoredRetention?: IgnoredRetention | undefined;
  /** Undefined without an earlier observation. */
  readonly growth?: Growth | undefined;
  /** The growth since the daemon's last samples. Only warnings depend on it. */
  readonly recentGrowth?: Growth | undefined;
  /** How fast a file grows although it has free pages. Only the daemon measures that. */
  readonly fileBytesPerSecond?: number | undefined;
  /** The clients' leases, read only if the whole cluster may have to pause. Without any, `shortestTtlMs` is undefined. */
  readonly leases?: { readonly shortestTtlMs: number | undefined } | undefined;
  /** Oldest first. */
  readonly marks: readonly RevisionMark[];
  /** The last revision in the change log. Undefined if there is no change log. */
  readonly recorded?: bigint | undefined;
  /** The newest verified backup, or undefined if there is none or it is unknown. `noSpace`: the alarm was active when it was taken. */
  readonly backup?: { readonly atMs: number; readonly revision: bigint; readonly noSpace: boolean } | undefined;
  /** `backup.enabled` is false, so no daemon will take a backup. */
  readonly backupsOff?: boolean;
  /** `unknown`: no backups could be read, so no proof is known. */
  readonly disagreement: { readonly members: readonly string[]; readonly reason: string } | 'unknown' | undefined;
  /** `nextMs`: when the maintenance window opens again. */
  readonly window: { readonly configured: boolean; readonly open: boolean; readonly nextMs: number | undefined };
  /**
   * `without`: this process may act without the lock, because etcd grants none under NOSPACE or coordination is off.
   * `stuck`: the key does not expire, and no process holds it.
   * `unasked`: `status` and dry runs do not take the lock.
   */
  readonly lock: {
    readonly state: 'held' | 'without' | 'stuck' | 'elsewhere' | 'unasked';
    readonly detail: string | undefined;
  };
  readonly past: MaintenanceHistory;
  /** Live keys, counted only near the quota. If `whole` is false, the count is incomplete. */
  readonly live?:
    | {
        readonly keys: number;
        readonly bytes: number;
        readonly whole: boolean;
        /** What the live keys take in a defragmented database, with the unfilled parts of pages. Set if `whole` is true. */
        readonly storedBytes?: number | undefined;
        /** An estimate of the same, if `whole` is false and enough keys were read or sampled. */
        readonly estimatedBytes?: number | undefined;
        /** Most of the latest revisions have added keys, instead of replacing values. Both key counts are exact. */
        readonly isGrowing?: boolean | undefined;
        /** The largest prefixes, as text. If `whole` is false, their sizes are estimates. */
        readonly largest?: readonly { readonly prefix: string; readonly keys: number; readonly bytes: number }[];
        /**
         * The client that wrote the most since the keys were created; see `LargestWriter` in
         * src/inspect/writers/largest-writer.ts. `place` is a Kubernetes kind or a key prefix.
         */
        readonly writer?:
          | { readonly writer: string | undefined; readonly place: string; readonly bytes: number; readonly totalBytes: number }
          | undefined;
        /** Whose keys take the most space among those that were written last. */
        readonly recentWriter?: TopWriter | undefined;
        /** Who wrote the most in the latest revisions. */
        readonly historyWriter?: TopWriter | undefined;
      }
    | undefined;
}

/** The history to keep: a number of revisions, or a duration. */
export type Keep = MaintenanceConfig['keep'];

type ConfiguredPolicy = Pick<
  MaintenanceConfig,
  | 'compaction'
  | 'keep'
  | 'minKeep'
  | 'emergencyKeep'
  | 'quotaShare'
  | 'freeShare'
  | 'minFree'
  | 'minGain'
  | 'cooldownMs'
  | 'maxFreezeMs'
  | 'allowSingleMember'
  | 'allowHazardousVersions'
  | 'restartQuietMs'
  | 'settleMs'
>;

export interface Policy extends ConfiguredPolicy {
  /** Only for messages. `ClusterState.window` says whether it is open. */
  readonly window?: MaintenanceConfig['window'];
  /** Which options were set explicitly. Those also limit NOSPACE recovery; defaults do not. */
  readonly binding: Readonly<Record<keyof MaintenanceConfig['setBy'], boolean>>;
}

/** The work of a round. `yes`: an operator has confirmed the plan. */
export type Work =
  /** The daemon's work: all members that cross a threshold. */
  | { readonly kind: 'routine' }
  /** Only the part of that work that cannot wait: keep the history within the quota. */
  | { readonly kind: 'cut' }
  | {
      readonly kind: 'defrag';
      /** Under NOSPACE, `all` means the full recovery. */
      readonly members: 'all' | readonly string[];
      /** Only members that cross a threshold: `defrag` without --all and --member. */
      readonly worthwhile: boolean;
      /** Recover from NOSPACE although a member is down. */
      readonly degraded: boolean;
      readonly yes: boolean;
    }
  /** Without `keep`, the configured value applies. */
  | { readonly kind: 'compact'; readonly keep?: Keep; readonly yes: boolean }
  | { readonly kind: 'disarm'; readonly yes: boolean };

export type RoundRequest = Work & {
  /** The start time of the round, which runs no step twice. Members in the request are IDs. */
  readonly since: number;
  /** NOSPACE was not active at the start. If the round recovers from it along the way, the other members must still be defragmented. */
  readonly startedWithoutNoSpace?: boolean;
};

export type Action =
  | {
      readonly kind: 'compact';
      /** A decimal string, so that a plan is plain JSON. */
      readonly revision: string;
      readonly why: string;
      /** This is the latest revision, so all history is removed. */
      readonly newest?: true;
      /** etcd-warden acts as the cluster's regular compactor. */
      readonly routine?: true;
      readonly cut?: CutStep;
    }
  /** Clients are reading snapshots from these members. Until they finish, a compaction frees no space. */
  | { readonly kind: 'await-snapshot'; readonly members: readonly string[]; readonly atMostMs: number }
  | { readonly kind: 'await-compaction'; readonly members: readonly string[] }
  | { readonly kind: 'move-leader'; readonly from: string; readonly to: string; readonly why: string }
  | {
      readonly kind: 'defrag';
      readonly member: string;
      readonly why: string;
      /** The member serves no requests for about this long. */
      readonly predictedMs: number;
      /** The space that the defragmentation should reclaim. */
      readonly gainBytes: number;
      /** The member is the leader. This happens only if it is the only voter. */
      readonly leads: boolean;
    }
  /** `orphans`: the alarms belong to removed members. */
  | { readonly kind: 'disarm'; readonly members: readonly string[]; readonly orphans: boolean; readonly why: string };

/** The names are metric labels and keys in docs/reference/maintenance.md, so they must not change. */
export const RULES = {
  'corrupt-alarm': 'CORRUPT is active',
  'members-disagree': 'members have different data',
  'lock-elsewhere': 'another process is working on the cluster',
  'foreign-snapshot': 'another client is reading a snapshot',
  'foreign-hash': 'another client has requested a hash from a member',
  'defrag-inflight': 'a member is being defragmented',
  'no-quorum': 'there is no leader',
  'leader-unclear': 'members report different leaders or terms',
  'member-down': 'a member does not respond',
  'not-saved': 'a member is down, and no verified backup has been taken since NOSPACE was raised',
  'member-slow': 'a voter failed a linearizable read',
  'member-lagging': 'a voter lags behind in the raft log',
  'revisions-differ': 'members report different revisions',
  'learner-catching-up': 'a learner is behind or does not respond',
  'raft-snapshot': 'a member is receiving a raft snapshot',
  'restarted-lately': 'a member that may still receive a raft snapshot is affected by etcd #20271',
  'version-hazard': 'this etcd version can corrupt data',
  'version-unchecked': 'only metrics show whether this etcd version is safe now, and they cannot be read',
  'quorum-at-risk': 'the other members would have no quorum during the pause',
  'single-member': 'with one or two voters, defragmentation pauses the whole cluster',
  'leader-stays': 'no other voter can take over as the leader',
  'freeze-too-long': 'the pause would exceed maintenance.maxFreeze',
  'disk-space': "a member's disk has no room for the copy that a defragmentation writes",
  'disk-filled': 'a defragmentation has filled a disk, or ended a member, whose disk cannot be seen from here',
  'outside-window': 'routine work waits for the maintenance window',
  compacting: 'a compaction has not finished',
  cooldown: 'the member was defragmented recently',
  'backing-off': 'the last round failed',
  'nothing-to-gain': 'defragmentation would free too little',
  'not-needed': 'no threshold is crossed',
  'kubernetes-compacts': 'Kubernetes compacts this cluster',
  'etcd-compacts': 'etcd compacts automatically',
  'compaction-off': 'maintenance.compaction is off',
  'no-time-known': 'no revision is known to be old enough',
  'keeps-everything': 'there is no history beyond what is kept',
  'compact-revision-unknown': 'the compacted revision cannot be read',
  'live-data': 'live keys alone fill the quota',
  'above-threshold': 'a member is too full to disarm NOSPACE',
  'disarm-too-soon': 'NOSPACE was disarmed less than an hour ago',
  'not-armed': 'NOSPACE is not active',
  learner: 'etcd does not defragment learners',
  'unknown-member': 'there is no such member',
  done: 'everything is done',
} as const;

export type Rule = keyof typeof RULES;

export interface Refusal {
  readonly rule: Rule;
  readonly member: string | undefined;
  readonly message: string;
  readonly hint?: string | undefined;
}

/** One rule with its verdict, for --dry-run and the log. */
export interface Gate {
  readonly rule: Rule;
  readonly member: string | undefined;
  /** `unchecked`: the rule passed only because the metrics that it needs cannot be read. */
  readonly verdict: 'passed' | 'refused' | 'warned' | 'unchecked' | 'overridden';
  readonly message: string;
}

export interface PlannedStep {
  readonly action: Action;
  readonly predictedMs: number | undefined;
}

export interface Plan {
  /** The next step. Undefined if there is nothing to do or a rule refuses. */
  readonly action: Action | undefined;
  /** Why the remaining work is not done. Never empty if there is no action. */
  readonly refusals: readonly Refusal[];
  /** Nothing is left to do. */
  readonly complete: boolean;
  /** NOSPACE is active. Alarms of removed members do not count. */
  readonly noSpace: boolean;
  readonly gates: readonly Gate[];
  /** The whole round as far as it can be predicted, including the first action. */
  readonly steps: readonly PlannedStep[];
  /** The requested recovery cannot clear NOSPACE, so no member is defragmented. The refusals explain why. */
  readonly cannotEndNospace?: true;
  /** Another process may be defragmenting a member. A round waits for it, probes again and continues. */
  readonly frozenElsewhere?: true;
  /** When a refusal may clear automatically (cooldown, window). */
  readonly againMs: number | undefined;
}
