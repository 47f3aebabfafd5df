/** Installs etcd as a StatefulSet, from our chart or configured like Bitnami's, and breaks and reads it from the workstation. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { until } from '../processes.ts';
import type { Cluster } from './cluster.ts';
import { type ImageConfig, writeDebianImage } from './images.ts';
import { SHARED } from './network.ts';
import { CURRENT } from './product.ts';
import { recover, type RecoverOptions } from './recovery.ts';
import { S3 } from './services.ts';
import { HELM_S3 } from './shared.ts';

export const MEMBERS = ['etcd-0', 'etcd-1', 'etcd-2'] as const;
export const IMAGE = `etcd-warden:${CURRENT.tag}`;
const WAIT = { timeoutMs: 300_000, everyMs: 1_000 };
const FIXTURE = join(import.meta.dirname, '../../fixtures/etcd-by-variables.yaml');

/** Puts one key after the other through etcd's JSON gateway, and prints the number of each write that etcd has acknowledged. */
const WRITER = `
  const [, url, prefix] = process.argv;
  for (let number = 1; ; number++) {
    const body = JSON.stringify({ key: btoa(prefix + number), value: btoa('x') });
    const response = await fetch(url + '/v3/kv/put', { method: 'POST', body, signal: AbortSignal.timeout(2000) }).catch(() => undefined);
    if (response?.ok) console.log(prefix + number);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }`;

const FILLER = `
  const [, url, count, bytes] = process.argv;
  const { randomBytes } = await import('node:crypto');
  let next = 0;
  const fill = async () => {
    while (next < count) {
      const body = JSON.stringify({ key: btoa('fill-' + next++), value: randomBytes(Number(bytes)).toString('base64') });
      while (!(await fetch(url + '/v3/kv/put', { method: 'POST', body })).ok);
    }
  };
  await Promise.all(Array.from({ length: bytes > 1000 ? 2 : 16 }, fill));`;

const NODE = `${SHARED}/releases/${CURRENT.tag}/image/nodejs/bin/node`;
const START_SCRIPT = join(import.meta.dirname, '../../fixtures/etcd-start-script.sh');

/** Replaces fields of the StatefulSet in the fixture. */
interface Variant {
  readonly set?: object;
  readonly pod?: object;
  readonly container: { readonly image: string } & Record<string, unknown>;
  readonly env?: Readonly<Record<string, string>>;
}

/** Provides the image into which the npm package sends itself if etcd's image has no shell. */
export async function addBaseImage(cluster: Cluster): Promise<void> {
  await writeDebianImage(cluster.network, 'docker.io/library/node:24-slim', { binaries: NODE, node: NODE }, {});
  await cluster.refresh();
}

/** Provides an etcd image like Bitnami's: it has a shell, and a script that starts etcd. */
export async function addScriptedImage(cluster: Cluster, name: string, config: ImageConfig): Promise<void> {
  const script = `${SHARED}/start-etcd`;
  await cluster.network.write(script, readFileSync(START_SCRIPT, 'utf8'), '755');
  const binaries = `${SHARED}/etcd-3.6/{etcd,etcdctl} ${script}`;
  await writeDebianImage(cluster.network, name, { binaries, node: NODE }, { Cmd: ['start-etcd'], ...config });
  await cluster.refresh();
}

/** Returns a CRD that accepts any fields. */
export function definitionOf(plural: string, group: string, kind: string): object {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const spec = { group, scope: 'Namespaced', names: { plural, kind }, versions: [{ name: 'v1', served: true, storage: true, schema }] };
  return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata: { name: `${plural}.${group}` }, spec };
}

export class EtcdPods {
  readonly cluster: Cluster;
  readonly namespace: string;
  readonly kubectl: string;
  readonly service: string;

  private constructor(cluster: Cluster, namespace: string, service: string) {
    [this.cluster, this.namespace, this.service] = [cluster, namespace, service];
    this.kubectl = `kubectl -n ${namespace}`;
  }

  /** Only the tests take backups, so the change log does not hide what a volume has. */
  static async fromOurChart(cluster: Cluster, namespace: string, ...values: readonly string[]): Promise<EtcdPods> {
    const pods = new EtcdPods(cluster, namespace, 'etcd');
    const own = [`--values=${CURRENT.chart}/examples/sidecar.yaml`, '--set-string=config.clusters.main.backup.schedule=off', HELM_S3];
    await cluster.createNamespace(namespace, 'restricted');
    await cluster.paste(`helm install etcd-warden ${CURRENT.chart} -n ${namespace} ${[...own, ...values].join(' ')}`);
    await pods.waitUntilHealthy();
    return pods;
  }

  /** @param hasWarden adds our chart as a CronJob, which has the image and the store */
  static async likeBitnami(cluster: Cluster, namespace: string, hasWarden: boolean): Promise<EtcdPods> {
    const pods = new EtcdPods(cluster, namespace, 'etcd-headless');
    await cluster.createNamespace(namespace, 'restricted');
    await cluster.addEtcdImage('docker.io/bitnami/etcd:3.6.4', '3.6');
    await cluster.paste(`${pods.kubectl} create -f -`, { input: readFileSync(FIXTURE, 'utf8').replaceAll('.shop.', `.${namespace}.`) });
    const values = [
      '--set=mode=cronjob,existingSecret=etcd-warden,config.stores.offsite.type=s3,clusterDefaults.retention.keepMonthly=12',
      `--set=config.stores.offsite.bucket=${S3.bucket},config.stores.offsite.region=${S3.region},config.stores.offsite.prefix=${namespace}`,
      `'--set=config.clusters.main.backup.schedule=0 0 29 2 *'`,
      `'--set=config.clusters.main.endpoints={${MEMBERS.map((name) => `http://${name}.etcd-headless:2379`).join(',')}}'`,
    ];
    if (hasWarden) await cluster.paste(`helm install etcd-warden ${CURRENT.chart} -n ${namespace} ${values.join(' ')} ${HELM_S3}`);
    await pods.waitUntilHealthy();
    return pods;
  }

  /** Installs a StatefulSet without etcd-warden and without stores. */
  static async plain(cluster: Cluster, namespace: string, variant: Variant): Promise<EtcdPods> {
    const pods = new EtcdPods(cluster, namespace, 'etcd-headless');
    const text = readFileSync(FIXTURE, 'utf8').replaceAll('.shop.', `.${namespace}.`);
    const [service, , set] = parseAllDocuments(text).map((each) => each.toJS());
    const [container] = set.spec.template.spec.containers;
    container.env.push(...Object.entries(variant.env ?? {}).map(([name, value]) => ({ name, value })));
    Object.assign(container, variant.container);
    Object.assign(set.spec.template.spec, { terminationGracePeriodSeconds: 3 }, variant.pod);
    Object.assign(set.spec, variant.set);
    await cluster.createNamespace(namespace, 'baseline');
    await cluster.apply(...[service, set].map((each) => ({ ...each, metadata: { ...each.metadata, namespace } })));
    await pods.waitUntilHealthy();
    return pods;
  }

  /** Overwrites the meta pages of the databases, and kills the containers. The pods stay, and fail at each start. */
  async damage(...members: readonly string[]): Promise<void> {
    const { cluster, kubectl } = this;
    for (const member of members) {
      const id = await cluster.paste(
        `${kubectl} get pod ${member} -o 'jsonpath={.status.containerStatuses[?(@.name=="etcd")].containerID}'`,
      );
      await this.inVolume(
        member,
        `cd data/member/snap; cp -p db bad; dd if=/dev/zero of=bad bs=4096 count=2 conv=notrunc; mv bad db
        ctr -n k8s.io tasks kill -s KILL ${id.replace('containerd://', '')}`,
      );
    }
    for (const member of members)
      await until(
        () => cluster.workstation.succeeds(`${kubectl} logs ${member} -c etcd | grep 'invalid database'`),
        'etcd has not failed',
        WAIT,
      );
  }

  async stopAll(): Promise<void> {
    const { cluster, kubectl } = this;
    await cluster.paste([
      `${kubectl} scale statefulset etcd --replicas=0`,
      `${kubectl} wait --for=delete pod ${MEMBERS.join(' ')} --timeout=3m`,
    ]);
  }

  /** The lock of a killed run would last 30 seconds. */
  async endLock(): Promise<void> {
    await this.cluster.paste(`${this.kubectl} patch configmap etcd-recover -p '{"data":{"holder":""}}'`);
  }

  etcdctl(args: string, pod = 'etcd-2'): Promise<string> {
    return this.cluster.paste(`${this.kubectl} exec ${pod} -c etcd -- etcdctl --command-timeout=20s ${args}`);
  }

  /** Every pod serves a linearizable read, and the cluster has three voters. */
  async waitUntilHealthy(): Promise<void> {
    const reads = MEMBERS.map((pod) => `${this.kubectl} exec ${pod} -c etcd -- etcdctl get health`);
    const voters = `[ "$(${this.kubectl} exec etcd-0 -c etcd -- etcdctl member list | grep -c ' started, .*false$')" = 3 ]`;
    await until(() => this.cluster.workstation.succeeds([...reads, voters].join('\n')), 'etcd is not healthy', WAIT).catch(
      async (error: unknown) => {
        throw new Error(await this.cluster.describe(), { cause: error });
      },
    );
  }

  async keys(prefix: string, pod = 'etcd-2'): Promise<string[]> {
    return (await this.etcdctl(`get ${prefix} --prefix --keys-only`, pod)).split('\n').filter(Boolean);
  }

  async backUp(): Promise<void> {
    const job = `backup-${Date.now()}`;
    await this.cluster.paste(
      this.service === 'etcd'
        ? `${this.kubectl} exec etcd-0 -c etcd-warden -- etcd-warden backup`
        : [
            `${this.kubectl} create job ${job} --from=cronjob/etcd-warden`,
            `${this.kubectl} wait --for=condition=complete job/${job} --timeout=3m`,
          ],
    );
  }

  private async startClient(name: string, script: string, ...args: readonly string[]): Promise<void> {
    const securityContext = {
      runAsNonRoot: true,
      allowPrivilegeEscalation: false,
      capabilities: { drop: ['ALL'] },
      seccompProfile: { type: 'RuntimeDefault' },
    };
    const command = ['/nodejs/bin/node', '--input-type=module', '-e', script, `http://etcd-2.${this.service}:2379`, ...args];
    const spec = {
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 0,
      containers: [{ name, image: IMAGE, command, securityContext }],
    };
    await this.cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: this.namespace }, spec });
  }

  /** Writes this many keys with random values, each at its own revision. */
  async fill(count: number, bytes: number): Promise<void> {
    await this.startClient('filler', FILLER, String(count), String(bytes));
    await this.cluster.paste(
      `${this.kubectl} wait --for=jsonpath={.status.phase}=Succeeded pod/filler --timeout=4m; ${this.kubectl} delete pod filler`,
    );
  }

  /** Starts a client that writes through etcd-2. @returns a function that stops it, and returns its acknowledged keys */
  async startWriter(prefix: string): Promise<() => Promise<string[]>> {
    const { cluster, kubectl } = this;
    await this.startClient('writer', WRITER, prefix);
    await until(() => cluster.workstation.succeeds(`[ "$(${kubectl} logs writer | wc -l)" -ge 20 ]`), 'no write was acknowledged', WAIT);
    return async () => (await cluster.paste(`${kubectl} logs writer; ${kubectl} delete pod writer >/dev/null`)).split('\n').filter(Boolean);
  }

  /** Pauses the etcd process of a member, which is the one that has its raft log open. */
  async pause(member: string): Promise<void> {
    const holders = 'find -L /proc/[0-9]*/fd -maxdepth 1 -samefile "$(ls data/member/wal/*.wal | tail -1)" 2>/dev/null | cut -d/ -f3';
    await this.inVolume(member, `kill -STOP $(${holders})`);
  }

  /** The pods come back with new, empty volumes. */
  async loseClaims(...members: readonly string[]): Promise<void> {
    const { cluster, kubectl } = this;
    const claims = members.map((name) => `data-${name}`).join(' ');
    await cluster.addVolumes();
    await cluster.paste([
      `${kubectl} delete pvc ${claims} --wait=false`,
      `${kubectl} delete pod ${members.join(' ')} --grace-period=1`,
      ...members.map((name) => `until ${kubectl} logs ${name} -c etcd 2>/dev/null | grep . >/dev/null; do sleep 1; done`),
    ]);
  }

  /** Runs a command in the volume of a member, on its node. */
  async inVolume(member: string, command: string): Promise<string> {
    const { node, path } = await this.cluster.volumeOf(this.namespace, `data-${member}`);
    return node.sh(`cd ${path}; ${command}`);
  }

  /** Runs the first `--export` command in this output, and returns the value of a key in its file. */
  async readExported(output: string, key: string): Promise<string> {
    const [, save, file] = /`(etcd-warden recover --export (\S+) [^`]+)`/.exec(output) ?? [];
    if (save === undefined) throw new Error(`no command saves the data: ${output}`);
    return this.cluster.paste(['cd "$(mktemp -d)"', `${save} >&2`, `etcd-warden get ./${file} ${key} --raw`]);
  }

  /** Runs `recover --statefulset --yes` on the workstation. After a kill, it ends the lock. */
  async recover(args: readonly string[], options: RecoverOptions & { code?: number } = {}): Promise<string> {
    const { cluster, namespace } = this;
    const output = await recover(cluster.workstation, ['--statefulset', `${namespace}/etcd`, ...args], {
      timeoutMs: 900_000,
      ...options,
    }).catch(async (error: unknown) => {
      throw new Error(`${(error as Error).message}\n${await cluster.describe()}`, { cause: error });
    });
    if (options.crashAt !== undefined) await this.endLock();
    return output;
  }
}
