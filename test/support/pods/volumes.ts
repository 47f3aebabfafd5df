/** Provides a pod's volumes as test directories, with the owner and modes that the kubelet would set. */
import { chmodSync, existsSync, lchownSync, lstatSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { IS_ROOT } from './network.ts';
import type { Files, Objects, Pod, Volume } from './types.ts';

export interface VolumeFolders {
  /** The parent of the PVC directories, which outlive their pods. */
  readonly claims: string;
  /** The parent of this pod's own volumes. */
  readonly own: string;
}

/** @returns the directory of each volume */
export async function provideVolumes(
  { spec: { volumes = [], securityContext = {} } }: Pod,
  { claims, own }: VolumeFolders,
  objects: Objects,
): Promise<ReadonlyMap<string, string>> {
  const folders = new Map<string, string>();
  for (const volume of volumes) {
    const claim = volume.persistentVolumeClaim;
    const folder = claim === undefined ? join(own, volume.name) : join(claims, claim.claimName);
    if (!existsSync(folder)) mkdirSync(folder, { recursive: true });
    if (volume.emptyDir !== undefined) chmodSync(folder, 0o777);
    else if (claim === undefined) await writeKeys(volume, folder, objects);
    folders.set(volume.name, folder);
    const { fsGroup, fsGroupChangePolicy } = securityContext;
    // Without root, there is only one user, who owns everything.
    if (fsGroup === undefined || !IS_ROOT) continue;
    if (fsGroupChangePolicy === 'OnRootMismatch' && isOfGroup(folder, fsGroup)) continue;
    giveToGroup(folder, fsGroup, claim !== undefined || volume.emptyDir !== undefined ? 0o660 : 0o440);
  }
  return folders;
}

async function writeKeys({ name, configMap, secret, projected }: Volume, folder: string, objects: Objects): Promise<void> {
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
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), value);
      chmodSync(join(folder, path), files.defaultMode ?? projected?.defaultMode ?? 0o644);
    }
  }
}

/** The check that `fsGroupChangePolicy: OnRootMismatch` performs. */
function isOfGroup(folder: string, group: number): boolean {
  const { gid, mode } = lstatSync(folder);
  return gid === group && (mode & 0o2770) === 0o2770;
}

/** Keeps the owners, gives the group access to all files, and makes new files inherit the group. */
function giveToGroup(path: string, group: number, rights: number): void {
  const stat = lstatSync(path);
  lchownSync(path, stat.uid, group);
  if (stat.isSymbolicLink()) return;
  chmodSync(path, (stat.mode & 0o7777) | rights | (stat.isDirectory() ? 0o2110 : 0));
  if (stat.isDirectory()) for (const name of readdirSync(path)) giveToGroup(join(path, name), group, rights);
}
