import type { FindingText } from './types.ts';

/** The causes that `doctor` finds on the host of a member. It also reports causes with the codes for etcd logs. */
export const HOST_FINDINGS = {
  'recovery-unfinished': {
    verdict: 'bad',
    title: 'a recovery on this host is unfinished',
    why: 'Until it ends, `recover` can keep etcd and its clients stopped, or etcd on a private port.',
    act: 'Run the same `etcd-warden recover` command again to continue, or `etcd-warden recover --undo` to take it back: docs/recovery.md.',
  },
} as const satisfies Readonly<Record<string, FindingText>>;
