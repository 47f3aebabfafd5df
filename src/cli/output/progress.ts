/** Reports progress: on one live line in a terminal, and every ten seconds in a log file. */
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { ProgressEvent } from '../../context.ts';
import { listAwaitedStores } from '../../disk/awaited-stores.ts';
import { storesText } from '../../util/names.ts';
import type { Output } from './terminal.ts';
import { truncateTo, printable } from './text.ts';

const LIVE_INTERVAL_MS = 100;
/** Without new events, the live line is redrawn at this interval, so that its times advance. */
const LIVE_TICK_MS = 1000;
const LOG_INTERVAL_MS = 10_000;
/** A step without a byte count shows its duration only after this time. */
const LONG_STEP_MS = 2000;
/** The first bytes of a step often arrive with its first event, which would give an absurd rate. */
const RATE_AFTER_MS = 250;
/** Shown between two steps, so that the command does not appear to hang. */
const BETWEEN_STEPS: ProgressEvent = { step: 'next', message: 'still working' };

export interface ProgressLine {
  update(event: ProgressEvent): void;
  /** Prints a permanent line above the live line. */
  note(text: string): void;
  /**
   * Clears the live line until the next event.
   * @returns a function that shows the same step again, for example after a prompt
   */
  pause(): () => void;
  end(): void;
}

export function progressLine(output: Output, options: { readonly quiet: boolean }): ProgressLine {
  let latest: ProgressEvent | undefined;
  const startedAt = performance.now();
  let stepStart = 0;
  let updatedAt = 0;
  let shownAt = performance.now();
  let drawn = false;
  /** Step results that are printed only if the command turns out to take long. */
  const pendingResults: string[] = [];
  // A timer is needed, because stuck work reports no events.
  const timer = options.quiet ? undefined : setInterval(show, output.live ? LIVE_TICK_MS : LOG_INTERVAL_MS);
  timer?.unref();

  function show(): void {
    if (latest === undefined) return;
    shownAt = performance.now();
    const isStalled = shownAt - updatedAt >= LONG_STEP_MS;
    const awaited = isStalled ? listAwaitedStores(LONG_STEP_MS).map((name) => ({ name })) : [];
    // The store comes first, because a narrow terminal truncates the line.
    const cause = awaited.length === 0 ? '' : `waiting for ${storesText(awaited)}; `;
    const text = cause + describeProgress(latest, shownAt - stepStart);
    if (!output.live) {
      for (const result of pendingResults.splice(0)) output.err(result);
      output.err(text);
      return;
    }
    drawn = true;
    // The line is truncated, because a wrapped line cannot be replaced.
    output.rewrite(truncateTo(text, Math.max(10, output.errWidth - 1)));
  }

  function clear(): void {
    if (drawn) output.rewrite('');
    drawn = false;
  }

  function note(text: string): void {
    clear();
    output.err(text);
  }

  function pause(): () => void {
    const before = latest;
    latest = undefined;
    clear();
    return () => {
      stepStart = performance.now();
      latest ??= before;
    };
  }

  return {
    update(event) {
      if (options.quiet) return;
      updatedAt = performance.now();
      if (event.finished === true) {
        // In a log file, the final result of a short command is enough.
        pendingResults.push(printable(event.message ?? event.step));
        if (output.live || performance.now() - startedAt >= LOG_INTERVAL_MS) pendingResults.splice(0).forEach(note);
        latest = BETWEEN_STEPS;
        stepStart = performance.now();
        return;
      }
      const before = latest;
      latest = event;
      if (event.step !== before?.step || event.message !== before.message || event.subject !== before.subject)
        stepStart = performance.now();
      if (output.live && performance.now() - shownAt >= LIVE_INTERVAL_MS) show();
    },
    note,
    pause,
    end() {
      clearInterval(timer);
      pause();
    },
  };
}

/** Example: `streaming from m1: 1.20 GiB of 2.00 GiB, 310 MiB/s, 3.0s left`. */
export function describeProgress(event: ProgressEvent, elapsedMs: number): string {
  const { message, step, subject, bytes, totalBytes } = event;
  const what = printable(message ?? [step, subject].filter(Boolean).join(' '));
  if (bytes === undefined) return elapsedMs < LONG_STEP_MS ? what : `${what} (${formatDurationShort(elapsedMs)})`;
  const rate = elapsedMs >= RATE_AFTER_MS ? (bytes / elapsedMs) * 1000 : 0;
  const parts = [totalBytes === undefined ? formatBytes(bytes) : `${formatBytes(bytes)} of ${formatBytes(totalBytes)}`];
  if (rate > 0) parts.push(`${formatBytes(rate)}/s`);
  if (rate > 0 && totalBytes !== undefined && totalBytes > bytes)
    parts.push(`${formatDurationShort(Math.ceil((totalBytes - bytes) / rate) * 1000)} left`);
  return `${what}: ${parts.join(', ')}`;
}
