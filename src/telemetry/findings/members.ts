import { actWithNote } from './remedy.ts';
import type { FindingText } from './types.ts';

export const MEMBER_FINDINGS = {
  'no-quorum': {
    verdict: 'bad',
    unready: true,
    title: 'the cluster has no quorum',
    why: 'Without a majority of its members, etcd accepts no writes.',
    ...actWithNote('Start the stopped members.', 'If a majority is lost, restore the cluster: docs/restore.md.'),
  },
  'corrupt-alarm': {
    verdict: 'bad',
    unready: true,
    title: 'the CORRUPT alarm is armed',
    why: 'Members have different data, so etcd accepts no writes and grants no leases.',
    act: 'Replace the wrong member. `etcd-warden doctor` names it, and prints the command.',
  },
  'no-spare-member': {
    verdict: 'bad',
    title: 'one more failure stops the cluster',
    why: 'Just as many members work as a majority needs. If one of them fails or restarts, etcd accepts no writes.',
    ...actWithNote('Start the missing member, or replace it: docs/replace.md.', 'Restart no other member before.'),
  },
  'member-down': {
    verdict: 'warn',
    title: 'a member is down',
    why: 'The cluster works, but tolerates fewer failures.',
    act: 'Start the member, or replace it: docs/replace.md.',
  },
  'member-unstarted': {
    verdict: 'warn',
    title: 'a member was added, but never started',
    why: 'A voter counts for the majority from the moment of its addition, so it makes the cluster weaker until it runs.',
    act: 'Start the member, or remove it.',
  },
  'foreign-member': {
    verdict: 'bad',
    title: 'another cluster answers at an address of this one',
    why: 'Clients that use this address read old or other data, and their writes are lost for this cluster.',
    ...actWithNote('If the member was started as a new cluster by mistake, replace it: docs/replace.md.', 'Otherwise correct the address.'),
  },
  'endpoint-silent': {
    verdict: 'warn',
    title: 'nothing answers at a configured endpoint',
    why: 'No member advertises this address, and all members answer elsewhere. Each look at the cluster waits for it.',
    act: 'Correct or remove this address in `endpoints`.',
  },
  'removed-member': {
    verdict: 'warn',
    title: 'a removed member still runs',
    why: 'It answers with old data, and no write reaches it.',
    act: 'Stop its etcd, and move its data away.',
  },
  'learner-left': {
    verdict: 'warn',
    title: 'a learner was not promoted',
    why: 'A learner does not vote, so the cluster tolerates no more failures than without it. etcd also allows few learners at a time.',
    act: 'Promote the learner with `etcd-warden member promote NAME`, or remove it.',
  },
  'even-voters': {
    verdict: 'warn',
    title: 'the number of voters is even',
    why: 'The last voter adds no tolerance for failures, but one more member that can fail.',
    act: 'Add a member, or remove one.',
  },
  'mixed-versions': {
    verdict: 'warn',
    title: 'members run different versions of etcd',
    why: 'That is normal during an upgrade, not for days: the cluster uses only what the oldest release can do, and has the bugs of each.',
    act: 'Finish the upgrade.',
  },
  'quotas-differ': {
    verdict: 'warn',
    title: 'members have different quotas',
    why: 'When the member with the smallest quota is full, the whole cluster accepts no more writes.',
    act: 'Set the same --quota-backend-bytes on all members.',
  },
  'member-behind': {
    verdict: 'warn',
    title: 'a member is behind the others',
    why: 'It answers serializable reads with old data, and refuses writes. If another member fails, the cluster waits for it.',
    act: 'Run `etcd-warden doctor`: the check of the leadership tells whether its disk, its network or its CPU is too slow.',
  },
  'clock-skew': {
    verdict: 'warn',
    title: 'the clocks of the machines differ',
    why: 'Certificates and tokens can be refused as too new or too old, and the times in logs and backups mislead.',
    act: 'Repair the time synchronisation of the machine (chrony, systemd-timesyncd).',
  },
} as const satisfies Readonly<Record<string, FindingText>>;
