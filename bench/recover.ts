/**
 * Recovers a kubeadm cluster whose etcd has lost its quorum, with `recover` and by hand, in turns. The manual steps are
 * those of "Operating etcd clusters for Kubernetes" and of etcd's runtime reconfiguration, as a script: they take no
 * time to read or type, and the snapshot already lies on the host.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { ProcedureOutcome } from '../src/member/procedure.ts';
import { Cluster } from '../test/support/nodes/cluster.ts';
import { SHARED, startNetwork } from '../test/support/nodes/network.ts';
import type { KubeNode } from '../test/support/nodes/node.ts';
import { recover, type RecoverOptions, untilWaiting } from '../test/support/nodes/recovery.ts';
import { keptNetwork, WORKSTATION_S3 } from '../test/support/nodes/shared.ts';
import { until } from '../test/support/processes.ts';
import { program } from '../tools/programs.ts';
import { type Bound, verdict } from './bounds.ts';
import { summarize, table } from './measure.ts';
import { benchRecoverStatefulSet } from './recover-statefulset.ts';

const LIMITS = { readySeconds: 30, votersSeconds: 60 };
const DATABASE_MB = 200;
const WAIT = { timeoutMs: 600_000, everyMs: 250 };
const PKI = '/etc/kubernetes/pki/etcd';
const ETCDCTL = `${SHARED}/bench/etcdctl --cacert=${PKI}/ca.crt --cert=${PKI}/healthcheck-client.crt --key=${PKI}/healthcheck-client.key`;
const { address: STORE, env } = WORKSTATION_S3;

interface Times {
  readonly readySeconds: number;
  readonly votersSeconds: number;
}

/** @param platform `kubeadm` or `statefulset`; undefined for both */
export async function benchRecover({
  rounds,
  platform,
}: {
  readonly rounds: number;
  readonly platform: string | undefined;
}): Promise<boolean> {
  spawnSync(process.execPath, [join(import.meta.dirname, '../tools/setup.cjs'), 'nodes'], { stdio: 'inherit' });
  const kept = keptNetwork();
  const network = kept ?? (await startNetwork());
  const cluster = new Cluster(network);
  try {
    const pods = platform === 'kubeadm' || (await benchRecoverStatefulSet(cluster, rounds));
    return (platform === 'statefulset' || (await benchKubeadm(cluster, rounds))) && pods;
  } finally {
    if (kept === undefined) await network.stop();
  }
}

async function benchKubeadm(cluster: Cluster, rounds: number): Promise<boolean> {
  const candidates = [
    { name: 'recover; --join once the API server is ready', run: () => withRecover(cluster, 'ready'), times: [] as Times[] },
    { name: 'by hand, from a snapshot', run: () => byHand(cluster), times: [] as Times[] },
    { name: 'recover; --join after it has exited', run: () => withRecover(cluster, 'exited'), times: [] as Times[] },
  ];
  for (const name of ['etcdctl', 'etcdutl'] as const) await cluster.network.copyIn(program(name, '3.7'), `${SHARED}/bench/${name}`);
  for (let round = 0; round < rounds; round++)
    for (const { name, run, times } of round % 2 === 0 ? candidates : candidates.toReversed()) {
      await loseQuorum(cluster);
      const took = await run();
      times.push(took);
      console.log(`${name}: ready after ${took.readySeconds.toFixed(1)} s, three voters after ${took.votersSeconds.toFixed(1)} s`);
    }
  const medians = candidates.map(({ times }) => ({
    readySeconds: summarize(times.map((each) => each.readySeconds)).median,
    votersSeconds: summarize(times.map((each) => each.votersSeconds)).median,
  }));
  const fields = ['readySeconds', 'votersSeconds'] as const;
  const byScript = medians[1]!;
  const boundOf = (field: keyof Times): Bound => ({ goal: Math.round(byScript[field]), limit: LIMITS[field] });
  const rows = candidates.map(({ name }, index) => [
    name,
    ...fields.map((field) => verdict(medians[index]![field], index === 0 ? boundOf(field) : undefined, ' s')),
  ]);
  console.log(table([`${DATABASE_MB} MB, median of ${rounds}`, 'API server ready', 'three voters'], rows));
  return fields.every((field) => medians[0]![field] <= LIMITS[field]);
}

/** Fills the database, saves it in both ways, and destroys the databases of two members. */
async function loseQuorum(cluster: Cluster): Promise<void> {
  await cluster.prepare();
  await cluster.markChanged();
  const [first, ...others] = cluster.nodes;
  await first.sh(`for key in $(seq ${DATABASE_MB}); do head -c 750000 /dev/urandom | base64 -w 0 | ${ETCDCTL} put /fill/$key; done`);
  await first.sh(`${ETCDCTL} snapshot save /var/tmp/snapshot.db; etcd-warden backup --to '${STORE}'`, { env });
  for (const node of others) {
    await node.powerOff();
    await cluster.network.sh(`head -c 65536 /dev/urandom >${node.disk}/var/lib/etcd/member/snap/db`);
  }
  await Promise.all(others.map((node) => node.boot()));
}

async function secondsUntil(startedMs: number, node: KubeNode, script: string): Promise<number> {
  await until(() => node.succeeds(script), script, WAIT);
  return (performance.now() - startedMs) / 1000;
}

function readyOn({ address }: KubeNode): string {
  return `kubectl --server=https://${address}:6443 --request-timeout=3s get --raw=/readyz`;
}

const THREE_VOTERS = `[ "$(${ETCDCTL} member list | grep -c ' started, .*false$')" = 3 ]`;

/**
 * The clock starts at the question, after which the command writes its journal.
 * @param joinsWhen `ready` is the order of the script. `exited` also waits for the first backup and the last checks
 */
async function withRecover({ nodes: [first, ...others] }: Cluster, joinsWhen: 'ready' | 'exited'): Promise<Times> {
  const recovered = recoverAndShowSteps(first, ['--lost', 'n2,n3', '--from', STORE], { env });
  await Promise.race([recovered, untilWaiting(first)]);
  const startedMs = performance.now();
  const readySeconds = await secondsUntil(startedMs, first, readyOn(first));
  if (joinsWhen === 'exited') await recovered;
  const joined = Promise.all(others.map((node) => recoverAndShowSteps(node, ['--join', first.address])));
  const [votersSeconds] = await Promise.all([secondsUntil(startedMs, first, THREE_VOTERS), joined, recovered]);
  return { readySeconds, votersSeconds };
}

async function recoverAndShowSteps(node: KubeNode, args: readonly string[], options?: RecoverOptions): Promise<void> {
  const startedMs = performance.now();
  const { steps } = JSON.parse(await recover(node, [...args, '--json'], options)) as ProcedureOutcome;
  const seconds = (ms: number): string => (ms / 1000).toFixed(1);
  const shown = steps.map(({ step, tookMs }) => `${step} ${seconds(tookMs)}`);
  console.log(`  ${node.name}, ${seconds(performance.now() - startedMs)} s with its checks: ${shown.join(', ')}`);
}

/** Without an API server, the kubelet stops no pod, so the script ends the processes itself. */
const STOP = `
  mv /etc/kubernetes/manifests/*.yaml /var/tmp/
  systemctl restart kubelet
  while pids=$(grep -lsxE 'etcd|kube-(apiserver|controller|scheduler)' /proc/[0-9]*/comm | cut -d / -f 3); [ -n "$pids" ]; do
    kill -KILL $pids || true
    sleep 0.1
  done
  mv /var/lib/etcd /var/lib/etcd.old`;
const START = 'mv /var/tmp/*.yaml /etc/kubernetes/manifests/';

async function byHand({ nodes: [first, ...others] }: Cluster): Promise<Times> {
  const peerOf = ({ name, address }: KubeNode): string => `${name}=https://${address}:2380`;
  const startedMs = performance.now();
  await first.sh(`${STOP}
    ${SHARED}/bench/etcdutl snapshot restore /var/tmp/snapshot.db --data-dir /var/lib/etcd --name n1 --initial-cluster ${peerOf(first)} \\
      --initial-advertise-peer-urls https://${first.address}:2380 --initial-cluster-token restored --bump-revision 1000000000 --mark-compacted
    ${START}`);
  const readySeconds = await secondsUntil(startedMs, first, readyOn(first));
  await Promise.all(others.map((node) => node.sh(STOP)));
  const members = [first];
  for (const node of others) {
    members.push(node);
    await secondsUntil(startedMs, first, `${ETCDCTL} member add ${node.name} --learner --peer-urls https://${node.address}:2380`);
    await node.sh(`sed -i 's|--initial-cluster=.*|--initial-cluster=${members.map(peerOf).join(',')}|' /var/tmp/etcd.yaml; ${START}`);
    await secondsUntil(startedMs, first, `${ETCDCTL} member promote "$(${ETCDCTL} member list | grep 'true$' | cut -d , -f 1)"`);
  }
  return { readySeconds, votersSeconds: await secondsUntil(startedMs, first, THREE_VOTERS) };
}
