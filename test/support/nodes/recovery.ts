/** Runs `recover` on test nodes, and notes which writes a cluster has acknowledged. */
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { command } from '../../../src/util/quote.ts';
import { until } from '../processes.ts';
import type { Host } from './host.ts';
import type { Result, RunOptions } from './shell.ts';
import { typeInTerminal } from './tutorial.ts';

export interface RecoverOptions extends RunOptions {
  /** Runs another release. */
  readonly executable?: string;
  /** Kills the command at this crash point. */
  readonly crashAt?: string;
  /** With `ETCD_WARDEN_TRANSCRIPTS=DIRECTORY`, the output is appended to this file there, for the docs. */
  readonly transcript?: string;
}

/** Runs `etcd-warden`, whatever its exit code. `output` has standard error first, on one line, for assertions. */
export async function warden(host: Host, args: readonly string[], options: RecoverOptions = {}): Promise<Result & { output: string }> {
  const { executable = 'etcd-warden', crashAt, transcript, env, timeoutMs = 480_000 } = options;
  const crash = crashAt === undefined ? {} : { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: crashAt };
  const result = await host.attempt([executable, ...args], { env: { ...env, ...crash }, timeoutMs });
  saveTranscript(transcript, host, args, `${result.stderr}${result.stdout}[exit code ${result.code}]`);
  return { ...result, output: `${result.stderr}${result.stdout}`.replaceAll(/\s+/g, ' ') };
}

function saveTranscript(name: string | undefined, host: Host, args: readonly string[], output: string): void {
  const directory = process.env['ETCD_WARDEN_TRANSCRIPTS'];
  if (directory === undefined || name === undefined) return;
  mkdirSync(directory, { recursive: true });
  appendFileSync(join(directory, `${name}.txt`), `root@${host.name}# ${command('etcd-warden', ...args)}\n${output}\n\n`);
}

/** Like {@link recover} for exit code 0. While transcripts are saved, it runs in a terminal, so that they show the prompt. */
export async function recoverWithPrompt(host: Host, args: readonly string[], options: RecoverOptions): Promise<string> {
  if (process.env['ETCD_WARDEN_TRANSCRIPTS'] === undefined) return recover(host, args, options);
  const output = await typeInTerminal(host, command('etcd-warden', 'recover', ...args), options.env ?? {}, () => undefined);
  saveTranscript(options.transcript, host, ['recover', ...args], output);
  return output.replaceAll(/\s+/g, ' ');
}

/**
 * Runs `recover --yes`. An undo also gets `--no-bump`.
 * @returns its output
 * @throws Error with the output if the exit code is another
 */
export async function recover(host: Host, args: readonly string[], options: RecoverOptions & { code?: number } = {}): Promise<string> {
  const { code, stdout, stderr, output } = await warden(host, ['recover', ...consentTo(args), ...args], options);
  const expected = options.crashAt === undefined ? (options.code ?? 0) : 137;
  if (code === expected) return args.includes('--json') ? stdout : output;
  throw new Error(`recover ${args.join(' ')} on ${host.name} exited with ${code}, not ${expected}:\n${stderr}${stdout}`);
}

function consentTo(args: readonly string[]): string[] {
  return args.includes('--undo') ? ['--yes', '--no-bump'] : ['--yes'];
}

/** Waits until `recover` has passed its question on this host. An operator would wait for the `--join` commands. */
export function untilWaiting(host: Host): Promise<void> {
  const script = `grep -q '^  "state": "running"' /var/lib/etcd-warden-recover/*.json`;
  return until(() => host.succeeds(script), `recover did not start on ${host.name}`, { timeoutMs: 240_000, everyMs: 100 });
}

export interface Writer {
  /** Waits until this many more writes were acknowledged. */
  waitFor(count: number): Promise<void>;
  /** @returns the numbers of all acknowledged writes */
  stop(): Promise<string[]>;
}

/** @param write a command that makes write number `$number` */
export async function startWriter(host: Host, write: string): Promise<Writer> {
  const directory = (await host.sh('mktemp -d -p /var/tmp')).trim();
  const loop = `number=0; until [ -e stop ]; do number=$((number + 1)); ${write} && echo $number >>acknowledged; sleep 0.05; done; touch stopped`;
  await host.start(['bash', '-c', `cd ${directory}; touch acknowledged; ${loop}`], `${directory}/log`);
  const read = async (): Promise<string[]> =>
    (await host.sh(`cat ${directory}/acknowledged 2>/dev/null || true`)).split('\n').filter(Boolean);
  return {
    async waitFor(count) {
      const wanted = (await read()).length + count;
      await until(async () => (await read()).length >= wanted, 'the writes were not acknowledged', { timeoutMs: 120_000 });
    },
    async stop() {
      await host.sh(`touch ${directory}/stop; until [ -e ${directory}/stopped ]; do sleep 0.1; done`);
      return read();
    },
  };
}
