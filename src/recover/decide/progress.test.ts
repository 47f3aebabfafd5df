import { describe, expect, test } from 'vitest';
import { joinRun, rebuildRun, UNCHANGED, without } from '../../../test/support/recovery-facts.ts';
import { rebuildOrder, undoOrder } from './order.ts';
import { hasStoppedHost, isHalfway } from './progress.ts';
import type { PastRun } from './types.ts';

test.each<[string, boolean, boolean, PastRun]>([
  ['a rebuild that only waits', false, false, without(rebuildRun(UNCHANGED), 'successor')],
  ['a rebuild whose steps alone show a change', true, true, rebuildRun({ wasStopped: false })],
  ['a rebuild that has started its clients', false, true, rebuildRun({ done: ['start-clients'] })],
  ['a rebuild that is recorded', false, false, rebuildRun({ done: ['record'] })],
  ['a join that has its data', true, false, joinRun({ state: 'running' })],
  ['half an undo', true, true, rebuildRun({ state: 'undoing', done: ['record'] })],
  ['a finished undo', false, false, rebuildRun({ state: 'undone' })],
])('%s keeps the host stopped: %s, and is halfway: %s', (_, isStopped, expected, run) => {
  expect([hasStoppedHost(run), isHalfway(run)]).toEqual([isStopped, expected]);
});

describe('the steps', () => {
  const plain = { hasData: true, pods: [], dependents: [] };
  const withClient = { ...plain, dependents: ['app.service'] };
  const newHost = (leftovers: string[]) => rebuildRun({}, { controlPlane: { isNewHost: true, leftovers } });

  test('stop no control plane on a host that has none', () => {
    expect(rebuildOrder(withClient, rebuildRun().rebuild)).not.toContain('stop-clients');
  });

  test.each<[string, string, Parameters<typeof undoOrder>[0], PastRun]>([
    ['a join', 'leave stop-etcd restore start-etcd', plain, joinRun()],
    ['a join that only waited', 'stop-etcd restore start-etcd start-clients', withClient, without(joinRun(), 'successor')],
    ['a rebuild that has served', 'stop-etcd restore withdraw start-etcd', plain, rebuildRun({ mayHaveServed: true })],
    ['a rebuild without old data', 'stop-etcd restore start-etcd', { ...withClient, hasData: false }, rebuildRun()],
    ['a new host', 'stop-etcd restore', withClient, newHost([])],
    ['a new host with pods left over', 'stop-etcd restore start-clients', plain, newHost(['kube-apiserver'])],
  ])('that undo %s are: %s', (_, expected, host, run) => {
    expect(undoOrder(host, run).join(' ').replaceAll('undo-', '')).toBe(expected);
  });
});
