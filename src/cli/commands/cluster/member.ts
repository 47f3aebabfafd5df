import { usageError } from '../../../errors.ts';
import { DRY_RUN, ETCD_FLAGS, YES } from '../../flags.ts';
import type { CommandDefinition } from '../../command.ts';
import { flagOf } from '../../options.ts';

const ACTIONS = ['list', 'add', 'remove', 'promote', 'replace', 'restart'];

/** Flags that apply only to some actions. Without this table, a misplaced flag would be silently ignored. */
const ACTIONS_BY_FLAG: Readonly<Record<string, readonly string[]>> = {
  exitCode: ['list'],
  peerUrls: ['add', 'replace'],
  voter: ['add'],
  noWait: ['add', 'promote'],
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

export const definition: CommandDefinition = {
  description:
    'list: shows all members, even without quorum.\nadd: adds a learner, prints its etcd settings, waits until it has caught up, promotes it, and compares the data of all members.\npromote: promotes a learner to a voter.\nremove: transfers leadership if necessary, asks for confirmation, and removes the member.\nreplace: rebuilds a broken member with data from the other members. It shows the diagnosis and the plan, and asks for confirmation first. The old data is moved aside, never deleted. With --data-dir and either --unit or --static-pod, it also stops and starts etcd on this host.\nrestart: restarts the unit or static pod of this host, and waits until the member has caught up. It needs no NAME, and asks for confirmation if the quorum depends on the member.\nNAME can also be an ID or an address. Safety rules protect the quorum: docs/members.md explains them. After an interruption, rerun the same command.',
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
    ['etcd-warden member restart --set quota-backend-bytes=8589934592', "change a setting of this host's member"],
    ['etcd-warden member remove m2 --dry-run', 'check every rule without changing anything'],
    [
      'etcd-warden member replace m3 --dry-run --endpoints https://10.0.0.1:2379',
      'show the diagnosis and each step; use the address of a healthy member',
    ],
    ['etcd-warden member replace m3 --unit etcd.service --data-dir /var/lib/etcd', 'on the host of m3, with systemd'],
    [
      'etcd-warden member replace m3 --static-pod /etc/kubernetes/manifests/etcd.yaml --data-dir /var/lib/etcd',
      'on the host of m3, with kubeadm',
    ],
  ],
  choices: ACTIONS,
  options: [
    ['--peer-urls <urls>', 'comma-separated peer URLs of the new member; with `replace`, only if the member was already removed'],
    ['--voter', 'with `add`: add a voter instead of a learner; a single-member cluster is then unavailable until the new member runs'],
    ['--no-wait', 'do not wait until the member has caught up, and do not compare the data'],
    ['--start-timeout <time>', 'timeout for the member to start and catch up (default: 30m; with `replace` 1h)'],
    [
      '--set <flag=value>',
      'with `restart`: change this etcd setting first, or remove it if the value is empty; can be repeated',
      'repeatable',
    ],
    ['--unit <unit>', 'with `replace` or `restart`: systemd unit used to stop and start etcd on this host'],
    ['--environment-file <path>', 'with --unit: environment file for the settings that the unit does not define yet'],
    ['--static-pod <path>', 'with `replace` or `restart`: static pod manifest used to stop and start etcd on this host'],
    ['--data-dir <path>', 'with `replace`: data directory on this host, which is moved to NAME.replaced-TIME'],
    ['--wal-dir <path>', 'with `replace`: WAL directory, if etcd runs with --wal-dir'],
    [
      '--platform <platform>',
      'with `replace`: auto, systemd, kubeadm, rke2, k3s or plain; for rke2 and k3s, the command prints their own procedure (default: auto)',
    ],
    ['--data-moved', 'with `replace`: confirm that etcd on another host is stopped and its old data has been moved aside'],
    ['--healthy', 'with `replace`: replace the member even though it is healthy, for example to move to a new disk'],
    ['--degraded', 'with `replace`: continue even if another member is also broken, as long as quorum remains'],
    ['--exit-code', 'with `list`: exit with code 1 if there is no quorum'],
    DRY_RUN,
    YES,
  ],
  shows: [...ETCD_FLAGS, 'coordinate'],
  uses: ['etcd'],
  maintenanceFlags: true,
  changes: true,
  async run(invocation) {
    const { arguments: args, options } = invocation;
    const [action = '', name] = args;
    for (const [flag, actions] of Object.entries(ACTIONS_BY_FLAG)) {
      const given = flag === 'noWait' ? options['wait'] === false : options[flag] !== undefined;
      if (given && !actions.includes(action))
        throw usageError(
          `--${flagOf(flag)} does not work with \`member ${action}\``,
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
};
