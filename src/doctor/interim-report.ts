/** Keeps the stores from withholding what `doctor` and `status` know about etcd. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import type { ClusterView } from '../etcd/types.ts';
import { withIdleTimeouts } from '../store/idle-timeout.ts';
import { probedAlarm } from './assessment/alarms.ts';
import { outageFinding } from './assessment/outage.ts';
import type { HostReport } from './host/examine.ts';
import { evaluateMembers } from './members/evaluate.ts';
import { respondingText } from './members/presence.ts';

/** A report that waits for a silent store has ended by then. */
const INTERIM_REPORT_MS = 22_000;

/**
 * Runs a report that gives up on silent stores. A store that keeps responding may take minutes, so the findings about
 * etcd are printed ahead of the result.
 */
export async function withReportDeadlines<T>(
  cluster: Pick<ClusterConfig, 'endpoints'>,
  { progress }: Pick<JobContext, 'progress'>,
  report: (interim: InterimReport) => Promise<T>,
): Promise<T> {
  const interim = new InterimReport(cluster, progress);
  const timer = setTimeout(() => interim.start(), INTERIM_REPORT_MS);
  try {
    return await withIdleTimeouts(() => report(interim));
  } finally {
    clearTimeout(timer);
  }
}

export class InterimReport {
  readonly #cluster: Pick<ClusterConfig, 'endpoints'>;
  readonly #progress: JobContext['progress'];
  #unprinted: readonly string[] = [];
  #hasStarted = false;

  constructor(cluster: Pick<ClusterConfig, 'endpoints'>, progress: JobContext['progress']) {
    this.#cluster = cluster;
    this.#progress = progress;
  }

  /** Passes the result through. */
  async addProbe(probing: Promise<ClusterView | Error>): Promise<ClusterView | Error> {
    const view = await probing;
    this.#add(view instanceof Error ? [outageFinding(this.#cluster, view).measured] : describeView(view));
    return view;
  }

  /** Passes the result through. */
  async addHost(examining: Promise<HostReport>): Promise<HostReport> {
    const host = await examining;
    this.#add(host.causes.map(({ measured }) => measured));
    return host;
  }

  /** Prints what is known, and from now on each addition. */
  start(): void {
    this.#hasStarted = true;
    for (const line of this.#unprinted) this.#progress({ step: 'interim', message: `etcd so far: ${line}`, finished: true });
    this.#unprinted = [];
  }

  #add(lines: readonly string[]): void {
    this.#unprinted = [...this.#unprinted, ...lines];
    if (this.#hasStarted) this.start();
  }
}

function describeView(view: ClusterView): string[] {
  const findings = [...evaluateMembers(view), ...probedAlarm('NOSPACE', view)];
  return [respondingText(view), ...findings.map(({ measured }) => measured)];
}
