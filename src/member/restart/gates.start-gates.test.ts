import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { StartObstacle } from '../../platform/start/types.ts';
import { type NextStart, startGates } from './gates.ts';

const DATABASE = { members: [], hasRemovedMembers: false, release: '3.6.0', bytes: 1_000 };
const FINE: NextStart = { obstacles: [], version: '3.6.4', database: DATABASE, quota: 4_000, formerQuota: 4_000 };
const HEALTHY = clusterViewOf([memberView(1n)]);
const FULL: ClusterView = { ...HEALTHY, alarms: [{ type: 'NOSPACE', memberId: 1n }] };

function obstacle(code: StartObstacle['code'], blocks: StartObstacle['blocks']): Partial<NextStart> {
  return { obstacles: [{ code, blocks, message: code, hint: '' }] };
}

test.each<[string, string, Partial<NextStart>, ClusterView | Error]>([
  ['nothing in its way', 'allowed', {}, HEALTHY],
  ['an address that the host lacks', 'refused', obstacle('address-missing', 'start'), HEALTHY],
  ['a certificate that its peers reject', 'refused', obstacle('peer-certificate-rejected', 'peers'), HEALTHY],
  ['a unit that has failed too often', 'allowed', obstacle('unit-start-limit', 'start'), HEALTHY],
  ['a unit that is disabled', 'warned', obstacle('unit-disabled', 'boot'), HEALTHY],
  ['a binary that is older than the data', 'refused', { version: '3.5.21' }, HEALTHY],
  ['a quota below the database', 'refused', { quota: 900 }, HEALTHY],
  ['such a quota, while the cluster is down', 'refused', { quota: 900 }, new Error('down')],
  ['such a quota, set while the member was stopped', 'refused', { quota: 900, formerQuota: 900 }, HEALTHY],
  ['a quota that is raised too little', 'refused', { quota: 950, formerQuota: 900 }, FULL],
  ['the same quota under NOSPACE', 'warned', { quota: 900, formerQuota: 900 }, FULL],
  ['a quota that is nearly full', 'warned', { quota: 1_100 }, HEALTHY],
  ['no quota', 'allowed', { quota: Infinity }, HEALTHY],
])('a restart with %s is %s', (_, expected, part, view) => {
  const [first] = startGates({ label: 'etcd.service', view, own: undefined }, [], { ...FINE, ...part });
  expect(first?.verdict ?? 'allowed').toBe(expected);
});

test.each([
  ['quota-backend-bytes', '8Gi', 'a whole number'],
  ['experimental-corrupt-check-time', '10', 'a duration'],
  ['pre-vote', 'yes', 'true or false'],
])('%s=%s is refused without the binary', (flag, value, expected) => {
  const gates = startGates({ label: 'etcd.service', view: HEALTHY, own: undefined }, [{ flag, value }], FINE);
  expect(gates).toMatchObject([{ verdict: 'refused', message: expect.stringContaining(expected) }]);
});
