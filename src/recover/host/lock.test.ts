import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { errorDetails } from '../../errors.ts';
import { readOpenJournals } from '../../platform/attempts/journals.ts';
import { withHostLock } from './lock.ts';

const MEMBER = { platform: 'systemd', unit: 'etcd.service' } as const;
const CONTENDERS = 8;
const ONE_HOLDER = ['held', ...Array.from({ length: CONTENDERS - 1 }, () => 'locked')];

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'lock-'));
  return () => rmSync(directory, { recursive: true });
});

/** Nobody releases the lock until every contender has got it or was refused. */
async function contend(): Promise<string[]> {
  const outcomes: string[] = [];
  const decided = Promise.withResolvers<void>();
  function report(outcome: string): Promise<void> {
    outcomes.push(outcome);
    if (outcomes.length === CONTENDERS) decided.resolve();
    return decided.promise;
  }
  const run = (): Promise<void> =>
    withHostLock(MEMBER, () => report('held'), directory).catch((error: unknown) => report(errorDetails(error).code));
  await Promise.all(Array.from({ length: CONTENDERS }, run));
  return outcomes.toSorted();
}

test('of commands that start together, exactly one holds the lock', async () => {
  for (let round = 0; round < 30; round += 1) expect(await contend()).toEqual(ONE_HOLDER);
});

test('exactly one command takes over from a holder that was killed', async () => {
  const script = `import { withHostLock } from './lock.ts';
    await withHostLock(${JSON.stringify(MEMBER)}, () => process.kill(process.pid, 'SIGKILL'), ${JSON.stringify(directory)});`;
  const { signal } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], { cwd: import.meta.dirname });
  expect(signal).toBe('SIGKILL');
  expect(await contend()).toEqual(ONE_HOLDER);
});

test('each member has its own lock, however long the name of its unit is', async () => {
  const hold = (suffix: string, work: () => Promise<string>): Promise<string> =>
    withHostLock({ ...MEMBER, unit: 'x'.repeat(200) + suffix }, work, directory);
  expect(await hold('a', () => hold('b', () => Promise.resolve('both')))).toBe('both');
});

test('an open journal counts as locked only while its recovery runs', async () => {
  writeFileSync(join(directory, 'systemd-etcd.service.json'), JSON.stringify({ state: 'running', done: [], member: { peerUrls: [] } }));
  expect(await withHostLock(MEMBER, () => readOpenJournals(directory), directory)).toMatchObject({ open: [{ isLocked: true }] });
  expect(await readOpenJournals(directory)).toMatchObject({ open: [{ isLocked: false }] });
});
