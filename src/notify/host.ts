/** Names the host in problems that other hosts may not have. A label would split one alert into several, and break silences. */
import { hostname } from 'node:os';
import type { Config } from '../config/types.ts';
import { codesWhere, isAboutBackups } from '../telemetry/findings/findings.ts';
import type { Condition } from './types.ts';

export interface Host {
  /** For example `host db1` or `node n1`. */
  readonly label: string;
  /** False in a pod that does not know its node: the next pod may have another name. */
  readonly isStable: boolean;
}

/** The chart sets NODE_NAME from the downward API. */
export function detectHost(env: NodeJS.ProcessEnv = process.env): Host {
  const inPod = (env['KUBERNETES_SERVICE_HOST'] ?? '') !== '';
  const node = inPod ? (env['NODE_NAME'] ?? '').trim() : '';
  return node === '' ? { label: `host ${hostname()}`, isStable: !inPod } : { label: `node ${node}`, isStable: true };
}

const HOST_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'host' || scope === 'daemon-host'));
const CERTIFICATE_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'certificate'));
/** Problems with a directory that remain when another host takes the backups. */
const DIRECTORY_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'store'));

/** Returns the conditions, with the host in the text of those that can differ between hosts. */
export function withHost(conditions: readonly Condition[], host: Host, config: Pick<Config, 'clusters' | 'stores'>): Condition[] {
  return conditions.map((condition) => {
    const { cluster, code, text } = condition;
    const isOfDirectory = isAboutBackups(code) && hasDirectoryStore(cluster, config);
    const isLocal = condition.isLocal === true || isLocalProblem(condition, config);
    const canDiffer = isLocal || isOfDirectory || cluster === undefined || CERTIFICATE_CODES.has(code);
    const named = { ...condition, text: `on ${host.label}: ${text}` };
    // A backup of any host resolves this problem. The operator must still learn which host has failed.
    if (!canDiffer) return code === 'backup-failed' ? named : condition;
    return { ...named, ...(host.isStable && { host: host.label }), ...(isLocal && { isLocal }) };
  });
}

/** Whether only the host that has found this problem can check it. */
export function isLocalProblem(
  { cluster, code }: Pick<Condition, 'cluster' | 'code'>,
  config: Pick<Config, 'clusters' | 'stores'>,
): boolean {
  return HOST_CODES.has(code) || (DIRECTORY_CODES.has(code) && hasDirectoryStore(cluster, config));
}

/** A watched cluster may be in any store. */
function hasDirectoryStore(cluster: string | undefined, { clusters, stores }: Pick<Config, 'clusters' | 'stores'>): boolean {
  const names = clusters[cluster ?? '']?.backup.stores ?? Object.keys(stores);
  return names.some((name) => stores[name]?.type === 'local');
}
