import { defineCommand } from '../../command.ts';
import { KEYS_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    'Lists keys with their revision, version, size and lease. With --summary, it shows which prefixes use the most space. HISTORY is the space that the next compaction can free.\nInstead of a prefix, you can name a Kubernetes kind as in kubectl.\nID can also be a file, such as ./snapshot.db.',
  examples: [
    ['etcd-warden keys latest /registry/configmaps/ --from s3://bucket/prefix', 'reads only a small part of the backup'],
    ['etcd-warden keys latest /app/ --at 2026-11-22T10:05:30Z', 'the keys at this point in time (needs the change log)'],
    ['etcd-warden keys latest deployments -n shop', 'Kubernetes objects; omit the kind for the whole namespace'],
    ['etcd-warden keys ./snapshot.db --summary --depth 2', 'find out what fills the database'],
  ],
  mainFlags: ['summary', 'depth', 'namespace', 'limit', 'from', 'identity-file', 'cluster'],
  options: KEYS_FLAGS,
  shows: ['identity-file'],
  run: async (invocation) => (await import('../../inspect/keys.ts')).keys(invocation),
});
