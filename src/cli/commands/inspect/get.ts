import { defineCommand } from '../../command.ts';
import { GET_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    'Shows the value of a key in a backup, at any revision that the backup contains. For the running cluster, use `live` instead of an ID. ID can also be a file, such as ./snapshot.db.\nName Kubernetes objects as in kubectl: deployment/web, or deployment web. A key with exactly this name takes precedence. --yaml can print several objects: all of one kind, or all in a namespace. Secrets are masked.\nWith --put or --put-prefix, the command restores keys from the backup to the running cluster. It shows the changes and asks for confirmation first. It skips keys that had a lease or are modified concurrently, and deletes nothing. For deleted keys, use `undelete`: `latest` is refused if a missing key had a newer value. docs/guides/keys.md has the details.',
  exitCodes: {
    3: 'with --put: some keys were not written, or were skipped for their lease. With --yaml or --as-stored: some objects cannot be decrypted or decoded, and the rest was printed',
    10: 'there is no such key; the hint shows what is known about it',
  },
  examples: [
    ['etcd-warden get latest /app/settings --from /var/backups/etcd', 'the value in the newest backup'],
    ['etcd-warden get latest deployment/web -n shop --yaml', 'an object, as a manifest for kubectl apply --server-side'],
    ['etcd-warden get 2026-11-22T10:00 /app/settings --put', 'revert an overwritten key'],
    ['etcd-warden get latest /app/ --put-prefix --dry-run', 'show what restoring a prefix would change'],
    ['etcd-warden get 2026-11-22T10:00 /app/settings --revision 12345', 'an older value'],
    ['etcd-warden get latest /app/settings --at 2026-11-22T10:05:30Z', 'the value at this point in time (needs the change log)'],
    ['etcd-warden get live /app/settings', 'the value in the running cluster'],
    ['etcd-warden get 2026-11-22T10:00:00 configmap/app -n shop --yaml', 'an overwritten object, for kubectl replace -f -'],
    ['etcd-warden get latest -n shop --yaml --show-secrets', 'a whole namespace'],
    ['etcd-warden get ./snapshot.db /registry/configmaps/default/app --raw', 'the exact bytes, from a file'],
  ],
  mainFlags: ['put', 'put-prefix', 'dry-run', 'namespace', 'yaml', 'raw', 'at', 'from', 'identity-file'],
  options: GET_FLAGS,
  shows: ['identity-file', 'signing-trusted'],
  changesEtcd: (_, { put, putPrefix }) => put === true || putPrefix === true,
  run: async (invocation) => (await import('../../inspect/get.ts')).get(invocation),
});
