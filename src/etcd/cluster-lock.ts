/**
 * The lock of a cluster: backups, proofs, maintenance and membership changes exclude each other.
 * etcd cannot always grant it. The table below says what each kind of work does then.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import { command } from '../quote.ts';
import { LOG_MESSAGES } from '../telemetry/log-messages.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Coordination, Lock, LockResult } from './coordination.ts';
import { hex } from './ids.ts';
import { fromOtherCluster } from './leased-key.ts';
import { OTHER_CLUSTER_HINT } from './majority.ts';
import { SEPARATE_HINT } from './one-etcd.ts';

/**
 * `refuse` ends the work with an error, `continue` goes on without the lock. No backup may fail for
 * want of a lock, and `member replace` must work beside broken members.
 */
const POLICIES = {
  // Another process holds the lock. `outlive`: wait until that process renews its lease, then
  // refuse; the lease of a dead process ends. `wait`: refuse after ten minutes.
  busy: { backup: 'outlive', proof: 'outlive', maintenance: 'refuse', memberChange: 'refuse', memberReplace: 'wait' },
  // NOSPACE is armed, so etcd grants no lease. `elected`: if a daemon is elected, only that daemon
  // continues, because it cures the cluster.
  noSpace: { backup: 'continue', proof: 'continue', maintenance: 'elected', memberChange: 'elected', memberReplace: 'elected' },
  // CORRUPT is armed, so etcd grants no lease. No daemon cures this alarm.
  corrupt: { backup: 'continue', proof: 'continue', maintenance: 'continue', memberChange: 'continue', memberReplace: 'continue' },
  // There is no quorum, no answer in time, or another failure.
  noAnswer: { backup: 'continue', proof: 'continue', maintenance: 'refuse', memberChange: 'refuse', memberReplace: 'continue' },
  noPermission: { backup: 'continue', proof: 'continue', maintenance: 'refuse', memberChange: 'refuse', memberReplace: 'refuse' },
  // The endpoints belong to different clusters, or to another cluster than before.
  otherCluster: { backup: 'refuse', proof: 'refuse', maintenance: 'refuse', memberChange: 'refuse', memberReplace: 'continue' },
  // Another process took the lock during the work. `stop`: abort the work. `refuse`: `confirm`
  // refuses the next step.
  lost: { backup: 'stop', proof: 'stop', maintenance: 'refuse', memberChange: 'refuse', memberReplace: 'continue' },
} as const;

const WAIT_MS = 10 * 60_000;
const POLL_MS = 2_000;

export interface ClusterLockOptions {
  readonly work: keyof (typeof POLICIES)['busy'];
  /** Shown to processes that wait for the lock, for example `backup of main`. */
  readonly purpose: string;
  readonly keyPrefix: string;
  readonly logger: Logger;
  readonly elected?: boolean;
  /** Must exceed three times the longest freeze, because a frozen leader renews no lease. */
  readonly ttlSeconds?: number;
  /**
   * A person runs this command, so it waits for ten minutes: a daemon can begin a backup at any moment, also
   * right after that person looked.
   */
  readonly byHand?: boolean | undefined;
  /** Told for which process this waits. */
  readonly progress?: JobContext['progress'];
}

/** For the planner of maintenance. */
export interface LockState {
  readonly state: 'held' | 'without' | 'elsewhere' | 'unasked';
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

  /**
   * @param coordination undefined = switched off in the configuration: every work continues without
   *   the lock
   */
  constructor(coordination: Pick<Coordination, 'lock'> | undefined, options: ClusterLockOptions) {
    this.#coordination = coordination;
    this.#options = options;
    const [state, detail] =
      coordination === undefined
        ? (['without', 'coordination between daemons is switched off'] as const)
        : (['unasked', undefined] as const);
    this.#state = { state, detail, elected: options.elected ?? false };
  }

  get state(): LockState {
    return this.#state;
  }

  /** Why the work continues without the lock. */
  get missing(): string | undefined {
    return this.#coordination !== undefined && this.#state.state === 'without' ? this.#state.detail : undefined;
  }

  /** The last process that had the lock while this one waited. */
  get waitedFor(): string | undefined {
    return this.#waitedFor;
  }

  /** Aborts where the table says `stop`. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** @throws WardenError `locked`, or why etcd does not grant the lock, where the table says `refuse` */
  async take(signal: AbortSignal): Promise<void> {
    if (this.#coordination === undefined) return;
    const { work, purpose, ttlSeconds, byHand, progress } = this.#options;
    const policy = byHand === true ? 'wait' : POLICIES.busy[work];
    const giveUpMs = performance.now() + WAIT_MS;
    for (;;) {
      const result = await this.#coordination.lock(purpose, signal, { ttlSeconds, outlive: policy === 'outlive' });
      if (result.outcome === 'held') return this.#hold(result.lock);
      if (result.outcome === 'unavailable') return this.#continueWithout(result);
      const { holder, stays } = result;
      if (policy !== 'wait' || stays === true || performance.now() > giveUpMs)
        throw this.#refuse(`another process holds the lock of this cluster: ${holder}`, holder);
      this.#waitedFor = holder;
      progress?.({ step: 'lock', message: `waiting for the lock of the cluster, which ${holder} holds` });
      await sleep(POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    }
  }

  /** Call this before each step that must not run twice. @throws WardenError as {@link take} */
  async confirm(signal: AbortSignal): Promise<void> {
    if (this.#coordination === undefined) return;
    if (this.#lock === undefined) return this.take(signal);
    const holder = this.#takenBy ?? (await this.#askHolder(this.#lock, signal));
    if (holder !== undefined) throw this.#refuse(`the lock of this cluster was lost and ${holder} holds it now`, holder);
    if (!this.#lock.held) throw this.#refuse('the lock of this cluster was lost', undefined);
  }

  /**
   * The lock and the members are looked for separately, and a member that comes in between can
   * change which cluster has the majority.
   * @throws WardenError `cluster-ids-disagree` when the lock is in another cluster
   */
  requireCluster(clusterId: bigint): void {
    const own = this.#lock?.clusterId;
    if (own === undefined || own === clusterId) return;
    throw new WardenError(
      'cluster-ids-disagree',
      `the lock was taken in cluster ${hex(own)}, but most endpoints now belong to ${hex(clusterId)}`,
      { hint: OTHER_CLUSTER_HINT },
    );
  }

  async release(): Promise<void> {
    await this.#lock
      ?.release()
      .catch((error: unknown) => this.#options.logger.warn({ err: asError(error) }, 'cannot release the lock; it ends with its lease'));
  }

  #hold(lock: Lock): void {
    this.#lock = lock;
    this.#state = { ...this.#state, state: 'held', detail: undefined };
    lock.onLost((holder) => {
      this.#takenBy = holder;
      this.#options.logger.warn({ heldByOther: holder }, 'lost the lock of the cluster');
      // A lost lock alone is no reason to cut a snapshot.
      if (holder !== undefined && POLICIES.lost[this.#options.work] === 'stop')
        this.#stop.abort(
          new WardenError('locked', `the lock of this cluster was lost and ${holder} holds it now`, {
            hint: 'the other process continues; this one has published nothing',
          }),
        );
    });
  }

  #continueWithout({ code, reason, elected }: Extract<LockResult, { outcome: 'unavailable' }>): void {
    const policy = POLICIES[EVENTS[code] ?? 'noAnswer'][this.#options.work];
    if (policy === 'refuse')
      throw new WardenError(code, `cannot take the lock of this cluster: ${reason}`, { hint: HINTS[code] ?? WITHOUT_HINT });
    if (policy === 'elected' && elected !== undefined && !this.#state.elected) {
      this.#state = { ...this.#state, state: 'elsewhere', detail: elected };
      throw new WardenError('locked', `etcd grants no lock while NOSPACE is armed, and another daemon is elected: ${elected}`, {
        hint: 'that daemon cures the cluster, unless a rule or its configuration forbids it: `etcd-warden status` tells. To act here meanwhile, add --no-coordinate',
      });
    }
    if (this.#state.state !== 'without')
      this.#options.logger.warn({ reason, error: { code, message: reason } }, LOG_MESSAGES.continuingWithoutLock);
    this.#state = { ...this.#state, state: 'without', detail: reason };
  }

  /** When most endpoints now belong to another cluster, the lock protects nothing any more. */
  async #askHolder(lock: Lock, signal: AbortSignal): Promise<string | undefined> {
    try {
      return await lock.heldByOther(signal);
    } catch (error) {
      if (!fromOtherCluster(error)) throw error;
      throw this.#refuse(`the lock of this cluster was lost: ${error.message}`, error.message, error);
    }
  }

  #refuse(message: string, detail: string | undefined, cause?: Error): WardenError {
    this.#state = { ...this.#state, state: 'elsewhere', detail };
    const key = `${this.#options.keyPrefix.replace(/\/+$/, '')}/lock`;
    return new WardenError('locked', message, {
      hint: `wait until it ends; \`etcd-warden status\` shows more. The lock of a dead process ends with its lease. Only a lock that a person wrote stays for ever; \`${command('etcdctl', 'del', key)}\` removes it`,
      cause,
    });
  }
}

const EVENTS: Partial<Record<WardenError['code'], 'noSpace' | 'corrupt' | 'noPermission' | 'otherCluster'>> = {
  'no-space': 'noSpace',
  corrupt: 'corrupt',
  'permission-denied': 'noPermission',
  'cluster-ids-disagree': 'otherCluster',
  'separate-clusters': 'otherCluster',
};

const WITHOUT_HINT = 'nothing was changed. If no other process works on this cluster, add --no-coordinate';
const HINTS: Partial<Record<WardenError['code'], string>> = {
  // Without coordination etcd would refuse the next call for the same reason.
  'permission-denied': 'use a user with the root role; the work itself needs that role too',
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
  await lock.take(signal);
  try {
    return await work(lock);
  } finally {
    await lock.release();
  }
}
