/** What `recover --statefulset` refuses, and the disasters in which a wrong choice would lose data. The tests build on each other. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { definitionOf, EtcdPods, IMAGE, MEMBERS } from '../support/nodes/etcd-pods.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { until } from '../support/processes.ts';

const WAIT = { timeoutMs: 300_000, everyMs: 1_000 };
const WITH_IMAGE = ['--image', IMAGE];

let cluster: Cluster;
let pods: EtcdPods;

const kubectl = (...lines: readonly string[]) => cluster.paste(lines.map((line) => `${pods.kubectl} ${line}`));

describe('a StatefulSet without etcd-warden and without backups', { timeout: 1_800_000 }, () => {
  beforeAll(async () => {
    cluster = await useCluster();
    pods = await EtcdPods.likeBitnami(cluster, 'bare', false);
    await pods.etcdctl('put first 1');
  }, 1_200_000);

  test('a missing image, a wrong name, an operator and missing permissions are refused before anything changes', async () => {
    expect(await pods.recover(['--base-image', 'base:missing'], { code: 14 })).toMatch(
      /bitnami\/etcd.*; nor the image base:missing.* --base-image/,
    );
    expect(await pods.recover(['--image', 'etcd-warden:missing'], { code: 14 })).toMatch(/cannot run the image etcd-warden:missing/);
    expect(await pods.recover(['--statefulset', 'BARE/sts/ectd'], { code: 2 })).toContain('did you mean etcd?');
    expect(await pods.recover(['--context', 'other'], { code: 2 })).toContain('the kubeconfig has no context other');

    const { uid } = (await cluster.get<{ metadata: { uid: string } }>('-n bare service/etcd')).metadata;
    const owner = { apiVersion: 'v1', kind: 'Service', name: 'etcd', uid, controller: true };
    await kubectl(`patch statefulset etcd --type=merge -p '${JSON.stringify({ metadata: { ownerReferences: [owner] } })}'`);
    expect(await pods.recover(WITH_IMAGE, { code: 14 })).toContain('whose operator would undo every step');
    await kubectl(`patch statefulset etcd --type=merge -p '{"metadata":{"ownerReferences":null}}'`);

    await kubectl('create rolebinding viewer --clusterrole=view --serviceaccount=bare:default');
    await cluster.paste([
      `kubectl config set-credentials viewer --token="$(${pods.kubectl} create token default)"`,
      'kubectl config set-context viewer --cluster=kubernetes --user=viewer',
    ]);
    const denied = await pods.recover([...WITH_IMAGE, '--context', 'viewer'], { code: 14 });
    expect(denied).toMatch(/lacks these permissions in the namespace bare: patch statefulsets.apps, create pods, .*create pods\/exec/);
  });

  test('an etcd that has this StatefulSet as the API server stores it is refused', async () => {
    const { uid, resourceVersion } = (await cluster.get<{ metadata: Record<string, string> }>('-n bare statefulset/etcd')).metadata;
    // The API server of a StatefulSet's own etcd cannot be set up here. Its key has the UID, at the revision of the resource version.
    await pods.fill(Number(resourceVersion), 1);
    await pods.etcdctl(`put /custom/statefulsets/bare/etcd k8s-${uid}`);
    expect(await pods.recover(WITH_IMAGE, { code: 14 })).toContain('holds the data of the API server that kubectl uses');
    await pods.etcdctl('del /custom --prefix');
  });

  test('a member that was removed from the cluster is added again, and its old data stays', async () => {
    const id = /^(\w+), started, etcd-0,/m.exec(await pods.etcdctl('member list'))![1];
    await pods.etcdctl(`member remove ${id}`);
    expect(await pods.recover(WITH_IMAGE)).toContain('REPAIRED: etcd-0 was replaced');
    await pods.waitUntilHealthy();
    expect(await pods.inVolume('etcd-0', 'ls data.replaced-*/member')).toContain('wal');
  });

  test('a wrong setting is named, and the intact data is not rebuilt', async () => {
    await pods.stopAll();
    await kubectl('set env statefulset/etcd ETCD_ELECTION_TIMEOUT=soon', 'scale statefulset etcd --replicas=3');
    for (const pod of MEMBERS)
      await until(() => cluster.workstation.succeeds(`${pods.kubectl} logs ${pod} | grep ELECTION_TIMEOUT`), 'etcd has not failed', WAIT);
    expect(await pods.recover(WITH_IMAGE, { code: 14 })).toMatch(/the data of etcd-\d is intact, but its etcd exits with .*soon/);
    await pods.stopAll();
    await kubectl('set env statefulset/etcd ETCD_ELECTION_TIMEOUT-');
    expect(await pods.recover([...WITH_IMAGE, '--dry-run'])).toMatch(/note: the StatefulSet is only scaled to 0.*nothing was changed/);
  });

  test('two emptied members that have formed a cluster with the old IDs do not replace the only one with the data', async () => {
    await pods.stopAll();
    for (const member of ['etcd-0', 'etcd-1']) await pods.inVolume(member, 'rm -r data');
    await kubectl('scale statefulset etcd --replicas=2');
    await until(() => cluster.workstation.succeeds(`${pods.kubectl} exec etcd-0 -- etcdctl put emptied 1`), 'they have no quorum', WAIT);
    await pods.stopAll();
    expect(await pods.recover(WITH_IMAGE, { code: 14 })).toMatch(/have different histories.*--from-data-dir data-etcd-2/);
  });

  test('a second run is refused while the first one works, and Argo CD and Flux are paused until the end', async () => {
    await cluster.apply(
      definitionOf('applications', 'argoproj.io', 'Application'),
      definitionOf('helmreleases', 'helm.toolkit.fluxcd.io', 'HelmRelease'),
    );
    await cluster.paste('kubectl wait --for=condition=Established crd --all');
    await cluster.apply(
      { apiVersion: 'argoproj.io/v1', kind: 'Application', metadata: { name: 'shop', namespace: 'bare' } },
      { apiVersion: 'helm.toolkit.fluxcd.io/v1', kind: 'HelmRelease', metadata: { name: 'etcd', namespace: 'bare' }, spec: {} },
    );
    await kubectl(
      'annotate statefulset etcd argocd.argoproj.io/tracking-id=bare_shop:apps/StatefulSet:bare/etcd',
      'label statefulset etcd helm.toolkit.fluxcd.io/name=etcd helm.toolkit.fluxcd.io/namespace=bare',
    );
    const paused = () =>
      kubectl(
        String.raw`get application shop -o 'jsonpath={.metadata.annotations.argocd\.argoproj\.io/skip-reconcile}'`,
        `get helmrelease etcd -o 'jsonpath=,{.spec.suspend}'`,
      );
    const args = [...WITH_IMAGE, '--from-data-dir', 'pvc/DATA-etcd-2'];
    const first = pods.recover(args, { crashAt: 'recover-restore' });
    await until(() => cluster.workstation.succeeds(`${pods.kubectl} get pods -l etcd-warden/recover | grep -q recover`), 'no helper', WAIT);
    expect(await pods.recover(args, { code: 11 })).toMatch(/another `recover` is working on this StatefulSet, on workstation/);
    await first;
    expect(await paused()).toBe('true,true');
    // The lock of a killed run expires.
    await kubectl(`patch configmap etcd-recover -p '{"data":{"holder":"elsewhere"}}'`);
    const output = await pods.recover(args, { transcript: 'statefulset-guards' });
    expect(output).toContain('RECOVERED');
    expect(await pods.readExported(output, 'emptied')).toBe('1');
    expect(await paused()).toBe(',false');
    expect([await pods.keys('first', 'etcd-0'), await pods.keys('emptied', 'etcd-0')]).toEqual([['first'], []]);
  });

  test('a volume that has missed the recovery joins the new cluster, and its writes can be saved', async () => {
    await pods.stopAll();
    await pods.inVolume('etcd-1', 'mv data data.new && mv data.before-restore-*[0-9]Z data');
    await kubectl('scale statefulset etcd --replicas=3');
    await until(() => cluster.workstation.succeeds(`${pods.kubectl} exec etcd-0 -- etcdctl get first`), 'they have no quorum', WAIT);
    const output = await pods.recover(WITH_IMAGE, { transcript: 'statefulset-guards' });
    expect(output).toContain('REPAIRED: etcd-1 was replaced');
    expect(await pods.readExported(output, 'emptied')).toBe('1');
    expect(await pods.keys('first', 'etcd-1')).toEqual(['first']);
  });

  test('the data directory of a running member is not exported, and the error lists what can be', async () => {
    const args = [...WITH_IMAGE, '--export', '/tmp/live.db', '--from-data-dir', 'data-etcd-1:/bitnami/etcd/data'];
    expect(await pods.recover(args, { code: 10 })).toMatch(/has no data that was moved aside.* it has .*data\.replaced-/);
    expect(await cluster.workstation.succeeds('ls /tmp/live.db*')).toBe(false);
  });

  test('an undo needs no store, and says that the old cluster had no quorum', async () => {
    await pods.stopAll();
    await pods.recover(WITH_IMAGE);
    expect(await pods.recover([...WITH_IMAGE, '--undo'])).toMatch(/ETCD WILL BE DOWN again, unless .*stopped.*UNDONE/);
    expect(await pods.recover([...WITH_IMAGE, '--undo'])).toContain('already undone');
  });
});

describe('a StatefulSet with a volume that cannot be mounted', { timeout: 1_800_000 }, () => {
  test('the refusal names the volume, and does not blame its node', async () => {
    cluster = await useCluster({ workloadsOnly: true });
    pods = await EtcdPods.likeBitnami(cluster, 'unmounted', false);
    await pods.etcdctl('put first 1');
    await pods.stopAll();
    const { node, path } = await cluster.volumeOf('unmounted', 'data-etcd-1');
    await node.sh(['mv', path, `${path}.away`]);
    const output = await pods.recover(WITH_IMAGE, { code: 14 });
    expect(output).toMatch(/data-etcd-1 cannot be read.* repair the volume, or give its data up with --lost etcd-1/);
    expect(output).not.toMatch(/node does not report|node is off/);
  });
});

describe('a StatefulSet with a password, whose node is lost', { timeout: 1_800_000 }, () => {
  test('its pod counts as running until --lost declares it off, and its volume is kept', async () => {
    cluster = await useCluster();
    pods = await EtcdPods.likeBitnami(cluster, 'auth', false);
    await pods.etcdctl('put first 1');
    // The chart passes the password in this way.
    await kubectl('create secret generic etcd --from-literal=ETCD_ROOT_PASSWORD=secret');
    await pods.stopAll();
    await kubectl('set env statefulset/etcd --from=secret/etcd', 'scale statefulset etcd --replicas=3');
    await pods.waitUntilHealthy();
    for (const args of ['user add root:secret', 'user grant-role root root', 'auth enable']) await pods.etcdctl(args);

    const placed = await Promise.all(MEMBERS.map(async (name) => ({ name, ...(await cluster.volumeOf('auth', `data-${name}`)) })));
    const lost = placed.find(({ node }) => placed.filter((each) => each.node.name === node.name).length === 1)!;
    const other = placed.find((each) => each !== lost)!;
    await cluster.addVolumes(cluster.nodes.filter(({ name }) => name !== lost.node.name));
    await lost.node.powerOff();
    const isNotReady = `kubectl --request-timeout=10s wait --for=condition=Ready=Unknown node/${lost.node.name} --timeout=5s`;
    await until(() => cluster.workstation.succeeds(isNotReady), 'the node is still ready', WAIT);
    await pods.inVolume(other.name, 'rm -r data');
    await kubectl(`delete pod ${other.name} --grace-period=1`);

    expect(await pods.recover(WITH_IMAGE, { code: 14 })).toMatch(new RegExp(`${lost.name} may still be running.* add --lost ${lost.name}`));
    const output = await pods.recover([...WITH_IMAGE, '--lost', lost.node.name], { transcript: 'statefulset-node' });
    expect(output).toMatch(/3 of 3 pods are ready/);
    expect(output).not.toContain('secret');
    expect(await pods.etcdctl('--user root:secret get first --print-value-only', lost.name)).toBe('1\n');
    expect(await cluster.get(`pv/${lost.path.split('/').at(-1)}`)).toMatchObject({ spec: { persistentVolumeReclaimPolicy: 'Retain' } });
  });
});
