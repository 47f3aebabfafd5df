import { expect, test } from 'vitest';
import type { VolumeReport } from '../platform/sidecar.ts';
import { type Evidence, weighEvidence } from './sidecar-evidence.ts';

const PODS = ['etcd-0', 'etcd-1', 'etcd-2'];
const empty = (ordinal: number, part: Partial<VolumeReport> = {}): VolumeReport => ({
  pod: `etcd-${ordinal}`,
  data: 'none',
  id: `id${ordinal}`,
  ...part,
});
const filled = (ordinal: number, founders?: string[]): VolumeReport => empty(ordinal, { data: 'present', id: undefined, founders });

function weigh([own, ...others]: readonly VolumeReport[], hasConsent = false): Evidence {
  return weighEvidence(own!, PODS, new Map([own!, ...others].map((report) => [report.pod, report])), hasConsent);
}

test('only the first pod creates the cluster, when all pods report an empty volume', () => {
  expect(weigh([empty(0), empty(1), empty(2)])).toEqual({ kind: 'all-empty', ids: ['id0', 'id1', 'id2'] });
  expect(weigh([empty(1), empty(0), empty(2)])).toEqual({ kind: 'undecided', waitingFor: ['etcd-0'] });
});

test.each([false, true])('a silent pod is no evidence, and neither is a volume that has no ID yet (consent: %s)', (hasConsent) => {
  const waiting = { kind: 'undecided', waitingFor: ['etcd-2'] };
  expect(weigh([empty(0), empty(1)], hasConsent)).toEqual(waiting);
  expect(weigh([empty(0), empty(1), empty(2, { id: undefined })], hasConsent)).toEqual(waiting);
});

test.each([false, true])('one volume with data prevents a new cluster (consent: %s)', (hasConsent) => {
  expect(weigh([empty(0), empty(1), filled(2)], hasConsent)).toEqual({ kind: 'lost', witness: 'etcd-2' });
});

test('a volume joins late only if the cluster was created with it', () => {
  const founders = ['id0', 'id1', 'id2'];
  expect(weigh([empty(2), filled(1, founders)])).toEqual({ kind: 'founder', founders });
  expect(weigh([empty(2, { id: 'other' }), filled(1, founders)])).toEqual({ kind: 'lost', witness: 'etcd-1' });
});

test('volumes whose data was deleted need consent for a new cluster', () => {
  const wiped = [0, 1, 2].map((ordinal) => empty(ordinal, { founders: ['a', 'b', 'c'] }));
  expect(weigh(wiped).kind).toBe('lost');
  expect(weigh(wiped, true).kind).toBe('all-empty');
});
