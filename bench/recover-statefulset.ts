/**
 * Recovers the StatefulSet of our chart after the loss of two PVCs, with `recover --statefulset` and by hand, in turns.
 * By hand means `etcdutl snapshot restore` in one pod for each PVC, as a script: the snapshot already lies on each volume.
 */
import type { Cluster } from '../test/support/nodes/cluster.ts';
import { EtcdPods, MEMBERS } from '../test/support/nodes/etcd-pods.ts';
import { until } from '../test/support/processes.ts';
import { verdict } from './bounds.ts';
import { summarize, table } from './measure.ts';

const LIMIT_SECONDS = 90;
const DATABASE_MB = 200;
const WAIT = { timeoutMs: 600_000, everyMs: 500 };
const VOLUME = '/var/lib/etcd';

export async function benchRecoverStatefulSet(cluster: Cluster, rounds: number): Promise<boolean> {
  const candidates = [
    { name: 'recover --statefulset', run: withRecover, times: [] as number[] },
    { name: 'by hand, from a snapshot', run: byHand, times: [] as number[] },
  ];
  for (let round = 0; round < rounds; round++)
    for (const { run, times } of round % 2 === 0 ? candidates : candidates.toReversed()) {
      await cluster.prepare();
      const pods = await EtcdPods.fromOurChart(cluster, 'bench');
      await pods.fill(DATABASE_MB, 1_000_000);
      await pods.backUp();
      await pods.etcdctl(`snapshot save ${VOLUME}/snapshot.db`);
      await pods.loseClaims('etcd-0', 'etcd-1');
      times.push(await run(pods));
    }
  const medians = candidates.map(({ times }) => summarize(times).median);
  const rows = candidates.map(({ name }, index) => [name, verdict(medians[index]!, index === 0 ? LIMIT_SECONDS : undefined, ' s')]);
  console.log(table([`StatefulSet, ${DATABASE_MB} MB, median of ${rounds}`, 'three ready members'], rows));
  return medians[0]! <= LIMIT_SECONDS;
}

/** No pod is ready without a quorum, so this ends only after the recovery. */
async function secondsUntilReady({ cluster, kubectl }: EtcdPods, startedMs: number): Promise<number> {
  const script = `${kubectl} wait --for=jsonpath={.status.readyReplicas}=3 statefulset/etcd --timeout=5m`;
  await until(() => cluster.workstation.succeeds(script), script, WAIT);
  return (performance.now() - startedMs) / 1000;
}

/** The clock starts at the question, after which the command writes its journal. */
async function withRecover(pods: EtcdPods): Promise<number> {
  const recovered = pods.recover([], { transcript: 'statefulset-bench' });
  const asked = `${pods.kubectl} wait --for=create --for=jsonpath={.data.journal} configmap/etcd-recover --timeout=5m`;
  await Promise.race([recovered, until(() => pods.cluster.workstation.succeeds(asked), asked, WAIT)]);
  const [seconds] = await Promise.all([secondsUntilReady(pods, performance.now()), recovered]);
  return seconds;
}

async function byHand(pods: EtcdPods): Promise<number> {
  const { cluster, kubectl, namespace } = pods;
  const volumes = await Promise.all(MEMBERS.map((name) => cluster.volumeOf(namespace, `data-${name}`)));
  const [source, ...emptied] = volumes.map(({ node, path }) => `${node.disk}${path}`).toReversed();
  for (const path of emptied) await cluster.network.sh(['cp', '-p', `${source}/snapshot.db`, path]);
  type Spec = { securityContext: object; containers: { image: string; securityContext: object }[] };
  const { spec } = (await cluster.get<{ spec: { template: { spec: Spec } } }>(`-n ${namespace} statefulset/etcd`)).spec.template;
  const { image, securityContext } = spec.containers[0]!;
  const peerOf = (name: string): string => `http://${name}.etcd:2380`;
  const initialCluster = MEMBERS.map((name) => `${name}=${peerOf(name)}`).join(',');
  const restoring = MEMBERS.map((name) => {
    const flags = [`--data-dir=${VOLUME}/data`, `--name=${name}`, `--initial-cluster=${initialCluster}`];
    const command = ['etcdutl', 'snapshot', 'restore', `${VOLUME}/snapshot.db`, ...flags, `--initial-advertise-peer-urls=${peerOf(name)}`];
    const containers = [{ name: 'restore', image, command, securityContext, volumeMounts: [{ name: 'data', mountPath: VOLUME }] }];
    const own = { restartPolicy: 'Never', containers, volumes: [{ name: 'data', persistentVolumeClaim: { claimName: `data-${name}` } }] };
    const metadata = { name: `restore-${name}`, namespace, labels: { restore: 'true' } };
    return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...own, securityContext: spec.securityContext } };
  });
  const startedMs = performance.now();
  await cluster.paste([
    `${kubectl} scale statefulset etcd --replicas=0`,
    `${kubectl} wait --for=delete pod ${MEMBERS.join(' ')} --timeout=5m`,
  ]);
  await cluster.network.sh(['mv', `${source}/data`, `${source}/data.old`]);
  await cluster.apply(...restoring);
  await cluster.paste([
    `${kubectl} wait --for=jsonpath={.status.phase}=Succeeded pod -l restore --timeout=5m`,
    `${kubectl} scale statefulset etcd --replicas=3`,
  ]);
  return secondsUntilReady(pods, startedMs);
}
