import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { assessCluster } from './assess.ts';
import type { MonitoringFacts } from './facts.ts';

const maintenance = { enabled: false, signals: undefined, last: undefined, error: undefined };
const monitoring: MonitoringFacts = { mode: 'immediate', maintenance, recording: undefined, doctorFindings: [] };
const stray = { endpoint: 'http://10.0.0.3:2379', clusterId: 7n, memberId: 9n, version: '', advertisedBy: 'm3', removed: false };

test.each<[string, Member, Partial<ClusterView>]>([
  ['is down', memberView(3n, { is: 'down' }), {}],
  ['is not part of the quorum', memberView(3n, { is: 'deaf' }), {}],
  ['was never started', memberView(3n, { is: 'unstarted' }), {}],
  ['drops writes', { ...memberView(3n), writeFailure: 'dropped' }, {}],
  ['runs as another cluster', memberView(3n, { is: 'down' }), { strays: [stray] }],
])('a command and a daemon report the same of a member that %s', (_, member, part) => {
  const view = clusterViewOf([memberView(1n), memberView(2n), member], part);
  const { findings } = assessCluster({ view }, 0);
  expect(findings).toHaveLength(1);
  expect(assessCluster({ view, monitoring }, 0).findings).toEqual(findings);
});
