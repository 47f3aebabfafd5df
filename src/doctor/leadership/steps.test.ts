import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import type { CheckContext } from '../types.ts';
import { withBlocks } from '../../../test/support/command-forms.ts';
import { planLeadershipSteps } from './steps.ts';

test.each([
  ['cgroups', '0::/system.slice/etcd.service\n', 'system.slice/etcd.service'],
  ['cgroup v1', '9:name=systemd:/etcd\n4:cpu,cpuacct:/etcd\n0::/etcd\n', 'cpu,cpuacct/etcd'],
])('the suggested command finds the CPU throttling of etcd with %s', async (_, groups, limited) => {
  const directory = temporaryDirectory('cgroup');
  mkdirSync(join(directory, limited), { recursive: true });
  writeFileSync(join(directory, limited, 'cpu.stat'), 'nr_periods 9\nnr_throttled 7\n');
  writeFileSync(join(directory, 'cgroup'), groups);
  const checkContext = { view: clusterViewOf([memberView(1n), memberView(2n)]) } as CheckContext;
  const steps = await planLeadershipSteps(checkContext, { suspects: ['2'], cause: 'process', current: undefined, preVote: false });
  const line = withBlocks(steps).at(-1)!.commands.at(-1)!.replace('/proc/$(pidof -s etcd)', directory).replace('/sys/fs/cgroup', directory);
  expect(execFileSync('sh', ['-c', line], { encoding: 'utf8' })).toBe('nr_throttled 7\n');
  removeDirectory(directory);
});
