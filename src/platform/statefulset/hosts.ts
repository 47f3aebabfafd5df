/** Adapts commands to the pod in which this process runs, and to an operator with kubectl. */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { command } from '../../util/quote.ts';

/** Reads the namespace of the pod that runs this process from its DNS search domains. */
export async function readOwnNamespace(root = '/'): Promise<string | undefined> {
  const text = await readFile(join(root, 'etc/resolv.conf'), 'utf8').catch(() => '');
  return /^search\s+([a-z0-9-]+)\.svc\./mu.exec(text)?.[1];
}

/** @param unit `NAMESPACE/NAME`, as in the `unit` of a host */
export function kubectlFor(unit: string, ...args: readonly string[]): string {
  const [namespace = ''] = unit.split('/');
  return command('kubectl', ...(namespace === '' ? [] : ['-n', namespace]), ...args);
}

/**
 * Adapts a command for an operator with kubectl. In a pod of the cluster, etcd-warden has access to the stores, so
 * kubectl runs the command there.
 * @param line the `etcd-warden ...` command
 * @param host the name of this host
 */
export function viaKubectlExec(unit: string, line: string, host = hostname()): string {
  const [, name = ''] = unit.split('/');
  if (!host.startsWith(`${name}-`) || !/^\d+$/.test(host.slice(name.length + 1))) return line;
  const execCommand = kubectlFor(unit, 'exec', '-i', host, '-c', 'etcd-warden', '--', '/nodejs/bin/node', 'bin/etcd-warden');
  return line.replace(/^etcd-warden/u, () => execCommand);
}

/**
 * @param planner `etcd-warden restore --plan --manifest - ...`
 * @param workload the workload that runs etcd-warden in the same namespace, such as `cronjob/etcd-warden`
 */
export function planCommand(unit: string, planner: string, host = hostname(), workload?: string): string {
  const [, name = ''] = unit.split('/');
  const objects = workload === undefined ? ['statefulset', name] : [`statefulset/${name}`, workload];
  return `${kubectlFor(unit, 'get', ...objects, '-o', 'yaml')} | ${viaKubectlExec(unit, planner, host)}`;
}
