import { describe, expect, test } from 'vitest';
import { expectGenerated } from '../test/support/generated-page.ts';
import { EXIT_CODES_WORST_FIRST } from './all-clusters/ranking.ts';
import { asError, ERRORS, WardenError, withRetryNote } from './errors.ts';

function renderDocument(): string {
  const exits = [...new Set(Object.values(ERRORS).map(({ exit }) => exit))].sort((a, b) => a - b);
  const lines = [
    '# Errors and exit codes',
    '',
    'Scripts and alerts can [rely on](compatibility.md#programs-keep-working) error codes and exit codes. This page is generated from `src/errors.ts` by `npm run generate`.',
    '',
    '| exit code | meaning |',
    '|---|---|',
    '| 0 | success |',
    ...exits.map((exit) => `| ${exit} | ${EXIT_CODE_LABELS[exit]} |`),
    '',
    `A command that covers [all clusters](../guides/clusters.md) exits with the code of the worst one. The order, from the worst: ${EXIT_CODES_WORST_FIRST.join(', ')}. Code 2 of one cluster means that nothing was started for that cluster.`,
    '',
    '| code | exit code | meaning |',
    '|---|---|---|',
    ...Object.entries(ERRORS).map(([code, { exit, meaning }]) => `| \`${code}\` | ${exit} | ${meaning} |`),
    '',
  ];
  return lines.join('\n');
}

const EXIT_CODE_LABELS: Readonly<Record<number, string>> = {
  1: 'failed',
  2: 'invalid command line or configuration; nothing was started',
  3: 'partial success: completed on only some stores, or with a shortfall',
  10: 'nothing found',
  11: 'locked by another process',
  12: 'the private key (identity) is missing or wrong',
  13: 'verification failed, or the backup is suspect',
  14: 'refused as unsafe',
  15: 'the doctor found a serious problem',
  16: '`run --once`: maintenance failed or was refused',
  17: '`run --once`: the verification of stored backups failed',
  18: '`run --once`: missing copies were not completed',
  19: '`run --once`: retention failed',
  130: 'interrupted',
};

describe('errors', () => {
  test('docs/reference/errors.md lists every code with its exit code', () => {
    expectGenerated('docs/reference/errors.md', renderDocument());
  });

  test('every exit code is documented', () => {
    for (const { exit } of Object.values(ERRORS)) expect(EXIT_CODE_LABELS).toHaveProperty(String(exit));
  });

  test('an error has a code, a message, a hint, a cause and an exit code', () => {
    const cause = new Error('below');
    const error = new WardenError('refused', 'no', { hint: 'do', cause });
    expect(error).toMatchObject({ code: 'refused', message: 'no', hint: 'do', cause, exitCode: 14 });
  });

  test('a thrown string becomes an Error', () => {
    expect(asError('text').message).toBe('text');
  });
});

test('a retry is announced only for a fault that may pass', () => {
  const text = (error: Error): string => withRetryNote('it failed', 'the next run will retry', error);
  expect(text(new WardenError('timeout', 'no response'))).toBe('it failed; the next run will retry');
  expect(text(new WardenError('store-unavailable', 'no such bucket', { hint: 'create the bucket' }))).toBe('it failed');
  expect(text(new WardenError('store-denied', 'denied'))).toBe('it failed');
  expect(text(new TypeError('a defect'))).toBe('it failed');
});
