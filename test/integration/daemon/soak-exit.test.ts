// @programs etcd-3.6 versitygw
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { startProcess, until, type Running } from '../../support/processes.ts';

const SOAK = join(import.meta.dirname, '../../../tools/soak/main.ts');

/** Starts a soak in its own process group, as a shell does, and waits for its first fault. */
async function startSoak() {
  const soak = startProcess(process.execPath, [SOAK, '--seed=1', '--every=5', '--only=members'], { detached: true });
  await until(
    () => soak.output().includes('members:'),
    () => soak.output(),
    { timeoutMs: 120_000 },
  );
  const children = readFileSync(`/proc/${soak.pid}/task/${soak.pid}/children`, 'utf8').trim().split(' ').map(Number);
  return { soak, children };
}

async function untilGone(soak: Running, children: number[]) {
  await until(
    () => soak.result() !== undefined,
    () => `the soak still runs:\n${soak.output()}`,
    { timeoutMs: 150_000 },
  );
  await until(() => children.every((pid) => !existsSync(`/proc/${pid}`)), 'the soak left a process behind');
}

function isEtcd(pid: number) {
  try {
    return readFileSync(`/proc/${pid}/comm`, 'utf8') === 'etcd\n';
  } catch {
    // The process has already exited.
    return false;
  }
}

test.runIf(isEveryVariantTested())('Ctrl-C ends a soak and its servers without a verdict', async () => {
  const { soak, children } = await startSoak();
  process.kill(-soak.pid, 'SIGINT');
  await untilGone(soak, children);
  expect(soak.result()).toEqual({ code: null, signal: 'SIGINT' });
  expect(soak.output()).not.toMatch(/VIOLATION|MISSING/);
});

test.runIf(isEveryVariantTested())('a soak that cannot inject a fault exits with 1', async () => {
  const { soak, children } = await startSoak();
  for (const pid of children.filter(isEtcd)) process.kill(pid, 'SIGKILL');
  await untilGone(soak, children);
  expect(soak.result()).toEqual({ code: 1, signal: null });
});
