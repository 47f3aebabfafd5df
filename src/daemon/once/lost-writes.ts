/** Tells lost data from a harmless change of the cluster, for the metrics of a run. A daemon learns that from its doctor runs. */
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { findWritesLeftBehind } from '../../doctor/backups/left-behind.ts';
import { storedSource } from '../../doctor/stored-backups.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeHealth } from '../../etcd/cluster/write-probe.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { MINUTE_MS } from '../../util/units.ts';
import type { RunProblems } from './run-problems.ts';

const COMPARISON_TIMEOUT_MS = 2 * MINUTE_MS;

/** Adds `writes-left-behind`. It sends no request while the cluster continues its backups, and never rejects. */
export async function withLostWrites(problems: RunProblems, cluster: ClusterConfig, context: JobContext): Promise<RunProblems> {
  const { findings, isUnchecked } = problems;
  const unchecked = { ...problems, isUnchecked: (code: string) => code === 'writes-left-behind' || isUnchecked(code) };
  if (!findings.includes('generation-unaccepted')) return isUnchecked('generation-unaccepted') ? unchecked : problems;
  try {
    const isLost = await withTimeout(COMPARISON_TIMEOUT_MS, context.signal, (signal) => hasLostWrites(cluster, { ...context, signal }));
    return isLost ? { ...problems, findings: [...findings, 'writes-left-behind'] } : problems;
  } catch (error) {
    context.logger.warn({ error: asError(error) }, 'cannot compare the cluster with its backups');
    return unchecked;
  }
}

async function hasLostWrites(cluster: ClusterConfig, context: JobContext): Promise<boolean> {
  const { signal, logger } = context;
  const access = accessOf(cluster);
  const stored = storedSource(cluster, context);
  try {
    const view = await probeHealth(access, { signal, logger, reads: true });
    const backups = await stored.read();
    if (backups === undefined) return false;
    const findings = await findWritesLeftBehind({ cluster, view, access, context }, backups, 'routine');
    return findings.length > 0;
  } finally {
    await stored.close();
  }
}
