import { defineCommand } from '../../command.ts';
import { HISTORY_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    'Lists all changes to a key that a backup still contains, oldest first. etcd does not record timestamps, so WHEN is the interval between two backups.\nID can also be a file, such as ./snapshot.db.',
  exitCodes: { 3: 'with --all: some backups could not be read', 10: 'there is no such key' },
  examples: [
    ['etcd-warden history latest /app/settings', 'changes in the newest backup'],
    ['etcd-warden history latest deployment/web -n shop --all', 'changes to a Kubernetes object'],
    ['etcd-warden history latest /app/settings --all --values', 'changes in all backups of this cluster, with the beginning of each value'],
  ],
  mainFlags: ['all', 'values', 'namespace', 'from', 'identity-file', 'cluster'],
  options: HISTORY_FLAGS,
  shows: ['identity-file'],
  run: async (invocation) => (await import('../../inspect/history.ts')).history(invocation),
});
