/**
 * Notifies each receiver of each problem: once when it starts, periodically while it lasts, and once when it is
 * resolved. There is no queue: after a failure, the next notification contains the current problems. A receiver
 * therefore gets one notification at a time, a slow receiver does not delay the others, and memory stays bounded.
 */
import type { Config, Receiver } from '../config/types.ts';
import { asError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import { backoffMs } from '../util/backoff.ts';
import { orUndefined } from '../util/fallback.ts';
import { ALERT_TTL_MS } from './payloads.ts';
import type { send } from './send.ts';
import type { Condition, Notice } from './types.ts';

export interface NotifierPorts {
  readonly clock: { now(): number; monotonicMs(): number };
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly send: typeof send;
  /** Aborted when the daemon stops. */
  readonly signal: AbortSignal;
}

/** Chat bots accept 20 messages per minute. */
const MIN_SEND_INTERVAL_MS = 10_000;
const FIRST_RETRY_MS = 30_000;
const MAX_RETRY_MS = 60 * 60_000;
/** Problems that often clear automatically must last this many times longer before they are reported. */
const TRANSIENT_DELAY_FACTOR = 60;

/** Times are monotonic, except `sinceMs`. */
interface Problem {
  condition: Condition;
  readonly sinceMs: number;
  readonly beganMs: number;
  endedMs: number | undefined;
  /** It cannot be checked now, so it is neither repeated nor resolved. */
  isMasked?: boolean;
}

interface ReceiverState {
  receiver: Receiver;
  /** The address and the secret at the time the configuration was loaded. */
  address: string | undefined;
  secret: string | undefined;
  /** When each problem was last sent to this receiver. */
  readonly sent: Map<string, number>;
  notBeforeMs: number;
  failures: number;
  busy: boolean;
}

export class Notifier {
  readonly #ports: NotifierPorts;
  #problems = new Map<string, Problem>();
  #receivers = new Map<string, ReceiverState>();
  #config: Config['notify'];

  constructor(config: Config['notify'], ports: NotifierPorts) {
    this.#ports = ports;
    this.#config = config;
    this.configure(config);
  }

  /**
   * After a reload, a receiver is not notified of the same problems again. A new address counts as a new receiver, and
   * a new secret resets the backoff, because it may fix the failures.
   */
  configure(config: Config['notify']): void {
    this.#config = config;
    const before = this.#receivers;
    this.#receivers = new Map();
    for (const receiver of config.receivers) {
      // If a secret cannot be read now, sending reports the error.
      const address = orUndefined(() => receiver.url.read());
      const secret = orUndefined(() => receiver.secret?.read());
      const known = before.get(receiver.kind);
      const state =
        known !== undefined && known.address === address
          ? known
          : { receiver, address, secret, sent: new Map(), notBeforeMs: -Infinity, failures: 0, busy: false };
      if (state.secret !== secret) Object.assign(state, { secret, notBeforeMs: -Infinity, failures: 0 });
      state.receiver = receiver;
      this.#receivers.set(receiver.kind, state);
      for (const outcome of ['ok', 'failed'])
        this.#ports.metrics.add('etcd_warden_messages_total', { receiver: receiver.kind, outcome }, 0);
    }
  }

  /** @param isActiveFor whether this daemon is active for a cluster. Problems of other clusters are dropped, not reported as resolved. */
  update(conditions: readonly Condition[], isActiveFor: (cluster: string) => boolean): void {
    const atMs = this.#ports.clock.monotonicMs();
    const isOurs = ({ cluster }: Condition): boolean => cluster === undefined || isActiveFor(cluster);
    const current = byKey(conditions.filter(isOurs));
    for (const [key, condition] of current) {
      const problem = this.#problems.get(key);
      if (problem === undefined) {
        this.#problems.set(key, { condition, sinceMs: this.#ports.clock.now(), beganMs: atMs, endedMs: undefined });
      } else {
        problem.condition = condition;
        problem.endedMs = undefined;
        problem.isMasked = false;
      }
    }
    const receivers = [...this.#receivers.values()];
    for (const [key, problem] of this.#problems) {
      if (current.has(key)) continue;
      problem.isMasked = isMasked(problem.condition, conditions);
      problem.endedMs = problem.isMasked ? undefined : (problem.endedMs ?? atMs);
      if (!isOurs(problem.condition)) for (const { sent } of receivers) sent.delete(key);
      if (!receivers.some(({ sent }) => sent.has(key))) this.#problems.delete(key);
    }
    // The conditions list causes before their symptoms, and a notification keeps that order.
    const ordered = [...current.keys()].map((key) => [key, this.#problems.get(key)!] as const);
    this.#problems = new Map([...ordered, ...this.#problems]);
    for (const state of receivers) if (!state.busy && atMs >= state.notBeforeMs) void this.#send(state, atMs);
  }

  #due({ receiver, sent }: ReceiverState, atMs: number): Map<string, Notice> {
    const { afterMs, repeatMs } = this.#config;
    const everyMs = receiver.kind === 'alertmanager' ? ALERT_TTL_MS / 3 : repeatMs;
    const due = new Map<string, Notice>();
    for (const [key, { condition, sinceMs, beganMs, endedMs, isMasked: isUnknown }] of this.#problems) {
      if (isUnknown === true) continue;
      const sentMs = sent.get(key);
      const resolved = endedMs !== undefined;
      const waitMs = condition.urgent === true ? 0 : condition.transient === true ? TRANSIENT_DELAY_FACTOR * afterMs : afterMs;
      const isDue = resolved
        ? sentMs !== undefined && atMs - endedMs >= afterMs
        : sentMs === undefined
          ? atMs - beganMs >= waitMs
          : atMs - sentMs >= everyMs;
      if (isDue) due.set(key, { ...condition, sinceMs, resolved });
    }
    return due;
  }

  async #send(state: ReceiverState, atMs: number): Promise<void> {
    const { clock, logger, metrics, send: deliver, signal } = this.#ports;
    const due = this.#due(state, atMs);
    if (due.size === 0 || signal.aborted) return;
    const { receiver, sent } = state;
    state.busy = true;
    try {
      await deliver(receiver, [...due.values()], clock.now(), signal);
      for (const [key, { resolved }] of due) {
        if (resolved) sent.delete(key);
        else sent.set(key, atMs);
      }
      state.failures = 0;
      state.notBeforeMs = clock.monotonicMs() + MIN_SEND_INTERVAL_MS;
      metrics.add('etcd_warden_messages_total', { receiver: receiver.kind, outcome: 'ok' });
    } catch (error) {
      if (signal.aborted) return;
      const inMs = backoffMs(state.failures + 1, { firstMs: FIRST_RETRY_MS, maxMs: MAX_RETRY_MS });
      state.failures += 1;
      state.notBeforeMs = clock.monotonicMs() + inMs;
      metrics.add('etcd_warden_messages_total', { receiver: receiver.kind, outcome: 'failed' });
      logger.warn({ receiver: receiver.kind, error: asError(error), inMs }, 'cannot send a notification; the daemon will retry');
    } finally {
      state.busy = false;
    }
  }
}

/** Whether a current condition keeps this problem from being checked. */
export function isMasked({ cluster, code }: Pick<Condition, 'cluster' | 'code'>, conditions: readonly Condition[]): boolean {
  return conditions.some((condition) => condition.cluster === cluster && condition.masks?.includes(code) === true);
}

/** Joins conditions with the same code, for example two missing stores of one cluster. */
export function byKey(conditions: readonly Condition[]): Map<string, Condition> {
  const all = new Map<string, Condition>();
  for (const condition of conditions) {
    const key = `${condition.cluster ?? ''}/${condition.code}`;
    const same = all.get(key);
    all.set(key, same === undefined ? condition : { ...same, text: `${same.text}; ${condition.text}` });
  }
  return all;
}
