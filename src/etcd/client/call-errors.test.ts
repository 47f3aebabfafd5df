import { status as Code } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { changedNothing, explainCall, isTokenRejected } from './call-errors.ts';

function failure(code: number, details: string): Error {
  return Object.assign(new Error(`${code} X: ${details}`), { code, details });
}

function explain(error: Error, user: string | undefined = 'backup') {
  return explainCall(error, {
    endpoint: 'https://10.0.0.1:2379',
    method: 'Maintenance/Snapshot',
    user,
    signal: undefined,
    deadlineMs: 5_000,
  });
}

test.each([
  // The same errors as 3.4 and 3.5 report them, then as 3.6 does.
  [Code.UNKNOWN, 'auth: permission denied', 'permission-denied', 'user backup lacks the root role, which Snapshot needs'],
  [Code.PERMISSION_DENIED, 'etcdserver: permission denied', 'permission-denied', 'user backup lacks the root role, which Snapshot needs'],
  [Code.UNKNOWN, 'auth: invalid auth token', 'login-failed', 'rejected the token of user backup'],
  [Code.UNAUTHENTICATED, 'etcdserver: invalid auth token', 'login-failed', 'rejected the token of user backup'],
  [Code.INVALID_ARGUMENT, 'etcdserver: authentication failed, invalid user ID or password', 'login-failed', 'rejected user backup'],
  [Code.UNAVAILABLE, 'etcdserver: no leader', 'no-quorum', 'no leader'],
  [Code.UNAVAILABLE, 'etcdserver: request timed out', 'request-timed-out', 'request timed out'],
  [Code.UNAVAILABLE, 'etcdserver: request timed out, possibly due to connection lost', 'request-timed-out', 'connection lost'],
  [Code.UNAVAILABLE, 'etcdserver: request timed out, possibly due to previous leader failure', 'no-quorum', 'previous leader'],
  [Code.UNAVAILABLE, 'etcdserver: server stopped', 'unreachable', 'is shutting down'],
  [Code.UNKNOWN, 'auth: user not found', 'login-failed', 'does not know user backup'],
  [Code.FAILED_PRECONDITION, 'etcdserver: user name not found', 'login-failed', 'does not know user backup'],
  [
    Code.UNKNOWN,
    'auth: authentication failed, password was given for no password user',
    'login-failed',
    'rejected the password of user backup, who has no password in etcd',
  ],
  [Code.UNKNOWN, 'raft proposal dropped', 'no-quorum', 'proposal dropped'],
  [Code.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded', 'no-space', 'space exceeded'],
  [Code.DATA_LOSS, 'etcdserver: corrupt cluster', 'corrupt', 'corrupt cluster'],
  [Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted', 'revision-compacted', 'the revision has been compacted'],
  [Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision is a future revision', 'revision-future', 'not applied the revision yet'],
  [Code.UNAVAILABLE, 'etcdserver: rpc not supported for learner', 'learner', 'learners do not support'],
  [Code.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner', 'learner', 'learners do not support'],
  [Code.DEADLINE_EXCEEDED, 'Deadline exceeded after 5s', 'timeout', 'did not respond within 5000 ms'],
  [
    Code.UNAVAILABLE,
    'No connection established. Last error: connect ECONNREFUSED 10.0.0.1:2379. Resolution note: ',
    'unreachable',
    'connect ECONNREFUSED 10.0.0.1:2379',
  ],
  [
    Code.UNAVAILABLE,
    'No connection established. Last error: Error: unable to verify the first certificate; if the root CA is installed locally, try running Node.js with --use-system-ca. Resolution note: ',
    'tls-failed',
    '(unable to verify the first certificate)',
  ],
  [
    Code.UNAVAILABLE,
    'No connection established. Last error: Error: certificate has expired. Resolution note: ',
    'tls-failed',
    'its certificate has expired',
  ],
  [Code.CANCELLED, 'Call cancelled', 'timeout', 'did not respond within 5000 ms'],
  [Code.UNKNOWN, 'context deadline exceeded', 'timeout', 'did not respond within 5000 ms'],
  [Code.UNAVAILABLE, 'etcdserver: not capable', 'etcd-failed', 'etcdserver: not capable'],
  [Code.UNKNOWN, 'something new', 'etcd-failed', 'Maintenance/Snapshot at https://10.0.0.1:2379: something new'],
])('gRPC code %i with %s maps to %s', (code, details, expected, sentence) => {
  const explained = explain(failure(code, details));
  expect(explained.code).toBe(expected);
  expect(explained.message).toContain(sentence);
});

test.each([
  ['unhealthy cluster', 'peers-not-connected', 'for the last 5 s'],
  ['re-configuration failed due to not enough started members', 'too-few-started', 'too few voters'],
  ['can only promote a learner member which is in sync with leader', 'learner-behind', "90 % of the leader's raft log"],
  ['can only promote a learner member', 'not-learner', 'is already a voter'],
  ['too many learner members in cluster', 'too-many-learners', 'the maximum number of learners'],
  ['Peer URLs already exists', 'member-exists', 'another member has that peer URL'],
  ['member ID already exist', 'member-exists', 'a member with that ID already exists'],
  ['member not found', 'member-missing', 'has no such member'],
  ['given member URLs are invalid', 'usage', 'does not accept these peer URLs'],
])('%j maps to %s and leaves the membership unchanged', (text, code, sentence) => {
  const call = { endpoint: 'http://m1', method: 'Cluster/MemberAdd', user: undefined, signal: undefined, deadlineMs: 5_000 };
  const explained = explainCall(failure(Code.FAILED_PRECONDITION, `etcdserver: ${text}`), call);
  expect(explained).toMatchObject({ code, message: expect.stringContaining(sentence), hint: expect.stringMatching(/./) });
  expect(changedNothing(explained)).toBe(true);
});

test('the membership may have changed after a lost response', () => {
  const call = { endpoint: 'http://m1', method: 'Cluster/MemberAdd', user: undefined, signal: undefined, deadlineMs: 5_000 };
  const lost = [
    failure(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'),
    failure(Code.UNAVAILABLE, 'Connection dropped'),
    failure(Code.UNAVAILABLE, 'etcdserver: request timed out'),
    failure(Code.UNKNOWN, 'something new'),
  ];
  expect(lost.map((error) => changedNothing(explainCall(error, call)))).toEqual([false, false, false, false]);
  expect(changedNothing(explainCall(failure(Code.PERMISSION_DENIED, 'etcdserver: permission denied'), call))).toBe(true);
  expect(changedNothing(new Error('not a response from a member'))).toBe(false);
});

test('without a configured user, the error says what to configure', () => {
  const explained = explainCall(failure(Code.UNKNOWN, 'auth: user name is empty'), {
    endpoint: 'http://a:1',
    method: 'Maintenance/Snapshot',
    user: undefined,
    signal: undefined,
    deadlineMs: undefined,
  });
  expect(explained).toMatchObject({ code: 'login-failed', hint: expect.stringContaining('client certificate') as string });
});

test.each([
  'auth: invalid auth token',
  'etcdserver: invalid auth token',
  'auth: user name is empty',
  'etcdserver: revision of auth store is old',
  'auth: revision in header is old',
])('a new token may help after %j', (text) => {
  expect(isTokenRejected(new Error(text))).toBe(true);
});

test('a read needs a role for its keys, not the root role', () => {
  const call = { endpoint: 'http://a:1', method: 'KV/Range', user: 'ops', signal: undefined, deadlineMs: undefined };
  const explained = explainCall(failure(Code.PERMISSION_DENIED, 'etcdserver: permission denied'), call);
  expect(explained).toMatchObject({
    code: 'permission-denied',
    message: 'user ops may not read all of these keys',
    hint: expect.stringContaining('etcdctl role grant-permission ROLE read') as string,
  });
});

test('a new token does not help with a missing permission', () => {
  expect(isTokenRejected(new Error('auth: permission denied'))).toBe(false);
});

test('the abort reason decides between interrupted and timeout', () => {
  const explainWith = (signal: AbortSignal) =>
    explainCall(new Error('cancelled'), { endpoint: 'x', method: 'y', user: undefined, signal, deadlineMs: 1 }).code;
  expect(explainWith(AbortSignal.abort())).toBe('interrupted');
  expect(explainWith(AbortSignal.abort(new DOMException('late', 'TimeoutError')))).toBe('timeout');
});
