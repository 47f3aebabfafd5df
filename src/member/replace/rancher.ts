import type { Rancher } from '../../platform/rancher.ts';
import { setAsideCommand } from '../../platform/data-commands.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { RancherNode } from '../../platform/rancher-node.ts';
import { command, quote } from '../../util/quote.ts';
import type { Step } from '../../step.ts';

/**
 * RKE2 and k3s add and remove etcd members themselves, and a manually added member would lack their certificates and
 * settings. Their procedure is to delete the node, which removes its member, and to let the emptied server rejoin.
 * @param member the node name, followed by eight hex digits
 * @param host undefined if the files of the server were not read
 */
export function rancherReplacement({ name, product, server, config, port, kubectl }: Rancher, member: string, host?: RancherNode): Step[] {
  const { stop, start } = PLATFORM_TABLE[name];
  const node = member.replace(/-[0-9a-f]{8}$/, '');
  const nodeLocation = `the node ${node}`;
  const inRancher = `delete the machine ${node} in Rancher (Cluster Management, Machines), and add a new one with the same roles`;
  if (host?.managedBy !== undefined)
    return [
      {
        title: inRancher,
        why: `Rancher manages this cluster (${host.managedBy} exists), and adds and removes its members. The other servers must have quorum`,
        commands: [],
        notes: ['first copy all backups and keys on that node to another host: Rancher may destroy its disks'],
        decision: true,
      },
      { title: 'wait until the new member is a voter', commands: ['etcd-warden member list'] },
    ];

  // The suffix names the old member, so a repeated command leaves the data of its successor alone.
  const dataDir = `${server}/db/etcd`;
  const moveAside = setAsideCommand(dataDir, [dataDir], quote(`.replaced-${member}`));
  return [
    {
      title: 'stop the server and move its database aside',
      why: `${product} replaces its members itself, so etcd-warden does not add one. The other servers must have quorum`,
      where: nodeLocation,
      commands: [...stop('').commands, moveAside],
      notes: host === undefined ? [`if the node has ${config}.d/50-rancher.yaml, skip these steps: ${inRancher}`] : [],
    },
    {
      title: 'delete the node, which also removes the member',
      where: 'another server that runs an API server',
      commands: [`${kubectl} ${command('delete', 'node', node)}`],
      notes: ['never use `kubectl delete --force`, which leaves the member in the member list'],
    },
    {
      title: 'let the server rejoin',
      where: nodeLocation,
      commands: start(''),
      notes: [
        `before the start, ${config} must contain \`server: https://OTHER-SERVER:${port}\` and the token, but not cluster-init, which would start a new cluster`,
      ],
    },
    { title: `wait until a new ${node}-... is a voter`, commands: ['etcd-warden member list'] },
    { title: `only if ${member} is still in this list: remove it`, commands: [command('etcd-warden', 'member', 'remove', member)] },
  ];
}
