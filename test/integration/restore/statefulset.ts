/**
 * Runs restore plans for etcd in pods to the end: a real API server accepts their objects, and three etcd processes run
 * the pods. A test file that already has an API server calls this, because starting another one would take longer than
 * the restore.
 */
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { planRestore } from '../../../src/restore/plan/plan.ts';
import { isEveryVariantTested, program } from '../../../tools/programs.ts';
import type { Apiserver } from '../../support/kubernetes/kube-apiserver.ts';
import { CHART } from '../../support/kubernetes/kube-chart.ts';
import { podOfSet, type StatefulSet } from '../../support/pods/controllers.ts';
import { NODE_IP } from '../../support/pods/network.ts';
import { startNode, type PodNode } from '../../support/pods/node.ts';
import type { PodSpec } from '../../support/pods/types.ts';
import { run, until } from '../../support/processes.ts';
import { customManifest, plannedInPods, podsIn, sidecarManifest } from '../../support/kubernetes/statefulsets.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface Manifest {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly template: { readonly spec: PodSpec } };
}

interface PrintedPlan {
  readonly steps: readonly { readonly name: string; readonly commands: readonly string[] }[];
  readonly jobs: readonly { readonly step: string; readonly member: string | null; readonly manifest: Manifest }[];
}

interface Installation {
  readonly namespace: string;
  /** The Helm arguments for our chart. */
  readonly values: readonly string[];
  /** Installs etcd if our chart does not include it. */
  readonly etcd?: (server: Apiserver, namespace: string) => Promise<unknown>;
  readonly backUp: readonly string[];
  /** The command that prints the plan. */
  readonly plan: string;
}

const FIXTURE = join(import.meta.dirname, '../../fixtures/etcd-by-variables.yaml');
/** The directory of the Bitnami chart `etcd`, with the chart `common` in `charts`. */
const BITNAMI = process.env['ETCD_WARDEN_BITNAMI_CHART'];

const INSTALLATIONS: Readonly<Record<string, Installation>> = {
  'from our chart': {
    namespace: 'own',
    values: [`--values=${join(CHART, 'examples/sidecar.yaml')}`],
    backUp: ['kubectl -n own exec etcd-0 -c etcd-warden -- /nodejs/bin/node bin/etcd-warden backup'],
    // These are the commands from docs/kubernetes.md.
    plan: [
      'kubectl -n own get statefulset etcd -o yaml',
      'kubectl -n own exec -i etcd-2 -c etcd-warden -- /nodejs/bin/node bin/etcd-warden restore --latest --plan --manifest - --json',
    ].join(' | '),
  },
  ...(isEveryVariantTested() && {
    [BITNAMI === undefined ? 'configured like the Bitnami chart' : 'from the Bitnami chart']: {
      namespace: 'shop',
      values: [
        '--set=mode=cronjob,existingSecret=etcd-warden,config.stores.offsite.type=s3,config.stores.offsite.bucket=etcd-backups',
        `--set=config.clusters.main.endpoints={${[0, 1, 2].map((index) => `http://etcd-${index}.etcd-headless:2379`).join(',')}}`,
      ],
      etcd: (server: Apiserver, namespace: string) =>
        BITNAMI === undefined
          ? server.kubectl(['create', `--namespace=${namespace}`, '--filename', FIXTURE])
          : run(program('helm'), ['install', 'etcd', BITNAMI, `--namespace=${namespace}`, '--set=replicaCount=3,auth.rbac.create=false'], {
              env: server.env,
            }),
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
  }),
};

const FLAGS = '--name=$(NAME), --data-dir=/var/run/etcd/data, --initial-advertise-peer-urls=http://$(NAME).kv:2380';
const BARE = `args: [${FLAGS}]\nenv: [{ name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]`;

/** @param server returns a running API server that has a namespace for each level of the Pod Security Standards */
export function followPlansForPods(server: () => Apiserver): void {
  test.each([
    ['restricted', 'runs as a user without privileges', sidecarManifest()],
    ['baseline', 'runs as root', customManifest(BARE)],
    ['privileged', 'may use raw devices', customManifest(`${BARE}\nsecurityContext: { capabilities: { add: [SYS_RAWIO] } }`)],
  ])('the level %s suffices for all Jobs of a plan whose etcd %s', async (level, _, text) => {
    const { object } = podsIn(text).set;
    expect(await probeSecurityLevel(server(), podOfSet(object as unknown as StatefulSet, 'tried'))).toBe(level);
    for (const { manifest } of planRestore(plannedInPods(text)).jobs!)
      expect(await probeSecurityLevel(server(), (manifest as unknown as Manifest).spec.template)).toBe(level);
  });

  describe.each(Object.entries(INSTALLATIONS))('the cluster %s', (_, { namespace, values, etcd, backUp, plan: planCommand }) => {
    const kubectl = `kubectl -n ${namespace}`;
    let directory: string;
    let node: PodNode;
    let plan: PrintedPlan;
    let saved: string;

    beforeAll(async () => {
      directory = temporaryDirectory('workstation');
      const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
      const own = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace, labels } };
      await server().kubectl(['create', '--filename=-'], { input: JSON.stringify(own) });
      node = await startNode({ server: server(), namespace, minor: '3.6', idle: ['etcd-warden'] });
      startStore();
      await node.paste(`${kubectl} create secret generic etcd-warden --from-file=${join(directory, 'secrets')}`);
      await etcd?.(server(), namespace);
      const store = `--set=config.stores.offsite.endpoint=http://${NODE_IP}:9000,config.stores.offsite.pathStyle=true`;
      await run(program('helm'), ['install', 'etcd-warden', CHART, `--namespace=${namespace}`, ...values, store], { env: server().env });
      await node.paste(`${kubectl} rollout status statefulset/etcd --timeout=3m`);
      await write('before');
      await node.paste(...backUp);
      saved = await read();
      expect(saved.match(/^key-\d+-before$/gm)).toHaveLength(100);
      await write('after');
      // The store credentials are available, as on the workstation of an authorized operator.
      plan = JSON.parse(await node.paste(`export CREDENTIALS_DIRECTORY=${directory}/secrets`, planCommand)) as PrintedPlan;
    });

    afterAll(async () => {
      await node?.[Symbol.asyncDispose]();
      removeDirectory(directory);
    });

    /** Starts an S3 server with one bucket on the node. */
    function startStore(): void {
      const buckets = join(directory, 'buckets');
      mkdirSync(join(buckets, 'etcd-backups'), { recursive: true });
      mkdirSync(join(directory, 'secrets'));
      writeFileSync(join(directory, 'secrets/s3-access-key-id'), 'warden-test');
      writeFileSync(join(directory, 'secrets/s3-secret-access-key'), 'warden-test-secret');
      const env = { PATH: process.env['PATH'], ROOT_ACCESS_KEY: 'warden-test', ROOT_SECRET_KEY: 'warden-test-secret' };
      node.serve(program('versitygw'), [`--port=${NODE_IP}:9000`, '--region=eu-central-1', '--quiet', 'posix', buckets], env);
    }

    /** Writes a hundred keys in one transaction, as soon as the cluster accepts it. */
    async function write(value: string): Promise<void> {
      const puts = Array.from({ length: 100 }, (_each, index) => `put key-${index}-${value} ${value}`);
      const input = `\n${puts.join('\n')}\n\n\n`;
      await until(
        () =>
          node.paste(`${kubectl} exec -i etcd-2 -c etcd -- etcdctl --command-timeout=20s txn <<'END'\n${input}END`).then(
            (output) => output.includes('SUCCESS'),
            () => false,
          ),
        () => `etcd does not accept writes:\n${node.output()}`,
      );
    }

    async function read(): Promise<string> {
      return node.paste(`${kubectl} exec etcd-2 -c etcd -- etcdctl --command-timeout=20s get key- --prefix`);
    }

    async function statefulSet(): Promise<StatefulSet> {
      return (await server().get<StatefulSet>(`/apis/apps/v1/namespaces/${namespace}/statefulsets/etcd`)).body;
    }

    const jobOf = (member: string): PrintedPlan['jobs'][number] =>
      plan.jobs.find((job) => job.step === 'restore' && job.member === member)!;

    test('has a Job for each member, whose pod passes the same security checks as the etcd pods', async () => {
      expect(plan.jobs.filter(({ step }) => step === 'restore').map(({ member }) => member)).toEqual(['etcd-0', 'etcd-1', 'etcd-2']);
      const level = await probeSecurityLevel(server(), podOfSet(await statefulSet(), 'etcd-0'));
      expect(level).toBe('restricted');
      for (const { manifest } of plan.jobs) {
        expect(await probeSecurityLevel(server(), manifest.spec.template)).toBe(level);
        const path = `/apis/batch/v1/namespaces/${namespace}/jobs?dryRun=All&fieldValidation=Strict`;
        expect(await server().post(path, JSON.stringify(manifest))).toMatchObject({ status: 201 });
      }
    });

    test('loses the disks of two members, and is recovered with the commands of the plan', async () => {
      const disk = node.claim('data-etcd-2');
      const { uid, gid } = statSync(join(disk, 'data'));
      const old = (): readonly string[] => readdirSync(disk).filter((name) => name.startsWith('data.before-restore-'));
      for (const { name, commands } of plan.steps) {
        // A plan for the Bitnami chart starts with a backup before this step.
        if (name === 'pause-gitops') await loseMajority();
        if (name === 'restore') await expectRefusalWhileInUse();
        if (name === 'clean-up') {
          expect(await read()).toBe(saved);
          expect(old()).toHaveLength(1);
          expect(statSync(join(disk, 'data'))).toMatchObject({ uid, gid });
        }
        await node.paste(...commands);
      }
      await until(() => old().length === 0, 'the old directory is still there');
      expect(await read()).toBe(saved);
    });

    async function loseMajority(): Promise<void> {
      for (const member of ['etcd-0', 'etcd-1']) removeDirectory(join(node.claim(`data-${member}`), 'data'));
      await node.paste(
        `${kubectl} delete pod etcd-0 etcd-1`,
        // The plan must revert this before it stops the pods.
        `${kubectl} patch statefulset/etcd -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Delete"}}}'`,
      );
    }

    /** Asserts that the restore is refused while a pod outside the StatefulSet uses the volume, such as a pod that an operator started. */
    async function expectRefusalWhileInUse(): Promise<void> {
      const disk = node.claim('data-etcd-2');
      const { spec } = podOfSet(await statefulSet(), 'etcd-2');
      const left = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'left' }, spec: { ...spec, subdomain: undefined } };
      const job = jobOf('etcd-2').manifest;
      const tried = { ...job, metadata: { ...job.metadata, name: 'tried' } };
      writeFileSync(join(directory, 'left.json'), JSON.stringify(left));
      writeFileSync(join(directory, 'tried.json'), JSON.stringify(tried));
      const before = readdirSync(disk);
      await node.paste(
        `${kubectl} create -f ${directory}/left.json`,
        `until ${kubectl} logs left | grep 'opened backend db' > /dev/null; do sleep 0.2; done`,
        `${kubectl} create -f ${directory}/tried.json`,
        `${kubectl} wait --for=condition=Failed job/tried --timeout=3m`,
      );
      expect(await node.paste(`${kubectl} logs job/tried`)).toContain('is in use: a process holds a lock');
      expect(readdirSync(disk)).toEqual(before);
      await node.paste(`${kubectl} delete job/tried pod/left`);
    }
  });
}

const LEVELS = ['restricted', 'baseline', 'privileged'] as const;

/** Returns the strictest Pod Security Standard whose namespace admits such a pod. */
async function probeSecurityLevel(server: Apiserver, { spec }: { readonly spec?: object }): Promise<string> {
  const pod = JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'tried' }, spec });
  for (const level of LEVELS) {
    const { status, body } = await server.post(`/api/v1/namespaces/${level}/pods?dryRun=All&fieldValidation=Strict`, pod);
    if (status === 201) return level;
    if (!JSON.stringify(body).includes('violates PodSecurity')) throw new Error(`the API server rejects the pod: ${JSON.stringify(body)}`);
  }
  throw new Error('no namespace admits the pod');
}
