/**
 * Notifies each receiver of each problem: once when it starts, periodically while it lasts, and once when it is
 * resolved. There is no queue: after a failure, the next notification contains the current problems. A receiver
 * therefore gets one notification at a time, a slow receiver does not delay the others, and memory stays bounded.
 * planner.ts has the rules. This class adds the daemon's delays, its role as a standby, and the delivery.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Config, Receiver } from '../config/types.ts';
import { asError } from '../errors.ts';
import { isWorseForm } from '../telemetry/findings/findings.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import { minimum, orUndefined } from '../util/values.ts';
import { backoffMs } from '../util/backoff.ts';
import { type fetchFiringAlerts, mayBeSentByOther, resolvesOtherHost } from './firing-alerts.ts';
import { ALERT_TTL_MS, type send } from './send.ts';
import { byKey, keyOf, planAction, planTakeover, type ProblemState, stateOfAbsent, worsens } from './planner.ts';
import { retryAfterOf, TransientFailure } from './post.ts';
import type { Condition, IsUnchecked, Notice, NoticeRecord, UnsentProblems } from './types.ts';

export interface NotifierPorts {
  readonly clock: { now(): number; monotonicMs(): number };
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly send: typeof send;
  readonly fetchFiringAlerts: typeof fetchFiringAlerts;
  readonly record?: NoticeRecord;
  readonly sender: string;
  readonly signal: AbortSignal;
}

/** What the daemon knows at one time. */
export interface Situation {
  readonly conditions: readonly Condition[];
  readonly isUnchecked: IsUnchecked;
  /** Other problems are dropped, not resolved, when their cluster passes to another daemon. */
  readonly isCheckedByStandby: (code: string) => boolean;
  readonly roles: ReadonlyMap<string, 'active' | 'standby'>;
}

/** Chat bots accept 20 messages per minute. */
const MIN_SEND_INTERVAL_MS = 10_000;
const FIRST_RETRY_MS = 30_000;
const MAX_RETRY_MS = 60 * 60_000;
/** With a longer backoff, alerts would expire although Alertmanager is reachable again. */
const MAX_ALERT_RETRY_MS = 60_000;
const ALERT_INTERVAL_MS = ALERT_TTL_MS / 3;
/** Alertmanager keeps no alerts across a restart, so it expects each resolution again for five minutes. */
const RESOLUTION_REPEAT_MS = 5 * 60_000;
const RESOLUTION_INTERVAL_MS = 60_000;
/** Problems that often clear automatically must last this many times longer before they are reported. */
const TRANSIENT_DELAY_FACTOR = 60;
/** After this many failures in a row, nothing waits for a receiver. The network of this host may be the cause. */
const MAX_AWAITED_FAILURES = 3;

/** Times are monotonic, except `sinceMs`. */
interface Problem {
  condition: Condition;
  readonly sinceMs: number;
  /** When the problem or a milder form of it began. */
  readonly beganMs: number;
  state: ProblemState;
  /** Set if it is gone. */
  endedMs: number | undefined;
  /** A receiver has got the problem, so it waits for no delay again. */
  isAnnounced: boolean;
}

interface ReceiverState {
  receiver: Receiver;
  /** The address and the secret at the time the configuration was loaded. */
  address: string | undefined;
  secret: string | undefined;
  readonly sent: Map<string, number>;
  /** For Alertmanager: the recent resolutions, with when each was first and last sent. */
  readonly resolutions: Map<string, { readonly notice: Notice; readonly firstMs: number; readonly lastMs: number }>;
  notBeforeMs: number;
  failures: number;
  busy: boolean;
}

export class Notifier {
  readonly #ports: NotifierPorts;
  #problems = new Map<string, Problem>();
  #receivers = new Map<string, ReceiverState>();
  #config: Config['notify'];
  #situation: Situation = { conditions: [], isUnchecked: () => false, isCheckedByStandby: () => false, roles: new Map() };
  /** When the daemon next looks for alerts that it has to take over, on the monotonic clock. */
  #takeOverMs = -Infinity;

  constructor(config: Config['notify'], ports: NotifierPorts) {
    this.#ports = ports;
    this.#config = config;
    this.configure(config);
  }

  /**
   * After a reload, a receiver is not notified of the same problems again. A new address or label makes a new receiver, and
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
      const isSame = known !== undefined && known.address === address && isDeepStrictEqual(known.receiver.labels, receiver.labels);
      const state = isSame
        ? known
        : { receiver, address, secret, sent: new Map(), resolutions: new Map(), notBeforeMs: -Infinity, failures: 0, busy: false };
      if (state.secret !== secret) Object.assign(state, { secret, notBeforeMs: -Infinity, failures: 0 });
      state.receiver = receiver;
      this.#receivers.set(receiver.kind, state);
      for (const outcome of ['ok', 'failed'])
        this.#ports.metrics.add('etcd_warden_messages_total', { receiver: receiver.kind, outcome }, 0);
    }
  }

  update(situation: Situation): void {
    const { clock } = this.#ports;
    const atMs = clock.monotonicMs();
    const isNewlyActive = [...situation.roles].some(([cluster, role]) => role === 'active' && !this.#isActiveFor(cluster));
    if (isNewlyActive) this.#takeOverMs = -Infinity;
    this.#situation = situation;

    const current = byKey(situation.conditions.filter((condition) => this.#isOurs(condition)));
    for (const [key, condition] of current) {
      const known = this.#problems.get(key) ?? { sinceMs: clock.now(), beganMs: this.#beginningOf(condition, atMs), isAnnounced: false };
      this.#problems.set(key, { ...known, condition, state: 'present', endedMs: undefined });
    }
    for (const [key, problem] of this.#problems) if (!current.has(key)) this.#noteAbsence(key, problem, atMs);
    // The conditions list causes before their symptoms, and a notification keeps that order.
    const ordered = [...current.keys()].map((key) => [key, this.#problems.get(key)!] as const);
    this.#problems = new Map([...ordered, ...this.#problems]);
    for (const state of this.#receivers.values()) if (!state.busy && atMs >= state.notBeforeMs) void this.#notify(state, atMs);
  }

  unsentOf(cluster: string): UnsentProblems {
    const awaited = [...this.#receivers.values()].filter(({ failures }) => failures < MAX_AWAITED_FAILURES);
    const current = this.#situation.conditions.filter((condition) => condition.cluster === cluster);
    const unsent = current.filter((condition) => awaited.some(({ sent }) => !sent.has(keyOf(condition))));
    if (unsent.length === 0) return 'none';
    return unsent.every(({ transient }) => transient === true) ? 'transient' : 'prompt';
  }

  #isActiveFor(cluster: string | undefined): boolean {
    return cluster === undefined || this.#situation.roles.get(cluster) === 'active';
  }

  /** A standby leaves new problems to the active daemon, but follows its own until they are resolved, if it can check them. */
  #isOurs(condition: Condition): boolean {
    if (this.#isActiveFor(condition.cluster)) return true;
    const isStandby = this.#situation.roles.has(condition.cluster ?? '');
    if (isStandby && condition.isFromStandby === true) return true;
    const canCheck = condition.isLocal === true || this.#situation.isCheckedByStandby(condition.code);
    const isAnnounced = this.#problems.get(keyOf(condition))?.isAnnounced === true;
    return isStandby && canCheck && (isAnnounced || this.#isMilderFormAnnounced(condition));
  }

  #milderFormsOf(condition: Condition): Problem[] {
    return [...this.#problems.values()].filter((problem) => worsens(condition, problem.condition));
  }

  #beginningOf(condition: Condition, atMs: number): number {
    return minimum([atMs, ...this.#milderFormsOf(condition).map(({ beganMs }) => beganMs)]);
  }

  #isMilderFormAnnounced(condition: Condition): boolean {
    return this.#milderFormsOf(condition).some(({ isAnnounced }) => isAnnounced);
  }

  /** Whether a receiver knows a milder form of the problem, from this process or an earlier one. */
  #isEscalation(condition: Condition): boolean {
    const recorded = this.#ports.record?.openCodesOf(condition.cluster) ?? [];
    return this.#isMilderFormAnnounced(condition) || recorded.some((milder) => isWorseForm(condition.code, milder));
  }

  #noteAbsence(key: string, problem: Problem, atMs: number): void {
    const { condition, sinceMs } = problem;
    const receivers = [...this.#receivers.values()];
    const isOurs = this.#isOurs(condition);
    // A problem that was checked and found gone stays gone.
    const isUnchecked = isOurs && problem.state !== 'gone' && this.#situation.isUnchecked({ ...condition, sinceMs });
    problem.state = isOurs ? stateOfAbsent(condition, isUnchecked, this.#situation.conditions) : 'gone';
    problem.endedMs = problem.state === 'gone' ? (problem.endedMs ?? atMs) : undefined;
    if (!isOurs) for (const { sent } of receivers) sent.delete(key);
    const isOpen = isUnchecked ? problem.isAnnounced : receivers.some(({ sent }) => sent.has(key));
    if (!isOpen && problem.state !== 'replaced') this.#problems.delete(key);
  }

  #isDelayed({ condition, state, beganMs, endedMs, isAnnounced }: Problem, { sent }: ReceiverState, atMs: number): boolean {
    const { afterMs } = this.#config;
    if (endedMs !== undefined) return atMs - endedMs < afterMs;
    // The receiver gets the worse form first.
    if (state === 'replaced') return !this.#situation.conditions.some((other) => worsens(other, condition) && sent.has(keyOf(other)));
    if (isAnnounced || condition.urgent === true || this.#isEscalation(condition)) return false;
    return atMs - beganMs < (condition.transient === true ? TRANSIENT_DELAY_FACTOR * afterMs : afterMs);
  }

  #dueNotices(to: ReceiverState, atMs: number): Notice[] {
    const receiver = to.receiver.kind;
    const repeatMs = receiver === 'alertmanager' ? ALERT_INTERVAL_MS : this.#config.repeatMs;
    return [...this.#problems.values()].flatMap((problem): Notice[] => {
      const { condition, state, sinceMs } = problem;
      const sentMs = to.sent.get(keyOf(condition));
      const sentAgoMs = sentMs === undefined ? undefined : atMs - sentMs;
      const action = planAction({ state, sentAgoMs, isDelayed: this.#isDelayed(problem, to, atMs), receiver, repeatMs });
      const isLeftToActiveDaemon = !this.#isActiveFor(condition.cluster) && condition.isLocal !== true;
      if (action === 'wait' || (action === 'fire' && isLeftToActiveDaemon)) return [];
      return [{ ...condition, sinceMs, isUnchecked: state === 'unchecked', resolved: action === 'resolve' }];
    });
  }

  /** A problem that this process has sent ends with its own text. */
  #recordedEndings({ receiver, sent }: ReceiverState): Notice[] {
    const endings = this.#ports.record?.endingsFor(receiver.kind) ?? [];
    return endings.filter((ending) => !sent.has(keyOf(ending)));
  }

  #repeatedResolutions({ resolutions }: ReceiverState, atMs: number): Notice[] {
    for (const [key, { firstMs }] of resolutions) {
      const problem = this.#problems.get(key);
      const hasReturned = problem?.state === 'present' || problem?.state === 'unchecked';
      if (hasReturned || atMs - firstMs > RESOLUTION_REPEAT_MS) resolutions.delete(key);
    }
    return [...resolutions.values()].filter(({ lastMs }) => atMs - lastMs >= RESOLUTION_INTERVAL_MS).map(({ notice }) => notice);
  }

  /** Never rejects. Without the list, the daemon still resends its own alerts, and asks again soon. */
  async #fetchFiring(receiver: Receiver): Promise<readonly Notice[] | undefined> {
    const { clock, logger, signal, fetchFiringAlerts: fetchAlerts } = this.#ports;
    return fetchAlerts(receiver, signal).catch((error: unknown) => {
      if (error instanceof TransientFailure) this.#takeOverMs = clock.monotonicMs() + MAX_ALERT_RETRY_MS;
      logger.debug({ error: asError(error) }, 'cannot read the alerts that fire in Alertmanager');
      return undefined;
    });
  }

  async #notify(state: ReceiverState, atMs: number): Promise<void> {
    const { clock, metrics, send: deliver, signal } = this.#ports;
    const { receiver } = state;
    if (signal.aborted) return;
    state.busy = true;
    try {
      const due = [...this.#dueNotices(state, atMs), ...this.#recordedEndings(state), ...this.#repeatedResolutions(state, atMs)];
      const notices = receiver.kind === 'alertmanager' ? await this.#alertsToSend(state, due, atMs) : due;
      if (notices.length > 0) {
        await deliver(receiver, notices, clock.now(), signal);
        state.failures = 0;
        state.notBeforeMs = clock.monotonicMs() + MIN_SEND_INTERVAL_MS;
        metrics.add('etcd_warden_messages_total', { receiver: receiver.kind, outcome: 'ok' });
      }
      for (const notice of due) this.#noteDelivery(notice, state, atMs);
    } catch (error) {
      if (!signal.aborted) this.#backOff(state, asError(error));
    } finally {
      state.busy = false;
    }
  }

  async #alertsToSend(state: ReceiverState, due: readonly Notice[], atMs: number): Promise<readonly Notice[]> {
    const alerts = await this.#withFiringAlerts(state, due, atMs);
    return alerts.map((alert) => ({ ...alert, sender: this.#ports.sender }));
  }

  async #withFiringAlerts(state: ReceiverState, due: readonly Notice[], atMs: number): Promise<readonly Notice[]> {
    const isTakeOverDue = atMs >= this.#takeOverMs;
    if (!isTakeOverDue && !due.some(({ resolved }) => resolved)) return due;
    this.#takeOverMs = atMs + ALERT_INTERVAL_MS;
    const firing = await this.#fetchFiring(state.receiver);
    const isNew = (alert: Notice): boolean => this.#isActiveFor(alert.cluster) && this.#problems.get(keyOf(alert))?.isAnnounced !== true;
    const takenOver = planTakeover(firing?.filter(isNew) ?? [], due, this.#situation.isUnchecked, this.#situation.conditions);
    return [...due.filter((notice) => !notice.resolved || this.#mayResolve(notice, state, firing)), ...takenOver];
  }

  /** Only the first resolution by the active daemon speaks for the whole cluster. */
  #mayResolve(notice: Notice, { resolutions }: ReceiverState, firing: readonly Notice[] | undefined): boolean {
    if (resolvesOtherHost(notice, firing ?? [])) return false;
    const speaksForCluster = this.#isActiveFor(notice.cluster) && !resolutions.has(keyOf(notice));
    return speaksForCluster || !mayBeSentByOther(notice, this.#ports.sender, firing);
  }

  #noteDelivery(notice: Notice, { receiver, sent, resolutions }: ReceiverState, atMs: number): void {
    const key = keyOf(notice);
    this.#ports.record?.noteDelivery(receiver.kind, notice);
    if (notice.resolved) {
      sent.delete(key);
      if (receiver.kind === 'alertmanager') resolutions.set(key, { notice, firstMs: resolutions.get(key)?.firstMs ?? atMs, lastMs: atMs });
      return;
    }
    sent.set(key, atMs);
    const problem = this.#problems.get(key);
    if (problem !== undefined) problem.isAnnounced = true;
  }

  #backOff(state: ReceiverState, error: Error): void {
    const { clock, logger, metrics } = this.#ports;
    const { kind } = state.receiver;
    const maxMs = kind === 'alertmanager' ? MAX_ALERT_RETRY_MS : MAX_RETRY_MS;
    state.failures += 1;
    const inMs = Math.min(maxMs, Math.max(retryAfterOf(error) ?? 0, backoffMs(state.failures, { firstMs: FIRST_RETRY_MS })));
    state.notBeforeMs = clock.monotonicMs() + inMs;
    if (kind === 'alertmanager') this.#takeOverMs = -Infinity;
    metrics.add('etcd_warden_messages_total', { receiver: kind, outcome: 'failed' });
    // The retries of one minute would fill the log, so a lasting failure is a warning about once an hour.
    const isLogged = maxMs === MAX_RETRY_MS || state.failures % (MAX_RETRY_MS / maxMs) === 1;
    const outlook = error instanceof TransientFailure ? 'the daemon will retry' : 'check the receiver with `etcd-warden notify test`';
    logger[isLogged ? 'warn' : 'debug']({ receiver: kind, error, inMs }, `cannot send a notification; ${outlook}`);
  }
}
