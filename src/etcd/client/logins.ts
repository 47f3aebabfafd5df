/** Reads the users and roles of a running member. etcd shows no password hash. */
import { WardenError } from '../../errors.ts';
import type { Logins, Role, User } from '../../mvcc/login-types.ts';
import type { MemberClient } from './member-client.ts';

/** Each user and each role costs a raft entry. */
const MAX_NAMES = 500;

/**
 * Needs a quorum, and with authentication the root role.
 * @throws WardenError the error of a call; `refused` if there are too many users and roles
 */
export async function fetchLogins(client: MemberClient, isEnabled: boolean, signal: AbortSignal): Promise<Logins> {
  const userNames = await client.authNames('UserList', signal);
  const roleNames = await client.authNames('RoleList', signal);
  if (userNames.length + roleNames.length > MAX_NAMES) throw new WardenError('refused', `it has more than ${MAX_NAMES} users and roles`);
  const users: User[] = [];
  for (const name of userNames) users.push({ name, roles: await client.rolesOfUser(name, signal), password: undefined });
  const roles: Role[] = [];
  for (const name of roleNames) roles.push({ name, permissions: await client.permissionsOfRole(name, signal) });
  // etcd 3.4 lacks this call.
  const revision = await client.authRevision(signal).then(Number, () => undefined);
  return { isEnabled, revision, users, roles };
}
