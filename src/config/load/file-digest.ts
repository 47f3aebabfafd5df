/** Summarizes a configuration file, so that `status` can tell whether the daemon has loaded it. */
import { createHash } from 'node:crypto';
import { OPTIONS } from '../options/table.ts';
import { maskCredentials } from './problems.ts';
import type { FileContent, FileSection } from './yaml-file.ts';

/** Comments and the order of the keys do not count. Secrets do not either, because the digest is stored in etcd. */
export function fileDigestOf({ daemon, clusters, stores }: FileContent): string {
  const lines = [
    ...linesOf('', daemon),
    ...[...clusters].flatMap(([name, section]) => linesOf(`clusters.${name}.`, section)),
    ...[...stores].flatMap(([name, section]) => linesOf(`stores.${name}.`, section)),
  ];
  return createHash('sha256').update(JSON.stringify(lines.toSorted())).digest('hex').slice(0, 16);
}

function linesOf(prefix: string, { scope, given }: FileSection): string[] {
  return (scope === undefined ? [] : OPTIONS[scope]).flatMap(({ path, format }) => {
    const value = given.get(path)?.value;
    if (value === undefined) return [];
    const text = String(value);
    const isPlainSecret = format === 'secret' && !/^(env|file|credential):/.test(text);
    return [`${prefix}${path}=${isPlainSecret ? '' : maskCredentials(text)}`];
  });
}
