/** Follows the starts and exits of one member. Several lines report one exit, and a restart loop repeats it. */
import type { LogEvent } from './events.ts';
import type { Fault } from './faults.ts';
import { quotable } from './values.ts';

/** An exit of etcd, or an error that keeps it from working. */
export interface Exit extends Pick<Fault, 'code' | 'cause' | 'text'> {
  /** What systemd reported last about this exit, such as the exit status. Empty if that is unknown, or is the text. */
  readonly verdict: string;
  /** False if the log only shows an error, or that etcd waits. */
  readonly hasExited: boolean;
  readonly times: number;
  readonly timeMs: number | undefined;
  /** `start`: a new process has started, and has neither failed nor succeeded yet. */
  readonly followedBy: 'nothing' | 'start' | 'success';
}

const STAGES: readonly Fault['stage'][] = ['error', 'fatal', 'panic', 'trace', 'kill', 'exit', 'result'];
/** An error that is older than this does not explain an exit. */
const SAME_EXIT_MS = 5_000;
const MAX_EARLIER_EXITS = 10;

export class Exits {
  #last: Exit | undefined;
  #stage: Fault['stage'] = 'error';
  /** Whether only systemd has reported the last exit, and without a reason. */
  #isUnexplained = false;
  #isStarting = false;
  /** Different exits before the last one, the oldest first. */
  readonly #earlier = new Map<string, Exit>();

  /** The last exit, with the number of earlier ones that are alike. */
  get last(): Exit | undefined {
    return this.#last && { ...this.#last, times: this.#last.times + (this.#earlier.get(keyOf(this.#last))?.times ?? 0) };
  }

  /** Whether the log has only systemd's word on the last exit, and no reason. */
  get isUnexplained(): boolean {
    return this.#isUnexplained;
  }

  /** Returns the different exits, the latest first. */
  list(): Exit[] {
    const { last } = this;
    const earlier = [...this.#earlier.values()].filter((exit) => last === undefined || keyOf(exit) !== keyOf(last));
    return [...(last === undefined ? [] : [last]), ...earlier.toReversed()];
  }

  start(): void {
    this.#isStarting = true;
    if (this.#last?.followedBy === 'nothing') this.#last = { ...this.#last, followedBy: 'start' };
  }

  /** Takes over what a process logged before it was known to be this member. */
  adopt(other: Exits): void {
    for (const exit of other.list().toReversed()) this.#add(exit);
  }

  take(event: LogEvent, timeMs: number | undefined): void {
    const last = this.#last;
    if (event.kind === 'fault') return this.#fail(event.fault, timeMs);
    if (event.kind === 'settings' && event.version) return this.start();
    if (event.kind === 'serving') this.#isStarting = false;
    if (last === undefined || !isOver(last, event, timeMs)) return;
    // These were states of a running process, and not exits.
    const wasState = !last.hasExited && (last.code === 'corrupt-alarm' || isWait(last));
    for (const [key, exit] of this.#earlier) this.#earlier.set(key, { ...exit, followedBy: 'success' });
    this.#last = wasState ? undefined : { ...last, followedBy: 'success' };
  }

  #fail(logged: Fault, timeMs: number | undefined): void {
    const last = this.#last;
    const code = logged.code === 'crashed' && this.#isStarting ? 'start-failed' : logged.code;
    const fault = { ...logged, code, text: quotable(logged.text) };
    if (last !== undefined && isRedundantProbe(fault, last)) return;
    if (last !== undefined && this.#isSameExit(last, fault, timeMs)) this.#amendExit(last, fault, timeMs);
    else this.#recordExit(fault, timeMs);
  }

  #recordExit(fault: Fault, timeMs: number | undefined): void {
    this.#add({
      code: fault.code,
      cause: fault.cause,
      text: fault.text || 'a panic',
      verdict: fault.verdict ?? '',
      hasExited: fault.stage !== 'error',
      times: 1,
      timeMs,
      followedBy: 'nothing',
    });
    this.#stage = fault.stage;
    this.#isUnexplained = isOnlyVerdict(fault);
  }

  /** Adds what a further line says about the last exit. */
  #amendExit(last: Exit, fault: Fault, timeMs: number | undefined): void {
    const exit = { ...last };
    if (this.#explainsBetter(fault, last)) {
      exit.code = fault.code;
      exit.cause = fault.cause;
      exit.text = fault.text || last.text;
      this.#isUnexplained = false;
    } else if (isOnlyVerdict(fault) && !fault.text.startsWith('Failed with result')) {
      exit.verdict = fault.text;
    }
    if (fault.verdict !== undefined) exit.verdict = fault.verdict;
    if (fault.stage !== 'error') exit.hasExited = true;
    // Prefer the time of etcd's own last line.
    exit.timeMs = isFromEtcd(fault) ? (timeMs ?? last.timeMs) : (last.timeMs ?? timeMs);
    this.#last = exit;
    if (isLaterStage(fault.stage, this.#stage)) this.#stage = fault.stage;
  }

  /** Whether a line gives a better reason than the exit has. */
  #explainsBetter(fault: Fault, last: Exit): boolean {
    if (hasKnownCause(fault)) {
      const revealsOutOfMemory = fault.code === 'out-of-memory' && last.code !== 'out-of-memory';
      return !hasKnownCause(last) || isFromEtcd(fault) || revealsOutOfMemory;
    }
    if (isOnlyVerdict(fault)) return false;
    if (this.#isUnexplained) return true;
    return isFromEtcd(fault) && !hasKnownCause(last);
  }

  #isSameExit(last: Exit, { stage, cause }: Fault, timeMs: number | undefined): boolean {
    if (last.followedBy !== 'nothing') return false;
    const isRecent = timeMs === undefined || last.timeMs === undefined || timeMs - last.timeMs <= SAME_EXIT_MS;
    if (this.#stage === 'error') return isRecent || (isWait(last) && (cause === last.cause || stage === 'kill' || stage === 'exit'));
    // The journal can put the last lines of a process after systemd's.
    if (this.#isUnexplained && isRecent && stage !== 'exit') return true;
    if (stage === 'kill') return isRecent;
    return stage === 'trace' || stage === 'result' || isLaterStage(stage, this.#stage);
  }

  #add(exit: Exit): void {
    const { last } = this;
    if (last !== undefined) {
      this.#earlier.delete(keyOf(last));
      this.#earlier.set(keyOf(last), last);
    }
    if (this.#earlier.size > MAX_EARLIER_EXITS) this.#earlier.delete(this.#earlier.keys().next().value!);
    this.#last = exit;
  }
}

/** k3s keeps testing an etcd that has already said why it failed. */
function isRedundantProbe(fault: Fault, last: Exit): boolean {
  return fault.cause === 'not-ready' && last.cause !== 'not-ready' && last.followedBy !== 'success';
}

/** Whether the text is only systemd's exit status or result. */
function isOnlyVerdict({ stage, verdict }: Fault): boolean {
  return (stage === 'exit' || stage === 'result') && verdict === undefined;
}

function isFromEtcd({ stage }: Fault): boolean {
  return stage === 'error' || stage === 'fatal';
}

export function hasKnownCause({ code, cause }: Pick<Fault, 'code' | 'cause'>): boolean {
  return cause !== undefined || (code !== 'crashed' && code !== 'start-failed');
}

function isLaterStage(stage: Fault['stage'], than: Fault['stage']): boolean {
  return STAGES.indexOf(stage) > STAGES.indexOf(than);
}

/** Exits are alike if they differ only in numbers, such as indexes and process IDs. */
function keyOf({ code, text }: Exit): string {
  return code === 'out-of-memory' ? code : `${code} ${text.replaceAll(/0x[\da-f]+|\d+/g, '')}`;
}

/** Whether the process keeps running, and waits. */
export function isWait({ cause }: Exit): boolean {
  return cause === 'data-locked' || cause === 'not-ready' || cause === 'not-a-member';
}

/** Whether the event shows that etcd has got past the fault. */
function isOver(exit: Exit, { kind }: LogEvent, timeMs: number | undefined): boolean {
  if (kind === 'serving') return true;
  if (kind === 'boot') return exit.cause === 'data-locked';
  // A member without a quorum never reports that it serves, and neither does one that only logs warnings.
  const isRunning = kind === 'campaign' || kind === 'no-leader' || kind === 'slow-request' || kind === 'late-heartbeat';
  const isNewProcess = exit.followedBy === 'start' || (timeMs ?? 0) - (exit.timeMs ?? Infinity) > SAME_EXIT_MS;
  const endsProcess = exit.code === 'start-failed' || exit.code === 'crashed' || exit.code === 'out-of-memory';
  return isRunning && isNewProcess && endsProcess && exit.cause !== 'not-ready' && exit.cause !== 'not-a-member';
}
