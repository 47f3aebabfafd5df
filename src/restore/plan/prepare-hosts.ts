/** Builds the first step of a plan that was printed in a pod. It proves that each host can do its part, before etcd is stopped. */
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { KEYS_DIR, readArgs, sourceCommand } from './commands.ts';
import { command } from './shell.ts';
import { EACH_MEMBER_HOST, step } from './step.ts';
import type { PlanInput, PlanStep } from './types.ts';

export function prepareHosts(input: PlanInput): PlanStep[] {
  const { fromPod, platform, source, sourceFlags, targets } = input;
  if (fromPod === undefined) return [];
  const { keys, volumes, certificates } = fromPod;
  const isRancher = PLATFORM_TABLE[platform].rancher !== undefined;
  const dataDirs = [...new Set(targets.map(({ dataDir }) => dataDir))].join(', ');
  return [
    step({
      name: 'prepare-hosts',
      title: 'check that the hosts can read the backup',
      why: "this plan was printed in a pod, but its commands run on the hosts, as root. They need the etcd-warden executable, and none of the pod's files. Do not stop anything until this step succeeds",
      where: isRancher ? 'the first server' : EACH_MEMBER_HOST,
      commands: [
        [
          ...(isRancher || certificates.length === 0 ? [] : [command('ls', ...certificates)]),
          `${sourceCommand(input, ...readArgs(input))} > /dev/null`,
          'echo ready',
        ].join(' && '),
      ],
      answer: '"ready"',
      notes: [
        ...(keys.length === 0
          ? []
          : [
              `first put these files into ${KEYS_DIR}, from the copies that you keep outside the cluster: ${keys.join(', ')}\n${command('mkdir', '-p', '-m', '700', KEYS_DIR)}`,
            ]),
        ...volumes.map((path) => `the store ${path} is a volume of the pod: mount or copy it to the same path on the host`),
        ...(isRancher
          ? []
          : [
              `a pod cannot see the data directories of the hosts. The plan uses ${dataDirs}: if that is wrong, plan again with --data-dir`,
            ]),
        `retention removes ${source.name} in time. If you keep this plan for later, use it to get a current one on a host:\n${sourceCommand(input, 'restore', '--latest', '--plan', ...sourceFlags)}`,
      ],
    }),
  ];
}
