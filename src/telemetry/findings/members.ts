/** The findings about members, their leadership and their recovery. */
import { actWithNote } from './remedy.ts';
import type { Behavior, FindingRow, FindingText } from './types.ts';

/** The text of `no-quorum` if no member responds. The code stays, because alerts match on it. */
export const UNREACHED_TEXT = {
  title: 'cannot reach etcd from here',
  why: 'Backups and maintenance from this host have stopped. etcd may be down, or only the members at these endpoints.',
} satisfies Partial<FindingText>;

const OF_ABSENT_MEMBER = {
  scope: 'cluster',
  foundBy: 'probe-then-doctor',
  needs: ['quorum'],
  standby: true,
  notify: 'if-lasting',
  alert: 'active-daemon',
} as const satisfies Behavior;

const OF_MEMBER_DISK = {
  scope: 'host',
  foundBy: 'doctor',
  needs: ['every-voter', 'member-disks'],
  standby: true,
  notify: 'soon',
  alert: 'any-daemon',
} as const satisfies Behavior;

export const MEMBER_FINDINGS = {
  'no-quorum': {
    verdict: 'bad',
    unready: true,
    title: 'the cluster has no quorum',
    why: 'Without a majority of its members, etcd rejects writes.',
    ...actWithNote(
      'Start the stopped members.',
      'If a majority of the members is permanently lost, run `etcd-warden recover` on a surviving host. On RKE2 and k3s, follow `etcd-warden recover --plan`: docs/guides/recovery.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'cluster-unreachable': {
    verdict: 'bad',
    unready: true,
    title: 'the cluster cannot be queried',
    why: 'Backups and maintenance have stopped. etcd itself may be healthy.',
    ...actWithNote(
      'Fix the cause that `etcd-warden status` names: a certificate, a password, a role, DNS or a firewall.',
      'Check etcd on the host of a member before you start or restore anything.',
    ),
    behavior: { scope: 'host', foundBy: 'daemon', needs: ['any-member'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'corrupt-alarm': {
    verdict: 'bad',
    unready: true,
    title: 'the CORRUPT alarm is active',
    why: 'Members have different data, so etcd rejects writes and grants no leases.',
    act: 'Replace the corrupt member. `etcd-warden doctor` identifies the member and prints the command.',
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'members-diverged': {
    verdict: 'bad',
    unready: true,
    endangersRestore: 'partly',
    title: 'members have diverged',
    why: 'They apply the same raft entries to different data, so a read depends on the member that serves it. etcd does not repair this.',
    ...actWithNote(
      'Run `etcd-warden doctor`: it names the member with the wrong data, if that is clear.',
      'Replace no member before that, because the majority may be the side that lost its data: docs/reference/maintenance.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'probe', needs: ['every-voter'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'writes-time-out': {
    verdict: 'bad',
    unready: true,
    endangersRestore: 'partly',
    title: 'reads work, but writes time out',
    why: 'Clients of the member cannot write or get leases, although its health check may pass.',
    ...actWithNote(
      "Check the member's log and disk, and its connection to the leader.",
      'If its WAL was deleted, replace the member. If it is the only member, take a backup and restore it: docs/guides/troubleshooting.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'probe', needs: ['every-voter'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'no-spare-member': {
    verdict: 'bad',
    title: 'one more failure will cause a loss of quorum',
    why: 'Only as many members are healthy as quorum requires. If one of them fails or restarts, etcd rejects writes.',
    ...actWithNote('Start the missing member, or replace it: docs/guides/members.md.', 'Do not restart any other member until then.'),
    behavior: OF_ABSENT_MEMBER,
  },
  'member-down': {
    verdict: 'warn',
    title: 'a member is down',
    why: 'The cluster is available, but tolerates fewer failures.',
    act: 'Start the member, or replace it: docs/guides/members.md.',
    behavior: OF_ABSENT_MEMBER,
  },
  'member-unstarted': {
    verdict: 'warn',
    title: 'a member was added, but never started',
    why: "A voter counts toward quorum as soon as it is added, so it reduces the cluster's fault tolerance until it is running.",
    act: 'Start the member, or remove it.',
    behavior: OF_ABSENT_MEMBER,
  },
  'foreign-member': {
    verdict: 'bad',
    title: "a different cluster responds at one of this cluster's addresses",
    why: 'Clients that use this address read stale or different data, and their writes never reach this cluster.',
    ...actWithNote(
      'If the member was started as a new cluster by mistake, replace it: docs/guides/members.md.',
      'Otherwise correct the address.',
    ),
    behavior: { scope: 'cluster', foundBy: 'probe', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'cluster-split': {
    verdict: 'bad',
    title: 'the hosts in `initial-cluster` run as separate clusters',
    why: 'An etcd that has data ignores `initial-cluster`, as when its package has started it before it was configured. Each host accepts writes, and clients see different data.',
    act: 'Choose the host whose data you keep, and run `etcd-warden recover --from-data-dir DATA_DIR` there: docs/guides/recovery.md.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'any-daemon' },
  },
  'peer-port-unreachable': {
    verdict: 'warn',
    title: 'the peer port of a member cannot be reached',
    why: 'Members replicate through this port, 2380 by default. A member that is cut off in both directions leaves the quorum, and one that only its peers cannot reach receives no snapshot. The data is not affected.',
    act: 'Open the peer port between all members. If the address of the member has changed, run `etcd-warden doctor` on its host.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'peer-url-stale': {
    verdict: 'warn',
    title: 'the member list has an outdated peer URL',
    why: "Members connect to the URLs in the member list, which etcd's settings do not change. The member receives no snapshot, and two such members cannot reach each other.",
    act: 'Run `etcdctl member update ID --peer-urls=URL`, which needs a quorum, or give the host its old address back: docs/guides/troubleshooting.md. Before etcd 3.5.31 and 3.6.12, remove a learner and add it again instead: the update would list it as a voter.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'patroni-waiting': {
    verdict: 'bad',
    title: 'Patroni waits for an operator after a restore',
    why: "A restore marks Patroni's key `status`, so that no node is promoted before the one with the newest data is back. PostgreSQL stays read-only until that key is deleted.",
    act: 'Once `patronictl list` shows every node running, delete the key with the command that `etcd-warden status` prints: docs/reference/restore.md.',
    endangersRestore: 'no',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['quorum'], standby: true, notify: 'soon', alert: 'active-daemon' },
  },
  'endpoint-silent': {
    verdict: 'warn',
    title: 'a configured endpoint is unreachable',
    why: 'No member advertises this address, and all members respond at other addresses. Clients that use it cannot reach etcd, and every probe of the cluster waits for it.',
    act: 'If it is a load balancer or a proxy, repair that. Otherwise correct or remove this address in `endpoints`.',
    // A standby may be the only daemon that uses the load balancer of its host.
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'any-daemon' },
  },
  'removed-member': {
    verdict: 'warn',
    title: 'a removed member is still running',
    why: 'The member serves stale data and receives no writes.',
    act: 'Stop etcd on that member, and move its data directory aside.',
    behavior: OF_ABSENT_MEMBER,
  },
  'learner-left': {
    verdict: 'warn',
    title: 'a learner was not promoted',
    why: 'A learner does not vote, so it adds no fault tolerance. etcd also allows only a few learners at a time.',
    act: 'Promote the learner with `etcd-warden member promote NAME`, or remove it.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'even-voters': {
    verdict: 'warn',
    title: 'the number of voters is even',
    why: 'The extra voter adds no fault tolerance, and is one more member that can fail.',
    act: 'Add a member, or remove one.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'mixed-versions': {
    verdict: 'warn',
    title: 'members run different etcd versions',
    why: 'This is normal during an upgrade or a downgrade, but should not last for days: the cluster uses only the features of the oldest version, and has the bugs of every version.',
    act: 'Finish the upgrade or the downgrade.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'quotas-differ': {
    verdict: 'warn',
    title: 'members have different quotas',
    why: 'When the member with the smallest quota is full, the entire cluster rejects writes.',
    act: 'Set the same --quota-backend-bytes on all members.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'member-behind': {
    verdict: 'warn',
    title: 'a member is lagging behind the others',
    why: 'The member serves stale data for serializable reads, and rejects writes. If another member fails, the cluster has to wait for the lagging member.',
    act: "Run `etcd-warden doctor`: the leadership check shows whether the member's disk, network or CPU is too slow.",
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'clock-skew': {
    verdict: 'warn',
    title: 'host clocks are out of sync',
    why: 'Certificates and tokens can be rejected as not yet valid or expired, and timestamps in logs and backups are misleading.',
    act: 'Fix time synchronization on the host (chrony, systemd-timesyncd).',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'force-new-cluster-set': {
    verdict: 'warn',
    title: 'a member will start with --force-new-cluster',
    why: 'At every start with this flag, etcd removes all other members from its member list and continues alone. The other members then form a second cluster with different data, or lose their quorum.',
    act: 'Remove the flag, or the variable ETCD_FORCE_NEW_CLUSTER, before etcd restarts.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'any-daemon' },
  },
  'data-dir-changes': {
    verdict: 'warn',
    title: 'a member will use a different data directory after a restart',
    why: 'If that directory is empty or old, the member fails to start, or starts without its current data.',
    act: 'Correct the settings, or move the data while etcd is stopped.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'any-daemon' },
  },
  'data-dir-relative': {
    verdict: 'warn',
    title: "a member's data directory depends on its working directory",
    why: 'If etcd is started from another directory, it starts there without its data.',
    act: 'Start etcd with an absolute `--data-dir`.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'manifest-copy': {
    verdict: 'warn',
    title: 'two files define the etcd pod',
    why: 'The kubelet reads every file in its directory that is not hidden, such as `etcd.yaml.bak`. It may run the copy, so an edit of the manifest has no effect. `recover`, `member restart` and `member replace` refuse to stop such a pod.',
    act: 'Move the copy out of that directory.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'member-disk-low': {
    verdict: 'warn',
    title: "a member's disk has no room for the next WAL files",
    why: 'etcd exits if it cannot allocate a WAL file. Neither compaction nor defragmentation shrinks the WAL.',
    act: "Free up space on the disk, or enlarge it. If `member/wal` fills it, lower etcd's `--snapshot-count`. Never delete WAL files.",
    behavior: OF_MEMBER_DISK,
  },
  'member-disk-filling': {
    verdict: 'warn',
    advisory: true,
    title: "a member's disk is filling up",
    why: 'etcd exits when its disk is full. It keeps all WAL files since its last raft snapshot, whatever the size of the database.',
    act: "Free up space on the disk, or enlarge it. If `member/wal` fills it, lower etcd's `--snapshot-count`. Never delete WAL files.",
    behavior: OF_MEMBER_DISK,
  },
  'file-limit-near': {
    verdict: 'warn',
    title: 'a member is close to its limit of open files',
    why: 'At the limit, etcd accepts no new client connections.',
    act: 'Look for a client that leaks connections (`ss -tn` on the host of the member). Otherwise raise the limit (`LimitNOFILE=` of the unit, or of the container runtime), and restart etcd.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;

export const LEADERSHIP_FINDINGS = {
  'leader-changes': {
    verdict: 'bad',
    title: 'the leader keeps changing',
    why: 'Each leader election blocks all writes for a second or more, and requests fail.',
    act: 'Run `etcd-warden doctor`: it identifies the member at fault, and whether its disk, network or CPU is too slow.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['quorum'], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'leader-changed': {
    verdict: 'warn',
    title: 'the leader changed frequently',
    why: 'Each leader election blocks all writes for a second or more. The problem may recur.',
    act: 'Run `etcd-warden doctor --log FILE` on the etcd log to see when the elections happened.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['quorum'], standby: false, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'slow-disk': {
    verdict: 'warn',
    title: 'a disk is too slow for etcd',
    why: 'Writes wait for the disks of a majority of the members. If the leader stalls for half a second or more, the other members soon elect a new leader.',
    act: 'Move other workloads that write to this disk elsewhere, or give etcd a faster disk.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'starved-member': {
    verdict: 'warn',
    title: 'a member is starved of CPU',
    why: 'The member delays writes. When it is the leader, it sends heartbeats late, and the other members elect a new leader.',
    act: 'Check for a CPU limit on etcd, an overloaded host, swapping, or a hypervisor that pauses the VM.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'late-heartbeats': {
    verdict: 'warn',
    title: 'the leader sends heartbeats late',
    why: 'If heartbeats are a second late, the other members elect a new leader.',
    act: 'Check whether the leader is starved of CPU or has a slow disk.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
  'slow-peers': {
    verdict: 'warn',
    title: 'latency between members is high',
    why: 'Writes wait for responses from a majority of the members. With the default timeouts, late responses also trigger leader elections.',
    act: 'Check whether the network or a member is slow. If the latency is due to distance, raise `--heartbeat-interval` and `--election-timeout` on all members.',
    behavior: { scope: 'cluster', foundBy: 'doctor', needs: ['every-voter'], standby: false, notify: 'if-lasting', alert: 'active-daemon' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;

const TWO_CLUSTERS = 'Clients of the two clusters see different data, and what they write to the superseded one never reaches the other.';
const JOIN = actWithNote(
  'Save what was written to the superseded cluster, then run `etcd-warden recover --join HOST` on each of its members.',
  'If the recovery was undone or overruled, run `etcd-warden recover --undo` there instead. `etcd-warden doctor` prints the commands: docs/guides/recovery.md.',
);

export const RECOVERY_FINDINGS = {
  'cluster-superseded': {
    verdict: 'bad',
    urgent: true,
    title: 'this cluster is superseded by another',
    why: `A recovery has made a different cluster the one that counts. ${TWO_CLUSTERS}`,
    ...JOIN,
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'superseded-running': {
    verdict: 'bad',
    urgent: true,
    title: 'a superseded cluster runs beside this one',
    why: TWO_CLUSTERS,
    ...JOIN,
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'recovery-contested': {
    verdict: 'bad',
    urgent: true,
    title: 'a recovery is contested: two clusters have a claim',
    why: 'The old cluster kept its quorum during the recovery, or it was recovered twice. The recovery may have been the mistake, and clients may have written to both clusters.',
    ...actWithNote(
      'Compare the writes of both clusters, then run `etcd-warden accept-cluster` on the one to keep.',
      'If the old cluster certainly kept its quorum, nothing is pruned until then; otherwise, `hold` the backups to keep: docs/guides/recovery.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'cluster-disputed': {
    verdict: 'bad',
    urgent: true,
    title: 'two clusters run, and the one in use may be the wrong one',
    why: 'Hosts that start without their data form a new cluster. It can have a quorum and most of the endpoints, while a member without a quorum has the real data.',
    ...actWithNote(
      'Stop or replace no member until you know which cluster has the real data.',
      '`etcd-warden doctor` shows the evidence and the next steps: docs/guides/troubleshooting.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'fewer-voters': {
    verdict: 'warn',
    title: 'the cluster has fewer voters than before its restore',
    why: 'It tolerates fewer failures than it was built for.',
    ...actWithNote(
      'Add the missing members: docs/guides/recovery.md.',
      'If the smaller cluster is intended, run `etcd-warden accept-cluster --voters N`.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
