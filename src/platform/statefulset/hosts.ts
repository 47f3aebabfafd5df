/** Recognizes the pods of a StatefulSet from the member addresses. */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { command } from '../../util/quote.ts';

export interface StatefulSetRef {
  /** Undefined if the addresses are short names, as in our chart. */
  readonly namespace: string | undefined;
  readonly name: string;
}

/** These match `https://etcd-0.etcd-headless.prod.svc.cluster.local:2380`, and `http://etcd-0.etcd:2380` for pods in the same namespace. */
const QUALIFIED_POD_URL = /^\w+:\/\/([a-z0-9.-]+)-\d+\.[a-z0-9-]+\.([a-z0-9-]+)\.svc(?:[.:/]|$)/u;
const SHORT_POD_URL = /^\w+:\/\/([a-z0-9-]+)-\d+\.([a-z0-9-]+)(?:[:/]|$)/u;

/** @returns undefined unless all URLs belong to one StatefulSet */
export function statefulSetOfUrls(urls: readonly string[]): StatefulSetRef | undefined {
  const found = urls.map((url): StatefulSetRef | undefined => {
    const [, name, namespace] = QUALIFIED_POD_URL.exec(url) ?? [];
    if (name !== undefined) return { namespace, name };
    const [, short, service = ''] = SHORT_POD_URL.exec(url) ?? [];
    // Otherwise it could be a plain host name, such as `etcd-0.lan`.
    return short !== undefined && service.startsWith(short) ? { namespace: undefined, name: short } : undefined;
  });
  const [first] = found;
  return found.every((each) => each !== undefined && each.name === first?.name && each.namespace === first.namespace) ? first : undefined;
}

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
