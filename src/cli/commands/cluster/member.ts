import { usageError } from '../../../errors.ts';
import { defineCommand, flagOf } from '../../command.ts';
import { MEMBER_FLAGS, type MemberInvocation } from '../../member/flags.ts';

const ACTIONS = ['list', 'add', 'remove', 'promote', 'replace', 'restart'];

/** Flags that apply only to some actions. Without this table, a misplaced flag would be silently ignored. */
const ACTIONS_BY_FLAG: Partial<Record<keyof MemberInvocation['options'], readonly string[]>> = {
  exitCode: ['list'],
  peerUrls: ['add', 'replace'],
  voter: ['add'],
  wait: ['add', 'promote'],
  startTimeout: ['add', 'replace', 'restart'],
  set: ['restart'],
  unit: ['replace', 'restart'],
  environmentFile: ['replace'],
  staticPod: ['replace', 'restart'],
  dataDir: ['replace'],
  walDir: ['replace'],
  platform: ['replace'],
  dataMoved: ['replace'],
  healthy: ['replace'],
  degraded: ['replace'],
};

export const definition = defineCommand({
  description:
    'Lists and changes the members of a cluster. ACTION is list, add, promote, remove, replace or restart.\nlist: shows all members, even without quorum.\nadd: adds a learner, prints its etcd settings, waits until it has caught up, promotes it, and compares the data of all members.\npromote: promotes a learner to a voter.\nremove: transfers leadership if necessary, asks for confirmation, and removes the member.\nreplace: rebuilds a broken member with data from the other members. It shows the diagnosis and the plan, and asks for confirmation first. The old data is moved aside, never deleted. With --data-dir and either --unit or --static-pod, it also stops and starts etcd on this host.\nrestart: restarts the unit or static pod of this host, and waits until the member has caught up. It needs no NAME, and asks for confirmation if the quorum depends on the member.\nNAME can also be an ID or an address. Safety rules protect the quorum: docs/guides/members.md explains them. After an interruption, rerun the same command.',
  exitCodes: {
    1: 'the member was not started or did not catch up in time',
    10: 'there is no such member',
    11: 'another process is working on the cluster',
    13: 'members have different data',
    14: 'refused by a safety rule, or rejected by etcd',
  },
  examples: [
    ['etcd-warden member list --endpoints https://10.0.0.1:2379', 'show the leader and any lagging members'],
    ['etcd-warden member add m4 --peer-urls https://10.0.0.4:2380', 'add a member'],
    [
      'etcd-warden member replace m3 --dry-run --endpoints https://10.0.0.1:2379',
      'show the diagnosis and each step; use the address of a healthy member',
    ],
    ['etcd-warden member restart --set quota-backend-bytes=8589934592', "change a setting of this host's member"],
    ['etcd-warden member remove m2 --dry-run', 'check every rule without changing anything'],
    ['etcd-warden member replace m3 --unit etcd.service --data-dir /var/lib/etcd', 'on the host of m3, with systemd'],
    [
      'etcd-warden member replace m3 --static-pod /etc/kubernetes/manifests/etcd.yaml --data-dir /var/lib/etcd',
      'on the host of m3, with kubeadm',
    ],
  ],
  mainFlags: ['dry-run', 'yes', 'peer-urls', 'set', 'unit', 'static-pod', 'data-dir', 'endpoints'],
  choices: ACTIONS,
  options: MEMBER_FLAGS,
  hasSideEffects: true,
  changesEtcd: ([action]) => action !== 'list',
  async run(invocation) {
    const { arguments: args, options } = invocation;
    const [action = '', name] = args;
    for (const [flag, actions] of Object.entries(ACTIONS_BY_FLAG)) {
      const given = flag === 'wait' ? options.wait === false : flag in options;
      if (given && !actions.includes(action))
        throw usageError(
          `--${flag === 'wait' ? 'no-wait' : flagOf(flag)} does not work with \`member ${action}\``,
          `use it with ${actions.map((each) => `\`member ${each}\``).join(' or ')}`,
        );
    }
    if (action === 'list' && name !== undefined) throw usageError('`member list` takes no name');
    if (action === 'restart') return (await import('../../member/restart.ts')).restart(invocation);
    if (action !== 'list' && (name === undefined || name === ''))
      throw usageError(
        `\`member ${action}\` needs the name of a member`,
        action === 'add' ? 'etcd-warden member add NAME --peer-urls URL' : '`etcd-warden member list` shows names and IDs',
      );
    if (action === 'replace') return (await import('../../member/replace.ts')).replace(invocation);
    const { change, list } = await import('../../member/change.ts');
    return action === 'list' ? list(invocation) : change(invocation);
  },
});
