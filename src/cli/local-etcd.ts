/** Lets a command work on a node without flags, by connecting to the only etcd of this host. */
import type { LoadedConfig, LoadInput } from '../config/load/load.ts';
import { probeEndpoints, probePort } from '../etcd/cluster/address-probes.ts';
import { accessOf } from '../etcd/client/access.ts';
import { findLocalConnection, tlsFlagsOf } from '../platform/instances/connection.ts';
import { describeInstance, listInstances } from '../platform/instances/list.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { command } from '../util/quote.ts';
import { abortAfter } from '../util/timeouts.ts';

export interface LocalEtcd {
  /** The connection to use instead of the default, and the line that says so. */
  readonly found?: { readonly connection: NonNullable<LoadInput['local']>; readonly note: string };
  /** Why the default stays although this host has an etcd. It is shown if the command fails. */
  readonly obstacle?: string;
  /** Set if the search has listed the etcd instances of this host. */
  readonly instances?: readonly EtcdInstance[];
}

const PLAIN_TEXT_TIMEOUT_MS = 1_000;
const DETECTION_TIMEOUT_MS = 15_000;
const FLAGS_HINT = 'to choose the connection yourself, add --endpoints, and for TLS --cacert, --cert and --key';

/** @param loaded must have no connection options */
export async function findLocalEtcd({ config }: LoadedConfig): Promise<LocalEtcd> {
  const signal = abortAfter(DETECTION_TIMEOUT_MS);
  const access = accessOf(Object.values(config.clusters)[0]!);
  const [fallback = ''] = access.endpoints;
  if (
    (await probePort(fallback, signal)) === 'open' &&
    (await probeEndpoints(access, { signal, timeoutMs: PLAIN_TEXT_TIMEOUT_MS })).length > 0
  )
    return {};
  const instances = await listInstances(signal).catch(() => undefined);
  return instances === undefined ? {} : { ...(await chooseConnection(instances, fallback)), instances };
}

async function chooseConnection(instances: readonly EtcdInstance[], fallback: string): Promise<LocalEtcd> {
  const [instance, ...more] = instances;
  if (instance === undefined) return {};
  if (more.length > 0) {
    const lines = await Promise.all(
      instances.map(async (each) => `  ${describeInstance(each)}${flagsText((await findLocalConnection(each)).connection)}`),
    );
    return { obstacle: [`this host has ${instances.length} etcd instances, so ${fallback} was tried. Choose one:`, ...lines].join('\n') };
  }
  const { connection, obstacle } = await findLocalConnection(instance);
  if (connection === undefined)
    return { obstacle: `the etcd on this host (${instance.label}) was not used, because ${obstacle}\n${FLAGS_HINT}` };
  const { endpoints, certFile } = connection;
  if (endpoints[0]?.replace('//localhost:', '//127.0.0.1:') === fallback) return {};
  return {
    found: { connection, note: `using ${instance.label} at ${endpoints.join(',')}${certFile === undefined ? '' : `, with ${certFile}`}` },
  };
}

function flagsText(connection: LoadInput['local']): string {
  return connection === undefined ? '' : `: ${command('--endpoints', connection.endpoints.join(','), ...tlsFlagsOf(connection))}`;
}
