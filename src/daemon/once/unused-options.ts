/** The options that only the daemon acts on. The Helm chart gets this list too, for `cronjob` mode. */
export const DAEMON_ONLY_OPTIONS = {
  global: ['http', 'api', 'watch', 'notify.after'],
  cluster: ['backup.jitter', 'backup.retries', 'backup.retryDelay', 'backup.catchUp', 'changes', 'doctor', 'drill'],
} as const;

/** `init` and the example file set these for daemon and timer alike. The `drill` command uses its settings without a daemon too. */
const HARMLESS_OPTION = /^http\.|^clusters\.[^.]+\.drill\.(?!schedule$)\w+$/;

/** @param paths the options that the user has set, such as `clusters.main.changes.keep` */
export function unusedOptionsOf(paths: readonly string[], clusters: readonly string[]): string[] {
  const ofClusters = clusters.flatMap((name) => DAEMON_ONLY_OPTIONS.cluster.map((option) => `clusters.${name}.${option}`));
  const unused = [...DAEMON_ONLY_OPTIONS.global, ...ofClusters];
  const isUnused = (path: string): boolean => unused.some((option) => path === option || path.startsWith(`${option}.`));
  return paths.filter((path) => isUnused(path) && !HARMLESS_OPTION.test(path));
}
