import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface FakeProcess {
  readonly words: readonly string[];
  /** Omit this to simulate an environment that only another user can read. */
  readonly environment?: readonly string[];
  /** The files in the process's root directory, which is also its working directory. */
  readonly files?: Readonly<Record<string, string | Buffer>>;
  /** The addresses in the process's own network namespace. By default it shares that of {@link fakeNetwork}. */
  readonly addresses?: readonly string[];
}

/** Writes a process's entries to a directory that stands in for /proc. */
export function fakeProcess(proc: string, pid: number, { words, environment, files = {}, addresses }: FakeProcess): void {
  const folder = join(proc, String(pid));
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(join(folder, 'files'), { recursive: true });
  const joined = (list: readonly string[]): string => list.map((one) => `${one}\0`).join('');
  writeFileSync(join(folder, 'cmdline'), joined(words));
  if (environment !== undefined) writeFileSync(join(folder, 'environ'), joined(environment));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, 'files', name)), { recursive: true });
    writeFileSync(join(folder, 'files', name), content);
  }
  for (const link of ['root', 'cwd']) symlinkSync('files', join(folder, link));
  if (addresses === undefined) symlinkSync('../self/net', join(folder, 'net'));
  else writeNetwork(folder, addresses);
}

/** Writes the network namespace of the process that reads the directory. */
export function fakeNetwork(proc: string, addresses: readonly string[]): void {
  writeNetwork(join(proc, 'self'), addresses);
}

function writeNetwork(folder: string, addresses: readonly string[]): void {
  mkdirSync(join(folder, 'net'), { recursive: true });
  writeFileSync(join(folder, 'net', 'dev'), '');
  const lines = ['127.0.0.1', ...addresses].map((address) => `     |-- ${address}\n        /32 host LOCAL\n`);
  writeFileSync(join(folder, 'net', 'fib_trie'), `Local:\n${lines.join('')}`);
}
