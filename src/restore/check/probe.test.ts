import { expect, test } from 'vitest';
import type { Member, MemberError } from '../../etcd/types.ts';
import { requireWorkingTls, type RestoredClusterProbe } from './probe.ts';

function probeWithAbsent(error: MemberError): RestoredClusterProbe {
  const members = [{ status: undefined, error } as Member];
  return { members, leader: undefined, strays: [], notes: [], observed: [], silent: [error.message] };
}

test('the check waits for a member that is down, but not for one whose certificate fails', () => {
  expect(() => requireWorkingTls(probeWithAbsent({ code: 'unreachable', message: 'refused' }))).not.toThrow();
  const untrusted = { code: 'tls-failed', message: 'untrusted CA', hint: 'set --cacert' } as const;
  expect(() => requireWorkingTls(probeWithAbsent(untrusted))).toThrow(expect.objectContaining(untrusted));
});
