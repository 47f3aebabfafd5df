/**
 * Builds the steps of a restore on RKE2 and k3s. Both set the names, URLs and certificates of the etcd members
 * themselves, so they cannot use a data directory built by etcd-warden. One server restores an unencrypted snapshot
 * file with cluster-reset, and the other servers join it.
 *
 * Sources: pkg/cli/server, pkg/etcd and pkg/nodepassword of k3s, on which RKE2 is built (about 1.32), and the
 * documentation of both (`etcd-snapshot`, `backup_restore`).
 */
import { basename } from 'node:path/posix';
import { setAsideCommand, waitForApiServer } from '../../platform/shell-commands.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Rancher } from '../../platform/rancher.ts';
import { noteWith } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { quote } from '../../util/quote.ts';
import { and, pipe, withInput } from '../../util/script.ts';
import { beforeRestoreSuffix, exportCommand, exportedFile, needsCopyToHosts } from './commands.ts';
import { clientFactsOf, clientSteps } from './clients.ts';
import { command, ssh, step } from './step.ts';
import { exportToStagingDir, receiveOn, removalOf } from './staging.ts';
import type { PlanInput, PlanStep } from './types.ts';

const FIRST_SERVER = 'the first server';
const OTHER_SERVERS = 'each of the other servers that run etcd';

export function rancherSteps(input: PlanInput, rancher: Rancher): PlanStep[] {
  const { time, stagingDir } = input;
  const { name: platform, unit, kubectl, port, config, server } = rancher;
  const { stop, start, revive } = PLATFORM_TABLE[platform];
  const splitRoles = input.rancherNode?.splitRoles === true;
  const db = `${server}/db`;
  const file = exportedFile(input);
  const otherHostNote = noteWith(
    'if the first server is a different host, run this command on this host instead:',
    pipe(exportCommand(input, '-'), receiveOn(firstHost(input), file)),
  );
  return [
    step({
      name: 'export',
      title: 'export the backup to a snapshot file',
      why: `${platform} restores from a plain snapshot file. The export also verifies the backup`,
      where: FIRST_SERVER,
      commands: [exportToStagingDir(stagingDir, and(`type ${platform}`, exportCommand(input, file)))],
      notes: [
        `if ${platform} is not found, add its directory to PATH on every server: /usr/local/bin or ${platform === 'rke2' ? '/opt/rke2/bin' : '/opt/bin'}`,
        `do not use this plan if Rancher provisioned the cluster, that is, if the servers have ${config}.d/50-rancher.yaml. Create the plan on one of them instead`,
        `the first server is the one that ran etcd and has no \`server:\` in ${config}`,
        ...(needsCopyToHosts(input) ? [otherHostNote] : []),
        'the file is not encrypted and contains every secret in the cluster',
      ],
    }),
    step({
      name: 'stop-clients',
      title: `stop ${platform}`,
      why: 'stop all servers before the reset: a server that is still running keeps the old cluster alive',
      where: 'every server',
      ...stop(unit),
      notes:
        platform === 'rke2'
          ? [
              'containers keep running when the service stops, including the old etcd and API server. rke2-killall.sh stops all containers on the server, including workloads',
            ]
          : ['the API server and etcd stop with the service; workload containers keep running'],
    }),
    step({
      name: 'reset',
      title: `restore the snapshot file with ${platform}`,
      why: `${platform} moves ${db}/etcd aside (etcd-old-...), restores the file, and makes this server the only member. Then it exits`,
      where: FIRST_SERVER,
      commands: [command(platform, 'server', '--cluster-reset', `--cluster-reset-restore-path=${file}`)],
      // The exit code is 0 even after a failure.
      answer: '"Managed etcd cluster membership has been reset" near the end; if this line is missing, nothing was restored',
      notes: [
        `the reset refuses to run if \`server:\` is set in ${config} or ${config}.d, as --server in the unit, or as ${platform.toUpperCase()}_URL in the unit's environment. If every server has this setting, remove it from this server permanently`,
        `the reset reads the configuration file, but neither the unit's flags nor its environment: add the settings that \`systemctl cat ${unit}\` shows to this command, especially --data-dir and --token`,
        `if this host was not a server of the old cluster, add --token with the old server token (${server}/token), which decrypts the certificates and keys in the snapshot`,
        'if the configuration has etcd-s3, add --etcd-s3=false; otherwise the reset looks for the path in the bucket',
        `if the command reports an earlier reset, run: rm -f ${db}/reset-flag`,
      ],
    }),
    step({
      name: 'start-first',
      title: `start ${platform}`,
      why: 'it runs as the only member until the other servers join it',
      where: FIRST_SERVER,
      ...(splitRoles
        ? { commands: revive(unit), notes: ['a server that runs only etcd has no API server to wait for'] }
        : {
            commands: [...revive(unit), waitForApiServer(kubectl)],
            answer: '"ok"',
            notes: ['if this server runs only etcd (`disable-apiserver`), do not wait: start the servers with `disable-etcd` instead'],
          }),
    }),
    step({
      name: 'move-db',
      title: 'move the old database aside',
      why: 'the other servers join as new members and copy the data from the first server. With their old data, they would be rejected',
      where: OTHER_SERVERS,
      // Snapshots and backups in other subdirectories stay.
      commands: [setAsideCommand(`${db}/etcd`, [`${db}/etcd`], beforeRestoreSuffix(time))],
    }),
    ...(splitRoles
      ? [
          step({
            name: 'start-api-servers',
            title: `start ${platform}, one server at a time`,
            why: 'servers that run only etcd need an API server to become ready',
            where: 'each server that runs an API server',
            commands: [...revive(unit), waitForApiServer(kubectl)],
            answer: '"ok"',
            notes: [`in ${config} on each server, \`server:\` must point to the first server, port ${port}`],
          }),
        ]
      : []),
    step({
      name: 'start-others',
      title: `start ${platform}, one server at a time`,
      why: 'etcd accepts the next new member only after the previous one has copied the data',
      where: splitRoles ? 'each remaining server' : 'each of the other servers',
      commands: start(unit),
      notes: [
        `in ${config} on each server, \`server:\` must point to the first server, port ${port}: without that setting, a server with no database would create a new cluster`,
      ],
    }),
    ...clientSteps(clientFactsOf(input, [], { lacksNewerObjects: true, rancher })),
    step({
      name: 'clean-up',
      title: 'remove the snapshot file',
      why: 'the file contains every secret in the cluster',
      where: FIRST_SERVER,
      commands: [removalOf(stagingDir)],
      notes: [
        `after a few days, if the cluster is healthy, remove ${db}/etcd-old-* on the first server and ${db}/etcd.before-restore-* on the other servers`,
      ],
    }),
  ];
}

/** The host is unknown if the user gave no initial cluster. */
function firstHost({ cluster }: PlanInput): string {
  const host = hostOf(cluster.members[0]?.peerUrls[0] ?? 'localhost');
  return host === 'localhost' ? 'FIRST-SERVER' : host;
}

// Builds the steps of a restore on a cluster that Rancher provisioned. Rancher must run the restore itself, and its
// maintainers forbid the standalone cluster-reset there (rancher/rke2#10289).
//
// Source: "Restoring a Cluster From a Snapshot When the controlplane/etcd Are Completely Unavailable" in the Rancher
// documentation. It is the documented way to restore a file that Rancher did not create.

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
      commands: [exportToStagingDir(input.stagingDir, exportCommand(input, file))],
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
    ...clientSteps(clientFactsOf(input, [], undefined)),
    step({
      name: 'clean-up',
      title: 'remove the snapshot file',
      why: 'the file contains every secret in the cluster',
      where: 'every host with a copy',
      commands: [removalOf(input.stagingDir)],
    }),
  ];
}
