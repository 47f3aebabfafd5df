import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { podMember, sidecarPod } from '../../../test/support/kubernetes/sidecar-pods.ts';
import type { Member } from '../../etcd/types.ts';
import { nextStep } from './next-step.ts';
import { type PodFacts, statefulSetGates } from './platforms.ts';
import type { ReplaceState } from './types.ts';

const BROKEN = [podMember(0), podMember(1, { is: 'down' }), podMember(2)];

function stateOf(members: readonly Member[], part: Partial<ReplaceState> = {}): ReplaceState {
  const process = { peerPort: 'refused', managed: undefined } as const;
  const view = clusterViewOf(members);
  return {
    name: 'etcd-1',
    view,
    record: undefined,
    peerUrls: undefined,
    data: undefined,
    process,
    dataMoved: true,
    checked: false,
    ...part,
  };
}

function refusals(facts: Partial<PodFacts>, state = stateOf(BROKEN)): string[] {
  return statefulSetGates(state, { pod: undefined, isManaged: false, hasPlatform: false, namespace: 'prod', ...facts }).map(
    ({ message, hint }) => `${message}: ${hint}`,
  );
}

test('a pod is replaced from its own sidecar', () => {
  expect(refusals({ pod: sidecarPod(1), isManaged: true })).toEqual([]);
  expect(refusals({ pod: sidecarPod(0), hasPlatform: true })).toEqual([
    expect.stringContaining('kubectl -n prod exec etcd-1 -c etcd-warden -- etcd-warden member replace etcd-1'),
  ]);
});

test('a pod is not removed if the member list differs from the pods, because etcd would not join', () => {
  const state = stateOf([...BROKEN, memberView(9n)]);
  expect(refusals({ pod: sidecarPod(1), isManaged: true }, state)).toEqual([expect.stringContaining('exactly the pods')]);
});

test('a pod of another chart is removed only with --platform, and a host needs no flag', () => {
  expect(refusals({})).toEqual([expect.stringContaining('--platform plain')]);
  expect(refusals({ hasPlatform: true })).toEqual([]);
  expect(refusals({}, stateOf([memberView(1n), memberView(2n)], { name: 'm2' }))).toEqual([]);
});

test('an etcd in another container is not stopped while it writes its first files', () => {
  const added = podMember(1, { is: 'unstarted', learner: true });
  const data = { dataDir: '/data', walDir: undefined, exists: true, data: 'present', usedBy: undefined, damage: [] } as const;
  const state = stateOf([podMember(0), added, podMember(2)], {
    peerUrls: added.peerUrls,
    data: { ...data, identity: { kind: 'unknown', reason: 'there is no write-ahead log' } },
    process: { peerPort: 'open', managed: 'running' },
  });
  expect(nextStep(state)?.kind).toBe('start');
});
