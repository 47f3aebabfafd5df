import type { Invocation } from '../command.ts';
import { DRY_RUN, YES } from '../flags.ts';

export const MEMBER_FLAGS = [
  DRY_RUN,
  YES,
  ['--exit-code', 'with `list`: exit with code 1 if there is no quorum'],
  ['--start-timeout <time>', 'timeout for the member to start and catch up (default: 30m; with `replace` 1h)'],
  'With `add`:',
  ['--peer-urls <urls>', 'comma-separated peer URLs of the new member; also with `replace`, if the member was already removed'],
  ['--voter', 'add a voter instead of a learner; a single-member cluster is then unavailable until the new member runs'],
  ['--no-wait', 'do not wait until the member has caught up, and do not compare the data; also with `promote`'],
  'With `restart`:',
  ['--set <flag=value>', 'change this etcd setting first, or remove it if the value is empty; can be repeated', 'repeatable'],
  'With `restart` or `replace`:',
  ['--unit <unit>', 'systemd unit used to stop and start etcd on this host'],
  ['--static-pod <path>', 'static pod manifest used to stop and start etcd on this host'],
  'With `replace`:',
  ['--environment-file <path>', 'with --unit: environment file for the settings that the unit does not define yet'],
  ['--data-dir <path>', 'data directory on this host, which is moved to NAME.replaced-TIME'],
  ['--wal-dir <path>', 'WAL directory, if etcd runs with --wal-dir'],
  ['--platform <platform>', 'auto (default), systemd, kubeadm, rke2, k3s or plain; for rke2 and k3s, their own procedure is printed'],
  ['--data-moved', 'confirm that etcd on another host is stopped and its old data has been moved aside'],
  ['--healthy', 'replace the member even though it is healthy, for example to move to a new disk'],
  ['--degraded', 'continue even if another member is also broken, as long as quorum remains'],
] as const;
export type MemberInvocation = Invocation<typeof MEMBER_FLAGS>;
