/** Prepares the shipped manifests, and their namespaces, on test nodes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from './cluster.ts';
import { S3 } from './services.ts';

export function readProjectFile(path: string): string {
  return readFileSync(join(import.meta.dirname, '../../..', path), 'utf8');
}

/** Returns a shipped file, with the only edit that the test network needs. */
export function withTestStore(path: string): string {
  return readProjectFile(path).replace(/^( +)type: s3$/m, `$&\n$1endpoint: ${S3.endpoint}\n$1pathStyle: true`);
}

/** Replaces the ResourceQuota of a namespace, and waits until it is enforced. */
export async function setQuota(cluster: Cluster, namespace: string, hard: Readonly<Record<string, string>>): Promise<void> {
  await cluster.paste(`kubectl -n ${namespace} delete quota compute --ignore-not-found`);
  await cluster.apply({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'compute', namespace }, spec: { hard } });
  await cluster.paste(`kubectl -n ${namespace} wait --for=jsonpath={.status.used} quota/compute --timeout=1m`);
}
