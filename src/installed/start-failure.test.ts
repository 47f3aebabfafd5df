import { expect, test } from 'vitest';
import { startFailureOf } from './start-failure.ts';

const UNIT = 'probe.service';
const DROP_IN = '/run/systemd/system/probe.service.d/zzzz.conf';
const NAMESPACE = 'Failed to set up mount namespacing: No such file or directory';
const credentialsFailure = (errno: string): string =>
  `${UNIT}: Failed to set up credentials: ${errno}\n${UNIT}: Main process exited, code=exited, status=243/CREDENTIALS`;

test.each([
  "Unknown lvalue 'LoadCredential' in section 'Service'",
  "Unknown key name 'ProtectProc' in section 'Service', ignoring.",
  'Failed to parse system call, ignoring: @system-service',
])('the warning "%s" of an old systemd is not the cause', (warning) => {
  const journal = [`${DROP_IN}:7: ${warning}`, `${DROP_IN}:8: ${warning}`, 'Starting probe...', `${UNIT}: ${NAMESPACE}`];
  expect(startFailureOf(UNIT, journal.join('\n'), false)).toBe(NAMESPACE);
});

test('the optional credentials that systemd 257 skips are not the cause', () => {
  const skipped = `${UNIT}: Couldn't read inherited credential 'etcd-warden.api-token', skipping: No such file or directory`;
  expect(startFailureOf(UNIT, ['Starting probe...', skipped, skipped, `${UNIT}: ${NAMESPACE}`].join('\n'), false)).toBe(NAMESPACE);
  expect(startFailureOf(UNIT, `${skipped}\n${credentialsFailure('Permission denied')}`, true)).toContain('SELinux');
});

test('an error that keeps the unit from loading is the cause', () => {
  const error = `${DROP_IN}:90: Executable "etcd-warden" not found in path "/usr/bin"`;
  expect(startFailureOf(UNIT, error, false)).toBe(error);
});

test('under SELinux, a credential that systemd cannot load gets that cause and a way out', () => {
  expect(startFailureOf(UNIT, credentialsFailure('Protocol error'), true)).toMatch(/243\/CREDENTIALS.*SELinux.*audit2allow/);
});

test.each([
  ['it is not enforcing', credentialsFailure('Protocol error'), false],
  ['the file is missing', credentialsFailure('No such file or directory'), true],
  ['another step fails', 'Failed at step USER', true],
])('SELinux is not blamed if %s', (_, journal, isEnforcing) => {
  expect(startFailureOf(UNIT, journal, isEnforcing)).not.toContain('SELinux');
});
