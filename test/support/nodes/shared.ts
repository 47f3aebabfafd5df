/** The cluster that all test files of a run share, or that `npm run nodes -- start` keeps between runs. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MODES } from '../../../tools/setup/table.cjs';
import { run } from '../processes.ts';
import { S3 } from './services.ts';
import { Cluster } from './cluster.ts';
import { isNetwork, Network } from './network.ts';

/** Has the PID of the kept network. Each checkout has its own. */
export const KEPT_FILE = join(import.meta.dirname, '../../../.tmp/nodes.pid');
/** The global setup passes the PID of the network to the test files in this variable. */
export const NETWORK_VARIABLE = 'ETCD_WARDEN_TEST_NETWORK';
/** Points the store of the chart's examples at the S3 server. */
export const HELM_S3 = `--set=config.stores.offsite.endpoint=${S3.endpoint},config.stores.offsite.pathStyle=true`;
/** The same store for commands on any host. */
export const WORKSTATION_S3 = {
  address: `s3://${S3.bucket}/main`,
  env: {
    AWS_ENDPOINT_URL: S3.endpoint,
    AWS_REGION: S3.region,
    AWS_ACCESS_KEY_ID: S3.accessKey,
    AWS_SECRET_ACCESS_KEY: S3.secretKey,
    AWS_EC2_METADATA_DISABLED: 'true',
  },
} as const;

export function keptNetwork(): Network | undefined {
  try {
    const pid = Number(readFileSync(KEPT_FILE, 'utf8'));
    return isNetwork(pid) ? new Network(pid) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the healthy cluster, with the current source and an empty bucket. Call it in `beforeAll`. What a test leaves
 * stays until the next call, for inspection.
 * @param workloadsOnly promises that the file only works in namespaces from `createNamespace`, which saves the next call a reset
 */
export async function useCluster({ workloadsOnly = false }: { workloadsOnly?: boolean } = {}): Promise<Cluster> {
  const cluster = new Cluster(new Network(Number(process.env[NETWORK_VARIABLE])));
  process.env['ETCD_WARDEN_NAMED'] = `${process.env['ETCD_WARDEN_NAMED'] ?? ''} ${MODES.nodes.join(' ')}`;
  const needed = (await cluster.isCreated()) ? ['ip', 'busybox'] : MODES.nodes;
  await run(process.execPath, [join(import.meta.dirname, '../../../tools/setup.cjs'), ...needed], { timeoutMs: 3_600_000 });
  await cluster.prepare();
  if (!workloadsOnly) await cluster.markChanged();
  return cluster;
}
