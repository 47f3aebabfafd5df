/** Runs commands as root in a set of namespaces, with a clean environment. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** The home directory of root on a test host. */
export const HOME = '/root';

const ENVIRONMENT = {
  PATH: '/usr/local/sbin:/usr/local/bin:/mnt/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME,
  LANG: 'C.UTF-8',
};

export interface RunOptions {
  readonly input?: string | Buffer | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /** The command is killed after this time. The default is five minutes. */
  readonly timeoutMs?: number;
}

export interface Result {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class Shell {
  /** The command that enters the namespaces. */
  readonly enter: readonly string[];

  constructor(enter: readonly string[]) {
    this.enter = enter;
  }

  /** Returns the command line that runs `args` here when the real host runs it. */
  commandLine(args: readonly string[], env: RunOptions['env'] = {}): string[] {
    const settings = Object.entries({ ...ENVIRONMENT, ...env }).map(([name, value]) => `${name}=${value}`);
    return [...this.enter, '/usr/bin/env', '-i', ...settings, ...args];
  }

  /**
   * Runs a command, or a bash script that stops at its first failure, and returns the result whatever the exit code.
   * Do not pipe long output into `grep -q`: it exits at the first match, and the writer's SIGPIPE fails the pipeline.
   */
  async attempt(command: string | readonly string[], { input, env, timeoutMs = 300_000 }: RunOptions = {}): Promise<Result> {
    const args = typeof command === 'string' ? ['bash', '-eo', 'pipefail', '-c', command] : command;
    // nsenter forwards no signals, so the deadline applies inside.
    const [file, ...rest] = this.commandLine(['timeout', '--verbose', '--kill-after=5', `${timeoutMs / 1000}`, ...args], env);
    const child = spawn(file!, rest, { env: ENVIRONMENT });
    let [stdout, stderr] = ['', ''];
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
    child.stdin.on('error', () => undefined).end(input);
    const [code] = (await once(child, 'close')) as [number | null];
    return { code: code ?? 137, stdout, stderr };
  }

  /**
   * Like `attempt`, but returns standard output.
   * @throws Error with the output if the exit code is not 0
   */
  async sh(command: string | readonly string[], options?: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(command, options);
    if (code === 0) return stdout;
    throw new Error(`${typeof command === 'string' ? command.trim() : command.join(' ')}\nexited with ${code}:\n${stderr}${stdout}`);
  }

  async succeeds(command: string | readonly string[], options?: RunOptions): Promise<boolean> {
    return (await this.attempt(command, options)).code === 0;
  }

  /** Starts a command in the background. It runs until its host or the network stops, and appends its output to `log`. */
  async start(args: readonly string[], log: string, env: RunOptions['env'] = {}): Promise<void> {
    await this.sh(['sh', '-c', 'log=$1; shift; setsid --fork "$@" >>"$log" 2>&1 </dev/null', 'sh', log, ...args], { env });
  }

  read(path: string): Promise<string> {
    return this.sh(['cat', path]);
  }

  /** Creates the parent directories too. */
  async write(path: string, content: string | Buffer, mode = '644'): Promise<void> {
    await this.sh(['sh', '-c', 'mkdir -p "${1%/*}" && cat >"$1" && chmod "$2" "$1"', 'sh', path, mode], { input: content });
  }
}
