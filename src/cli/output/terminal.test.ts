import { PassThrough, Writable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { exitQuietlyOnClosedPipe, keepRunningOnClosedPipe, terminalOutput } from './terminal.ts';

type Facts = { readonly isTTY?: boolean; readonly columns?: number };

function outputs(env: NodeJS.ProcessEnv, stdoutFacts: Facts, stderrFacts: Facts = stdoutFacts) {
  const stdout = Object.assign(new PassThrough(), stdoutFacts);
  const stderr = Object.assign(new PassThrough(), stderrFacts);
  const output = terminalOutput(env, { stdout, stderr } as unknown as Parameters<typeof terminalOutput>[1]);
  return { output, errors: (): string => String(stderr.read(stderr.readableLength) ?? '') };
}

const terminal = { isTTY: true, columns: 97 };
const file = {};

describe('standard output and standard error', () => {
  test('a terminal has a width, a pipe does not', () => {
    expect(outputs({}, terminal).output.width).toBe(97);
    expect(outputs({}, file).output.width).toBe(Infinity);
  });

  test('a terminal that reports 0 columns gets the default width', () => {
    expect(outputs({}, { isTTY: true, columns: 0 }).output.width).toBe(80);
  });

  test('COLUMNS overrides both, if it is a number', () => {
    expect(outputs({ COLUMNS: '40' }, file).output.width).toBe(40);
    expect(outputs({ COLUMNS: '-3' }, terminal).output.width).toBe(97);
  });

  test('only stderr has colors, so only `2>log` turns them off', () => {
    expect(outputs({}, terminal, file).output.style('red', 'x')).toBe('x');
    expect(outputs({}, file, terminal).output.style('red', 'x')).toBe('\u001b[31mx\u001b[39m');
  });

  test('NO_COLOR and a dumb terminal turn colors off; an empty NO_COLOR does not', () => {
    expect(outputs({ NO_COLOR: '1' }, terminal).output.style('red', 'x')).toBe('x');
    expect(outputs({ TERM: 'dumb' }, terminal).output.style('red', 'x')).toBe('x');
    expect(outputs({ NO_COLOR: '' }, terminal).output.style('red', 'x')).not.toBe('x');
  });

  test('the live line needs a terminal that can replace it', () => {
    expect(outputs({}, file).output.live).toBeFalsy();
    expect(outputs({ TERM: 'dumb' }, terminal).output.live).toBe(false);
    const { output, errors } = outputs({}, terminal);
    output.rewrite('half');
    expect(errors()).toBe('\r\u001b[Khalf');
  });
});

/** Returns a stream on which every write fails. */
function failing(code: string): Writable {
  return new Writable({ write: (_chunk, _encoding, done) => done(Object.assign(new Error(code), { code })), autoDestroy: false });
}

async function written(stdout: Writable, stderr: Writable): Promise<number[]> {
  const exits: number[] = [];
  exitQuietlyOnClosedPipe((code) => exits.push(code), { stdout, stderr });
  stdout.write('x');
  stderr.write('y');
  await new Promise((resolve) => setImmediate(resolve));
  return exits;
}

// The order matters: the last test changes process-wide state, as the product does.
describe('a closed pipe', () => {
  test('terminates a command silently, with the exit code of SIGPIPE', async () => {
    expect(await written(failing('EPIPE'), new PassThrough())).toEqual([141]);
  });

  test('on stderr does not terminate the command', async () => {
    expect(await written(new PassThrough(), failing('EPIPE'))).toEqual([]);
  });

  test('differs from a full disk, which terminates the command with a message', async () => {
    const stderr = new PassThrough();
    expect(await written(failing('ENOSPC'), stderr)).toEqual([1]);
    expect(String(stderr.read(stderr.readableLength))).toContain('error: standard output: ENOSPC');
  });

  test('does not terminate a command that makes changes', async () => {
    keepRunningOnClosedPipe();
    expect(await written(failing('EPIPE'), failing('EPIPE'))).toEqual([]);
    expect(await written(failing('ENOSPC'), new PassThrough())).toEqual([]);
  });
});
