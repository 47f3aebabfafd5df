import type { Invocation } from '../command.ts';
import { DRY_RUN, YES } from '../flags.ts';

export const MEMBER_FLAGS = [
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
] as const;
export type MemberInvocation = Invocation<typeof MEMBER_FLAGS>;
