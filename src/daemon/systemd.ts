/**
 * Reports to systemd through the `systemd-notify` command, because Node cannot send to datagram sockets. The message
 * then comes from a child process, so the unit needs NotifyAccess=all (see sd_notify(3)).
 */
import type { Logger } from '../telemetry/logger.ts';
import { runBinary } from '../util/run-binary.ts';
import { MAX_SLEEP_MS, type Clock } from './clock.ts';

export interface SystemdNotifier {
  readonly active: boolean;
  /** systemd restarts the daemon if it gets no WATCHDOG=1 for this long. */
  readonly watchdogMs: number | undefined;
  /** Sends assignments such as `READY=1`. Never rejects. */
  send(...assignments: readonly string[]): Promise<void>;
}

const NOTIFY_TIMEOUT_MS = 5_000;

export function systemdNotifier(environment: NodeJS.ProcessEnv, logger: Logger, command = 'systemd-notify'): SystemdNotifier {
  const { NOTIFY_SOCKET: socket = '', PATH } = environment;
  const active = socket !== '';
  let hasFailed = false;
  return {
    active,
    watchdogMs: active ? watchdogMs(environment) : undefined,
    async send(...assignments) {
      if (!active) return;
      const { error } = await runBinary(command, assignments, { timeoutMs: NOTIFY_TIMEOUT_MS, env: { PATH, NOTIFY_SOCKET: socket } });
      if (error === undefined || hasFailed) return;
      logger.warn({ error }, 'cannot notify systemd; check that systemd-notify is installed');
      hasFailed = true;
    },
  };
}

/** systemd requires the time at which the reload started. */
export function reloadingNow(): readonly string[] {
  return ['RELOADING=1', `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`];
}

/** `systemctl status` shows no more. */
const MAX_STATUS_LENGTH = 200;

/** Must be one line. */
export function statusLine(text: string): string {
  return `STATUS=${text.replace(/\s+/g, ' ').slice(0, MAX_STATUS_LENGTH)}`;
}

/** The refusal stays in the status until a reload succeeds. The status of many clusters is cut to leave room for it. */
export function withRefusedReload(text: string, refusal: string | undefined): string {
  if (refusal === undefined) return text;
  return `${text.slice(0, MAX_STATUS_LENGTH / 2)}; the last reload was refused: ${refusal}`;
}

export interface SystemdStatus {
  readonly isHealthy: boolean;
  readonly text: string;
  /** Whether the status will change soon, as during startup. */
  readonly isTransient: boolean;
}

/** How soon a transient status is checked again. */
const TRANSIENT_POLL_INTERVAL_MS = 1_000;
/**
 * Before version 246, systemd-notify does not wait for systemd, which drops a message whose sender has already exited.
 * A busy host loses several of 100 that way, so the watchdog must tolerate a long run of lost keep-alives.
 */
const KEEP_ALIVES_PER_TIMEOUT = 15;

/** Reports each new status, and notifies the watchdog while the daemon is healthy. */
export async function reportStatus(
  notifier: SystemdNotifier,
  clock: Clock,
  status: () => SystemdStatus,
  signal: AbortSignal,
): Promise<void> {
  if (!notifier.active) return;
  const intervalMs = Math.min((notifier.watchdogMs ?? Infinity) / KEEP_ALIVES_PER_TIMEOUT, MAX_SLEEP_MS);
  let reported = '';
  let lastKeepAliveMs = -Infinity;
  while (!signal.aborted) {
    const { isHealthy, text, isTransient } = status();
    // Each notification spawns a process.
    const sendsKeepAlive = isHealthy && notifier.watchdogMs !== undefined && clock.monotonicMs() - lastKeepAliveMs >= intervalMs / 2;
    if (sendsKeepAlive) lastKeepAliveMs = clock.monotonicMs();
    // Each message repeats the whole state, because systemd may have dropped the previous one.
    if (sendsKeepAlive) await notifier.send('READY=1', 'WATCHDOG=1', statusLine(text));
    else if (text !== reported) await notifier.send('READY=1', statusLine(text));
    reported = text;
    await clock.sleep(isTransient ? Math.min(TRANSIENT_POLL_INTERVAL_MS, intervalMs) : intervalMs, signal);
  }
}

function watchdogMs({ WATCHDOG_USEC, WATCHDOG_PID = '' }: NodeJS.ProcessEnv): number | undefined {
  const microseconds = Number(WATCHDOG_USEC ?? '');
  const isForUs = WATCHDOG_PID === '' || WATCHDOG_PID === String(process.pid);
  return isForUs && Number.isFinite(microseconds) && microseconds > 0 ? microseconds / 1000 : undefined;
}
