import { expect, test } from 'vitest';
import { withLinesOf } from './service.ts';

test("leaving the private address keeps an operator's later edit", () => {
  expect(withLinesOf('A=1\nLISTEN=real\n', 'A=1\nLISTEN=private\n', 'A=2\nLISTEN=private\nB=3\n')).toBe('A=2\nLISTEN=real\nB=3\n');
  expect(withLinesOf('A=1\n', 'A=1\nLISTEN=private\n', 'A=2\nLISTEN=private\n')).toBe('A=2\n');
});
