import { defineCommand } from '../../command.ts';
import { UNDELETE_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    "Brings back deleted keys, each with its last value. It searches etcd's own history, then the change log and the backups. It needs no store while etcd has the history.\nWith --prefix, it undoes the newest deletion of keys that had no lease and are still missing, and lists earlier deletions. It shows the keys and asks for confirmation first, and never overwrites a key.\nName Kubernetes objects as in kubectl: namespace/shop, or deployment/web -n shop. The command then prints the pipe to kubectl that restores them. docs/guides/keys.md has the details.",
  exitCodes: {
    3: 'some keys were not written, were skipped for their lease, or have no known value',
    10: 'no deleted key was found',
    14: 'refused, for example with --yes if the values may be stale',
  },
  examples: [
    ['etcd-warden undelete /app/settings', 'one key'],
    ['etcd-warden undelete /app/ --prefix', 'the newest deletion under a prefix'],
    ['etcd-warden undelete namespace/shop', 'a namespace with its objects'],
    ['etcd-warden undelete deployment/web -n shop', 'one object'],
    ['etcd-warden undelete /app/ --prefix --revision 48212', 'all deletions from this revision on'],
    ['etcd-warden undelete /app/ --prefix --since 30m --dry-run', 'show what would come back'],
  ],
  mainFlags: ['prefix', 'since', 'revision', 'namespace', 'dry-run', 'yes', 'endpoints', 'cluster'],
  options: UNDELETE_FLAGS,
  shows: ['identity-file', 'signing-trusted'],
  changesEtcd: () => true,
  run: async (invocation) => (await import('../../inspect/undelete/undelete.ts')).undelete(invocation),
});
