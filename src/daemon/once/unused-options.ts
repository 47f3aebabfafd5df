/** The options that only the daemon acts on. The Helm chart gets this list too, for `cronjob` mode. */
export const DAEMON_ONLY_OPTIONS = {
  global: ['http', 'api', 'watch', 'notify.after'],
  cluster: ['backup.jitter', 'backup.retries', 'backup.retryDelay', 'backup.catchUp', 'changes', 'doctor', 'drill'],
} as const;

/** @param paths the options that the user has set, such as `clusters.main.changes.keep` */
export function unusedOptionsOf(paths: readonly string[], clusters: readonly string[]): string[] {
  const ofClusters = clusters.flatMap((name) => DAEMON_ONLY_OPTIONS.cluster.map((option) => `clusters.${name}.${option}`));
  const unused = [...DAEMON_ONLY_OPTIONS.global, ...ofClusters];
  return paths.filter((path) => unused.some((option) => path === option || path.startsWith(`${option}.`)));
}
