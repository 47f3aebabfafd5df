import { defineCommand } from '../../command.ts';
import { CHANGES_FLAGS } from '../../inspect/flags.ts';

export const definition = defineCommand({
  description:
    'Lists the change log, newest last, for all keys or for those that start with PREFIX. etcd does not record who changed a key.\nInstead of a prefix, you can name Kubernetes objects as in kubectl, with -n or -A.\nThe daemon records the change log with --changes-keep. Point-in-time recovery (`restore --at`) uses the same log.\nWith --summary, the command shows where writes come from: by prefix, and for Kubernetes by kind, namespace and probable writer. Without a change log, the summary is based on the live keys.',
  exitCodes: { 10: 'there is no change log' },
  examples: [
    ['etcd-warden changes --since 2h /app/', 'changes under /app/ in the last two hours'],
    ['etcd-warden changes --since 2026-11-22T10:00Z --values', 'include the beginning of each value'],
    ['etcd-warden changes --since 1d configmaps -n shop', 'Kubernetes objects; omit the kind for the whole namespace'],
    ['etcd-warden changes --summary --since 1h', 'find the heaviest writers'],
  ],
  mainFlags: ['since', 'values', 'summary', 'namespace', 'limit', 'from', 'cluster'],
  options: CHANGES_FLAGS,
  shows: ['identity-file'],
  findsLocalEtcd: (_, { summary }) => summary === true,
  run: async (invocation) => (await import('../../inspect/changes.ts')).changes(invocation),
});
