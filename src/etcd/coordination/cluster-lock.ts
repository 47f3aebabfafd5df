/**
 * The cluster lock makes backups, proofs, maintenance and membership changes mutually exclusive. etcd cannot always
 * grant it. The table below defines what each operation does in that case.
 */
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { AGAIN, poll, type PollOptions } from '../../util/waiting.ts';
import { command } from '../../util/quote.ts';
import { LOG_MESSAGES, type Logger } from '../../telemetry/logger.ts';
import type { Coordination, Lock, LockResult } from './coordination.ts';
import { hex } from '../ids.ts';
import { ownKey } from '../kv/own-keys.ts';
import { isClusterMismatch } from './leased-key.ts';
import { OTHER_CLUSTER_HINT } from '../cluster/cluster-selection.ts';
import { SEPARATE_HINT } from '../cluster/separate-clusters.ts';

/**
 * `refuse` fails the operation, and `continue` proceeds without the lock. A backup must not fail because etcd cannot
 * grant the lock, `member replace` must work while members are broken, and `member restart` also raises a full quota.
 */
const POLICIES = {
  // Another process holds the lock. `outlive`: wait until the holder renews its lease, then refuse; the lease of a dead
  // process expires instead. `wait`: refuse after ten minutes.
  busy: {
    backup: 'outlive',
    proof: 'outlive',
    maintenance: 'refuse',
    memberChange: 'refuse',
    memberReplace: 'wait',
    memberRestart: 'wait',
  },
  // The key does not expire, and no process of ours holds it. An operator may have written it to keep the members up, so
  // the maintenance planner refuses every defragmentation that is not part of NOSPACE recovery.
  stuck: {
    backup: 'continue',
    proof: 'continue',
    maintenance: 'continue',
    memberChange: 'refuse',
    memberReplace: 'refuse',
    memberRestart: 'refuse',
  },
  // NOSPACE is active, so etcd grants no leases. `elected`: if there is an active daemon, only that daemon continues,
  // because it runs the NOSPACE recovery.
  noSpace: {
    backup: 'continue',
    proof: 'continue',
    maintenance: 'elected',
    memberChange: 'elected',
    memberReplace: 'elected',
    memberRestart: 'continue',
  },
  // CORRUPT is active, so etcd grants no leases. No daemon recovers from this alarm.
  corrupt: {
    backup: 'continue',
    proof: 'continue',
    maintenance: 'continue',
    memberChange: 'continue',
    memberReplace: 'continue',
    memberRestart: 'continue',
  },
  // Quorum is lost, the request timed out, or another error occurred.
  noResponse: {
    backup: 'continue',
    proof: 'continue',
    maintenance: 'refuse',
    memberChange: 'refuse',
    memberReplace: 'continue',
    memberRestart: 'continue',
  },
  noPermission: {
    backup: 'continue',
    proof: 'continue',
    maintenance: 'refuse',
    memberChange: 'refuse',
    memberReplace: 'refuse',
    memberRestart: 'continue',
  },
  // The endpoints belong to different clusters, or to a different cluster than before.
  otherCluster: {
    backup: 'refuse',
    proof: 'refuse',
    maintenance: 'refuse',
    memberChange: 'refuse',
    memberReplace: 'continue',
    memberRestart: 'continue',
  },
  // Another process acquired the lock during the operation. `stop`: abort the operation. `refuse`: `confirm` refuses the next step.
  lost: {
    backup: 'stop',
    proof: 'stop',
    maintenance: 'refuse',
    memberChange: 'refuse',
    memberReplace: 'continue',
    memberRestart: 'continue',
  },
} as const;

const LOCK_WAIT_TIMEOUT_MS = 10 * 60_000;
/** A waiter polls after a quarter of the time that it has waited, because a membership change holds the lock only briefly. */
const LOCK_POLL = { share: 0.25, minMs: 200, maxMs: 1_000 };

export interface ClusterLockOptions {
  readonly work: keyof (typeof POLICIES)['busy'];
  /** Shown to processes that wait for the lock, for example `backup of main`. */
  readonly purpose: string;
  readonly keyPrefix: string;
  readonly logger: Logger;
  readonly elected?: boolean;
  /** Must exceed three times the longest defragmentation pause, because a blocked leader renews no leases. */
  readonly ttlSeconds?: number;
  /**
   * An operator started this command, so it waits up to ten minutes for the lock. A daemon can start a backup at any
   * time, even right after the operator checked.
   */
  readonly manual?: boolean | undefined;
  /** The cluster rejects writes until this work is done, so it waits for the lock instead of leaving that to a later round. */
  readonly underNoSpace?: boolean;
  /** Receives the holder that this process is waiting for. */
  readonly progress?: JobContext['progress'];
}

export interface LockState {
  readonly state: 'held' | 'without' | 'stuck' | 'elsewhere' | 'unasked';
  readonly detail: string | undefined;
  readonly elected: boolean;
}

export class ClusterLock {
  readonly #coordination: Pick<Coordination, 'lock'> | undefined;
  readonly #options: ClusterLockOptions;
  readonly #stop = new AbortController();
  #lock: Lock | undefined;
  #takenBy: string | undefined;
  #waitedFor: string | undefined;
  #state: LockState;

  /** @param coordination undefined if coordination is disabled: every operation then continues without the lock */
  constructor(coordination: Pick<Coordination, 'lock'> | undefined, options: ClusterLockOptions) {
    this.#coordination = coordination;
    this.#options = options;
    const [state, detail] =
      coordination === undefined ? (['without', 'coordination between daemons is disabled'] as const) : (['unasked', undefined] as const);
    this.#state = { state, detail, elected: options.elected ?? false };
  }

  get state(): LockState {
    return this.#state;
  }

  /** The reason why the operation continues without the lock. */
  get missing(): string | undefined {
    const { state, detail } = this.#state;
    const isMissing = state === 'without' || state === 'stuck';
    return this.#coordination !== undefined && isMissing ? detail : undefined;
  }

  /** The last process that held the lock while this process waited. */
  get waitedFor(): string | undefined {
    return this.#waitedFor;
  }

  /** Aborts when the policy is `stop`. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /**
   * @param isMajorityDown the result of a concurrent probe. If true, the request is given up instead of timing out.
   * @throws WardenError `locked`, or the reason why etcd cannot grant the lock, if the policy is `refuse`
   */
  async acquire(signal: AbortSignal, isMajorityDown?: Promise<boolean>): Promise<void> {
    if (isMajorityDown === undefined) return this.#acquire(signal);
    const hopeless = new AbortController();
    void isMajorityDown.then((isDown) => isDown && hopeless.abort());
    try {
      await this.#acquire(AbortSignal.any([signal, hopeless.signal]));
    } catch (error) {
      const isGivenUp = hopeless.signal.aborted && !signal.aborted && (!(error instanceof WardenError) || error.code === 'interrupted');
      if (!isGivenUp) throw error;
      this.#continueWithout({ outcome: 'unavailable', code: 'no-quorum', reason: 'a majority of the voters is down' });
    }
  }

  async #acquire(signal: AbortSignal): Promise<void> {
    const coordination = this.#coordination;
    if (coordination === undefined) return;
    const { work, purpose, ttlSeconds, manual, underNoSpace, progress } = this.#options;
    // Later in the round, another process can only have got the lock because NOSPACE has cleared.
    const isUrgent = underNoSpace === true && this.#state.state === 'unasked';
    const policy = manual === true || isUrgent ? 'wait' : POLICIES.busy[work];
    const polling: PollOptions = {
      timeoutMs: LOCK_WAIT_TIMEOUT_MS,
      intervalMs: ({ elapsedMs }) => Math.min(Math.max(LOCK_POLL.minMs, elapsedMs() * LOCK_POLL.share), LOCK_POLL.maxMs),
      signal,
    };
    return poll(polling, async ({ isOverdue }) => {
      const result = await coordination.lock(purpose, signal, { ttlSeconds, outlive: policy === 'outlive' });
      if (result.outcome === 'held') return this.#hold(result.lock);
      if (result.outcome === 'unavailable') return this.#continueWithout(result);
      if (result.outcome === 'stuck') return this.#continueDespite(result);
      const { holder } = result;
      if (policy !== 'wait' || isOverdue()) throw this.#refuse(`another process holds the cluster lock: ${holder}`, holder);
      this.#waitedFor = holder;
      progress?.({ step: 'lock', message: `waiting for the cluster lock, held by ${holder}` });
      return AGAIN;
    });
  }

  /** Call this before each step that must not run twice. @throws WardenError as {@link acquire} */
  async confirm(signal: AbortSignal): Promise<void> {
    if (this.#coordination === undefined) return;
    if (this.#lock === undefined) return this.acquire(signal);
    const holder = this.#takenBy ?? (await this.#fetchOtherHolder(this.#lock, signal));
    if (holder !== undefined) throw this.#refuse(`the cluster lock was lost and is now held by ${holder}`, holder);
    if (!this.#lock.held) throw this.#refuse('the cluster lock was lost', undefined);
  }

  /**
   * The lock and the probe select their cluster independently. A member that comes up in between can change which
   * cluster has the majority.
   * @throws WardenError `cluster-ids-disagree` if the lock is in a different cluster
   */
  requireCluster(clusterId: bigint): void {
    const own = this.#lock?.clusterId;
    if (own === undefined || own === clusterId) return;
    throw new WardenError(
      'cluster-ids-disagree',
      `the lock was acquired in cluster ${hex(own)}, but a majority of the endpoints now belong to ${hex(clusterId)}`,
      { hint: OTHER_CLUSTER_HINT },
    );
  }

  async release(): Promise<void> {
    await this.#lock
      ?.release()
      .catch((error: unknown) =>
        this.#options.logger.warn({ error: asError(error) }, 'cannot release the cluster lock; it will expire with its lease'),
      );
  }

  #hold(lock: Lock): void {
    this.#lock = lock;
    this.#state = { ...this.#state, state: 'held', detail: undefined };
    lock.onLost((holder) => {
      this.#takenBy = holder;
      this.#options.logger.warn({ heldByOther: holder }, 'lost the cluster lock');
      // Losing the lock does not by itself justify aborting a snapshot.
      if (holder !== undefined && POLICIES.lost[this.#options.work] === 'stop')
        this.#stop.abort(
          new WardenError('locked', `the cluster lock was lost and is now held by ${holder}`, {
            hint: 'the other process continues; this process has not published anything',
          }),
        );
    });
  }

  #continueWithout({ code, reason, elected }: Extract<LockResult, { outcome: 'unavailable' }>): void {
    const policy = POLICIES[POLICY_BY_CODE[code] ?? 'noResponse'][this.#options.work];
    if (policy === 'refuse')
      throw new WardenError(code, `cannot acquire the cluster lock: ${reason}`, { hint: HINTS[code] ?? NO_COORDINATE_HINT });
    if (policy === 'elected') this.#yieldTo(elected);
    this.#noteMissing('without', code, reason);
  }

  #continueDespite({ reason, elected }: Extract<LockResult, { outcome: 'stuck' }>): void {
    const { work, keyPrefix, underNoSpace } = this.#options;
    const hint = stuckLockHint(keyPrefix);
    if (POLICIES.stuck[work] === 'refuse') {
      this.#state = { ...this.#state, state: 'elsewhere', detail: reason };
      throw new WardenError('locked', `cannot acquire the cluster lock: ${reason}`, { hint });
    }
    if (underNoSpace === true) this.#yieldTo(elected);
    this.#noteMissing('stuck', 'locked', `${reason}; ${hint}`);
  }

  /** Under NOSPACE, no lock keeps two processes apart. @throws WardenError `locked` if another daemon is active */
  #yieldTo(activeDaemon: string | undefined): void {
    if (activeDaemon === undefined || this.#state.elected) return;
    this.#state = { ...this.#state, state: 'elsewhere', detail: activeDaemon };
    throw new WardenError('locked', `etcd cannot grant the lock while NOSPACE is active, and another daemon is active: ${activeDaemon}`, {
      hint: 'that daemon runs the NOSPACE recovery, unless a rule or its configuration prevents it; check with `etcd-warden status`. To proceed from here anyway, add --no-coordinate',
    });
  }

  #noteMissing(state: 'without' | 'stuck', code: WardenError['code'], reason: string): void {
    if (this.#state.state !== state)
      this.#options.logger.warn({ reason, error: { code, message: reason } }, LOG_MESSAGES.continuingWithoutLock);
    this.#state = { ...this.#state, state, detail: reason };
  }

  /** The lock no longer protects anything once a majority of the endpoints belong to a different cluster. */
  async #fetchOtherHolder(lock: Lock, signal: AbortSignal): Promise<string | undefined> {
    try {
      return await lock.fetchOtherHolder(signal);
    } catch (error) {
      if (!isClusterMismatch(error)) throw error;
      throw this.#refuse(`the cluster lock was lost: ${error.message}`, error.message, error);
    }
  }

  #refuse(message: string, detail: string | undefined, cause?: Error): WardenError {
    this.#state = { ...this.#state, state: 'elsewhere', detail };
    return new WardenError('locked', message, {
      hint: 'wait until the lock is released; `etcd-warden status` shows details. The lock of a dead process expires with its lease',
      cause,
    });
  }
}

function stuckLockHint(keyPrefix: string): string {
  return `unless an operator has written it on purpose, remove it with \`${command('etcdctl', 'del', ownKey(keyPrefix, 'lock'))}\``;
}

const POLICY_BY_CODE: Partial<Record<WardenError['code'], 'noSpace' | 'corrupt' | 'noPermission' | 'otherCluster'>> = {
  'no-space': 'noSpace',
  corrupt: 'corrupt',
  'permission-denied': 'noPermission',
  'cluster-ids-disagree': 'otherCluster',
  'separate-clusters': 'otherCluster',
};

const NO_COORDINATE_HINT = 'nothing was changed. If no other process is operating on this cluster, add --no-coordinate';
const HINTS: Partial<Record<WardenError['code'], string>> = {
  // With --no-coordinate, etcd would deny the next call for the same reason.
  'permission-denied': 'use a user with the root role; the operation itself also needs that role',
  'cluster-ids-disagree': OTHER_CLUSTER_HINT,
  'separate-clusters': SEPARATE_HINT,
};

export async function withClusterLock<T>(
  coordination: Coordination | undefined,
  options: ClusterLockOptions,
  signal: AbortSignal,
  work: (lock: ClusterLock) => Promise<T>,
): Promise<T> {
  const lock = new ClusterLock(coordination, options);
  await lock.acquire(signal);
  try {
    return await work(lock);
  } finally {
    await lock.release();
  }
}
