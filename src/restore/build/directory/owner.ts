/** Decides who owns the restored directories. On most hosts etcd runs as a dedicated user. */
import { stat } from 'node:fs/promises';
import { isRoot, mayChownTo, currentOwner, type Owner } from '../../../data-dir/owner.ts';
import { refused, usageError } from '../../../errors.ts';
import { runBinary } from '../../../util/run-binary.ts';
import type { Directory } from './location.ts';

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
 * A new directory gets the owner of the directory that it replaces. If there is none, root uses the owner of the parent
 * directory. Other users keep ownership themselves, because a parent such as /tmp belongs to root.
 * @param etcdUser takes the place of root, whose files etcd could not open
 */
export async function resolveOwner({ template, buildDirectory }: Directory, wanted: Owner | undefined, etcdUser?: Owner): Promise<Owner> {
  if (wanted !== undefined) return wanted;
  const stats = template?.stats ?? (isRoot() ? await stat(buildDirectory) : undefined);
  if (stats?.uid === 0 && etcdUser !== undefined) return etcdUser;
  return stats === undefined ? currentOwner() : { uid: stats.uid, gid: stats.gid };
}

export function checkOwner(path: string, owner: Owner): void {
  if (mayChownTo(owner)) return;
  const { uid, gid } = owner;
  throw refused(
    `${path} must belong to user ${uid} and group ${gid}, but the current user (${process.getuid?.()}) is not permitted to change file ownership`,
    `run the restore as root, or as that user: sudo -u '#${uid}' etcd-warden restore ...`,
  );
}
