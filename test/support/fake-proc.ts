import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface FakeProcess {
  readonly argv: readonly string[];
  /** Omit this to simulate an environment that only another user can read. */
  readonly environment?: readonly string[];
  /** The files in the process's root directory, which is also its working directory. */
  readonly files?: Readonly<Record<string, string | Buffer>>;
  /** The addresses in the process's own network namespace. By default it shares that of {@link fakeNetwork}. */
  readonly addresses?: readonly string[];
}

/** Writes a process's entries to a directory that stands in for /proc. */
export function fakeProcess(proc: string, pid: number, { argv, environment, files = {}, addresses }: FakeProcess): void {
  const directory = join(proc, String(pid));
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(join(directory, 'files'), { recursive: true });
  const joined = (list: readonly string[]): string => list.map((one) => `${one}\0`).join('');
  writeFileSync(join(directory, 'cmdline'), joined(argv));
  if (environment !== undefined) writeFileSync(join(directory, 'environ'), joined(environment));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, 'files', name)), { recursive: true });
    writeFileSync(join(directory, 'files', name), content);
  }
  for (const link of ['root', 'cwd']) symlinkSync('files', join(directory, link));
  if (addresses === undefined) symlinkSync('../self/net', join(directory, 'net'));
  else writeNetwork(directory, addresses);
}

/** Writes the network namespace of the process that reads the directory. */
export function fakeNetwork(proc: string, addresses: readonly string[]): void {
  writeNetwork(join(proc, 'self'), addresses);
}

function writeNetwork(directory: string, addresses: readonly string[]): void {
  mkdirSync(join(directory, 'net'), { recursive: true });
  writeFileSync(join(directory, 'net', 'dev'), '');
  const lines = ['127.0.0.1', ...addresses].map((address) => `     |-- ${address}\n        /32 host LOCAL\n`);
  writeFileSync(join(directory, 'net', 'fib_trie'), `Local:\n${lines.join('')}`);
}
