/** The operator's terminals on the hosts of a journey, and the transcript of all of them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Host } from '../nodes/host.ts';
import type { Interruption } from './journey.ts';

const COMMAND_TIMEOUT_SECONDS = 420;
const PID_FILE = '/run/foreground.pid';

export interface Screen {
  readonly host: Host;
  readonly line: string;
  readonly code: number;
  readonly stdout: string;
  /** Standard output and standard error, as a terminal shows them. */
  readonly text: string;
}

export interface TypeOptions {
  readonly interruption?: Interruption | undefined;
  /** Receives all text so far, whenever there is more. */
  readonly onText?: (text: string) => void;
}

export class Terminals {
  readonly #env: Readonly<Record<string, string>>;
  readonly note: (entry: string) => void;

  /** @param env what the operator has exported in every shell */
  constructor(env: Readonly<Record<string, string>>, note: (entry: string) => void) {
    this.#env = env;
    this.note = note;
  }

  /** Runs a line whatever its exit code, and agrees to the question of `recover`. */
  async type(host: Host, line: string, { interruption, onText }: TypeOptions = {}): Promise<Screen> {
    const crash = interruption?.kind === 'kill' ? { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: interruption.crashPoint } : {};
    const confirmed = line.replace(/^etcd-warden recover\b/, line.includes(' --undo') ? '$& --yes --no-bump' : '$& --yes');
    const shell = ['timeout', `${COMMAND_TIMEOUT_SECONDS}`, 'bash', '-c', foregroundScript(interruption), 'bash', confirmed];
    const [file, ...args] = host.commandLine(shell, { ...this.#env, ...crash });
    const startedMs = performance.now();
    const child = spawn(file!, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    let [stdout, text] = ['', ''];
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (more: string) => {
        if (stream === child.stdout) stdout += more;
        text += more;
        onText?.(text);
      });
    const [code] = (await once(child, 'close')) as [number | null];
    const seconds = Math.round((performance.now() - startedMs) / 1_000);
    this.note(`${host.name}# ${line}\n${text}[exit code ${code} after ${seconds} s]`);
    return { host, line, code: code ?? 137, stdout, text };
  }

  /** Does nothing if the last command on this host has ended. */
  async pressCtrlC(host: Host): Promise<void> {
    await host.attempt(`kill -INT -- -"$(cat ${PID_FILE})"`);
  }
}

/** Runs `$1` in a process group of its own, to which a terminal would send SIGINT. */
function foregroundScript(interruption: Interruption | undefined): string {
  const start = `cd; set -m; bash -c "$1" & pid=$!; set +m; echo $pid >${PID_FILE}; exec >/dev/null 2>&1`;
  if (interruption?.kind !== 'ctrl-c') return `${start}; wait $pid`;
  return `${start}; until ${interruption.condition} || ! kill -0 $pid; do sleep 0.05; done; kill -INT -- -$pid; wait $pid`;
}
