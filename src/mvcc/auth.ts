/**
 * Reads users and roles: buckets `auth` (authEnabled), `authUsers` (authpb.User) and `authRoles` (authpb.Role). Both
 * messages start with the name (3.4 to 3.8).
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { BYTES, type Cursor, expectWire, readBytes, readFields, skipValue } from './protobuf.ts';

export interface StoredAuth {
  readonly enabled: boolean;
  readonly users: readonly string[];
  readonly roles: readonly string[];
}

export interface RootUser {
  readonly name: string;
  /** The bcrypt hash, which is empty for a user without a password. It is a function, so that no log or JSON can show it. */
  readonly passwordHash: () => string;
}

/** @throws WardenError `bolt-damaged` */
export async function isAuthEnabled(db: Bolt, signal?: AbortSignal): Promise<boolean> {
  const enabled = await (await db.bucket('auth', signal))?.get(Buffer.from('authEnabled'), signal);
  return enabled?.length === 1 && enabled[0] === 1;
}

/** @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readAuth(db: Bolt, signal?: AbortSignal): Promise<StoredAuth> {
  return {
    enabled: await isAuthEnabled(db, signal),
    users: await readNames(db, 'authUsers', 'a user', signal),
    roles: await readNames(db, 'authRoles', 'a role', signal),
  };
}

/** @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readRootUsers(db: Bolt, signal?: AbortSignal): Promise<RootUser[]> {
  const users: RootUser[] = [];
  for await (const { value } of (await db.bucket('authUsers', signal))?.entries(signal) ?? []) {
    let [name, hash, isRoot] = ['', '', false];
    readFields({ bytes: value, at: 0, what: 'a user' }, (field, tag, message) => {
      if (field > 3) return skipValue(message, tag);
      expectWire(message, tag, BYTES);
      const text = readBytes(message).toString();
      if (field === 1) name = text;
      else if (field === 2) hash = text;
      else isRoot ||= text === 'root';
    });
    if (isRoot) users.push({ name, passwordHash: () => hash });
  }
  return users;
}

async function readNames(db: Bolt, bucket: 'authUsers' | 'authRoles', what: string, signal?: AbortSignal): Promise<string[]> {
  const names: string[] = [];
  const lastField = bucket === 'authUsers' ? 4 : 2;
  for await (const { value } of (await db.bucket(bucket, signal))?.entries(signal) ?? []) {
    let name = '';
    readFields({ bytes: value, at: 0, what }, (field, tag, message) => {
      if (field > lastField) return skipValue(message, tag);
      expectWire(message, tag, BYTES);
      const bytes = readBytes(message);
      if (field === 1) name = bytes.toString();
      // etcd does not start with a permission that it cannot parse.
      if (field === 2 && bucket === 'authRoles') readFields({ bytes, at: 0, what: 'a permission' }, skipField);
    });
    names.push(name);
  }
  return names;
}

function skipField(_field: number, tag: number, message: Cursor): void {
  skipValue(message, tag);
}
