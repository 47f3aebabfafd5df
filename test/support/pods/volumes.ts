/** Provides a pod's volumes as test directories, with the owner and modes that the kubelet would set. */
import { chmodSync, existsSync, lchownSync, lstatSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { IS_ROOT } from './network.ts';
import type { Files, Objects, Pod, Volume } from './types.ts';

export interface VolumeDirectories {
  /** The parent of the PVC directories, which outlive their pods. */
  readonly claims: string;
  /** The parent of this pod's own volumes. */
  readonly own: string;
}

/** @returns the directory of each volume */
export async function provideVolumes(
  { spec: { volumes = [], securityContext = {} } }: Pod,
  { claims, own }: VolumeDirectories,
  objects: Objects,
): Promise<ReadonlyMap<string, string>> {
  const directories = new Map<string, string>();
  for (const volume of volumes) {
    const claim = volume.persistentVolumeClaim;
    const directory = claim === undefined ? join(own, volume.name) : join(claims, claim.claimName);
    if (!existsSync(directory)) mkdirSync(directory, { recursive: true });
    if (volume.emptyDir !== undefined) chmodSync(directory, 0o777);
    else if (claim === undefined) await writeKeys(volume, directory, objects);
    directories.set(volume.name, directory);
    const { fsGroup, fsGroupChangePolicy } = securityContext;
    // Without root, there is only one user, who owns everything.
    if (fsGroup === undefined || !IS_ROOT) continue;
    if (fsGroupChangePolicy === 'OnRootMismatch' && isOfGroup(directory, fsGroup)) continue;
    giveToGroup(directory, fsGroup, claim !== undefined || volume.emptyDir !== undefined ? 0o660 : 0o440);
  }
  return directories;
}

async function writeKeys({ name, configMap, secret, projected }: Volume, directory: string, objects: Objects): Promise<void> {
  const sources = projected?.sources ?? [
    ...(configMap === undefined ? [] : [{ configMap }]),
    ...(secret === undefined ? [] : [{ secret: { ...secret, name: secret.secretName } }]),
  ];
  if (sources.length === 0) throw new Error(`the test cannot provide the volume ${name}`);
  for (const source of sources) {
    const files: (Files & { readonly name: string }) | undefined = source.configMap ?? source.secret;
    if (files === undefined) throw new Error(`the test cannot provide all of the volume ${name}`);
    const keys = await (source.configMap === undefined ? objects.secret(files.name) : objects.configMap(files.name));
    if (keys === undefined && files.optional !== true) throw new Error(`${files.name}, which the volume ${name} refers to, does not exist`);
    const shown = files.items ?? Object.keys(keys ?? {}).map((key) => ({ key, path: key }));
    for (const { key, path } of shown) {
      const value = keys?.[key];
      if (value === undefined) throw new Error(`${files.name} has no key ${key}`);
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), value);
      chmodSync(join(directory, path), files.defaultMode ?? projected?.defaultMode ?? 0o644);
    }
  }
}

/** The check that `fsGroupChangePolicy: OnRootMismatch` performs. */
function isOfGroup(directory: string, group: number): boolean {
  const { gid, mode } = lstatSync(directory);
  return gid === group && (mode & 0o2770) === 0o2770;
}

/** Keeps the owners, gives the group access to all files, and makes new files inherit the group. */
function giveToGroup(path: string, group: number, permissions: number): void {
  const stat = lstatSync(path);
  lchownSync(path, stat.uid, group);
  if (stat.isSymbolicLink()) return;
  chmodSync(path, (stat.mode & 0o7777) | permissions | (stat.isDirectory() ? 0o2110 : 0));
  if (stat.isDirectory()) for (const name of readdirSync(path)) giveToGroup(join(path, name), group, permissions);
}
