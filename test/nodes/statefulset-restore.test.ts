/** Pastes the restore plan of a StatefulSet into a shell, as an operator does. */
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { HELM_S3, useCluster } from '../support/nodes/shared.ts';
import { until } from '../support/processes.ts';

interface Manifest {
  readonly metadata: { readonly name: string };
  readonly spec: object;
}

interface PrintedPlan {
  readonly source: { readonly name: string };
  readonly steps: readonly { readonly name: string; readonly commands: readonly string[]; readonly notes: readonly string[] }[];
  readonly jobs: readonly { readonly step: string; readonly member: string | null; readonly manifest: Manifest }[];
}

interface Installation {
  readonly namespace: string;
  /** The Helm arguments for our chart. */
  readonly values: readonly string[];
  /** Installs etcd if our chart does not include it. */
  readonly etcd?: (cluster: Cluster) => Promise<unknown>;
  readonly backUp: readonly string[];
  /** The command that prints the plan. */
  readonly plan: string;
}

const FIXTURE = join(import.meta.dirname, '../fixtures/etcd-by-variables.yaml');
/** The directory of the Bitnami chart `etcd`, with the chart `common` in `charts`. */
const BITNAMI = process.env['ETCD_WARDEN_BITNAMI_CHART'];
/** This image has only etcd, so the real chart runs without the probes and hooks that call Bitnami's scripts. */
const BITNAMI_VALUES =
  'replicaCount=3,resourcesPreset=none,auth.rbac.create=false,image.tag=3.6.4,livenessProbe.enabled=false,readinessProbe.enabled=false,removeMemberOnContainerTermination=false';

const INSTALLATIONS: Readonly<Record<string, Installation>> = {
  'from our chart': {
    namespace: 'own',
    values: [`--values=${CURRENT.chart}/examples/sidecar.yaml`, '--set-string=config.clusters.main.backup.schedule=off'],
    backUp: ['kubectl -n own exec etcd-0 -c etcd-warden -- etcd-warden backup'],
    // These are the commands from docs/guides/kubernetes.md.
    plan: [
      'kubectl -n own get statefulset etcd -o yaml',
      'kubectl -n own exec -i etcd-2 -c etcd-warden -- etcd-warden restore --latest --plan --manifest - --json',
    ].join(' | '),
  },
  [BITNAMI === undefined ? 'configured like the Bitnami chart' : 'from the Bitnami chart']: {
    namespace: 'shop',
    values: [
      '--set=mode=cronjob,existingSecret=etcd-warden,config.stores.offsite.type=s3,clusterDefaults.retention.keepMonthly=12',
      `'--set=config.clusters.main.backup.schedule=0 0 29 2 *'`,
      `--set=config.stores.offsite.bucket=${S3.bucket},config.stores.offsite.region=${S3.region}`,
      `'--set=config.clusters.main.endpoints={${[0, 1, 2].map((index) => `http://etcd-${index}.etcd-headless:2379`).join(',')}}'`,
    ],
    async etcd(cluster) {
      await cluster.addEtcdImage('docker.io/bitnami/etcd:3.6.4', '3.6');
      const copy = `${cluster.workstation.disk}/srv/bitnami`;
      await cluster.network.copyIn(BITNAMI ?? FIXTURE, copy);
      await cluster.paste(
        BITNAMI === undefined ? 'kubectl -n shop create -f /srv/bitnami' : `helm install etcd /srv/bitnami -n shop --set=${BITNAMI_VALUES}`,
      );
    },
    backUp: [
      'kubectl -n shop create job backup --from=cronjob/etcd-warden',
      'kubectl -n shop wait --for=condition=complete job/backup --timeout=3m',
    ],
    plan: [
      "kubectl -n shop get configmap etcd-warden -o 'jsonpath={.data.config\\.yaml}' > config.yaml",
      'kubectl -n shop get statefulset/etcd cronjob/etcd-warden -o yaml > manifest.yaml',
      'etcd-warden restore --latest --plan --manifest manifest.yaml --config config.yaml --state-dir state --json',
    ].join('\n'),
  },
};

describe.each(Object.entries(INSTALLATIONS))('the cluster %s', (_, { namespace, values, etcd, backUp, plan: planCommand }) => {
  const kubectl = `kubectl -n ${namespace}`;
  let cluster: Cluster;
  let plan: PrintedPlan;
  let saved: string;

  beforeAll(async () => {
    cluster = await useCluster({ workloadsOnly: true });
    // The namespace admits only pods that meet the restricted standard, so the Jobs must meet it as the etcd pods do.
    await cluster.createNamespace(namespace, 'restricted');
    await etcd?.(cluster);
    await cluster.paste([
      `helm install etcd-warden ${CURRENT.chart} -n ${namespace} ${values.join(' ')} ${HELM_S3}`,
      `${kubectl} rollout status statefulset/etcd --timeout=4m`,
    ]);
    await write('before');
    await cluster.paste(backUp);
    saved = await read();
    await write('after');
    // The store credentials are available, as on the workstation of an authorized operator.
    await cluster.workstation.write('/run/secrets/s3-access-key-id', S3.accessKey, '600');
    await cluster.workstation.write('/run/secrets/s3-secret-access-key', S3.secretKey, '600');
    plan = await printPlan();
  });

  async function printPlan(source = '--latest'): Promise<PrintedPlan> {
    const env = { CREDENTIALS_DIRECTORY: '/run/secrets' };
    return JSON.parse(await cluster.paste(planCommand.replace('--latest', source), { env })) as PrintedPlan;
  }

  /** Writes a hundred keys in one transaction, as soon as the cluster accepts it. */
  async function write(value: string): Promise<void> {
    const puts = Array.from({ length: 100 }, (_each, index) => `put key-${index}-${value} ${value}`);
    const txn = `${kubectl} exec -i etcd-2 -c etcd -- etcdctl --command-timeout=20s txn`;
    await until(() => cluster.workstation.succeeds(txn, { input: `\n${puts.join('\n')}\n\n\n` }), 'etcd does not accept writes', {
      timeoutMs: 240_000,
      everyMs: 1_000,
    });
  }

  function read(): Promise<string> {
    return cluster.paste(`${kubectl} exec etcd-2 -c etcd -- etcdctl --command-timeout=20s get key- --prefix`);
  }

  /** Runs a command in the volume of a member, on its node. */
  async function inVolume(member: string, command: string): Promise<string> {
    const { node, path } = await cluster.volumeOf(namespace, `data-${member}`);
    return node.sh(`cd ${path}; ${command}`);
  }

  const jobOf = (member: string): PrintedPlan['jobs'][number] => plan.jobs.find((job) => job.step === 'restore' && job.member === member)!;

  test('has a valid Job for each member', async () => {
    expect(plan.jobs.filter(({ step }) => step === 'restore').map(({ member }) => member)).toEqual(['etcd-0', 'etcd-1', 'etcd-2']);
    const input = plan.jobs.map(({ manifest }) => JSON.stringify(manifest)).join('\n');
    await cluster.paste(`${kubectl} create --dry-run=server --validate=strict --warnings-as-errors -f -`, { input });
  });

  test('loses the disks of two members, and is recovered with the commands of the plan', async () => {
    const owner = (): Promise<string> => inVolume('etcd-2', 'stat -c %u:%g data');
    const old = async (): Promise<string[]> => (await inVolume('etcd-2', 'ls')).match(/^data\.before-restore-/gm) ?? [];
    const before = await owner();
    expect(saved.match(/^key-\d+-before$/gm)).toHaveLength(100);
    for (const { name, commands } of plan.steps) {
      // A plan for the Bitnami chart starts with a backup before this step.
      if (name === 'pause-gitops') await loseMajority();
      if (name === 'restore') await expectRefusalWhileInUse();
      if (name === 'clean-up') {
        expect(await read()).toBe(saved);
        expect(await old()).toHaveLength(1);
        expect(await owner()).toBe(before);
      }
      await cluster.paste(commands);
    }
    await until(async () => (await old()).length === 0, 'the old directory is still there', { timeoutMs: 180_000, everyMs: 1_000 });
    expect(await read()).toBe(saved);
  });

  test('is restored from the same backup again, and goes back to the data before that, also if the rollback is pasted twice', async () => {
    await write('later');
    const original = await read();
    const { steps } = await printPlan(plan.source.name);
    for (const { name, commands } of steps) if (name !== 'clean-up') await cluster.paste(commands);
    expect(await read()).toBe(saved);

    const [swap, start] = steps.find(({ name }) => name === 'roll-back')!.notes.map((note) => note.split('\n').slice(1));
    expect((await cluster.paste(swap!)).match(/rolled back$/gm)).toHaveLength(3);
    expect((await cluster.paste(swap!)).match(/is already back/g)).toHaveLength(3);
    await cluster.paste(start!);
    await write('later');
    expect(await read()).toBe(original);
  });

  async function loseMajority(): Promise<void> {
    for (const member of ['etcd-0', 'etcd-1']) await inVolume(member, 'rm -r data');
    await cluster.paste([
      `${kubectl} delete pod etcd-0 etcd-1`,
      // The plan must revert this before it stops the pods.
      `${kubectl} patch statefulset/etcd -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Delete"}}}'`,
    ]);
  }

  /** Asserts that the restore is refused while a pod outside the StatefulSet uses the volume, such as a pod that an operator started. */
  async function expectRefusalWhileInUse(): Promise<void> {
    const { template } = (await cluster.get<{ spec: { template: { spec: { volumes?: object[] } } } }>(`-n ${namespace} statefulset/etcd`))
      .spec;
    const volumes = [...(template.spec.volumes ?? []), { name: 'data', persistentVolumeClaim: { claimName: 'data-etcd-2' } }];
    const spec = { ...template.spec, hostname: 'etcd-2', volumes, terminationGracePeriodSeconds: 1 };
    const job = jobOf('etcd-2').manifest;
    const before = await inVolume('etcd-2', 'ls');
    await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'left', namespace }, spec });
    await cluster.paste(`until ${kubectl} logs left -c etcd 2>&1 | grep 'opened backend db' >/dev/null; do sleep 1; done`);
    await cluster.apply({ ...job, metadata: { ...job.metadata, name: 'tried', namespace } });
    await cluster.paste(`${kubectl} wait --for=condition=Failed job/tried --timeout=3m`);
    expect(await cluster.paste(`${kubectl} logs job/tried`)).toContain('is in use: a process holds a lock');
    expect(await inVolume('etcd-2', 'ls')).toBe(before);
    await cluster.paste(`${kubectl} delete job/tried pod/left`);
  }
});
