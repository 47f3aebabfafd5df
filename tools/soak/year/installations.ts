/** The installations that live through the year. Their configurations and commands come from the shipped files. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, parseAllDocuments } from 'yaml';
import { type Manifest, podTemplateOf, render } from '../../../test/support/kubernetes/kube-chart.ts';

type Options = Record<string, unknown>;

export interface ConfigFile {
  clusters: { main: { backup?: Options; retention?: Options; tls?: Options } };
  stores: Record<string, Options>;
  http?: Options;
}

export interface Installation {
  readonly name: string;
  readonly runner: 'daemon' | 'timer' | 'job';
  readonly members: 1 | 3;
  readonly hosts: 1 | 3;
  readonly readConfig: () => ConfigFile;
  /** A lifecycle rule of the bucket deletes objects of this age. */
  readonly expiryDays?: number;
  /** After each run, another tool moves the files out of the directory. */
  readonly isMovedOffsite?: boolean;
}

export const INSTALLATIONS: readonly Installation[] = [
  { name: 'service', runner: 'daemon', members: 1, hosts: 1, readConfig: readExampleWithBucket },
  { name: 'deployment', runner: 'daemon', members: 3, hosts: 1, readConfig: () => readConfigMap('deployment') },
  { name: 'timers', runner: 'timer', members: 3, hosts: 3, readConfig: readExampleWithBucket },
  { name: 'cronjob', runner: 'job', members: 3, hosts: 1, readConfig: () => readConfigMap('cronjob') },
  { name: 'expiry', runner: 'timer', members: 1, hosts: 1, readConfig: defaultsWithBucket, expiryDays: 60 },
  { name: 'outbox', runner: 'timer', members: 1, hosts: 1, readConfig: readExampleAsOutbox, isMovedOffsite: true },
];

function readShipped(path: string): string {
  return readFileSync(join(import.meta.dirname, '../../..', path), 'utf8');
}

function readExample(): ConfigFile {
  return parse(readShipped('config/etcd-warden.yaml')) as ConfigFile;
}

/** Adds the second store, as the comments of the example say. */
function readExampleWithBucket(): ConfigFile {
  const config = readExample();
  config.stores['offsite'] = { type: 's3' };
  config.clusters.main.backup = { ...config.clusters.main.backup, stores: Object.keys(config.stores) };
  return config;
}

/** Declares the other tool, as docs/reference/stores.md says. Keep rules would conflict with it. */
function readExampleAsOutbox(): ConfigFile {
  const config = readExample();
  for (const store of Object.values(config.stores)) store['expireAfter'] = '0s';
  delete config.clusters.main.retention;
  return config;
}

/** The defaults, for a host that leaves all removals to the bucket. */
function defaultsWithBucket(): ConfigFile {
  return { clusters: { main: {} }, stores: { offsite: { type: 's3', appendOnly: true } } };
}

function readManifest(file: string, wanted: string): Manifest {
  const manifests = parseAllDocuments(readShipped(`deploy/kubernetes/${file}.yaml`)).map((document) => document.toJSON() as Manifest);
  return manifests.find(({ kind }) => kind === wanted)!;
}

function readConfigMap(file: string): ConfigFile {
  return parse(readManifest(file, 'ConfigMap').data!['config.yaml']!) as ConfigFile;
}

/** Returns the arguments of the timer's unit or of the Job, without those that name a path in the pod. */
export function readCommand({ runner }: Installation): string[] {
  if (runner === 'timer') return /^ExecStart=\S+ (.*)$/m.exec(readShipped('systemd/etcd-warden-once.service'))![1]!.split(' ');
  const { args = [] } = podTemplateOf(readManifest('cronjob', 'CronJob'))!.spec.containers[0]!;
  return args.filter((arg) => !arg.includes('=/'));
}

export interface Monitoring {
  /** A rule file of Prometheus. */
  readonly rules: string;
  /** The exit codes with which a Job fails without a retry. */
  readonly finalExitCodes: readonly number[];
}

interface JobTemplate {
  readonly spec: { readonly podFailurePolicy: { readonly rules: readonly { readonly onExitCodes?: { readonly values: number[] } }[] } };
}

export async function readMonitoring({ runner }: Installation): Promise<Monitoring> {
  if (runner !== 'job') return { rules: readShipped('deploy/prometheus/etcd-warden.rules.yaml'), finalExitCodes: [] };
  const values = parse(readShipped('deploy/helm/etcd-warden/examples/cronjob.yaml')) as object;
  const { manifests } = await render({ ...values, monitoring: { prometheusRule: { enabled: true } } });
  const specOf = (wanted: string): Readonly<Options> => manifests.find(({ kind }) => kind === wanted)!.spec!;
  const { podFailurePolicy } = (specOf('CronJob')['jobTemplate'] as JobTemplate).spec;
  return {
    rules: JSON.stringify(specOf('PrometheusRule')),
    finalExitCodes: podFailurePolicy.rules.flatMap(({ onExitCodes }) => onExitCodes?.values ?? []),
  };
}
