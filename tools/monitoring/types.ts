import type { FindingCode } from '../../src/telemetry/findings/findings.ts';

/** An alert rule and its entry in the runbook (docs/reference/alerts.md). */
export type Alert = AlertRule & (FindingRunbook | CustomRunbook);

interface AlertRule {
  /** Never rename an alert, because operators route and silence alerts by name. */
  readonly name: string;
  readonly expr: string;
  /** How long `expr` must be true. Default: 0m. */
  readonly after?: string;
  /** When the alert fires, if its problem starts long before `expr` is true. Default: after `after`. */
  readonly delay?: string;
  readonly severity: 'critical' | 'warning';
  /** The summary may contain Prometheus templates. */
  readonly summary: string;
  /** The rule requires etcd to run with `--metrics=extensive`. */
  readonly extensive?: true;
  /** When the alert ends, if that is not simply with its problem. */
  readonly ends?: string;
}

/** The alert represents a finding: its rule uses that finding's text, and its entry links to it. */
interface FindingRunbook {
  readonly finding: FindingCode;
  /** What to check. If undefined, the entry in docs/reference/findings.md is the complete runbook. */
  readonly check?: string;
}

interface CustomRunbook {
  readonly check: string;
  readonly means: string;
  readonly act: string;
}

export interface AlertGroup {
  readonly name: string;
  readonly title: string;
  /** Markdown that precedes the entries in the runbook. */
  readonly introduction?: string;
  readonly alerts: readonly Alert[];
}
