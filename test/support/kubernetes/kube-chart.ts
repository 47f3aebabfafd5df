/** Renders the Helm chart as users do. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { program } from '../../../tools/programs.ts';
import { run } from '../processes.ts';
import { extractCommit } from '../releases.ts';

const CHART_PATH = 'deploy/helm/etcd-warden';
export const CHART = join(import.meta.dirname, '../../..', CHART_PATH);

/** 2.0.0, the last release whose chart pruned without a keep rule of the user. Its upgrade steps still hold. */
export const RELEASE_2 = '2765dcd8';

/** @returns the path of that release's chart */
export async function extractChart(commit: string, directory: string): Promise<string> {
  mkdirSync(directory, { recursive: true });
  await extractCommit(commit, directory);
  return join(directory, CHART_PATH);
}

export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: Readonly<Record<string, unknown>>;
}

export interface Container {
  readonly name: string;
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string; readonly subPath?: string }[];
  readonly [field: string]: unknown;
}

export interface Volume {
  readonly name: string;
  readonly hostPath?: { readonly path: string; readonly type: string };
  readonly [kind: string]: unknown;
}

export interface PodTemplate {
  readonly metadata: object;
  readonly spec: {
    readonly initContainers?: readonly Container[];
    readonly containers: readonly Container[];
    readonly volumes: readonly Volume[];
  };
}

interface Rendered {
  readonly text: string;
  readonly manifests: Manifest[];
}

/**
 * Returns what `helm install` would send.
 * @param values the contents of a values file
 */
export async function render(values: object, release = 'etcd-warden', helm: 'helm' | 'helm-3' = 'helm', chart = CHART): Promise<Rendered> {
  // Without a server, Helm 3 assumes an old Kubernetes version.
  const args = ['template', release, chart, '--namespace=backups', '--kube-version=1.37.0', '--values=-'];
  const text = await run(program(helm), args, { input: JSON.stringify(values) });
  const manifests = parseAllDocuments(text).flatMap((document) => (document.toJSON() as Manifest | null) ?? []);
  return { text, manifests };
}

/** Returns the configuration file that the pods get. */
export function configFileOf(manifests: readonly Manifest[]): string {
  return manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!;
}

/** Returns the pod template as Kubernetes controllers use it: the StatefulSet controller adds the PVC volumes. */
export function podTemplateOf({ spec }: Manifest): PodTemplate | undefined {
  const job = spec?.['jobTemplate'] as { spec: { template: PodTemplate } } | undefined;
  const template = job?.spec.template ?? (spec?.['template'] as PodTemplate | undefined);
  if (template === undefined) return undefined;
  const claims = (spec?.['volumeClaimTemplates'] ?? []) as { metadata: { name: string } }[];
  const claimed = claims.map(({ metadata: { name } }) => ({ name, persistentVolumeClaim: { claimName: `${name}-0` } }));
  return { ...template, spec: { ...template.spec, volumes: [...template.spec.volumes, ...claimed] } };
}
