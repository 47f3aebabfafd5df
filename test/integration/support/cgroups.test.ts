import { existsSync, mkdirSync, readdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { orUndefined } from '../../../src/util/values.ts';
import { createCgroups, findOwnCgroup } from '../../support/nodes/systemd/cgroups.ts';

test('a run removes its own cgroup, and not that of a run in another PID namespace, whose network has the same PID', async ({ skip }) => {
  const other = orUndefined(() => {
    const path = join(findOwnCgroup(), `etcd-warden-test-${process.pid}`);
    mkdirSync(path);
    return path;
  });
  if (other === undefined) return skip('there is no writable cgroup v2');
  onTestFinished(() => rmdirSync(other));
  const listOwn = (): string[] => readdirSync(findOwnCgroup()).filter((name) => name.startsWith(`etcd-warden-test-${process.pid}-`));

  const cgroups = createCgroups({ pid: process.pid });
  expect(listOwn()).toHaveLength(1);
  await cgroups.remove();
  expect([listOwn(), existsSync(other)]).toEqual([[], true]);
});
