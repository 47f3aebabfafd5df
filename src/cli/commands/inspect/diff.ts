import { defineCommand } from '../../command.ts';
import { DIFF_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    'Shows which keys were added (+), removed (-) or changed (~) between two backups. Either side can also be a snapshot file, or `live` for the running cluster.\nWith a namespace, or a Kubernetes kind instead of a prefix, the command also shows the changed fields of each object.',
  exitCodes: { 1: 'with --exit-code: there are differences' },
  examples: [
    ['etcd-warden diff 2026-11-21 latest /registry/deployments/', 'changes since yesterday'],
    ['etcd-warden diff latest latest --at 2026-11-22T10:05Z --at 2026-11-22T10:10Z', 'changes between two points in time'],
    ['etcd-warden diff 2026-11-21 live --summary', 'counts by kind and namespace'],
    ['etcd-warden diff latest live -n shop', 'changed fields of objects in a namespace'],
    ['etcd-warden diff latest live --values', 'changes since the newest backup, line by line'],
  ],
  mainFlags: ['values', 'summary', 'namespace', 'at', 'exit-code', 'from', 'identity-file'],
  options: DIFF_FLAGS,
  shows: ['identity-file'],
  run: async (invocation) => (await import('../../inspect/diff.ts')).diff(invocation),
});
