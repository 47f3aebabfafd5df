import { ETCD_FLAGS } from '../../flags.ts';
import type { CommandDefinition } from '../../command.ts';

export const definition: CommandDefinition = {
  description:
    'Troubleshoots a cluster: checks the members, their disks and network, quotas, certificates and backups. For each problem, it shows the measurements, why the problem matters and how to fix it, with commands for this cluster.\nIt changes nothing, apart from writing and deleting a small object in each store.',
  exitCodes: {
    15: 'a serious problem was found; with --strict, also a warning or a check without a result',
  },
  examples: [
    ['etcd-warden doctor', 'with a configuration file'],
    ['etcd-warden doctor --endpoints 127.0.0.1:2379', 'check only the cluster'],
    ['etcd-warden doctor --log etcd.log', 'explain the leader elections in an etcd log'],
    ['etcd-warden doctor --upgrade 3.6', 'before an etcd upgrade'],
  ],
  options: [
    ['--strict', 'also fail on warnings and on checks without a result'],
    ['--log <file>', 'analyze an etcd log instead (`-` for standard input)'],
    ['--upgrade <minor>', 'also check readiness for an upgrade to this etcd release; reads a snapshot from each member'],
  ],
  shows: [...ETCD_FLAGS],
  uses: ['etcd', 'stores'],
  needsNoConfigWith: ['log'],
  run: async (invocation) => (await import('../../doctor/doctor.ts')).doctor(invocation),
};
