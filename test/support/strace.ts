/** Records the file system calls of a real run with strace. */
import { readFileSync, rmSync } from 'node:fs';
import { program } from '../../tools/programs.ts';
import { run } from './processes.ts';

/** The start or end of a traced system call. The start matters because an fsync does not cover what other threads do while it runs. */
export interface Call {
  readonly name: string;
  /** Numbers and flags as strace prints them, without the strings. */
  readonly numbers: readonly string[];
  readonly strings: readonly Buffer[];
  /** Negative if the call failed or did not return. */
  readonly result: number;
  readonly phase: 'begin' | 'end';
  /** The start and end of one call share this ID. */
  readonly id: number;
}

const TRACED = [
  'open,openat,openat2,creat,close,dup,dup2,dup3,write,writev,pwrite64,pwritev,pwritev2,truncate,ftruncate,fallocate,copy_file_range,sendfile,splice',
  'fsync,fdatasync,sync,syncfs,rename,renameat,renameat2,link,linkat,symlink,symlinkat,unlink,unlinkat,mkdir,mkdirat,rmdir',
].join(',');
/** The largest single write in the traced runs is a 1 MiB frame plus adjacent data. */
const MAX_WRITE_BYTES = 8 << 20;

/**
 * Runs a single-process command to completion under strace.
 * @throws Error if the command fails or cannot be traced
 */
export async function traceCalls(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  traceFile: string,
): Promise<{ calls: Call[]; stdout: string }> {
  const flags = [
    '-f',
    '--seccomp-bpf',
    '-qq',
    '-xx',
    '-s',
    String(MAX_WRITE_BYTES),
    '-e',
    'signal=none',
    '-e',
    `trace=${TRACED}`,
    '-o',
    traceFile,
  ];
  // libuv can pass file operations to io_uring, which strace cannot see.
  const stdout = await run(program('strace'), [...flags, ...command], { env: { ...env, UV_USE_IO_URING: '0' } });
  const calls = parseTrace(readFileSync(traceFile, 'latin1'));
  rmSync(traceFile);
  return { calls, stdout };
}

/** Parses the output of `strace -f -xx`. */
export function parseTrace(text: string): Call[] {
  const calls: Call[] = [];
  const unfinished = new Map<string, { text: string; id: number }>();
  let id = 0;
  for (const line of text.split('\n')) {
    const [thread, rest] = split(line, ' ');
    if (rest.startsWith('<... ')) {
      const begun = unfinished.get(thread);
      if (begun === undefined) continue;
      unfinished.delete(thread);
      calls.push(parseCall(begun.text + rest.slice(rest.indexOf('resumed>') + 'resumed>'.length), 'end', begun.id));
    } else if (rest.endsWith(' <unfinished ...>')) {
      const begun = { text: rest.slice(0, -' <unfinished ...>'.length), id: id++ };
      unfinished.set(thread, begun);
      calls.push(parseCall(`${begun.text}) = 0`, 'begin', begun.id));
    } else if (/^\w+\(/.test(rest)) {
      calls.push(parseCall(rest, 'begin', id), parseCall(rest, 'end', id));
      id++;
    }
  }
  return calls;
}

function parseCall(text: string, phase: Call['phase'], id: number): Call {
  const [name, rest] = split(text, '(');
  const end = rest.lastIndexOf(') ');
  // With -xx, a string contains only \x.. escapes, so a quote always ends it.
  const pieces = rest.slice(0, end).split('"');
  if (pieces.some((piece, index) => index % 2 === 0 && piece.startsWith('...')))
    throw new Error(`strace truncated a string argument of ${name}`);
  const strings = pieces.filter((_, index) => index % 2 === 1).map((piece) => Buffer.from(piece.replaceAll('\\x', ''), 'hex'));
  const numbers = pieces.filter((_, index) => index % 2 === 0).flatMap((piece) => piece.split(',').map((word) => word.trim()));
  const result = rest.slice(end).replace(/^\)\s*= /, '');
  return {
    name,
    numbers: numbers.filter((word) => word !== ''),
    strings,
    result: result.startsWith('?') ? -1 : Number.parseInt(result, 10),
    phase,
    id,
  };
}

function split(text: string, by: string): [string, string] {
  const at = text.indexOf(by);
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + by.length).trimStart()];
}
