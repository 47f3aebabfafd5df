/** Decides whether this daemon is active for a cluster or a standby. The daemons of a cluster use leader election through etcd. */
import { withOnlyConfirmedMembers } from '../../config/known-members.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import type { Coordination } from '../../etcd/coordination/coordination.ts';
import type { DaemonSettings } from '../../etcd/coordination/leased-key.ts';
import type { BeforeTakeover, Campaign, Leadership as Elected } from '../../etcd/coordination/leader-election.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';

/**
 * `leader`: this daemon was elected. `standby`: another daemon was elected and does the work. `alone`: no election is
 * possible, because coordination is disabled, quorum is lost or the NOSPACE alarm is active. Every daemon is then
 * active, because two backups are better than none.
 */
export type ElectionState =
  | { readonly role: 'leader' }
  | Extract<Elected, { readonly role: 'standby' }>
  | { readonly role: 'alone'; readonly reason: string };

/** `watcher`: only the backups of the cluster are known, so there is no election. */
export type LeadershipState = ElectionState | { readonly role: 'watcher' };

export function isActive(state: LeadershipState | undefined): boolean {
  return state !== undefined && state.role !== 'standby';
}

export interface Candidacy extends Pick<Campaign, 'yieldToStandby'> {
  /** Returns when a daemon last stored a scheduled backup, if etcd shows it. Never rejects. */
  readLastServedMs(signal: AbortSignal): Promise<number | undefined>;
  /** Leaves the election, so that a standby takes over. Never rejects. */
  resign(): Promise<void>;
}

export const NO_CANDIDACY: Candidacy = {
  yieldToStandby: () => undefined,
  readLastServedMs: () => Promise.resolve(undefined),
  resign: () => Promise.resolve(),
};

export type StartLeadership = (
  cluster: ClusterConfig,
  logger: Logger,
  /** Called with the initial state and on every change. */
  onChange: (state: ElectionState) => void,
  /** Calls `publish` with the current settings, and again after each reload. */
  followSettings?: (publish: (settings: DaemonSettings) => void) => void,
  beforeTakeover?: BeforeTakeover,
) => Candidacy;

/** Resigning writes to etcd. Without quorum that fails, but the lease expires anyway. */
const RESIGN_TIMEOUT_MS = 2_000;

export const startLeadership: StartLeadership = (cluster, logger, onChange, followSettings, beforeTakeover) => {
  if (!cluster.coordinate) {
    onChange({ role: 'alone', reason: 'coordination is off' });
    return NO_CANDIDACY;
  }
  let known = '';
  let stopped = false;
  let coordination: Coordination | undefined;
  let campaign: Campaign | undefined;

  function setState(elected: Elected): void {
    const state: ElectionState = elected.role === 'unknown' ? { role: 'alone', reason: elected.reason } : elected;
    // The reason for `alone` may differ from poll to poll. That is not a change.
    const key = state.role === 'standby' ? JSON.stringify(state) : state.role;
    if (stopped || key === known) return;
    known = key;
    onChange(state);
  }

  const opened = (async (): Promise<void> => {
    try {
      // The etcd client is the daemon's largest dependency, so it is loaded only for a coordinated cluster.
      const [{ openCoordination }, { accessOf }] = await Promise.all([
        import('../../etcd/coordination/coordination.ts'),
        import('../../etcd/client/access.ts'),
      ]);
      // A daemon that may not maintain must leave the election to one that may.
      const access = accessOf(withOnlyConfirmedMembers(cluster));
      coordination = openCoordination(access, { keyPrefix: cluster.keyPrefix, logger });
      if (stopped) return;
      campaign = coordination.campaign('daemon', beforeTakeover);
      campaign.onChange(setState);
      followSettings?.((settings) => campaign?.publish(settings));
    } catch (error) {
      setState({ role: 'unknown', reason: asError(error).message });
    }
  })();

  async function resign(): Promise<void> {
    stopped = true;
    await opened;
    const closed = coordination?.close().catch((error: unknown) => logger.debug({ error: asError(error) }, 'the daemon could not resign'));
    await orAbort(closed, abortAfter(RESIGN_TIMEOUT_MS)).catch(() => undefined);
  }

  async function readLastServedMs(signal: AbortSignal): Promise<number | undefined> {
    if (stopped) return undefined;
    return coordination?.readLastServedMs(signal).catch((error: unknown) => {
      logger.debug({ error: asError(error) }, 'cannot read the last served slot');
      return undefined;
    });
  }

  return { resign, readLastServedMs, yieldToStandby: () => campaign?.yieldToStandby() };
};
