import { actWithNote } from './remedy.ts';
import type { FindingText } from './types.ts';

/** The text of `no-quorum` if no member responds. The code stays, because alerts match on it. */
export const UNREACHED_TEXT = {
  title: 'cannot reach etcd from here',
  why: 'Backups and maintenance from this host have stopped. etcd may be down, or only the members at these endpoints.',
} satisfies Partial<FindingText>;

export const MEMBER_FINDINGS = {
  'no-quorum': {
    verdict: 'bad',
    unready: true,
    title: 'the cluster has no quorum',
    why: 'Without a majority of its members, etcd rejects writes.',
    ...actWithNote(
      'Start the stopped members.',
      'If a majority of the members is permanently lost, run `etcd-warden recover` on a surviving host. Without kubeadm or systemd, follow `etcd-warden restore --latest --plan`: docs/recovery.md.',
    ),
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
  },
  'corrupt-alarm': {
    verdict: 'bad',
    unready: true,
    title: 'the CORRUPT alarm is active',
    why: 'Members have different data, so etcd rejects writes and grants no leases.',
    act: 'Replace the corrupt member. `etcd-warden doctor` identifies the member and prints the command.',
  },
  'members-diverged': {
    verdict: 'bad',
    unready: true,
    title: 'members have diverged',
    why: 'They apply the same raft entries to different data, so a read depends on the member that serves it. etcd does not repair this.',
    ...actWithNote(
      'Run `etcd-warden doctor`: it names the member with the wrong data, if that is clear.',
      'Replace no member before that, because the majority may be the side that lost its data: docs/maintenance-reference.md.',
    ),
  },
  'writes-time-out': {
    verdict: 'bad',
    unready: true,
    title: 'reads work, but writes time out',
    why: 'Clients of the member cannot write or get leases, although its health check may pass.',
    ...actWithNote(
      "Check the member's log and disk, and its connection to the leader.",
      'If its WAL was deleted, replace the member. If it is the only member, take a backup and restore it: docs/troubleshooting.md.',
    ),
  },
  'no-spare-member': {
    verdict: 'bad',
    title: 'one more failure will cause a loss of quorum',
    why: 'Only as many members are healthy as quorum requires. If one of them fails or restarts, etcd rejects writes.',
    ...actWithNote('Start the missing member, or replace it: docs/replace.md.', 'Do not restart any other member until then.'),
  },
  'member-down': {
    verdict: 'warn',
    title: 'a member is down',
    why: 'The cluster is available, but tolerates fewer failures.',
    act: 'Start the member, or replace it: docs/replace.md.',
  },
  'member-unstarted': {
    verdict: 'warn',
    title: 'a member was added, but never started',
    why: "A voter counts toward quorum as soon as it is added, so it reduces the cluster's fault tolerance until it is running.",
    act: 'Start the member, or remove it.',
  },
  'foreign-member': {
    verdict: 'bad',
    title: "a different cluster responds at one of this cluster's addresses",
    why: 'Clients that use this address read stale or different data, and their writes never reach this cluster.',
    ...actWithNote('If the member was started as a new cluster by mistake, replace it: docs/replace.md.', 'Otherwise correct the address.'),
  },
  'peer-port-unreachable': {
    verdict: 'warn',
    title: 'the peer port of a member cannot be reached',
    why: 'Members replicate through this port, 2380 by default. A member that is cut off in both directions leaves the quorum, and one that only its peers cannot reach receives no snapshot. The data is not affected.',
    act: 'Open the peer port between all members. If the address of the member has changed, run `etcd-warden doctor` on its host.',
  },
  'peer-url-stale': {
    verdict: 'warn',
    title: 'the member list has an outdated peer URL',
    why: "Members connect to the URLs in the member list, which etcd's settings do not change. The member receives no snapshot, and two such members cannot reach each other.",
    act: 'Run `etcdctl member update ID --peer-urls=URL`, which needs a quorum, or give the host its old address back: docs/troubleshooting.md.',
  },
  'endpoint-silent': {
    verdict: 'warn',
    title: 'a configured endpoint is unreachable',
    why: 'No member advertises this address, and all members respond at other addresses. Clients that use it cannot reach etcd, and every probe of the cluster waits for it.',
    act: 'If it is a load balancer or a proxy, repair that. Otherwise correct or remove this address in `endpoints`.',
  },
  'removed-member': {
    verdict: 'warn',
    title: 'a removed member is still running',
    why: 'The member serves stale data and receives no writes.',
    act: 'Stop etcd on that member, and move its data directory aside.',
  },
  'learner-left': {
    verdict: 'warn',
    title: 'a learner was not promoted',
    why: 'A learner does not vote, so it adds no fault tolerance. etcd also allows only a few learners at a time.',
    act: 'Promote the learner with `etcd-warden member promote NAME`, or remove it.',
  },
  'even-voters': {
    verdict: 'warn',
    title: 'the number of voters is even',
    why: 'The extra voter adds no fault tolerance, and is one more member that can fail.',
    act: 'Add a member, or remove one.',
  },
  'mixed-versions': {
    verdict: 'warn',
    title: 'members run different etcd versions',
    why: 'This is normal during an upgrade, but should not last for days: the cluster uses only the features of the oldest version, and has the bugs of every version.',
    act: 'Finish the upgrade.',
  },
  'quotas-differ': {
    verdict: 'warn',
    title: 'members have different quotas',
    why: 'When the member with the smallest quota is full, the entire cluster rejects writes.',
    act: 'Set the same --quota-backend-bytes on all members.',
  },
  'member-behind': {
    verdict: 'warn',
    title: 'a member is lagging behind the others',
    why: 'The member serves stale data for serializable reads, and rejects writes. If another member fails, the cluster has to wait for the lagging member.',
    act: "Run `etcd-warden doctor`: the leadership check shows whether the member's disk, network or CPU is too slow.",
  },
  'clock-skew': {
    verdict: 'warn',
    title: 'host clocks are out of sync',
    why: 'Certificates and tokens can be rejected as not yet valid or expired, and timestamps in logs and backups are misleading.',
    act: 'Fix time synchronization on the host (chrony, systemd-timesyncd).',
  },
  'force-new-cluster-set': {
    verdict: 'warn',
    title: 'a member will start with --force-new-cluster',
    why: 'At every start with this flag, etcd removes all other members from its member list and continues alone. The other members then form a second cluster with different data, or lose their quorum.',
    act: 'Remove the flag, or the variable ETCD_FORCE_NEW_CLUSTER, before etcd restarts.',
  },
  'data-dir-changes': {
    verdict: 'warn',
    title: 'a member will use a different data directory after a restart',
    why: 'If that directory is empty or old, the member fails to start, or starts without its current data.',
    act: 'Correct the settings, or move the data while etcd is stopped.',
  },
  'member-disk-low': {
    verdict: 'warn',
    title: "a member's disk has no room for the next WAL files",
    why: 'etcd exits if it cannot allocate a WAL file. Neither compaction nor defragmentation shrinks the WAL.',
    act: "Free up space on the disk, or enlarge it. If `member/wal` fills it, lower etcd's `--snapshot-count`. Never delete WAL files.",
  },
  'member-disk-filling': {
    verdict: 'warn',
    advisory: true,
    title: "a member's disk is filling up",
    why: 'etcd exits when its disk is full. It keeps all WAL files since its last raft snapshot, whatever the size of the database.',
    act: "Free up space on the disk, or enlarge it. If `member/wal` fills it, lower etcd's `--snapshot-count`. Never delete WAL files.",
  },
  'file-limit-near': {
    verdict: 'warn',
    title: 'a member is close to its limit of open files',
    why: 'At the limit, etcd accepts no new client connections.',
    act: 'Look for a client that leaks connections (`ss -tn` on the host of the member). Otherwise raise the limit (`LimitNOFILE=` of the unit, or of the container runtime), and restart etcd.',
  },
} as const satisfies Readonly<Record<string, FindingText>>;
