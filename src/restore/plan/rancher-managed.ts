/**
 * Builds the steps of a restore on a cluster that Rancher provisioned. Rancher must run the restore itself, and its
 * maintainers forbid the standalone cluster-reset there (rancher/rke2#10289).
 *
 * Source: "Restoring a Cluster From a Snapshot When the controlplane/etcd Are Completely Unavailable" in the Rancher
 * documentation. It is the documented way to restore a file that Rancher did not create.
 */
import { basename } from 'node:path/posix';
import type { Rancher } from '../../platform/rancher.ts';
import { quote } from '../../util/quote.ts';
import { and, withInput } from '../../util/script.ts';
import { exportedFile, sourceCommand } from './commands.ts';
import { RESTART_CLIENTS } from './restart-caches.ts';
import { ssh } from './shell.ts';
import { exportToStagingDir, removalOf } from './staging.ts';
import { step } from './step.ts';
import type { PlanInput, PlanStep } from './types.ts';

const RANCHER = 'the Rancher server, in Cluster Management';
const SAFE_HOST = 'a host that is not an etcd node';

export function managedWarning({ name }: Rancher, marker: string): string {
  return `Rancher manages this cluster (${marker} exists), so Rancher must restore it. Never run \`${name} server --cluster-reset\` on its nodes. If a snapshot in the cluster's Snapshots tab is recent enough, restore it there instead of following this plan`;
}

export function managedSteps(input: PlanInput, { server }: Rancher): PlanStep[] {
  const file = exportedFile(input);
  const snapshots = `${server}/db/snapshots`;
  const receive = and('umask 077', `mkdir -p ${quote(snapshots)}`, `cat > ${quote(`${snapshots}/${basename(file)}`)}`);
  return [
    step({
      name: 'export',
      title: 'export the backup to a snapshot file',
      why: 'Rancher restores from a plain snapshot file. The export also verifies the backup',
      where: 'this host',
      commands: [exportToStagingDir(input.stagingDir, sourceCommand(input, 'export', input.source.name, file, ...input.sourceFlags))],
      notes: ['the file is not encrypted and contains every secret in the cluster'],
    }),
    step({
      name: 'replace-nodes',
      title: 'delete all etcd machines of the cluster, then add one new node with all roles',
      why: 'Rancher restores a file that it did not create only on a new etcd node. This needs Rancher 2.7.5 or newer',
      where: RANCHER,
      decision: true,
      answer: 'Rancher reports that a restore from an etcd snapshot is required',
      notes: [
        `FIRST copy ${file} to the same path on ${SAFE_HOST}, along with all backups and keys on these nodes: Rancher may destroy their disks`,
      ],
    }),
    step({
      name: 'place-snapshot',
      title: 'copy the snapshot file to the new node',
      why: `Rancher looks for the file in ${snapshots}`,
      where: 'the host with the snapshot file',
      commands: [withInput(ssh('root@NEW-NODE', receive), file)],
    }),
    step({
      name: 'rancher-restore',
      title: 'start the restore with Edit YAML on the cluster',
      why: 'the Snapshots tab lists only the snapshots that Rancher knows',
      where: RANCHER,
      decision: true,
      answer: 'the cluster becomes Active',
      notes: [
        `under spec.rkeConfig.etcdSnapshotRestore, set \`name: ${basename(file)}\` and \`restoreRKEConfig: none\`, and increase \`generation\` by 1 (set it to 1 if it is missing)`,
      ],
    }),
    step({
      name: 'add-nodes',
      title: 'add etcd nodes until the cluster has its former size',
      why: 'a single etcd node tolerates no failure',
      where: RANCHER,
      decision: true,
    }),
    RESTART_CLIENTS,
    step({
      name: 'clean-up',
      title: 'remove the snapshot file',
      why: 'the file contains every secret in the cluster',
      where: 'every host with a copy',
      commands: [removalOf(input.stagingDir)],
    }),
  ];
}
