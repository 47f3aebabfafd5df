/** Renders the chart with a few settings on top of the smallest release that works. */
import { parse } from 'yaml';
import type { FileAccess } from '../../../src/config/load/file-access.ts';
import { loadConfig, type LoadedConfig } from '../../../src/config/load/load.ts';
import { program } from '../../../tools/programs.ts';
import { CHART, type Manifest, render } from '../../support/kubernetes/kube-chart.ts';
import { run } from '../../support/processes.ts';

export type Values = Record<string, unknown>;

export const MAIN = 'config.clusters.main';
const BASE = {
  'config.stores.offsite': { type: 's3', bucket: 'etcd-backups' },
  [`${MAIN}.endpoints`]: ['https://10.0.0.1:2379'],
  'clusterDefaults.retention.keepMonthly': 12,
};

/** @param settings by dotted path, as for `--set` */
function valuesWith(settings: Values): Values {
  const values: Values = {};
  for (const [path, value] of Object.entries({ ...BASE, ...settings })) {
    const keys = path.split('.');
    const parent = keys.slice(0, -1).reduce((node, key) => (node[key] ??= {}) as Values, values);
    parent[keys.at(-1)!] = structuredClone(value);
  }
  return values;
}

export async function install(settings: Values): Promise<{ manifests: Manifest[]; unused: string[]; config: unknown }> {
  const { manifests } = await render(valuesWith(settings));
  const { metadata, data } = manifests.find(({ kind }) => kind === 'ConfigMap')!;
  const warnings = metadata.annotations?.['etcd-warden/unused-values'] ?? '';
  return { manifests, unused: warnings.match(/^[^:\n]+/gm) ?? [], config: parse(data!['config.yaml']!) };
}

export function readNotes(settings: Values): Promise<string> {
  const args = ['install', 'backups', CHART, '--dry-run=client', '--values=-'];
  return run(program('helm'), args, { input: JSON.stringify(valuesWith(settings)) }).then((text) => text.split('NOTES:')[1]!);
}

/** Loads a configuration file, but none of the files that it names. */
export function loadText(text: string): LoadedConfig {
  const files: FileAccess = { read: () => text, stat: () => ({ kind: 'file', mode: 0o600 }) };
  return loadConfig({ flags: { config: '/etc/etcd-warden/config.yaml' }, env: {}, files, uses: [] });
}

export function ofKind(manifests: readonly Manifest[], wanted: string): Manifest | undefined {
  return manifests.find(({ kind }) => kind === wanted);
}
