import type { FindingRow } from './types.ts';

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
