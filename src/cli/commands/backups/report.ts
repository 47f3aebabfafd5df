import { defineCommand } from '../../command.ts';
import { REPORT_FLAGS, VERDICT_LABELS } from '../../report/flags.ts';

export const definition = defineCommand({
  description:
    'Shows whether each cluster always had a recent backup: met, not met or unknown. The details follow: the slots of each schedule, each gap with its cause, the longest time without a backup in each store, and the verifications, drills, restores and recoveries. It reads the record of runs in the stores, which outlives the backups. docs/guides/report.md explains the output.',
  examples: [
    ['etcd-warden report --since 2026-01-01 --until 2026-04-01', 'the first quarter'],
    ['etcd-warden report --from s3://bucket/etcd --since 2026-01-01', 'on any host, without a configuration file'],
    ['etcd-warden report --since 1y --json', 'every run, for an auditor'],
  ],
  mainFlags: ['since', 'until', 'strict', 'from', 'cluster', 'json'],
  options: REPORT_FLAGS,
  // The record of one cluster can take 100 MiB. Under --strict, a cluster without backups would always fail.
  allClusters: (_, { strict }) => ({ load: 'heavy', output: 'overview', verdicts: VERDICT_LABELS, ...(strict && { needsBackups: true }) }),
  run: async (invocation) => (await import('../../report/report.ts')).report(invocation),
});
