import type { Finding } from '../../doctor/types.ts';
import type { Condition } from '../../notify/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import { subjectsOf } from './conditions.ts';

type Labels = Readonly<Record<'cluster' | 'code' | 'verdict', string>>;
type Reported = Pick<Condition, 'cluster' | 'code' | 'subjects'>;

/** Exports the current findings as metrics. A series is removed when its problem is resolved, but not while it cannot be checked. */
export class FindingMetrics {
  readonly #metrics: Metrics;
  #exported = new Map<string, Labels>();
  #withShortfall: readonly string[] = [];
  #findings: ReadonlyMap<string, readonly Finding[]> = new Map();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  /** @param findings per cluster; an empty name stands for the daemon itself */
  update(findings: ReadonlyMap<string, readonly Finding[]>, isUnchecked: (problem: Reported) => boolean = () => false): void {
    this.#findings = new Map(
      Array.from(findings, ([cluster, found]) => [cluster, [...found, ...this.#unchecked(cluster, found, isUnchecked)]]),
    );
    const current = new Map<string, Labels>();
    for (const [cluster, clusterFindings] of this.#findings) {
      for (const { code } of clusterFindings) current.set(`${code} ${cluster}`, { cluster, code, verdict: FINDINGS[code].verdict });
    }
    for (const [key, labels] of this.#exported) if (!current.has(key)) this.#metrics.remove('etcd_warden_finding', labels);
    for (const labels of current.values()) this.#metrics.set('etcd_warden_finding', labels, 1);
    this.#exported = current;
    this.#exportShortfalls();
  }

  /** A backup with a shortfall is not retried, so one must fire the alert, as one failed run of a timer does. */
  #exportShortfalls(): void {
    const code = 'backup-failed';
    const clusters = [...this.#findings].filter(([, found]) => found.some(({ isShortfall }) => isShortfall)).map(([cluster]) => cluster);
    for (const cluster of this.#withShortfall) this.#metrics.remove('etcd_warden_run_failed', { cluster, code });
    for (const cluster of clusters) this.#metrics.set('etcd_warden_run_failed', { cluster, code }, 1);
    this.#withShortfall = clusters;
  }

  /** Returns the earlier findings that are only absent because they cannot be checked. */
  #unchecked(cluster: string, found: readonly Finding[], isUnchecked: (problem: Reported) => boolean): Finding[] {
    const absent = this.#findings.get(cluster)?.filter(({ code }) => !found.some((finding) => finding.code === code)) ?? [];
    return absent.filter((finding) => isUnchecked({ cluster, code: finding.code, subjects: subjectsOf([finding]) }));
  }
}
