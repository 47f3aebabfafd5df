/** Pastes a command into an interactive bash in a terminal, where history expansion and completion are on. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import type { Shell } from './nodes/shell.ts';

const PROMPT = 'ready>';
const STARTED = 'started>';
const TIMEOUT_SECONDS = 480;

export interface PasteOptions {
  /** A terminal with bracketed paste delivers all lines at once. Without it, they arrive as if they were typed. */
  readonly isBracketed?: boolean;
  /** A test node. The default is this host. */
  readonly host?: Shell;
  readonly env?: Readonly<Record<string, string>>;
}

/** @throws Error if the command has closed the shell */
export async function paste(
  command: string,
  { isBracketed = false, host, env }: PasteOptions = {},
): Promise<{ code: number; output: string }> {
  const bash = `stty cols 200; PS1='${PROMPT}' PS0='${STARTED}' HISTFILE= exec bash --norc -i`;
  const terminal = ['timeout', `${TIMEOUT_SECONDS}`, 'script', '--quiet', '--command', bash, '/dev/null'];
  const variables = { ...env, TERM: 'xterm', SHELL: '/bin/sh', INPUTRC: '/dev/null' };
  const [file, ...args] = host?.commandLine(terminal, variables) ?? terminal;
  const child = spawn(file!, args, { env: { ...process.env, ...variables } });
  const text = `${command}; echo "code=$?"; exit`.replaceAll('\n', '\r');
  let screen = '';
  child.stdout.setEncoding('utf8').on('data', (more: string) => {
    const wasReady = screen.includes(PROMPT);
    screen += more;
    if (!wasReady && screen.includes(PROMPT)) child.stdin.write(isBracketed ? `\u001b[200~${text}\u001b[201~\r` : `${text}\r`);
  });
  await once(child, 'close');

  const shown = stripVTControlCharacters(screen).replaceAll('\r', '');
  const [, output, code] = new RegExp(`${STARTED}([^]*)code=(\\d+)`).exec(shown) ?? [];
  if (output === undefined) throw new Error(`the shell has not survived the command:\n${shown}`);
  return { code: Number(code), output };
}
