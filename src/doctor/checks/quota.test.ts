import { expect, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { CheckContext, CheckReport } from '../types.ts';
import { quota } from './quota.ts';

function checkSlowCluster(inUseMib: number, alarms: ClusterView['alarms']): Promise<CheckReport> {
  const member = memberView(1n);
  const status = { ...member.status!, dbSize: 100 * 2 ** 20, dbSizeInUse: inUseMib * 2 ** 20, dbSizeQuota: 100 * 2 ** 20 };
  return quota.run({
    by: 'operator',
    cluster: clusterConfig({ backup: { stores: [] } }),
    view: { ...clusterViewOf([{ ...member, status }]), alarms },
    context: { signal: new AbortController().signal },
    maintenance: () => Promise.reject(new WardenError('timeout', 'planning did not finish within 30 s')),
  } as unknown as CheckContext);
}

test.each([
  ['the NOSPACE alarm', 99, [{ type: 'NOSPACE', memberId: 1n }], 'bad', ['no-space']],
  ['a quota that is nearly used up', 99, [], 'bad', ['quota-near']],
  ['the size of a database with room', 10, [], 'unknown', []],
] as const)('a quota check that runs out of time still reports %s', async (_, inUseMib, alarms, verdict, codes) => {
  const report = await checkSlowCluster(inUseMib, alarms);
  expect([report.verdict, report.findings.map(({ code }) => code)]).toEqual([verdict, codes]);
  expect(report.measured).toContain('m1 has 100 MiB');
  expect(report.gaps).toEqual([expect.stringContaining('planning did not finish')]);
});
