import { ACCEPT_CLUSTER, ETCD_FLAGS } from '../../flags.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description:
    'Sets up this host for the systemd service, and takes the first backup. The service also compacts and defragments etcd (docs/guides/maintenance.md).\nFinds the etcd, prompts for the store and tests it, and offers encryption and, on Kubernetes, a backup of the files of the control plane. Writes the configuration, the credentials and a drop-in for the service. Then probes the service in its sandbox, and warns about what fails there.\nOn a host that has a configuration, a new --cluster NAME with new --endpoints adds that cluster, with the stores and keys that the others share, and restarts the service. After a failure, the service and its file are as before (docs/guides/clusters.md).\nOverwrites nothing but its record of the settings of etcd, and can run again after a failure. Options that you give as flags or environment variables go into the configuration. Object store keys come from the environment or from ~/.aws.\nWith --yes, nothing is prompted for: the store is /var/lib/etcd-warden/backups unless you add --to, and backups are encrypted only if a flag asks for it.',
  exitCodes: {
    3: 'the host is set up, but some stores lack the first backup',
    13: 'the host is set up, but the first backup is suspect',
    14: 'refused: a file is in the way, or the service could not work with these settings',
  },
  examples: [
    ['etcd-warden init', 'as root on a host with etcd'],
    [
      'etcd-warden init --to /srv/backups --to s3://bucket/prefix --changes-keep 7d',
      'two stores, and a change log for point-in-time recovery',
    ],
    ['etcd-warden init --to s3://bucket/prefix --encrypt --dry-run', 'show the files that it would write'],
    ['etcd-warden init --to s3://bucket/prefix --identity-file identity.txt --yes', 'a further host, with the key of the first'],
    [
      'etcd-warden init --cluster billing --endpoints https://10.0.1.5:2379 --cacert ca.pem --cert client.pem --key client-key.pem',
      'add a cluster to the daemon of this host',
    ],
  ],
  mainFlags: ['to', 'encrypt', 'changes-keep', 'identity-file', 'endpoints', 'cluster', 'dry-run', 'yes'],
  options: [
    ['--encrypt', 'generate an age key, and encrypt the backups with it'],
    ['--no-control-plane-files', 'do not add the files of kubeadm, RKE2 or k3s to encrypted backups'],
    ACCEPT_CLUSTER,
    ['--record', "only update the service's record of etcd's directories and settings"],
    ['--dry-run', 'show the files, without writing anything'],
    ['--yes', 'do not prompt, and do not ask for confirmation'],
  ],
  shows: ['to', ...ETCD_FLAGS, 'recipients', 'identity-file', 'backup-files', 'schedule', 'changes-keep'],
  describes: { cluster: 'the name to give the cluster (default: main; or `default`, if the store has its backups under that name)' },
  loadsOwnConfig: true,
  hasSideEffects: true,
  run: async (invocation) => (await import('../../init.ts')).init(invocation),
});
