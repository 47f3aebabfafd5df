import { defineCommand } from '../../command.ts';
import { COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { DOCTOR_FLAGS } from '../../doctor/flags.ts';

export const definition = defineCommand({
  description: `Troubleshoots a cluster: checks the members, their disks and network, quotas, certificates and backups. For each problem, it shows the cause and the safest next step, with commands for this cluster.\nIt changes nothing, apart from writing and deleting a small object in each store.\n${COVERS_ALL_CLUSTERS}`,
  exitCodes: {
    15: 'a serious problem was found; with --strict, also a warning or a check without a result',
  },
  examples: [
    ['etcd-warden doctor', 'with a configuration file'],
    ['etcd-warden doctor --endpoints 127.0.0.1:2379', 'check only the cluster'],
    ['etcd-warden doctor --log etcd.log', 'explain the leader elections in an etcd log'],
    ['etcd-warden doctor --upgrade 3.6', 'before an etcd upgrade'],
  ],
  mainFlags: ['verbose', 'log', 'upgrade', 'strict', 'endpoints', 'from', 'cluster', 'json'],
  options: DOCTOR_FLAGS,
  // Its test of a store writes an object.
  createsStores: () => true,
  ignoresConfig: (_, { log }) => log !== undefined,
  // The check for an upgrade reads snapshots.
  allClusters: (_, { upgrade }) => ({ load: upgrade === undefined ? 'light' : 'heavy', output: 'overview' }),
  run: async (invocation) => (await import('../../doctor/doctor.ts')).doctor(invocation),
});
