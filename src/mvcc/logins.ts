/** Reads the users and roles of a database, with a digest in place of each password hash. */
import { createHash } from 'node:crypto';
import type { Bolt } from '../boltdb/bolt.ts';
import { isAuthEnabled } from './auth.ts';
import type { Logins, Permission, Role, User } from './login-types.ts';
import { Message } from './protobuf.ts';

export const ROOT = 'root';

/** The fields of authpb.User, authpb.Role and authpb.Permission (3.4 to 3.8). */
const USER = { name: 1, password: 2, roles: 3 } as const;
const ROLE = { name: 1, permissions: 2 } as const;
const PERMISSION = { type: 1, key: 2, rangeEnd: 3 } as const;

/** @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readLogins(db: Bolt, signal?: AbortSignal): Promise<Logins> {
  const revision = await (await db.bucket('auth', signal))?.get(Buffer.from('authRevision'), signal);
  return {
    isEnabled: await isAuthEnabled(db, signal),
    revision: revision?.length === 8 ? Number(revision.readBigUInt64BE()) : 0,
    users: await readAll(db, 'authUsers', userOf, signal),
    roles: await readAll(db, 'authRoles', roleOf, signal),
  };
}

async function readAll<T>(db: Bolt, bucket: string, parse: (bytes: Buffer) => T, signal?: AbortSignal): Promise<T[]> {
  const all: T[] = [];
  for await (const { value } of (await db.bucket(bucket, signal))?.entries(signal) ?? []) all.push(parse(value));
  return all;
}

function userOf(bytes: Buffer): User {
  const user = new Message(bytes, 'a user');
  return {
    name: user.bytes(USER.name).toString(),
    roles: user.all(USER.roles).map(String),
    password: passwordDigestOf(user.bytes(USER.password)),
  };
}

function roleOf(bytes: Buffer): Role {
  const role = new Message(bytes, 'a role');
  return { name: role.bytes(ROLE.name).toString(), permissions: role.messages(ROLE.permissions).map(permissionOf) };
}

export function permissionOf(permission: Message): Permission {
  const range = rangeOf(permission.bytes(PERMISSION.key), permission.bytes(PERMISSION.rangeEnd));
  return { range, type: Number(permission.number(PERMISSION.type)) };
}

export function rangeOf(key: Buffer, end: Buffer): string {
  return `${key.toString('hex')}-${end.toString('hex')}`;
}

export function passwordDigestOf(hash: Buffer): string {
  return createHash('sha256').update(hash).digest('hex');
}
