import { expect, test } from 'vitest';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import { withChange } from '../../platform/service/edits.ts';
import { unknown } from '../../platform/statefulset/unknown-values.ts';
import { clientGates } from './client-gates.ts';

const PLAIN = { ...unknownLaunch('no directories'), complete: true };
const NEW_PORT = { flag: 'listen-client-urls', value: 'http://127.0.0.1:2479' };
const MOVED = withChange(PLAIN, NEW_PORT);
const FACTS = { name: 'm1', running: PLAIN, next: MOVED, changes: [NEW_PORT], mayConnect: true };
const REMINDER = { verdict: 'warned', hint: expect.stringContaining("daemon's configuration") };

test('a restart that leaves the client settings alone gets no warning', () => {
  const quota = { flag: 'quota-backend-bytes', value: '4294967296' };
  expect(clientGates({ ...FACTS, next: withChange(PLAIN, quota), changes: [quota], mayConnect: false })).toEqual([]);
});

test.each([
  ['a value that is computed at the start', withChange(PLAIN, { ...NEW_PORT, value: `http://${unknown('the variable POD_IP')}:2479` })],
  ['settings that cannot be read', unknownLaunch('a script starts etcd')],
])('a difference from %s is no manual edit', (_what, next) => {
  expect(clientGates({ ...FACTS, running: MOVED, next, changes: [], mayConnect: false })).toEqual([]);
});

test.each([
  ['--set', FACTS],
  ['a manual edit', { ...FACTS, changes: [] }],
  ['an interrupted run', { ...FACTS, running: MOVED }],
])('a change of the client settings by %s reminds of the daemon', (_by, facts) => {
  expect(clientGates(facts)).toMatchObject([REMINDER]);
});

test('settings that may allow no connection get a warning, and no refusal', () => {
  const warning = { verdict: 'warned', message: expect.stringContaining('may be unable to connect to m1') };
  expect(clientGates({ ...FACTS, mayConnect: false })).toMatchObject([warning, REMINDER]);
});
