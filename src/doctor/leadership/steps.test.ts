import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { seen, sightOf } from '../../../test/support/membership.ts';
import { removeFolder, temporaryFolder } from '../../../test/support/watchdog.ts';
import type { Scene } from '../types.ts';
import { stepsFor } from './steps.ts';

test.each([
  ['cgroups', '0::/system.slice/etcd.service\n', 'system.slice/etcd.service'],
  ['cgroup v1', '9:name=systemd:/etcd\n4:cpu,cpuacct:/etcd\n', 'cpu,cpuacct/etcd'],
])('the suggested command finds the CPU throttling of etcd with %s', async (_, groups, limited) => {
  const folder = temporaryFolder('cgroup');
  mkdirSync(join(folder, limited), { recursive: true });
  writeFileSync(join(folder, limited, 'cpu.stat'), 'nr_periods 9\nnr_throttled 7\n');
  writeFileSync(join(folder, 'cgroup'), groups);
  const scene = { view: sightOf([seen(1n), seen(2n)]) } as Scene;
  const steps = await stepsFor(scene, { suspects: ['2'], cause: 'process', current: undefined, preVote: false });
  const line = steps.at(-1)!.commands.at(-1)!.replace('/proc/$(pidof -s etcd)', folder).replace('/sys/fs/cgroup', folder);
  expect(execFileSync('sh', ['-c', `${line}; true`], { encoding: 'utf8' })).toBe('nr_throttled 7\n');
  removeFolder(folder);
});
