export const ONCE_FLAGS = [
  ['--once', 'take a backup, do the other work that is due, and exit; for a timer or a CronJob'],
  ['--metrics-file <path>', "with --once: write the metrics of one cluster to this .prom file, for node_exporter's textfile collector"],
  ['--termination-message <path>', 'with --once: write the parts that failed to this file; Kubernetes shows /dev/termination-log'],
] as const;
