import { defineCommand } from '../../command.ts';
import { RECOVER_FLAGS } from '../../recover/flags.ts';

/** A plan builds no control plane and no helper pod. */
const NOT_FOR_PLAN = ['degraded', 'new-ca', 'node-name', 'apiserver-advertise-address', 'cri-socket', 'base-image'];

export const definition = defineCommand({
  description:
    "Brings a cluster back after a disaster. Run it as root on one host: it builds a working cluster of one member there, and prints the `--join` command for each other host. It stops and starts etcd under kubeadm, systemd and Docker. Elsewhere it asks you to, which needs a terminal or --timeout. For etcd in pods, run it with --statefulset on any host with kubectl. Without a configuration file, name the store with --from. docs/guides/recovery.md explains the details.\nWithout a quorum, it uses the newest data: this host's, the change log, or a backup. With a quorum, it repairs this host's member. With --latest, --at, --revision or a SOURCE, it always goes back to that data. SOURCE is a backup ID, `latest`, a time or a snapshot file.\nIt runs all checks first, shows what it will do, and asks for confirmation. Nothing is deleted. After an interruption, the same command continues.\nWith --plan, it changes nothing, and prints a runbook with the command for each host, also on a host without etcd. On RKE2 and k3s, and for a StatefulSet, it prints every step.",
  exitCodes: {
    0: 'the cluster works, or nothing is broken; with --plan: the plan was printed',
    1: 'an error; correct its cause, and run the same command again',
    2: 'invalid command line or configuration',
    3: 'the cluster works, but a store lacks the record of the recovery or a backup, a pod is not ready, or values of a damaged disk cannot be checked; with --undo: a step is left for later',
    10: 'no usable data was found',
    11: 'another `recover` is running on this host or StatefulSet',
    12: 'the key for the encrypted backup is missing or wrong',
    13: 'the data is damaged or does not match',
    14: 'refused, and nothing was changed. Where it cannot act, as on RKE2 and k3s, it prints the plan',
    130: 'interrupted; the same command continues',
  },
  examples: [
    ['etcd-warden recover', 'on one host: back to a working cluster of one member'],
    ['etcd-warden recover --lost n2,n3 --from s3://bucket/prefix', 'two hosts are gone, and this one has no configuration file'],
    ['etcd-warden recover --at 2026-11-22T10:00Z', 'point-in-time recovery of a running cluster'],
    ['etcd-warden recover --join 10.0.0.1', 'on each other host: join the recovered cluster'],
    ['etcd-warden recover --statefulset apisix/etcd', 'etcd in pods: replace a broken member, or recover from the newest PVC or backup'],
    ['etcd-warden recover --plan', 'on any host: print the command for each member host'],
    ['etcd-warden recover --undo', 'put the old data and settings of this host back'],
  ],
  mainFlags: ['dry-run', 'lost', 'join', 'statefulset', 'plan', 'undo', 'from'],
  options: RECOVER_FLAGS,
  shows: ['identity-file', 'signing-trusted'],
  // A recovery finds the connection itself, for the member that it works on.
  findsLocalEtcd: (_, { plan, statefulset }) => plan === true && statefulset === undefined,
  hostMember: (_, { statefulset, manifest, member, dataDir }) =>
    statefulset === undefined && manifest === undefined ? { name: member, dataDir } : undefined,
  hasSideEffects: true,
  mayRestore: () => true,
  changesEtcd: (_, { plan, statefulset }) => plan !== true && statefulset === undefined,
  createsStores: (_, { plan }) => plan !== true,
  ignoresFlags: (_, { plan }) => (plan === true ? { flags: NOT_FOR_PLAN, when: 'with --plan' } : undefined),
  outputs: (_, options) => ({ files: [options.export] }),
  run: async (invocation) => (await import('../../recover/recover.ts')).recover(invocation),
});
