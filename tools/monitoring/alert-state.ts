/** Builds the queries with which a rule reads `ALERTS`. That is the only memory that lasts longer than the range of a query. */

/**
 * Selects the alerts of the previous evaluation. Prometheus 3 ignores a sample that is exactly five minutes old, so
 * without the offset it would find none at that evaluation interval.
 */
export function previousAlerts(matchers: string): string {
  return `ALERTS{${matchers}} offset 1s`;
}

export function wasFiring(name: string): string {
  return previousAlerts(`alertname="${name}",alertstate="firing"`);
}

/** Has a series for each group in which one of the alerts fired within the last hour. The hour covers a restart of Prometheus. */
export function firedLately(names: readonly string[], by: string): string {
  return `group by (${by}) (last_over_time(ALERTS{alertname=~"${names.join('|')}",alertstate="firing",job!=""}[1h]))`;
}
