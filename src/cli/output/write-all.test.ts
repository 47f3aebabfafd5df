import { expect, test } from 'vitest';
import { writeAll } from './write-all.ts';

async function* lines(count: number, failure?: Error) {
  for (let at = 0; at < count; at += 1) yield `line ${at}\n`;
  if (failure !== undefined) throw failure;
}

function outputOf(terminal: boolean) {
  const writes: string[] = [];
  return { writes, terminal, write: async (text: string | Uint8Array) => void writes.push(String(text)) };
}

test('a pipe gets 10 000 lines in a few writes, and a terminal gets each at once', async () => {
  const [pipe, terminal] = [outputOf(false), outputOf(true)];
  await writeAll(pipe, lines(10_000));
  await writeAll(terminal, lines(10_000));
  expect([pipe.writes.length, terminal.writes.length]).toEqual([2, 10_000]);
  expect(pipe.writes.join('')).toBe(terminal.writes.join(''));
});

test('the lines before a failure are written', async () => {
  const pipe = outputOf(false);
  await expect(writeAll(pipe, lines(2, new Error('compacted')))).rejects.toThrow('compacted');
  expect(pipe.writes).toEqual(['line 0\nline 1\n']);
});
