import { expect, test } from 'vitest';
import type { Logins, User } from '../../mvcc/login-types.ts';
import { type LoginCopy, loginChangesOf, loginLines } from './changes.ts';

const user = (name: string, password: string | undefined, ...roles: string[]): User => ({ name, password, roles });
const root = user('root', 'digest-1', 'root');
const SAVED: Logins = {
  isEnabled: true,
  revision: 8,
  users: [root, user('shop', 'digest-2', 'rw')],
  roles: [{ name: 'rw', permissions: [{ range: '61-62', type: 2 }] }],
};

function copy(changes: Partial<Logins>): LoginCopy {
  const logins = { ...SAVED, ...changes };
  return { name: 'the copy', isEnabled: logins.isEnabled, logins };
}

function running(changes: Partial<Logins>): LoginCopy {
  return copy({ ...changes, users: (changes.users ?? SAVED.users).map((each) => ({ ...each, password: undefined })) });
}

function linesOf(copies: readonly LoginCopy[], { logins = SAVED, hasOwnSalts = false } = {}): string[] {
  return loginLines(loginChangesOf({ logins, hasOwnSalts }, copies));
}

const ROTATED = { revision: 9, users: [root, user('shop', 'digest-3', 'rw')] };

test('the same users and roles, and no old data, are no change', () => {
  expect(linesOf([copy({}), running({})])).toEqual([]);
  expect(linesOf([], { logins: { ...SAVED, isEnabled: false } })).toEqual([]);
});

test('turning authentication off names the restart that its return needs', () => {
  const lines = linesOf([copy({})], { logins: { ...SAVED, isEnabled: false } });
  expect(lines).toEqual([expect.stringMatching(/TURNED OFF.*auth enable.*restart each client that logs in with a password/)]);
});

test('names the users and roles that return, vanish or change, and no digest', () => {
  const users = [user('root', 'digest-4', 'root', 'rw'), user('new\nline', 'digest-5')];
  const roles = [
    { name: 'rw', permissions: [{ range: '61-62', type: 0 }] },
    { name: 'audit', permissions: [] },
  ];
  const copies = [copy({ revision: 20, users, roles })];
  expect(linesOf(copies)).toEqual([
    'the old password returns for user root',
    'the old roles return for user root',
    'the old permissions return for role rw',
    'the restore brings back the deleted user shop',
    'the restore removes user new\\x0aline',
    'the restore removes role audit',
  ]);
  expect(JSON.stringify(loginChangesOf({ logins: SAVED, hasOwnSalts: false }, copies))).not.toContain('digest');
});

test('authentication is turned off if any copy has it, because another may lag', () => {
  const logins = { ...SAVED, isEnabled: false };
  expect(linesOf([copy({ isEnabled: false }), running({})], { logins })).toEqual([expect.stringContaining('TURNED OFF')]);
  expect(linesOf([copy({ isEnabled: false })])).toEqual(['authentication is turned on again: clients need a login']);
});

test.each([9, undefined])('a disk that is as new as the running cluster (revision %s) shows the passwords', (revision) => {
  expect(linesOf([running({ revision }), copy(ROTATED)])).toEqual(['the old password returns for user shop']);
});

test.each([9, undefined])('a running cluster (revision %s) counts if the disk lags', (revision) => {
  expect(linesOf([running({ revision, users: [root] }), copy({})])).toEqual([
    'the restore brings back the deleted user shop',
    'unknown whether an old password returns for user root, because a running etcd does not show passwords',
  ]);
});

test('the hashes of etcd 3.4 differ between members, so only another revision makes a changed password possible', () => {
  expect(linesOf([copy({ ...ROTATED, revision: 8 })], { hasOwnSalts: true })).toEqual([]);
  expect(linesOf([copy(ROTATED)], { hasOwnSalts: true })).toEqual([expect.stringMatching(/^unknown whether .* user shop, because/)]);
});

test('says so if a running cluster does not list its users', () => {
  expect(linesOf([{ name: 'the cluster', isEnabled: true, logins: undefined, reason: 'it has no quorum' }])).toEqual([
    'unknown whether users and roles change, because the cluster does not list them: it has no quorum',
  ]);
});
