/** Decides who owns the restored directories. On most hosts etcd runs as a dedicated user. */
import { constants, type Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { isRoot } from '../../../util/links.ts';
import { mayChownTo, currentOwner, findDataOwner, type Owner } from '../../../data-dir/files.ts';
import { refused, usageError } from '../../../errors.ts';
import { command, quote } from '../../../util/quote.ts';
import { runBinary } from '../../../util/run-binary.ts';
import type { BuildRequest } from '../types.ts';
import type { Directory } from './location.ts';
import { isStandaloneContainer, rootContainerHint } from '../../../util/container.ts';

/** `id` and `getent` normally return immediately. The timeout is for directory services that hang. */
const LOOKUP_TIMEOUT_MS = 5_000;
const MAX_ID = 2 ** 32 - 2;

/** @param text `USER` or `USER:GROUP`, names or numbers, as chown accepts them */
export async function parseOwner(text: string, signal: AbortSignal): Promise<Owner> {
  const [user = '', group = ''] = text.split(':');
  const uid = await lookUpId(user, ['id', '-u', '--', user], signal);
  // Omit `--`, which Alpine's getent treats as a name.
  if (group !== '') return { uid, gid: await lookUpId(group, ['getent', 'group', group], signal) };
  const gid = await lookUpId('', ['id', '-g', '--', user], signal).catch((error: unknown) => {
    // A numeric user may be unknown on this host. Containers use the same number for the group.
    if (/^\d+$/.test(user)) return uid;
    throw error;
  });
  return { uid, gid };
}

async function lookUpId(name: string, [binary, ...args]: readonly [string, ...string[]], signal: AbortSignal): Promise<number> {
  if (/^\d{1,10}$/.test(name) && Number(name) <= MAX_ID) return Number(name);
  const { code, stdout } = await runBinary(binary, args, { timeoutMs: LOOKUP_TIMEOUT_MS, signal });
  const found = /^(?:[^:\n]*:[^:\n]*:)?(\d+)/.exec(stdout)?.[1];
  if (code === 0 && found !== undefined) return Number(found);
  const kind = binary === 'getent' ? 'group' : 'user';
  throw usageError(`--owner: this host has no ${kind} ${JSON.stringify(args.at(-1))}`, 'give USER, USER:GROUP, or their numbers');
}

/**
 * A new directory gets the owner of the directory that it replaces, or else of its parent. That need not be etcd's user
 * if it is root, or if others may write to the directory, as in a container's volume. Then the owner of the old data counts.
 * @param etcdUser counts if the directory has no old data
 */
export async function resolveOwner({ template, buildDirectory }: Directory, wanted: Owner | undefined, etcdUser?: Owner): Promise<Owner> {
  if (wanted !== undefined) return wanted;
  // Other users keep ownership themselves, because a parent such as /tmp belongs to root.
  if (template === undefined && !isRoot()) return currentOwner();
  const stats = template?.stats ?? (await stat(buildDirectory));
  const directoryOwner = { uid: stats.uid, gid: stats.gid };
  if (stats.uid !== 0 && !isShared(stats)) return directoryOwner;

  const dataOwner = template && (await findDataOwner(template.path));
  if (dataOwner !== undefined && dataOwner.uid !== 0) return dataOwner;
  if (!isRoot()) return currentOwner();
  return etcdUser ?? directoryOwner;
}

function isShared({ mode }: Stats): boolean {
  return (mode & (constants.S_IWGRP | constants.S_IWOTH)) !== 0;
}

/** Says why etcd may be unable to use a restored directory. Call it before the old data is moved. */
export async function findOwnerWarnings(
  directory: Directory,
  { owner: wanted, etcdUser }: Pick<BuildRequest, 'owner' | 'etcdUser'>,
): Promise<string[]> {
  const { path, built, existing } = directory;
  const { uid, gid } = await resolveOwner(directory, wanted, etcdUser);
  const isUserKnown = (wanted ?? etcdUser ?? (await findDataOwner(path))) !== undefined;
  // A container cannot see the user of etcd's container, and a new volume does not show it.
  if (isStandaloneContainer() && !isUserKnown)
    return [
      `only UID ${uid} and root may read the restored data. If etcd runs as another user, such as 1001 in Bitnami's image, repeat the restore with --owner UID --replace before you start it`,
    ];
  if (existing === undefined || !isRoot()) return [];

  // A mount point keeps its owner, and etcd checks at its start that it may write there.
  const isLockedOut = built === 'inside' && uid !== 0 && uid !== existing.uid && !isShared(existing);
  if (isLockedOut)
    return [`etcd's user (${uid}) may not write to ${path}: before you start etcd, run \`${command('chown', `${uid}:${gid}`, path)}\``];

  // Many hosts give each user a group, so only root's directories are shared through their group.
  const isOpen = existing.uid === 0 ? isShared(existing) : (existing.mode & constants.S_IWOTH) !== 0;
  if (!isOpen || isUserKnown) return [];
  return [
    `other users may write to ${path}, but only user ${uid} may read the restored data. If etcd runs as another user, as in many containers, run \`chown -R USER ${quote(path)}\` before you start it`,
  ];
}

export function checkOwner(path: string, owner: Owner): void {
  if (mayChownTo(owner)) return;
  const { uid, gid } = owner;
  throw refused(
    `${path} must belong to user ${uid} and group ${gid}, but the current user (${process.getuid?.()}) is not permitted to change file ownership`,
    rootContainerHint() ?? `run the restore as root, or as that user: sudo -u '#${uid}' etcd-warden restore ...`,
  );
}
