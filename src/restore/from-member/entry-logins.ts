/**
 * Applies a raft log entry to users and roles. The log also has the requests that etcd rejects, so this follows its rules. Pure.
 *
 * Sources: api/etcdserverpb/raft_internal.proto and rpc.proto, server/auth/store.go, 3.4 to 3.7.
 */
import type { Logins, Role, User } from '../../mvcc/login-types.ts';
import { passwordDigestOf, permissionOf, rangeOf, ROOT } from '../../mvcc/logins.ts';
import type { Message } from '../../mvcc/protobuf.ts';
import { requestOf } from './entry-writes.ts';

/** @returns undefined if etcd rejects the request, or it changes nothing */
type Change = (logins: Logins, name: string, request: Message) => Partial<Logins> | undefined;

const HEADER = { field: 100, username: 2 } as const;
const AUTH_ENABLE = 1000;
/** Stands for a password that each member hashes itself, as in 3.4. It differs from every digest. */
const UNHASHED_PASSWORD = 'not hashed yet';

/** By the field of InternalRaftRequest. The first field of each request is the name of its user or role. */
const CHANGES: ReadonlyMap<number, Change> = new Map([
  [AUTH_ENABLE, enable],
  [1011, disable],
  [1100, addUser],
  [1101, deleteUser],
  [1103, changePassword],
  [1104, grantRole],
  [1105, revokeRole],
  [1200, addRole],
  [1201, deleteRole],
  [1203, grantPermission],
  [1204, revokePermission],
]);

export function applyEntry(logins: Logins, entry: Message): Logins {
  const request = requestOf(entry);
  for (const [field, change] of CHANGES) {
    const [details] = request.messages(field);
    if (details === undefined) continue;
    const sender = request.messages(HEADER.field)[0]?.bytes(HEADER.username).toString() ?? '';
    const isPermitted = !logins.isEnabled || hasRootRole(logins, sender);
    const changed = isPermitted ? change(logins, details.bytes(1).toString(), details) : undefined;
    if (changed === undefined) return logins;
    const revision = field === AUTH_ENABLE ? logins.revision : (logins.revision ?? 0) + 1;
    return { ...logins, ...changed, revision };
  }
  return logins;
}

function enable(logins: Logins): ReturnType<Change> {
  return hasRootRole(logins, ROOT) ? { isEnabled: true } : undefined;
}

function disable({ isEnabled }: Logins): ReturnType<Change> {
  return isEnabled ? { isEnabled: false } : undefined;
}

function addUser({ users }: Logins, name: string, request: Message): ReturnType<Change> {
  if (name === '' || named(users, name) !== undefined) return undefined;
  return { users: [...users, { name, roles: [], password: passwordOf(request.bytes(2), request.bytes(4)) }] };
}

function deleteUser({ isEnabled, users }: Logins, name: string): ReturnType<Change> {
  const isProtected = isEnabled && name === ROOT;
  return isProtected || named(users, name) === undefined ? undefined : { users: without(users, name) };
}

function changePassword({ users }: Logins, name: string, request: Message): ReturnType<Change> {
  const user = named(users, name);
  if (user === undefined) return undefined;
  const isPasswordless = user.password === passwordDigestOf(Buffer.alloc(0));
  return { users: replaced(users, isPasswordless ? user : { ...user, password: passwordOf(request.bytes(2), request.bytes(3)) }) };
}

function grantRole({ users, roles }: Logins, name: string, request: Message): ReturnType<Change> {
  const user = named(users, name);
  const role = request.bytes(2).toString();
  const exists = role === ROOT || named(roles, role) !== undefined;
  if (user === undefined || !exists || user.roles.includes(role)) return undefined;
  return { users: replaced(users, { ...user, roles: [...user.roles, role] }) };
}

function revokeRole({ isEnabled, users }: Logins, name: string, request: Message): ReturnType<Change> {
  const user = named(users, name);
  const role = request.bytes(2).toString();
  const isProtected = isEnabled && name === ROOT && role === ROOT;
  if (isProtected || user === undefined || !user.roles.includes(role)) return undefined;
  return { users: replaced(users, withoutRole(user, role)) };
}

function addRole({ roles }: Logins, name: string): ReturnType<Change> {
  return name === '' || named(roles, name) !== undefined ? undefined : { roles: [...roles, { name, permissions: [] }] };
}

function deleteRole({ isEnabled, users, roles }: Logins, name: string): ReturnType<Change> {
  const isProtected = isEnabled && name === ROOT;
  if (isProtected || named(roles, name) === undefined) return undefined;
  return { roles: without(roles, name), users: users.map((user) => withoutRole(user, name)) };
}

function grantPermission({ roles }: Logins, name: string, request: Message): ReturnType<Change> {
  const role = named(roles, name);
  const [granted] = request.messages(2).map(permissionOf);
  if (role === undefined || granted === undefined) return undefined;
  const others = role.permissions.filter(({ range }) => range !== granted.range);
  return { roles: replaced(roles, { name, permissions: [...others, granted] }) };
}

function revokePermission({ roles }: Logins, name: string, request: Message): ReturnType<Change> {
  const role = named(roles, name);
  const revoked = rangeOf(request.bytes(2), request.bytes(3));
  if (role === undefined || !role.permissions.some(({ range }) => range === revoked)) return undefined;
  return { roles: replaced(roles, { name, permissions: role.permissions.filter(({ range }) => range !== revoked) }) };
}

function passwordOf(plain: Buffer, base64Hash: Buffer): string {
  const isUnhashed = plain.length > 0 && base64Hash.length === 0;
  return isUnhashed ? UNHASHED_PASSWORD : passwordDigestOf(Buffer.from(base64Hash.toString(), 'base64'));
}

function hasRootRole({ users }: Logins, name: string): boolean {
  return named(users, name)?.roles.includes(ROOT) === true;
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((each) => each !== role) };
}

function named<T extends User | Role>(all: readonly T[], name: string): T | undefined {
  return all.find((each) => each.name === name);
}

function without<T extends User | Role>(all: readonly T[], name: string): T[] {
  return all.filter((each) => each.name !== name);
}

function replaced<T extends User | Role>(all: readonly T[], changed: T): T[] {
  return all.map((each) => (each.name === changed.name ? changed : each));
}
