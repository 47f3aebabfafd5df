import { expect, test } from 'vitest';
import type { DiskLogins } from '../mvcc/login-types.ts';
import { checkUndoLogins } from './logins.ts';

const FINISHED = { state: 'finished', successor: 'b2' } as const;

function diskOf(clusterId: string, isEnabled: boolean): DiskLogins {
  return { name: '/var/lib/etcd', clusterId, raftIndex: 9, logins: { isEnabled, revision: 1, users: [], roles: [] } };
}

const OPENING = { present: [diskOf('b2', true)], oldAuth: [false, undefined] };

test('an undo does not turn authentication off unasked', () => {
  expect(() => checkUndoLogins(FINISHED, OPENING, undefined)).toThrow(
    expect.objectContaining({ code: 'refused', hint: expect.stringContaining('add --accept-no-auth') }),
  );
});

test('an undo that is accepted, or has begun, only says that authentication is turned off', () => {
  const warnings = [expect.stringContaining('AUTHENTICATION IS TURNED OFF')];
  expect(checkUndoLogins(FINISHED, OPENING, true)).toEqual(warnings);
  expect(checkUndoLogins({ ...FINISHED, state: 'undoing' }, OPENING, undefined)).toEqual(warnings);
});

test.each([
  ['the old data has authentication too', { oldAuth: [true] }],
  ['only an old member that lagged has none', { oldAuth: [false, true] }],
  ['the old data cannot be read', { oldAuth: [undefined] }],
  ['the new data cannot be read', { present: [] }],
  ['the new data has no authentication', { present: [diskOf('b2', false)] }],
  ['the data with authentication is not of the new cluster', { present: [diskOf('a1', true)] }],
])('an undo goes on if %s', (_, changes) => {
  expect(checkUndoLogins(FINISHED, { ...OPENING, ...changes }, undefined)).toEqual([]);
});
