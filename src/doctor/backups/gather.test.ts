import { expect, test } from 'vitest';
import { useFakeHost } from '../../../test/support/fake-host.ts';
import { readFailedAttempts, recordAttempt } from '../../backup/failures.ts';
import { WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import type { BackupTaker } from '../assessment/facts.ts';
import { evaluateFailedAttempts } from './gather.ts';

const host = useFakeHost();
const FAILED_MS = Date.parse('2026-11-22T12:00:00Z');
const HOUR = 3_600_000;

function record(error: Error | undefined, isService = true): Promise<void> {
  return recordAttempt({ stateDir: host.root, cluster: 'main', atMs: FAILED_MS, isService, error }, silentLogger);
}

/** The newest backup is from after the failure. */
async function report(afterMs = HOUR, takenBy: BackupTaker = { kind: 'this-host' }): Promise<string[]> {
  const backups = { newestComplete: { id: 'b1', timeMs: FAILED_MS + 1, suspect: undefined }, takenBy, maxAgeMs: 2 * HOUR };
  return evaluateFailedAttempts(await readFailedAttempts(host.root, 'main'), backups, FAILED_MS + afterMs).map(({ measured }) => measured);
}

test("failures of the service are reported until it succeeds, whatever works in root's shell", async () => {
  await record(new Error('first'));
  await record(new Error(`no\naccess${'!'.repeat(100_000)}`));
  await record(undefined, false);
  expect(await report()).toEqual([expect.stringMatching(/^the last 2 backup attempts of this host's service failed .*: no access/)]);
  await record(undefined);
  expect(await report()).toEqual([]);
});

test('a failure is not reported once others take the backups', async () => {
  await record(new Error('no access'));
  expect(await report(HOUR, { kind: 'other-host', daemon: 'm2' })).toEqual([]);
  expect(await report(3 * HOUR)).toEqual([]);
});

test('a backup that a lock has postponed is no failure', async () => {
  await record(new WardenError('locked', 'maintenance holds the lock'));
  expect(await report()).toEqual([]);
});

test('with a directory on each host, a failure names the active host, and ends with its first backup', () => {
  const attempts = { count: 3, atMs: FAILED_MS, code: 'disk-full', message: 'no space' };
  const backups = { newestComplete: undefined, takenBy: { kind: 'other-host', daemon: 'm2' }, maxAgeMs: HOUR } as const;
  const evaluate = (lastServedMs: number) => evaluateFailedAttempts(attempts, { ...backups, lastServedMs }, FAILED_MS + HOUR);
  expect(evaluate(FAILED_MS - 1)[0]?.measured).toContain('the active daemon is now m2');
  expect(evaluate(FAILED_MS + 1)).toEqual([]);
});
