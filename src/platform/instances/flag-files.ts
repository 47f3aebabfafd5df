/** Lists the files that the flags of a cluster's etcd and API server name on this host. */
import { isAbsolute } from 'node:path';
import { listApiServers } from './api-server.ts';
import { findInstancesBehindEndpoints } from './endpoints.ts';
import { listInstances } from './list.ts';

export interface FlagFile {
  readonly component: 'etcd' | 'kube-apiserver';
  readonly flag: string;
  /** The path on the host. It may not exist. */
  readonly path: string;
}

/** Whether this flag of a control-plane component names a file that it reads. */
export function isInputFlag(flag: string): boolean {
  return /(?:file|config|-key|-certificate|-authority)$/.test(flag) && !flag.startsWith('log-');
}

/**
 * Also finds those of a stopped unit or pod.
 * @param endpoints the client URLs of the cluster
 */
export async function listFlagFiles(endpoints: readonly string[], signal: AbortSignal, root = '/'): Promise<FlagFile[]> {
  // Only hosts and ports are compared.
  const urls = endpoints.map((endpoint) => (endpoint.includes('://') ? endpoint : `https://${endpoint.trim()}`));
  const instances = await listInstances(signal, root);
  const own = [...(await findInstancesBehindEndpoints(instances, urls, root))];
  const files: FlagFile[] = [];
  for (const { effective } of own)
    for (const [flag, path] of Object.entries(effective.tlsFiles ?? {})) files.push({ component: 'etcd', flag, path });
  for (const { settings, view } of await listApiServers({ instances, own, urls }, signal, root))
    for (const { name: flag, value } of settings.filter(({ name }) => isInputFlag(name))) {
      const onHost = pathsIn(flag, value).flatMap((path) => view.toHost(path) ?? []);
      for (const path of onHost) files.push({ component: 'kube-apiserver', flag, path });
    }
  return files;
}

/** `--tls-sni-cert-key` has the form CERTIFICATE,KEY:NAMES. */
function pathsIn(flag: string, value: string): string[] {
  const parts = flag === 'tls-sni-cert-key' ? value.split(/[,:]/) : [value];
  return parts.filter((part) => isAbsolute(part));
}
