import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { HELM_S3, useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';

const kubectl = 'kubectl -n backups';
/** The tests start the Jobs. */
const RARELY = `'--set=config.clusters.main.backup.schedule=0 0 29 2 *'`;
const PKI = '/etc/kubernetes/pki/etcd';

describe('the chart in cronjob mode, in a restricted namespace', () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await useCluster({ workloadsOnly: true });
    await cluster.createNamespace('backups');
    await cluster.nodes[0].sh(`${kubectl} create secret generic etcd-client-tls --from-file=${PKI}/ca.crt \\
      --from-file=tls.crt=${PKI}/healthcheck-client.crt --from-file=tls.key=${PKI}/healthcheck-client.key`);
    const endpoints = `'--set=config.clusters.main.endpoints={${cluster.nodes.map(({ address }) => `https://${address}:2379`).join(',')}}'`;
    await cluster.paste([
      `helm install etcd-warden ${CURRENT.chart} -n backups --values=${CURRENT.chart}/examples/cronjob.yaml ${HELM_S3} ${endpoints} ${RARELY}`,
    ]);
  });

  test('stores a backup that a host outside the cluster can read', async () => {
    await cluster.paste([
      `${kubectl} create configmap saved --from-literal=color=green`,
      `${kubectl} create job backup --from=cronjob/etcd-warden`,
      `${kubectl} wait --for=condition=Complete job/backup --timeout=4m`,
    ]);
    const read = `etcd-warden get latest configmap/saved -n backups --yaml --from '${WORKSTATION_S3.address}'`;
    expect(await cluster.paste(read, { env: WORKSTATION_S3.env })).toContain('color: green');
  });

  test('without backups, runs a round of maintenance that needs no store', async () => {
    const endpoints = cluster.nodes.map(({ address }) => `https://${address}:2379`).join(',');
    const values = `--values=${CURRENT.chart}/examples/maintenance.yaml '--set=config.clusters.main.endpoints={${endpoints}}'`;
    const log = await cluster.paste([
      `helm install upkeep ${CURRENT.chart} -n backups ${values} '--set=config.clusters.main.maintenance.schedule=0 0 29 2 *' >/dev/null`,
      `${kubectl} create job round --from=cronjob/upkeep-etcd-warden >/dev/null`,
      `${kubectl} wait --for=condition=Complete job/round --timeout=4m >/dev/null`,
      `${kubectl} logs job/round`,
    ]);
    expect(log).toContain('cluster main: nothing to do');
    expect(log).not.toContain('cannot write the maintenance record');
  });

  test('fails without a retry when a credential is missing, and leaves the reason in the termination message', async () => {
    const pods = await cluster.paste([
      `${kubectl} patch secret etcd-client-tls --type=json -p '[{"op":"remove","path":"/data/tls.key"}]' >/dev/null`,
      `${kubectl} create job failing --from=cronjob/etcd-warden >/dev/null`,
      `${kubectl} wait --for=condition=Failed job/failing --timeout=4m >/dev/null`,
      `${kubectl} get pods -l job-name=failing -o json`,
    ]);
    const terminated = { exitCode: 2, message: expect.stringContaining('tls.key') };
    expect(JSON.parse(pods)).toMatchObject({ items: [{ status: { containerStatuses: [{ state: { terminated } }] } }] });
  });
});
