/** Finds the manual steps that do the work of `recover --join`, on any platform. */
import { resolve } from 'node:path';
import { listInstances } from '../platform/instances/list.ts';
import { moveCopiesStep } from '../platform/instances/pods.ts';
import { PLATFORM_TABLE } from '../platform/platform-table.ts';
import type { Step } from '../step.ts';
import type { ClusterConfig } from '../config/types.ts';
import { findLocalConnection } from '../platform/instances/connection.ts';
import { JOIN_ANSWER, joinCommand } from '../restore/plan/old-members.ts';
import { connectionFlags } from '../suggest/config-flags.ts';
import { isLoopback, parseEndpoint } from '../etcd/transport/endpoint.ts';
import { chooseInstance } from './host/local-member.ts';
import { clientUrlAt } from './join.ts';

const DEFAULT_CLIENT_URL = 'http://localhost:2379';

export interface JoinRequest {
  /** The value of `--join`. */
  readonly host: string;
  readonly name: string | undefined;
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  readonly settings: ClusterConfig;
}

/**
 * What this host does not show of its member becomes a placeholder.
 * @throws WardenError `refused` if several instances could be meant
 */
export async function findJoinSteps(request: JoinRequest, signal: AbortSignal): Promise<Step[]> {
  const wanted = { name: request.name, dataDir: request.dataDir, clusterIds: undefined, endpoints: [] };
  const instance = await chooseInstance(await listInstances(signal), wanted, signal);
  const launch = instance?.next ?? instance?.effective;
  const { clientUrls = [], peerUrls = [] } = launch ?? {};
  const ownUrl = clientUrls.find((url) => !isLoopback(parseEndpoint(url, false))) ?? clientUrls[0] ?? DEFAULT_CLIENT_URL;
  const dataDir = launch?.dataDir ?? (request.dataDir && resolve(request.dataDir));
  const name = launch?.name ?? request.name;
  const stop = PLATFORM_TABLE[instance?.platform ?? 'plain'].stop(instance?.unit ?? 'etcd');
  const { endpoints: _local, ...files } = (instance && (await findLocalConnection(instance)).connection) ?? {};
  const { settings } = request;
  const tls = settings.tls.caFile === undefined ? { ...settings.tls, ...files } : settings.tls;
  const connection = connectionFlags({ ...settings, endpoints: [clientUrlAt(request.host, ownUrl)], tls });
  const joining = {
    name: name ?? 'NAME',
    peerUrls: peerUrls.length === 0 ? ['PEER_URL'] : peerUrls,
    dataDir: dataDir ?? 'DATA_DIR',
    walDir: request.walDir ?? launch?.walDir,
    platform: instance?.platform ?? 'plain',
    unit: instance?.unit,
  };
  const isKnown = name !== undefined && dataDir !== undefined && peerUrls.length > 0;
  const { manifest, manifestCopies: copies } = instance ?? {};
  const hasCopies = manifest !== undefined && copies !== undefined;
  return [
    ...(hasCopies ? [{ ...moveCopiesStep({ manifest, copies }), where: 'this host' }] : []),
    {
      title: 'stop the old member, and keep it stopped',
      why: 'old members can form a second cluster next to the new one, and clients would write to it',
      where: 'this host',
      ...stop,
    },
    {
      title: 'once the recovered cluster runs, add the member to it',
      why: 'the member gets its data from the cluster. Its old data is moved aside',
      where: 'this host',
      commands: [joinCommand(joining, connection)],
      answer: JOIN_ANSWER,
      notes: [
        ...(isKnown ? [] : ["this host does not show all settings of its member: replace the words in capitals with etcd's values"]),
        `skip this step if you follow a plan on ${request.host} that restores this member too`,
      ],
    },
  ];
}
