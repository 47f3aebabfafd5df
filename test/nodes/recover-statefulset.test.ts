/** Loses the volumes of a StatefulSet, and recovers it with one command on a host that has only kubectl. The tests of a chart build on each other. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { EtcdPods, MEMBERS } from '../support/nodes/etcd-pods.ts';
import { useCluster } from '../support/nodes/shared.ts';

let cluster: Cluster;
beforeAll(async () => void (cluster = await useCluster({ workloadsOnly: true })), 1_200_000);

const CHARTS = {
  'our chart': () => EtcdPods.fromOurChart(cluster, 'own'),
  "a chart like Bitnami's": () => EtcdPods.likeBitnami(cluster, 'shop', true),
};
/** The charts run side by side, because they mostly wait. */
const IN_TURN = { concurrent: false };
const STEPS = ['keep-claims', 'stop-etcd', 'restore', 'copy', 'start-etcd', 'check', 'record', 'publish', 'resume-gitops', 'backup'];

describe.each(Object.entries(CHARTS))('recover --statefulset with %s', { concurrent: true, timeout: 1_800_000 }, (chart, install) => {
  let pods: EtcdPods;
  const field = (object: string, path: string) => pods.cluster.paste(`${pods.kubectl} get ${object} -o 'jsonpath={${path}}'`);

  beforeAll(async () => {
    pods = await install();
    await pods.etcdctl('put first 1');
    await pods.backUp();
  }, 1_200_000);

  test('a healthy cluster is left alone, and nothing stays behind', IN_TURN, async () => {
    expect(await pods.recover([])).toMatch(/nothing is broken: cluster \w+ has a quorum/);
    await pods.cluster.paste(`${pods.kubectl} wait --for=delete pod -l etcd-warden/recover --timeout=1m`);
    expect(await pods.cluster.paste(`${pods.kubectl} get configmaps -o name`)).not.toContain('recover');
  });

  test('with one PVC lost, its member is replaced, and no other pod restarts', IN_TURN, async () => {
    const stop = await pods.startWriter('one-');
    const others = await field('pod etcd-0 etcd-2', '.items[*].metadata.uid');
    await pods.loseClaims('etcd-1');
    const output = await pods.recover([], { transcript: `statefulset-one-${pods.namespace}` });
    expect(output).toMatch(/the context kubernetes-admin@kubernetes.* data-etcd-1 has no data.*REPAIRED: etcd-1 was replaced/);
    const acknowledged = await stop();
    await pods.waitUntilHealthy();
    expect(await pods.keys('one-', 'etcd-1')).toEqual(expect.arrayContaining(acknowledged));
    expect(await field('pod etcd-0 etcd-2', '.items[*].metadata.uid')).toBe(others);
  });

  test('with two PVCs lost, no write that reached the third is missing, although its pod is down', IN_TURN, async () => {
    const stop = await pods.startWriter('two-');
    // Otherwise one new pod can rejoin while the other old one still gives the cluster a quorum.
    await Promise.all([pods.pause('etcd-0'), pods.pause('etcd-1')]);
    await pods.loseClaims('etcd-0', 'etcd-1');
    const acknowledged = await stop();
    await pods.cluster.paste([
      `${pods.kubectl} scale statefulset etcd --replicas=0`,
      `${pods.kubectl} wait --for=delete pod ${MEMBERS.join(' ')} --timeout=3m`,
    ]);
    const output = await pods.recover([], { transcript: `statefulset-two-${pods.namespace}` });
    expect(output).toMatch(/has no quorum.* data data-etcd-\d: the database and raft log.*RECOVERED: .* 3 of 3 pods are ready/);
    // Without the sidecar's guard, an empty pod can start and get all data from the third. Either volume is then right.
    const revisionOn = (claim: string) => Number(new RegExp(`${claim} has revision (\\d+)`).exec(output)?.[1]);
    const chosen = / data (data-etcd-\d):/.exec(output)![1]!;
    if (chart === 'our chart') expect(chosen).toBe('data-etcd-2');
    expect(revisionOn(chosen)).toBeGreaterThanOrEqual(revisionOn('data-etcd-2'));
    for (const member of MEMBERS) expect(await pods.keys('two-', member)).toEqual(expect.arrayContaining(acknowledged));
    expect(await pods.inVolume('etcd-2', 'ls')).toMatch(/^data\.before-restore-/m);
  });

  test('going back in time continues after a kill at each step, and puts the retention policy back', IN_TURN, async () => {
    await pods.etcdctl('put mistake 1');
    await pods.cluster.paste(
      `${pods.kubectl} patch statefulset/etcd -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Delete"}}}'`,
    );
    const claims = await field('pvc', '.items[*].metadata.uid');
    for (const step of STEPS) {
      await pods.recover(['--latest'], { crashAt: `recover-${step}` });
      if (step === 'copy')
        expect(await pods.recover([], { code: 14 })).toMatch(/continue it with `etcd-warden recover --latest --statefulset/);
      // A write after the start must survive all later runs.
      if (step === 'check') await pods.etcdctl('put later 1');
    }
    const output = await pods.recover(['--latest']);
    expect(output).toMatch(/Continue the recovery .*RECOVERED/);
    expect(await pods.readExported(output, 'mistake')).toBe('1');
    expect([await pods.keys('mistake'), await pods.keys('first'), await pods.keys('later')]).toEqual([[], ['first'], ['later']]);
    expect(await field('pvc', '.items[*].metadata.uid')).toBe(claims);
    expect(await field('statefulset/etcd', '.spec.persistentVolumeClaimRetentionPolicy.whenScaled')).toBe('Delete');
  });

  test('--undo brings the earlier cluster back, also after a kill', IN_TURN, async () => {
    expect(await pods.recover(['--undo'], { crashAt: 'recover-undo-restore' })).toMatch(/clients have written 1 key.* later/);
    expect(await pods.recover(['--undo'])).toContain('UNDONE');
    await pods.waitUntilHealthy();
    expect([await pods.keys('mistake'), await pods.keys('later')]).toEqual([['mistake'], []]);
    expect(await pods.recover([])).toContain('nothing is broken');
  });

  test('with all PVCs lost, the newest backup is restored onto new ones', IN_TURN, async () => {
    await pods.etcdctl('put saved 1');
    await pods.backUp();
    await pods.cluster.addVolumes();
    await pods.cluster.paste([
      `${pods.kubectl} scale statefulset etcd --replicas=0`,
      `${pods.kubectl} wait --for=delete pod ${MEMBERS.join(' ')} --timeout=3m`,
      `${pods.kubectl} delete pvc ${MEMBERS.map((name) => `data-${name}`).join(' ')} --ignore-not-found`,
    ]);
    const result = JSON.parse(await pods.recover(['--json']));
    expect(result).toMatchObject({ action: 'rebuild', outcome: 'done', quorum: false, source: { kind: 'backup' }, oldData: [] });
    expect(result.statefulSet.pods.map(({ volume }: { volume: string }) => volume)).toEqual(['absent', 'absent', 'absent']);
    for (const member of MEMBERS) expect(await pods.keys('saved', member)).toEqual(['saved']);
  });
});
