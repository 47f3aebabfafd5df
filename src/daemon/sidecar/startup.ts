/** What the daemon does first when it runs in an etcd pod. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import { isClusterOfPod, type SidecarPod } from '../../platform/sidecar.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { type BootstrapState, tryBootstrap } from './bootstrap.ts';

export interface StartupContext {
  readonly config: Config;
  /** Returns the current configuration, because the credentials of a store may arrive after the pod has started. */
  readonly reload: () => Promise<Config>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const POLL_MS = 1_000;
const BLOCKED_POLL_MS = 5_000;
/** How long the schedules wait for etcd. After that, the daemon must start, so that it can report the outage. */
const RESTART_TIMEOUT_MS = 60_000;
/** A new cluster also waits for volumes, images and the kubelet's restart backoff. */
const FIRST_START_TIMEOUT_MS = 5 * 60_000;

/**
 * Resolves when the schedules may start, and never rejects. Without quorum there is no leader election, so daemons that
 * start together with their etcd would all take a backup. The bootstrap continues in the background.
 */
export async function startSidecar(pod: SidecarPod, context: StartupContext): Promise<void> {
  const { config, logger, signal } = context;
  const startedMs = performance.now();
  const status: { state: BootstrapState | undefined } = { state: undefined };
  const background = bootstrap(pod, context, (state) => (status.state = state));
  background.catch((error: unknown) => signal.aborted || logger.warn({ error: asError(error) }, 'cannot check the etcd volume'));
  const [cluster] = clustersOf(pod, config);
  if (cluster === undefined) return;
  while (!signal.aborted && status.state?.kind !== 'blocked') {
    const isNew = status.state?.kind === 'created' || status.state?.kind === 'waiting';
    if (performance.now() - startedMs > (isNew ? FIRST_START_TIMEOUT_MS : RESTART_TIMEOUT_MS)) return;
    const view = await withTimeout(10_000, signal, (inner) => probeCluster(accessOf(cluster), { signal: inner, reads: true })).catch(
      () => undefined,
    );
    // The first backup would warn about a member that is still starting.
    const isYoung = status.state?.kind === 'created';
    if (view?.quorum === true && (!isYoung || view.members.every(isHealthy))) return;
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
}

/** If no endpoint names a pod, any of the clusters may be this etcd. */
function clustersOf(pod: SidecarPod, config: Config): ClusterConfig[] {
  const all = Object.values(config.clusters);
  const own = all.filter((cluster) => isClusterOfPod(cluster, pod));
  return own.length > 0 ? own : all;
}

async function bootstrap(pod: SidecarPod, context: StartupContext, onState: (state: BootstrapState) => void): Promise<void> {
  const { logger, signal } = context;
  let { config } = context;
  let logged = '';
  for (;;) {
    const state = await tryBootstrap(pod, { config, clusters: clustersOf(pod, config), logger, signal }).catch(
      (error: unknown): BootstrapState => ({ kind: 'blocked', reason: asError(error).message }),
    );
    signal.throwIfAborted();
    onState(state);
    if (!('reason' in state)) {
      if (state.kind === 'created') logger.info({}, 'this member is part of a new cluster; etcd starts when the kubelet next restarts it');
      return;
    }
    const { kind, reason, hint } = state;
    if (reason !== logged) logger[kind === 'blocked' ? 'error' : 'info']({ reason, hint }, 'etcd does not start, because it has no data');
    logged = reason;
    await sleep(kind === 'blocked' ? BLOCKED_POLL_MS : POLL_MS, undefined, { signal });
    if (kind === 'blocked') config = await context.reload().catch(() => config);
  }
}
