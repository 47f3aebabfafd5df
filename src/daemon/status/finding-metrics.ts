import type { Finding } from '../../doctor/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { withEarlierCode } from '../../telemetry/findings/split-codes.ts';
import type { Metrics } from '../../telemetry/metrics.ts';

type Labels = Readonly<Record<'cluster' | 'code' | 'verdict', string>>;

/** Exports the current findings as metrics. A series is removed when its problem is resolved. */
export class FindingMetrics {
  readonly #metrics: Metrics;
  #exported = new Map<string, Labels>();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  /** @param findings per cluster; an empty name stands for the daemon itself */
  update(findings: ReadonlyMap<string, readonly Finding[]>): void {
    const current = new Map<string, Labels>();
    for (const [cluster, clusterFindings] of findings) {
      const codes = clusterFindings.flatMap(({ code }) => withEarlierCode(code));
      for (const code of codes) current.set(`${code} ${cluster}`, { cluster, code, verdict: FINDINGS[code].verdict });
    }
    for (const [key, labels] of this.#exported) if (!current.has(key)) this.#metrics.remove('etcd_warden_finding', labels);
    for (const labels of current.values()) this.#metrics.set('etcd_warden_finding', labels, 1);
    this.#exported = current;
  }
}
