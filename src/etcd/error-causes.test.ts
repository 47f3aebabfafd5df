import { status as Code } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { errorDetails, WardenError } from '../errors.ts';
import { explainCall } from './client/call-errors.ts';
import { ConnectionError, includesTimeout, memberErrorOf, upstreamMessage, withoutInternalFields } from './error-causes.ts';
import { dialTimeout, failure } from './transport/http2-call.ts';
import { combineEndpointErrors } from './cluster/cluster-selection.ts';
import { isStopped } from './cluster/cluster-view.ts';
import { isHang } from './cluster/voters.ts';

const CALL = { endpoint: 'http://10.0.0.1:2379', method: 'Maintenance/Status', user: undefined, signal: undefined, deadlineMs: 5_000 };

function reworded(error: Error): Error {
  return Object.assign(error, { message: 'any other wording' });
}

test('a refused connection means a stopped member, whatever our message says', () => {
  const refused = reworded(explainCall(failure(Code.UNAVAILABLE, 'connect ECONNREFUSED 10.0.0.1:2379'), CALL));
  expect(isStopped(memberErrorOf(refused))).toBe(true);
  expect(isHang(memberErrorOf(refused))).toBe(false);
  expect(isStopped(memberErrorOf(new WardenError('unreachable', 'no ECONNREFUSED here')))).toBe(false);
});

test('a dial timeout is recognized, whatever our message says', () => {
  const late = reworded(explainCall(reworded(dialTimeout(2_000)), CALL));
  expect(isHang(memberErrorOf(late))).toBe(true);
  expect(isStopped(memberErrorOf(late))).toBe(false);
});

test('the reason of a connection error stays out of JSON', () => {
  const error = new ConnectionError('refused', 'down');
  expect(errorDetails(error)).toStrictEqual({ code: 'unreachable', message: 'down' });
  expect(withoutInternalFields(memberErrorOf(error))).toStrictEqual(errorDetails(error));
  expect(JSON.stringify(error)).toBe(JSON.stringify(new WardenError('unreachable', 'down')));
});

test('a timeout is found behind a more informative failure', () => {
  const timeout = new WardenError('timeout', 'late');
  const tls = new WardenError('tls-failed', 'bad certificate');
  expect(includesTimeout(combineEndpointErrors('main', [tls, timeout]))).toBe(true);
  expect(includesTimeout(new WardenError('login-needs-quorum', 'no login', { cause: timeout }))).toBe(true);
  expect(includesTimeout(combineEndpointErrors('main', [tls, new WardenError('unreachable', 'did not respond within 5 ms')]))).toBe(false);
});

test("the upstream message is etcd's text, without our wording", () => {
  expect(upstreamMessage(reworded(explainCall(failure(Code.UNKNOWN, 'etcdserver: not leader'), CALL)))).toBe('etcdserver: not leader');
  expect(upstreamMessage(new WardenError('unreachable', 'wrong protocol'))).toBe('');
});
