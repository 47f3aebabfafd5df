/** Follows docs/reference/sidecar.md on an etcd that already runs, with TLS, a password and a ResourceQuota. Each test continues the one before. */
import { beforeAll, describe, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { MEMBERS } from '../support/nodes/etcd-pods.ts';
import { readProjectFile, setQuota, withTestStore } from '../support/nodes/manifests.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover } from '../support/nodes/recovery.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';

const PASSWORD = 'root-of-the-test';
const BITNAMI_CHART = process.env['ETCD_WARDEN_BITNAMI_CHART'];
/** The test image has only etcd, so the chart runs without the probes and hooks that call Bitnami's scripts. */
const BITNAMI_VALUES = [
  'replicaCount=3,image.tag=3.6.4,livenessProbe.enabled=false,readinessProbe.enabled=false,preUpgradeJob.enabled=false',
  `auth.rbac.rootPassword=${PASSWORD},auth.client.secureTransport=true,auth.client.enableAuthentication=true`,
  'auth.client.existingSecret=etcd-tls,auth.client.certFilename=tls.crt,auth.client.certKeyFilename=tls.key',
  // The test nodes report no ephemeral storage, which the chart's presets request.
  'resourcesPreset=none,resources.limits.cpu=100m,resources.limits.memory=256Mi',
].join(',');

const kubectl = 'kubectl -n shop';
const ROLLOUT = `${kubectl} rollout status statefulset etcd --timeout=4m`;
const SIDECAR = `${kubectl} exec etcd-2 -c etcd-warden --`;

let cluster: Cluster;

/** The client's common name is no etcd user, so only the password gives access. */
async function createSecrets(): Promise<void> {
  const ca = createCa();
  const secret = (name: string, names: readonly string[]): object => {
    const { certificate, key } = ca.issue({ commonName: name, names });
    const stringData = { 'ca.crt': ca.certificate, 'tls.crt': certificate, 'tls.key': key };
    return { apiVersion: 'v1', kind: 'Secret', metadata: { name, namespace: 'shop' }, stringData };
  };
  const pods = MEMBERS.flatMap((pod) => [`${pod}.etcd-headless`, `${pod}.etcd-headless.shop.svc.cluster.local`]);
  await cluster.apply(secret('etcd-tls', ['127.0.0.1', ...pods]), secret('etcd-warden-tls', []));
}

function eventually(command: string): Promise<string> {
  return cluster.paste(`until ${command}; do sleep 2; done`, { timeoutMs: 180_000 });
}

async function check(edit = (patch: string) => patch): Promise<string> {
  const { workstation } = cluster;
  await workstation.write('/tmp/sidecar/check.sh', readProjectFile('deploy/sidecar/check.sh'));
  await workstation.write('/tmp/sidecar/patch.yaml', edit(readProjectFile('deploy/sidecar/patch.yaml')));
  return workstation.sh('sh /tmp/sidecar/check.sh shop etcd');
}

interface Installation {
  readonly name: string;
  /** Where the etcd container has its certificates. */
  readonly certificates: string;
  installEtcd(): Promise<unknown>;
  addSidecar(): Promise<unknown>;
  removeSidecar(): Promise<unknown>;
}

const patch = (file: string) =>
  cluster.paste(`${kubectl} patch statefulset etcd --patch-file <(cat)`, { input: readProjectFile(`deploy/sidecar/${file}`) });

const PATCHED: Installation = {
  name: 'the patch for any StatefulSet',
  certificates: '/tls',
  installEtcd: () => cluster.paste(`${kubectl} create -f -`, { input: readProjectFile('test/fixtures/etcd-with-tls.yaml') }),
  async addSidecar() {
    await cluster.paste(`${kubectl} patch secret etcd-warden -p '{"stringData":{"etcd-password":"${PASSWORD}"}}'`);
    await cluster.paste(`${kubectl} apply -f -`, { input: withTestStore('deploy/sidecar/config.yaml') });
    await patch('patch.yaml');
    expect(await patch('patch.yaml')).toContain('no change');
  },
  removeSidecar: () => patch('remove.yaml'),
};

function fromBitnami(directory: string): Installation {
  const chart = `${SHARED}/bitnami-etcd`;
  return {
    name: "the values for Bitnami's chart",
    certificates: '/opt/bitnami/etcd/certs/client',
    async installEtcd() {
      await cluster.network.copyIn(directory, chart);
      await cluster.addEtcdImage('docker.io/bitnami/etcd:3.6.4', '3.6');
      await cluster.paste(`helm install etcd ${chart} -n shop --set=${BITNAMI_VALUES}`);
    },
    addSidecar: () =>
      cluster.paste(`helm upgrade etcd ${chart} -n shop --reuse-values --values -`, {
        input: withTestStore('deploy/sidecar/bitnami-values.yaml'),
      }),
    removeSidecar: () => cluster.paste(`helm upgrade etcd ${chart} -n shop --reset-values --set=${BITNAMI_VALUES}`),
  };
}

const INSTALLATIONS = BITNAMI_CHART === undefined ? [PATCHED] : [PATCHED, fromBitnami(BITNAMI_CHART)];

describe.each(INSTALLATIONS)('a sidecar from $name', (installation) => {
  const { certificates } = installation;
  const tls = `--cacert=${certificates}/ca.crt --cert=${certificates}/tls.crt --key=${certificates}/tls.key`;
  // Without -c, this works only while etcd is the default container.
  const etcdctl = `${kubectl} exec etcd-0 -- etcdctl --endpoints=https://127.0.0.1:2379 --command-timeout=30s ${tls}`;
  const asRoot = `${etcdctl} --user=root:${PASSWORD}`;
  const readPodSpec = () => cluster.paste(`${kubectl} get statefulset etcd -o 'jsonpath={.spec.template.spec}'`);
  let originalPodSpec: string;

  beforeAll(async () => {
    cluster = await useCluster({ workloadsOnly: true });
    await cluster.createNamespace('shop', 'baseline');
    await createSecrets();
    await installation.installEtcd();
    await cluster.paste(ROLLOUT);
    await eventually(`${etcdctl} put color green`);
    await cluster.paste([`${etcdctl} user add root:${PASSWORD}`, `${etcdctl} auth enable`]);
    originalPodSpec = await readPodSpec();
  });

  test('the check refuses a quota without room, a missing limit, and a full node', async () => {
    await setQuota(cluster, 'shop', { 'limits.cpu': '1799m' });
    await expect(check()).rejects.toThrow('the ResourceQuota has no room for 3 sidecars');
    await setQuota(cluster, 'shop', { 'limits.cpu': '1800m' });
    await expect(check((text) => text.replace('limits: { cpu: 500m,', 'limits: {'))).rejects.toThrow('must specify limits.cpu');
    await expect(check((text) => text.replaceAll('1Gi', '9Ti'))).rejects.toThrow('has no room for the memory request of 9Ti');
    expect(await readPodSpec()).toBe(originalPodSpec);
  });

  test('with the smallest quota that the check accepts, all members return, and stay Guaranteed', async () => {
    expect(await check()).toMatch(/^ok: /);
    await installation.addSidecar();
    await cluster.paste(ROLLOUT);
    expect(await cluster.paste(`${kubectl} get pods -o 'jsonpath={.items[*].status.qosClass}'`)).toBe('Guaranteed Guaranteed Guaranteed');
    // The four helper pods of a recovery share one CPU.
    await setQuota(cluster, 'shop', { 'limits.cpu': '2800m' });
  });

  test('backs up the existing data, and one daemon is active', async () => {
    const probe = (pod: string, path: string) => `${SIDECAR} busybox wget -qO- http://${pod}.etcd-headless:9378${path}`;
    const roles: string[] = [];
    for (const pod of MEMBERS) roles.push(await eventually(`${probe(pod, '/readyz')} | grep -oE '"(leader|standby)"'`));
    expect(roles.toSorted().join('')).toBe('"leader"\n"standby"\n"standby"\n');
    const { address, env } = WORKSTATION_S3;
    expect(await cluster.paste(`etcd-warden get latest color --from ${address}`, { env })).toContain('green');
    expect(await cluster.paste(`${SIDECAR} etcd-warden status`)).toContain('has quorum');
  });

  test('gives `list --statefulset` its store, and passes an error on with its exit code', async () => {
    expect(await cluster.paste('etcd-warden list --statefulset shop/etcd')).toMatch(/ complete +offsite /);
    const failed = await cluster.workstation.attempt('etcd-warden list --statefulset shop/etcd --cluster mian --json');
    expect([failed.code, JSON.parse(failed.stdout)]).toMatchObject([2, { error: { message: expect.stringContaining('mian') } }]);
  });

  test('can maintain the members', async () => {
    expect(await eventually(`${SIDECAR} etcd-warden defrag --all --yes --settle 0s`)).toContain('3 members defragmented');
  });

  test('restarts a daemon that was killed, without a restart of its container', async () => {
    await cluster.paste(`${SIDECAR} sh -c 'kill -KILL $(busybox ps -o pid,ppid | busybox sed -n "s/ 1$//p")'`);
    await eventually(`${SIDECAR} busybox wget -qO- http://127.0.0.1:9378/livez`);
    const restarts = `'jsonpath={.status.containerStatuses[?(@.name=="etcd-warden")].restartCount}'`;
    expect(await cluster.paste(`${kubectl} get pod etcd-2 -o ${restarts}`)).toBe('0');
  });

  test('gives `recover --statefulset` the image, the store and the credentials', async () => {
    await cluster.paste(`${asRoot} put color red`);
    await recover(cluster.workstation, ['--statefulset', 'shop/etcd', '--latest']);
    expect(await cluster.paste(`${asRoot} get color`)).toContain('green');
  });

  test('can be removed without a trace in the pods', async () => {
    await installation.removeSidecar();
    expect(await readPodSpec()).toBe(originalPodSpec);
  });
});
