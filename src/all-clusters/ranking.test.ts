import { expect, test } from 'vitest';
import { worstExitCode, worstFirst } from './ranking.ts';

test.each([
  [[0, 0], 0],
  [[0, 3, 0], 3],
  [[3, 1], 1],
  [[14, 1, 11], 1],
  [[1, 13, 2], 13],
  [[2, 15], 15],
  [[13, 130], 130],
  [[3, 19], 19],
])('the worst of the exit codes %j is %i', (codes, worst) => {
  expect(worstExitCode(codes)).toBe(worst);
});

test('clusters are sorted by exit code, then by state, and otherwise keep their order', () => {
  const rows = [
    { name: 'z', exitCode: 0, state: 'ok' },
    { name: 'a', exitCode: 0, state: 'ok' },
    { name: 'warned', exitCode: 0, state: 'warn' },
    { name: 'misconfigured', exitCode: 2, state: 'bad' },
    { name: 'down', exitCode: 1, state: 'bad' },
  ] as const;
  expect(worstFirst(rows).map(({ name }) => name)).toEqual(['down', 'misconfigured', 'warned', 'z', 'a']);
});
