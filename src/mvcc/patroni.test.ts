import { expect, test } from 'vitest';
import { PatroniScopes, scopeKeyOf } from './patroni.ts';

const TWO_NODES = { 'members/pg1': '{}', 'members/pg2': '{}' };
const ONE_NODE = { 'members/pg1': '{}' };
const MARKER = '{"optime":9007199254740991}';

function scopesWith(keys: Readonly<Record<string, string>>): PatroniScopes {
  const scopes = new PatroniScopes(['/s']);
  for (const [name, value] of Object.entries(keys)) scopes.update(scopeKeyOf(Buffer.from(`/s/${name}`))!, Buffer.from(value));
  return scopes;
}

const statusAfter = (keys: Readonly<Record<string, string>>): string | undefined =>
  scopesWith(keys)
    .markers(() => true)[0]
    ?.value.toString();

test('the marker replaces optime, and keeps the other fields', () => {
  const status = '{"optime":50331648,"slots":{"cdc":50331000},"retain_slots":["pg1","pg2"]}';
  expect(statusAfter({ ...TWO_NODES, status })).toBe(status.replace('50331648', '9007199254740991'));
});

test.each([undefined, '', '12345', '[1]', 'null', '{"optime":'])('a status of %j becomes the bare marker', (status) => {
  expect(statusAfter({ ...TWO_NODES, ...(status !== undefined && { status }) })).toBe(MARKER);
});

test('a sole node does not wait, also after it has promoted itself before', () => {
  const history = '[[1,100,"no recovery target specified","2026-01-01T00:00:00+00:00","pg1"],[2,200,"no recovery target specified"]]';
  expect(statusAfter({ ...ONE_NODE, history, status: '{"optime":1,"retain_slots":["pg1"]}' })).toBeUndefined();
});

test.each<[string, Record<string, string>]>([
  ['all nodes were down', {}],
  ['a slot is retained for another node', { ...ONE_NODE, status: '{"retain_slots":["pg1","pg2"]}' }],
  ['another node has been the primary', { ...ONE_NODE, history: '[[1,100,"reason","2026-01-01T00:00:00+00:00","pg2"]]' }],
  ['the backup is from an earlier wait', { ...ONE_NODE, status: MARKER }],
])('a scope waits if %s', (_, keys) => {
  expect(statusAfter(keys)).toContain('"optime":9007199254740991');
});

test('a standby cluster does not wait, unless its section names no source', () => {
  expect(statusAfter({ ...TWO_NODES, config: '{"standby_cluster":{"host":"10.0.0.1"}}' })).toBeUndefined();
  expect(statusAfter({ ...TWO_NODES, config: '{"standby_cluster":{"host":""}}' })).toBe(MARKER);
});

test('a member that has left does not count', () => {
  const scopes = scopesWith(TWO_NODES);
  scopes.update(scopeKeyOf(Buffer.from('/s/members/pg2'))!, undefined);
  expect(scopes.markers(() => true)).toEqual([]);
});

test('a node may be called status', () => {
  expect(statusAfter({ ...ONE_NODE, 'members/status': '{"role":"replica"}' })).toBe(MARKER);
});

test('a key that the prefixes leave out is not created', () => {
  expect(scopesWith(TWO_NODES).markers(() => false)).toEqual([]);
});
