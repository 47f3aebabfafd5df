import { PassThrough } from 'node:stream';
import type { ReadStream, WriteStream } from 'node:tty';
import { describe, expect, test } from 'vitest';
import { terminalPrompt } from './prompt.ts';

function terminal(input: string, isTTY = true): { stdin: ReadStream; stderr: WriteStream; shown: () => string } {
  const stdin = new PassThrough();
  const stderr = new PassThrough();
  stdin.end(input);
  return {
    stdin: Object.assign(stdin, { isTTY }) as unknown as ReadStream,
    stderr: Object.assign(stderr, { isTTY: true }) as unknown as WriteStream,
    shown: () => String(stderr.read(stderr.readableLength) ?? ''),
  };
}

describe('a confirmation prompt', () => {
  test.each(['y\n', 'yes\n', ' YES \n'])('%j confirms', async (input) => {
    const streams = terminal(input);
    expect(await terminalPrompt(new AbortController().signal, streams)!('put them?')).toBe(true);
    expect(streams.shown()).toContain('put them? [y/N] ');
  });

  test.each(['\n', 'n\n', 'yess\n', 'sure\n', ''])('%j declines', async (input) => {
    expect(await terminalPrompt(new AbortController().signal, terminal(input))!('put them?')).toBe(false);
  });

  test('is not available without a terminal', () => {
    expect(terminalPrompt(new AbortController().signal, terminal('y\n', false))).toBeUndefined();
  });
});
