import { defineCommand } from '../../command.ts';
import { REPORT_FLAGS } from '../../report/flags.ts';

export const definition = defineCommand({
  description:
    'Shows whether backups ran as scheduled: the slots that were taken, partial, failed and missed, each gap with its cause, the longest time without a backup in each store, and the verifications and drills. It reads the record of runs in the stores, which outlives the backups. docs/report.md explains the output.',
  examples: [
    ['etcd-warden report --since 90d', 'the last quarter'],
    ['etcd-warden report --from s3://bucket/etcd --since 2026-01-01', 'on any host, without a configuration file'],
    ['etcd-warden report --since 1y --json', 'every run, for an auditor'],
  ],
  options: REPORT_FLAGS,
  allClusters: () => ({ load: 'light', output: 'each' }),
  run: async (invocation) => (await import('../../report/report.ts')).report(invocation),
});
