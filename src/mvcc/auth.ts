/**
 * Reads the names of users and roles: buckets `auth` (authEnabled), `authUsers` (authpb.User) and
 * `authRoles` (authpb.Role). Both messages start with the name (3.4 to 3.7). Password hashes are
 * skipped and never copied.
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { BYTES, type Cursor, expectWire, readBytes, readFields, skipValue } from './protobuf.ts';

export interface StoredAuth {
  readonly enabled: boolean;
  readonly users: readonly string[];
  readonly roles: readonly string[];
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
